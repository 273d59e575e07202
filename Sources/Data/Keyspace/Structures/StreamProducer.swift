// A producer of XADD IDMP: the idempotent ids (*names*) of its messages. They are found by name, and linked in the
// order of their arrival.

internal import ApusProtocol

/// A message with the name that its producer gave it.
///
/// Memory: one block, and the block of the name. Owned by the producer.
@safe
struct SentMessage: NamedRecord {
    private struct Parts {
        let name: StringBlock
        let entry: StreamID
        let noted: Int64
        var next: SentMessage?
    }

    private let base: UnsafeMutablePointer<Parts>

    init(name: Bytes, entry: StreamID, noted: Int64, memory: Memory) {
        unsafe base = memory.allocate(MemoryLayout<Parts>.size).assumingMemoryBound(to: Parts.self)
        let block = StringBlock(copying: name, memory: memory)
        unsafe base.initialize(to: Parts(name: block, entry: entry, noted: noted))
    }

    var name: Bytes { unsafe base.pointee.name.bytes }
    /// The id of the entry that the message was added as.
    var entry: StreamID { unsafe base.pointee.entry }
    /// The time at which the message was recorded, in Unix milliseconds.
    var noted: Int64 { unsafe base.pointee.noted }
    /// The message that was recorded next.
    var next: SentMessage? {
        get { unsafe base.pointee.next }
        nonmutating set { unsafe base.pointee.next = newValue }
    }

    var usedBytes: Int { SizeClass.byteCount(MemoryLayout<Parts>.size) + (unsafe base.pointee.name.usedBytes) }

    func free(to memory: Memory) {
        unsafe base.pointee.name.free(to: memory)
        unsafe memory.free(UnsafeMutableRawPointer(base), byteCount: MemoryLayout<Parts>.size)
    }
}

/// A producer with its messages.
///
/// Memory: one block, with its tree and messages. Owned by the `StreamProducers` of the stream. Invariant: the messages
/// are linked from the oldest to the newest, and their times never decrease.
@safe
struct StreamProducer: NamedRecord {
    private struct Parts {
        let name: StringBlock
        var messages = OrderedTree<NameOrder<SentMessage>>()
        /// The bytes of partition memory that the messages use, without the tree.
        var messageBytes = 0
        var oldest: SentMessage?
        var newest: SentMessage?
    }

    private let base: UnsafeMutablePointer<Parts>

    init(name: Bytes, memory: Memory) {
        unsafe base = memory.allocate(MemoryLayout<Parts>.size).assumingMemoryBound(to: Parts.self)
        let block = StringBlock(copying: name, memory: memory)
        unsafe base.initialize(to: Parts(name: block))
    }

    private var parts: Parts {
        unsafeAddress { unsafe UnsafePointer(base) }
        nonmutating unsafeMutableAddress { unsafe base }
    }

    var name: Bytes { parts.name.bytes }
    var messageCount: Int { parts.messages.count }
    var usedBytes: Int {
        SizeClass.byteCount(MemoryLayout<Parts>.size) + parts.name.usedBytes + parts.messages.usedBytes
            + parts.messageBytes
    }

    func message(named name: Bytes) -> SentMessage? {
        guard let place = parts.messages.first(after: NameBound(name: name)), place.element.name.isEqual(to: name)
        else { return nil }
        return place.element
    }

    /// The number of messages that were recorded after `cutoff`.
    func count(since cutoff: Int64) -> Int {
        var count = messageCount
        forEach { message in
            if message.noted <= cutoff { count -= 1 }
            return message.noted <= cutoff
        }
        return count
    }

    /// Visits the messages, the oldest first, until `body` returns false.
    func forEach(_ body: (SentMessage) -> Bool) {
        var next = parts.oldest
        while let message = next, body(message) { next = message.next }
    }

    /// Adds a message. The producer must not have a message with this name. If the clock was set back, the message gets
    /// the time of the newest one.
    func append(_ name: Bytes, entry: StreamID, now: Int64, memory: Memory) {
        let noted = max(now, parts.newest?.noted ?? now)
        let message = SentMessage(name: name, entry: entry, noted: noted, memory: memory)
        parts.messages.insert(message, at: NameBound(name: name), memory: memory)
        parts.messageBytes += message.usedBytes
        if let newest = parts.newest { newest.next = message } else { parts.oldest = message }
        parts.newest = message
    }

    func removeOldest(memory: Memory) {
        guard let message = parts.oldest else { preconditionFailure("the producer has no messages to remove") }
        let path = parts.messages.path(toLastBefore: NameBound(name: message.name, isAfterEqual: true))
        parts.messages.remove(at: path, memory: memory)
        parts.messageBytes -= message.usedBytes
        parts.oldest = message.next
        if parts.oldest == nil { parts.newest = nil }
        message.free(to: memory)
    }

    /// Removes the messages that were recorded at `cutoff` or before. Returns whether none is left.
    func forget(through cutoff: Int64, memory: Memory) -> Bool {
        while let oldest = parts.oldest, oldest.noted <= cutoff { removeOldest(memory: memory) }
        return parts.oldest == nil
    }

    func free(to memory: Memory) {
        var next = parts.oldest
        while let message = next {
            next = message.next
            message.free(to: memory)
        }
        parts.messages.free(to: memory)
        parts.name.free(to: memory)
        unsafe memory.free(UnsafeMutableRawPointer(base), byteCount: MemoryLayout<Parts>.size)
    }

    func copy(to memory: Memory) -> StreamProducer {
        let copy = StreamProducer(name: name, memory: memory)
        forEach { message in
            copy.append(message.name, entry: message.entry, now: message.noted, memory: memory)
            return true
        }
        return copy
    }

    /// Stops the process if an invariant is violated.
    func checkInvariants() {
        parts.messages.checkInvariants { $0.name.precedes($1.name) }
        var (count, bytes, last) = (0, 0, Int64.min)
        forEach { message in
            precondition(
                self.message(named: message.name)?.entry == message.entry,
                "a message cannot be found by its name"
            )
            precondition(message.noted >= last, "a message is older than the one before it")
            (count, bytes, last) = (count + 1, bytes + message.usedBytes, message.noted)
            if message.next == nil {
                precondition(parts.newest?.name.isEqual(to: message.name) ?? false, "the newest message is wrong")
            }
            return true
        }
        precondition(count == messageCount && bytes == parts.messageBytes, "the messages are counted wrongly")
    }
}
