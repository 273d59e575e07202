// Encodes and decodes streams in RDB format: their blocks, metadata and groups.
//
//     number of blocks, and for each its id (a string of 16 bytes) and its listpack
//     number of entries; last id
//     first id, greatest deleted id, number of entries ever       since version 10
//     number of groups, and for each
//         name; last id; number of entries read                   the latter since version 10
//         number pending, and for each its id (16 bytes), delivery time (8 bytes) and delivery count
//         number of consumers, and for each
//             name; seen time (8 bytes); active time (8 bytes)     the latter since version 11
//             number pending, and for each its id (16 bytes)
//         number released, and for each its id (16 bytes)          Redis 8.8
//     seconds and number for which messages are remembered         Redis 8.6
//     number of producers, and for each                            Redis 8.6
//         name; number of messages, and for each its name and its entry's id
//     number of messages ever; number of repetitions               Redis 8.6
//
// Entry ids without a size above are written as two RDB lengths. If a group's number of entries read is unknown, it is
// written as −1, a length with all bits set. "Messages" are the idempotent ids of XADD IDMP.
//
// The parts of Redis 8.6 and 8.8 are written only in version 14, and only for a stream that needs them. In other
// versions, a file has the messages before the key (`RDBFileEncoder`), and every pending entry must belong to a
// consumer. So entries that XNACK has released are assigned to the consumer with the empty name, which is added with
// the seen time 0 if it does not exist. The decoder recognizes them by this consumer and their delivery time of 0.

internal import ApusKeyspace
internal import ApusProtocol

// MARK: - Encoding

extension RDBEncoder {
    mutating func write(stream: StreamValue) {
        let messages = version.hasProducers ? stream.savedMessages : nil
        let type = streamType(messages, hasReleasedEntries: version.hasProducers && stream.hasReleasedEntries)
        begin(streamOf: stream.savedBlockCount, type)
        stream.forEachBlock { write(block: $0, $1) }
        write(stream.state, groupCount: stream.groupCount)
        stream.forEachGroup { write($0, of: stream.state, type) }
        if type.hasMessages { write(messages ?? SavedMessages()) }
    }

    private func streamType(_ messages: SavedMessages?, hasReleasedEntries: Bool) -> RDBType {
        if version.hasProducers, messages != nil || hasReleasedEntries { return .streamWithReleased }
        return version.hasActiveTimes ? .streamWithActivity : .streamWithCounts
    }

    /// Begins a stream that comes in parts. The caller then writes the blocks, and calls `end`.
    mutating func begin(_ stream: CopiedStream) {
        let type = streamType(stream.messages, hasReleasedEntries: stream.hasReleasedEntries)
        begin(streamOf: stream.savedBlockCount, type)
    }

    mutating func end(_ stream: CopiedStream, _ groups: CopiedGroups) {
        let type = streamType(stream.messages, hasReleasedEntries: stream.hasReleasedEntries)
        write(stream.state, groupCount: groups.count)
        groups.forEach { write($0, of: stream.state, type) }
        if type.hasMessages { write(stream.messages ?? SavedMessages()) }
    }

    private mutating func begin(streamOf blockCount: Int, _ type: RDBType) {
        write(type: type)
        write(length: UInt64(blockCount))
    }

    mutating func write(block id: StreamID, _ pack: Listpack) {
        write(length: UInt64(StreamID.byteCount))
        write(fixed: id)
        write(listpack: pack)
    }

    private mutating func write(_ state: StreamState, groupCount: Int) {
        write(length: UInt64(state.count))
        write(id: state.lastID)
        write(id: state.firstID)
        write(id: state.maxDeletedID)
        write(length: UInt64(state.savedEntriesAdded))
        write(length: UInt64(groupCount))
    }

    private mutating func write(_ group: StreamGroup, of state: StreamState, _ type: RDBType) {
        write(string: group.name)
        write(id: group.lastID)
        // Redis 8.10 refuses a group that has read more entries than were added. Valkey lets commands set such a number.
        write(length: UInt64(bitPattern: min(group.entriesRead ?? -1, state.savedEntriesAdded)))
        write(length: UInt64(group.pendingCount))
        group.forEachPending { pending in
            write(fixed: pending.id)
            write(fixed: pending.deliveryTime)
            write(length: UInt64(bitPattern: pending.deliveryCount))
            return true
        }
        writeConsumers(of: group, withReleased: type != .streamWithReleased)
        guard type == .streamWithReleased else { return }
        write(length: UInt64(group.releasedCount))
        group.forEachReleased { write(fixed: $0.id) }
    }

