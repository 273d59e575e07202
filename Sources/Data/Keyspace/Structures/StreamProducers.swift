// The messages of XADD IDMP: their idempotent ids (*names* in this code), and the entries that they were added as. A
// message that is sent again is not added again while its name is remembered.
//
// A name is remembered for a limited time, and each producer has a limited number of names. The oldest ones are
// forgotten first. When a producer sends a message, its stale names are removed, and also those of one producer that is
// chosen round-robin. There is no background search for stale names.

internal import ApusProtocol

/// How long the names of messages are remembered, and how many names per producer.
public struct MessageLimits: Sendable, Equatable {
    public var seconds: Int
    public var count: Int

    public static let allowedSeconds: ClosedRange<Int64> = 1...86_400
    public static let allowedCounts: ClosedRange<Int64> = 1...10_000

    public init(seconds: Int, count: Int) { (self.seconds, self.count) = (seconds, count) }

    /// Messages that were recorded at this time, in Unix milliseconds, or before are stale.
    func cutoff(at now: Int64) -> Int64 { now &- Int64(seconds) * 1000 }
}

/// The producers of a stream.
///
/// Memory: one block, which contains the tree of the producers. Owned by the stream.
@safe
struct StreamProducers: BitwiseCopyable {
    private struct Parts {
        var limits: MessageLimits
        var counts = MessageCounts()
        var producers = OrderedTree<NameOrder<StreamProducer>>()
        /// The rank of the producer whose stale names are removed next. It may be past the end.
        var turn = 0
    }

    private let base: UnsafeMutablePointer<Parts>

    init(_ limits: MessageLimits, memory: Memory) {
        unsafe base = memory.allocate(MemoryLayout<Parts>.size).assumingMemoryBound(to: Parts.self)
        unsafe base.initialize(to: Parts(limits: limits))
    }

    private var parts: Parts {
        unsafeAddress { unsafe UnsafePointer(base) }
        nonmutating unsafeMutableAddress { unsafe base }
    }

    var count: Int { parts.producers.count }
    var limits: MessageLimits { parts.limits }
    var counts: MessageCounts {
        get { parts.counts }
        nonmutating set { parts.counts = newValue }
    }

    var usedBytes: Int {
        var sum = SizeClass.byteCount(MemoryLayout<Parts>.size) + parts.producers.usedBytes
        forEach { sum += $0.usedBytes }
        return sum
    }

    /// The number of messages, including stale ones.
    var messageCount: Int {
        var sum = 0
        forEach { sum += $0.messageCount }
        return sum
    }

    func forEach(_ body: (StreamProducer) -> Void) { parts.producers.forEach(in: 0..<parts.producers.count, body) }

    // MARK: Messages

    func producer(named name: Bytes) -> StreamProducer? {
        guard let place = parts.producers.first(after: NameBound(name: name)), place.element.name.isEqual(to: name)
        else { return nil }
        return place.element
    }

    /// Records the entry that a message was added as. The name must not be known yet.
    func note(_ message: Bytes, from name: Bytes, entry: StreamID, now: Int64, memory: Memory) {
        let producer = producer(named: name) ?? add(name, memory: memory)
        producer.append(message, entry: entry, now: now, memory: memory)
        while producer.messageCount > limits.count { producer.removeOldest(memory: memory) }
    }

    private func add(_ name: Bytes, memory: Memory) -> StreamProducer {
        let producer = StreamProducer(name: name, memory: memory)
        parts.producers.insert(producer, at: NameBound(name: name), memory: memory)
        return producer
    }

    // MARK: Removing stale messages

    /// Removes the stale messages of the producer `name`, and of one producer that is chosen round-robin.
    func forgetStale(of name: Bytes, now: Int64, memory: Memory) {
        let cutoff = limits.cutoff(at: now)
        if let producer = producer(named: name), producer.forget(through: cutoff, memory: memory) {
            remove(at: parts.producers.rank(of: NameBound<StreamProducer>(name: name)), memory: memory)
        }
        if parts.turn >= parts.producers.count { parts.turn = 0 }
        guard !parts.producers.isEmpty else { return }
        if parts.producers[parts.turn].forget(through: cutoff, memory: memory) {
            remove(at: parts.turn, memory: memory)
        } else {
            parts.turn += 1
        }
    }

    private func remove(at rank: Int, memory: Memory) {
        parts.producers.remove(rank..<rank + 1, memory: memory) { $0.free(to: memory) }
    }

    /// Sets new limits. If they differ from the old ones, all recorded messages are removed.
    func change(to limits: MessageLimits, memory: Memory) {
        guard limits != parts.limits else { return }
        parts.producers.remove(0..<parts.producers.count, memory: memory) { $0.free(to: memory) }
        parts.limits = limits
    }

    // MARK: The plain form

    func write(to writer: inout PlainWriter) {
        for number in [limits.seconds, limits.count, parts.turn] { writer.write(count: number) }
        writer.write(counts.added)
        writer.write(counts.repeated)
        forEach { producer in
            writer.write(producer.name)
            writer.write(count: producer.messageCount)
            producer.forEach { message in
                writer.write(message.name)
                writer.write(message.entry)
                writer.write(message.noted)
                return true
            }
        }
    }

    init(from reader: inout PlainReader, memory: Memory) {
        self.init(MessageLimits(seconds: reader.count(), count: reader.count()), memory: memory)
        parts.turn = reader.count()
        counts = MessageCounts(added: reader.number(), repeated: reader.number())
        while !reader.isAtEnd {
            let producer = add(reader.text(), memory: memory)
            for _ in 0..<reader.count() {
                producer.append(reader.text(), entry: reader.id(), now: reader.number(), memory: memory)
            }
        }
    }

    // MARK: Copying and freeing

    func freeSlice(budget: inout Int, memory: Memory) -> Bool {
        guard parts.producers.freeSlice(budget: &budget, memory: memory, { $0.free(to: memory) }) else { return false }
        unsafe memory.free(UnsafeMutableRawPointer(base), byteCount: MemoryLayout<Parts>.size)
        return true
    }

    func copy(to memory: Memory) -> StreamProducers {
        let copy = StreamProducers(limits, memory: memory)
        copy.counts = counts
        forEach { copy.parts.producers.append($0.copy(to: memory), memory: memory) }
        return copy
    }

    /// Stops the process if an invariant is violated.
    func checkInvariants() {
        parts.producers.checkInvariants { $0.name.precedes($1.name) }
        forEach { producer in
            producer.checkInvariants()
            precondition(1...limits.count ~= producer.messageCount, "a producer has too many messages or none")
        }
    }
}

/// The numbers of XADD IDMP messages that were added, and that were recognized as duplicates, in this stream.
public struct MessageCounts: Equatable, Sendable {
    public internal(set) var added: Int64 = 0
    public internal(set) var repeated: Int64 = 0
}
