// A large stream as a snapshot receives it: first its state and groups, then its blocks, and then its pending entries.

internal import ApusProtocol

/// The state, groups, consumers and producers of a stream at the moment of the snapshot.
public struct CopiedStream: Sendable {
    struct Consumer: Sendable {
        let name: [UInt8]
        let seenTime, activeTime: Int64
    }

    struct Group: Sendable {
        let name: [UInt8]
        let lastID: StreamID
        let entriesRead: Int64?
        let consumers: [Consumer]
    }

    public let state: StreamState
    public let messages: SavedMessages?
    public let hasReleasedEntries: Bool
    /// See `StreamValue.savedBlockCount`.
    public let savedBlockCount: Int
    let groups: [Group]

    public var hasGroups: Bool { !groups.isEmpty }

    init(_ log: StreamLog) {
        (state, savedBlockCount) = (log.state, log.blocks.count - log.deadBlockCount)
        (messages, hasReleasedEntries) = (log.producers.map { SavedMessages($0) }, log.hasReleasedEntries)
        var groups: [Group] = []
        log.forEachGroup { group in
            var consumers: [Consumer] = []
            group.forEachConsumer {
                consumers.append(Consumer(name: $0.name.array, seenTime: $0.seenTime, activeTime: $0.activeTime))
            }
            groups.append(
                Group(
                    name: group.name.array,
                    lastID: group.lastID,
                    entriesRead: group.entriesRead,
                    consumers: consumers
                )
            )
        }
        self.groups = groups
    }
}

// Each element of a `CopiedPart` has a number and two texts. For a block, the texts are its id and its listpack. For a
// pending entry, the number is the delivery count, and the second text is the consumer's name. The first text has four
// words: two for the id, one for the stamp, and one for twice the group's index, plus 1 if there is a consumer.

extension GradualCopy {
    /// Adds a block of a stream. `position` is its rank at the moment of the snapshot.
    final func add(_ id: StreamID, _ pack: Listpack, at position: Int) {
        withWords(id.milliseconds, id.sequence) { add(0, $0, pack.block, at: position) }
    }

    /// Adds a pending entry of a stream. `position` is greater than those of all blocks.
    final func add(_ entry: PendingEntry, ofGroup group: Int, at position: Int) {
        let owner = UInt64(group) << 1 | (entry.consumer == nil ? 0 : 1)
        withWords(entry.id.milliseconds, entry.id.sequence, UInt64(bitPattern: entry.stamp), owner) { record in
            add(entry.deliveryCount, record, entry.consumer?.name ?? record[0..<0], at: position)
        }
    }

    /// Lends the words as bytes.
    private func withWords(_ words: UInt64..., body: (Bytes) -> Void) {
        unsafe words.withUnsafeBytes { buffer in
            unsafe body(Bytes(base: buffer.baseAddress.unsafelyUnwrapped, count: buffer.count))
        }
    }
}

extension CopiedPart {
    /// Visits the blocks of a stream that are in this part, and have entries.
    public func forEachBlock(of value: CopiedValue, _ body: (StreamID, Listpack) -> Void) {
        var position = position
        let saved = value.nodeCount - (value.stream?.savedBlockCount ?? 0)..<value.nodeCount
        forEach { _, id, pack in
            if saved.contains(position) {
                body(StreamID(id.word64(at: 0), id.word64(at: 8)), Listpack(reading: pack))
            }
            position += 1
        }
    }

    /// Visits the entries of a stream that are in this part.
    public func forEachEntry(of value: CopiedValue, _ body: (StreamEntry) -> Void) {
        forEachBlock(of: value) { id, pack in
            let reader = StreamBlockReader(StreamBlock(id: id, pack: pack))
            var offset = reader.firstOffset
            while let entry = reader.entry(at: offset) {
                if !entry.isDeleted { body(entry) }
                offset = entry.endOffset
            }
        }
    }
}

/// The consumer groups of a stream at the moment of the snapshot. The snapshot's thread rebuilds them from the parts.
///
/// Thread: one at a time.
public final class CopiedGroups {
    private let memory = Memory()
    private var groups: [StreamGroup] = []

    public init(of stream: CopiedStream) {
        for copied in stream.groups {
            let group = copied.name.withBytes {
                StreamGroup(name: $0, lastID: copied.lastID, entriesRead: copied.entriesRead, memory: memory)
            }
            for consumer in copied.consumers {
                consumer.name.withBytes { name in
                    _ = group.addConsumer(
                        name,
                        seenTime: consumer.seenTime,
                        activeTime: consumer.activeTime,
                        memory: memory
                    )
                }
            }
            groups.append(group)
        }
    }

    deinit {
        for group in groups { group.free(to: memory) }
        memory.dispose()
    }

    public var count: Int { groups.count }

    /// Visits the groups in the order of their names.
    public func forEach(_ body: (StreamGroup) -> Void) { groups.forEach(body) }

    /// Adds the pending entries that are in `part`.
    public func add(_ part: CopiedPart, of value: CopiedValue) {
        var position = part.position
        part.forEach { deliveryCount, record, name in
            if position >= value.nodeCount { add(record, name, deliveryCount) }
            position += 1
        }
    }

    private func add(_ record: Bytes, _ name: Bytes, _ deliveryCount: Int64) {
        let owner = record.word64(at: 24)
        let group = groups[Int(owner >> 1)]
        let consumer = owner & 1 == 1 ? group.consumer(named: name) : nil
        precondition(owner & 1 == 0 || consumer != nil, "the consumer of a copied entry is missing")
        let entry = PendingEntry(
            id: StreamID(record.word64(at: 0), record.word64(at: 8)),
            deliveryTime: Int64(bitPattern: record.word64(at: 16)),
            deliveryCount: deliveryCount,
            consumer: consumer
        )
        group.put(entry, memory: memory)
    }
}