    /// - Parameter withReleased: whether the consumer with the empty name gets the released entries.
    private mutating func writeConsumers(of group: StreamGroup, withReleased: Bool) {
        let released = withReleased ? group.releasedCount : 0
        let unnamed = [].withBytes { group.consumer(named: $0) }
        let isPlaceholder = released > 0 && unnamed == nil
        write(length: UInt64(group.consumerCount + (isPlaceholder ? 1 : 0)))
        if isPlaceholder {
            [].withBytes { write(string: $0) }
            write(seenTime: 0, activeTime: -1)
            write(length: UInt64(released))
            group.forEachReleased { write(fixed: $0.id) }
        }
        group.forEachConsumer { consumer in
            let alsoReleased = withReleased && consumer == unnamed
            write(string: consumer.name)
            write(seenTime: consumer.seenTime, activeTime: consumer.activeTime)
            write(length: UInt64(consumer.pendingCount + (alsoReleased ? released : 0)))
            group.forEachPending(of: consumer) { pending in
                write(fixed: pending.id)
                return true
            }
            if alsoReleased { group.forEachReleased { write(fixed: $0.id) } }
        }
    }

    mutating func write(_ saved: SavedMessages) {
        write(length: UInt64(saved.limits.seconds))
        write(length: UInt64(saved.limits.count))
        write(length: UInt64(saved.producers.count))
        for producer in saved.producers {
            producer.name.withBytes { write(string: $0) }
            write(length: UInt64(producer.messages.count))
            for message in producer.messages {
                message.name.withBytes { write(string: $0) }
                write(id: message.entry)
            }
        }
        write(length: UInt64(bitPattern: saved.counts.added))
        write(length: UInt64(bitPattern: saved.counts.repeated))
    }

    private mutating func write(seenTime: Int64, activeTime: Int64) {
        write(fixed: seenTime)
        if version.hasActiveTimes { write(fixed: activeTime) }
    }

    private mutating func write(id: StreamID) {
        write(length: id.milliseconds)
        write(length: id.sequence)
    }

    private mutating func write(fixed id: StreamID) {
        write(fixed: id.milliseconds.byteSwapped)
        write(fixed: id.sequence.byteSwapped)
    }
}

// MARK: - Decoding

extension RDBDecoder {
    mutating func readStream(of type: RDBType, into stream: StreamValue) throws(RDBError) {
        let start = offset
        for _ in 0..<(try readLength()) { try readBlock(into: stream) }
        guard try readLength() == UInt64(stream.count) else { throw .brokenCollection(offset: start) }

        let lastID = try readID()
        var (maxDeletedID, entriesAdded) = (StreamID.zero, Int64(stream.count))
        if type != .stream {
            _ = try readID()  // the first entry's id follows from the blocks
            maxDeletedID = try readID()
            entriesAdded = Int64(bitPattern: try readLength())
        }
        guard stream.setState(lastID: lastID, maxDeletedID: maxDeletedID, entriesAdded: entriesAdded) else {
            throw .brokenCollection(offset: start)
        }
        for _ in 0..<(try readLength()) { try readGroup(of: type, into: stream) }
        if type.hasMessages { try readMessages(into: stream) }
    }

    private mutating func readBlock(into stream: StreamValue) throws(RDBError) {
        let start = offset
        guard let id = try readString().withBytes({ StreamID(fixed: $0) }) else {
            throw .brokenCollection(offset: start)
        }
        guard try withString({ stream.appendBlock(id, $0) }) else { throw .brokenCollection(offset: start) }
    }

    private mutating func readGroup(of type: RDBType, into stream: StreamValue) throws(RDBError) {
        let start = offset
        let name = try readString()
        let lastID = try readID()
        let entriesRead =
            type == .stream ? stream.entriesUpTo(lastID) : Int64(bitPattern: try readLength())
        guard name.withBytes({ stream.group(named: $0) }) == nil else { throw .brokenCollection(offset: start) }
        let group = name.withBytes {
            stream.addGroup($0, lastID: lastID, entriesRead: entriesRead == -1 ? nil : entriesRead)
        }
        var pending = PendingList()
        for _ in 0..<(try readLength()) {
            let id = try readFixedID()
            let time = try readFixed(Int64.self)
            let count = Int64(bitPattern: try readLength())
            guard pending.append(id, time: time, count: count) else { throw .brokenCollection(offset: start) }
        }
        for _ in 0..<(try readLength()) { try readConsumer(of: type, group, &pending, into: stream) }
        if type == .streamWithReleased { try readReleased(group, pending, into: stream) }
        guard group.pendingCount == pending.count else { throw .brokenCollection(offset: start) }
    }

    private mutating func readConsumer(
        of type: RDBType,
        _ group: StreamGroup,
        _ pending: inout PendingList,
        into stream: StreamValue
    ) throws(RDBError) {
        let start = offset
        let name = try readString()
        let seenTime = try readFixed(Int64.self)
        let activeTime = type.hasActiveTimes ? try readFixed(Int64.self) : seenTime
        guard name.withBytes({ group.consumer(named: $0) }) == nil else { throw .brokenCollection(offset: start) }
        let consumer = name.withBytes { stream.addConsumer($0, to: group, seen: seenTime, active: activeTime) }
        let isUnnamed = consumer.name.isEmpty
        for _ in 0..<(try readLength()) {
            // An entry can be pending for only one consumer.
            guard let delivery = pending.find(try readFixedID()), group.pendingEntry(delivery.id) == nil else {
                throw .brokenCollection(offset: start)
            }
            let entry = PendingEntry(
                id: delivery.id,
                deliveryTime: delivery.time,
                deliveryCount: delivery.count,
                consumer: isUnnamed && delivery.time == 0 ? nil : consumer
            )
            stream.put(entry, in: group)
        }
        if isUnnamed, seenTime == 0, consumer.pendingCount == 0 { stream.remove(consumer, from: group) }
    }

    private mutating func readReleased(
        _ group: StreamGroup,
        _ pending: PendingList,
        into stream: StreamValue
    ) throws(RDBError) {
        let start = offset
        for _ in 0..<(try readLength()) {
            guard let delivery = pending.find(try readFixedID()), group.pendingEntry(delivery.id) == nil else {
                throw .brokenCollection(offset: start)
            }
            let entry = PendingEntry(
                id: delivery.id,
                deliveryTime: 0,
                deliveryCount: delivery.count,
                consumer: nil
            )
            stream.put(entry, in: group)
        }
    }

    /// Reads the idempotent ids of producers. The time of each is taken from the id of its stream entry.
    mutating func readMessages(into stream: StreamValue) throws(RDBError) {
        let start = offset
        guard let seconds = Int64(exactly: try readLength()), let limit = Int64(exactly: try readLength()),
            MessageLimits.allowedSeconds.contains(seconds), MessageLimits.allowedCounts.contains(limit)
        else { throw .brokenCollection(offset: start) }
        stream.setMessageLimits(seconds: Int(seconds), count: Int(limit))
        for _ in 0..<(try readLength()) {
            let producer = try readString()
            for _ in 0..<(try readLength()) {
                let (name, id) = (try readString(), try readID())
                producer.withBytes { producer in
                    name.withBytes { stream.load(StreamMessage($0, from: producer), as: id) }
                }
            }
        }
        let (added, repeated) = (try readLength(), try readLength())
        stream.setMessageCounts(added: Int64(clamping: added), repeated: Int64(clamping: repeated))
    }

    private mutating func readID() throws(RDBError) -> StreamID {
        StreamID(try readLength(), try readLength())
    }

    private mutating func readFixedID() throws(RDBError) -> StreamID {
        let start = offset
        guard let id = StreamID(fixed: try read(byteCount: StreamID.byteCount)) else {
            throw .brokenCollection(offset: start)
        }
        return id
    }
}

extension RDBType {
    fileprivate var hasMessages: Bool { self == .streamWithMessages || self == .streamWithReleased }
    fileprivate var hasActiveTimes: Bool { self == .streamWithActivity || hasMessages }
}

extension StreamValue {
    /// Records the idempotent id of the entry `id`. A duplicate in the input is ignored.
    fileprivate func load(_ message: StreamMessage, as id: StreamID) {
        let time = Int64(clamping: id.milliseconds)
        guard entryID(of: message, now: time) == nil else { return }
        note(message, as: id, now: time)
    }
}

/// The pending entries of a group, before their consumers are read.
private struct PendingList {
    /// The entries in the order of their ids.
    private var deliveries: [(id: StreamID, time: Int64, count: Int64)] = []

    var count: Int { deliveries.count }

    /// Adds an entry. Returns false if its id is not greater than all others.
    mutating func append(_ id: StreamID, time: Int64, count: Int64) -> Bool {
        if let last = deliveries.last, last.id >= id { return false }
        deliveries.append((id, time, count))
        return true
    }

    func find(_ id: StreamID) -> (id: StreamID, time: Int64, count: Int64)? {
        var (low, high) = (0, deliveries.count)
        while low < high {
            let middle = (low + high) / 2
            if deliveries[middle].id < id { low = middle + 1 } else { high = middle }
        }
        return low < deliveries.count && deliveries[low].id == id ? deliveries[low] : nil
    }
}

extension StreamID {
    fileprivate static let byteCount = 16

    /// Parses 16 bytes: the milliseconds and the sequence number, both big-endian.
    fileprivate init?(fixed bytes: Bytes) {
        guard bytes.count == Self.byteCount else { return nil }
        self.init(bytes.word64(at: 0).byteSwapped, bytes.word64(at: 8).byteSwapped)
    }
}
