// Streams: entries are appended, read by range, deleted, and trimmed from the front.

public import ApusProtocol

/// A view of the stream that an entry holds. A stream may be empty, so its key stays until it is deleted.
@safe
public struct StreamValue: AggregateValue {
    public static var type: ValueType { .stream }

    let entry: Entry
    @safe unowned(unsafe) let keyspace: Keyspace

    public init(entry: Entry, keyspace: Keyspace) {
        self.entry = entry
        self.keyspace = keyspace
    }

    public static func makeEmpty(in keyspace: Keyspace) -> Aggregate {
        unsafe Aggregate(.stream, .stream, base: StreamLog(memory: keyspace.memory).base)
    }

    var log: StreamLog { unsafe StreamLog(base: entry.aggregate.base) }
    var memory: Memory { keyspace.memory }
    var journal: Journal? { @inline(__always) get { keyspace.journal(of: entry) } }

    public var count: Int { log.state.count }
    public var state: StreamState { log.state }
    public var blockCount: Int { log.blocks.count }
    /// The number of blocks plus the number of nodes in the tree of blocks.
    public var nodeCount: Int { log.blocks.leafCount + log.blocks.innerCount + blockCount }

    public func checkInvariants() { log.checkInvariants() }

    // MARK: Reading

    /// Estimates the number of entries from `first` to `last` by the blocks that may have them.
    public func estimatedCount(from first: StreamID, through last: StreamID) -> Int {
        guard first <= last, blockCount > 0 else { return 0 }
        return (log.rankOfBlock(for: last) - log.rankOfBlock(for: first) + 1) * (count / blockCount)
    }

    /// Visits the entries from `first` to `last`, both included, until `body` returns false. If `backwards`, the last
    /// one is visited first.
    public func forEach(
        from first: StreamID = .zero,
        through last: StreamID = .greatest,
        backwards: Bool = false,
        _ body: (StreamEntry) -> Bool
    ) {
        guard first <= last, !log.blocks.isEmpty else { return }
        if backwards {
            visitBackwards(from: first, through: last, body)
        } else {
            visitForwards(from: first, through: last, body)
        }
    }

    private func visitForwards(from first: StreamID, through last: StreamID, _ body: (StreamEntry) -> Bool) {
        let log = log
        var place: OrderedTree<BlockOrder>.ElementPosition? = log.blocks.place(atRank: log.rankOfBlock(for: first))
        while let here = place {
            let reader = StreamBlockReader(here.element)
            guard reader.id <= last else { return }
            var offset = reader.firstOffset
            while let entry = reader.entry(at: offset) {
                offset = entry.endOffset
                guard !entry.isDeleted, entry.id >= first else { continue }
                guard entry.id <= last, body(entry) else { return }
            }
            place = log.blocks.next(after: here)
        }
    }

    private func visitBackwards(from first: StreamID, through last: StreamID, _ body: (StreamEntry) -> Bool) {
        let log = log
        var place: OrderedTree<BlockOrder>.ElementPosition? = log.blocks.place(atRank: log.rankOfBlock(for: last))
        while let here = place {
            let shouldContinue = StreamBlockReader(here.element).visitBackwards { entry in
                guard !entry.isDeleted, entry.id <= last else { return true }
                return entry.id >= first && body(entry)
            }
            guard shouldContinue else { return }
            place = log.blocks.previous(before: here)
        }
    }

    public func contains(_ id: StreamID) -> Bool {
        var isThere = false
        forEach(from: id, through: id) { _ in
            isThere = true
            return false
        }
        return isThere
    }

    /// The id of the first or last entry that is not deleted.
    private func edgeID(backwards: Bool) -> StreamID? {
        var found: StreamID?
        forEach(backwards: backwards) { entry in
            found = entry.id
            return false
        }
        return found
    }

    /// The id of the first entry that is not deleted. 0-0 if there is none.
    var firstValidID: StreamID { edgeID(backwards: false) ?? .zero }
    /// The id of the last entry that is not deleted. 0-0 if there is none. `state.lastID` may be the id of a deleted
    /// entry.
    public var lastValidID: StreamID { edgeID(backwards: true) ?? .zero }

    // MARK: Appending

    /// Whether an entry with these fields is too large for any block.
    public static func isTooLarge(_ fields: Arguments) -> Bool {
        byteCount(of: fields) + greatestOverhead(of: fields) > Listpack.greatestByteCount
    }

    private static func byteCount(of fields: Arguments) -> Int {
        var sum = 0
        for index in 0..<fields.count { sum += fields[index].count }
        return sum
    }

    /// An upper bound for the encoding overhead of a block with only this entry: ten bytes for each field, each value,
    /// and each number in the entry and in the block's master entry.
    private static func greatestOverhead(of fields: Arguments) -> Int { 10 * (fields.count + 10) }

    /// Appends an entry.
    ///
    /// - Parameters:
    ///   - id: must be greater than `state.lastID`.
    ///   - fields: field, value, field, value, …. `isTooLarge` must be false for them.
    public func append(_ id: StreamID, fields: Arguments) {
        let log = log
        precondition(id > log.state.lastID && fields.count % 2 == 0, "the ID or the fields are invalid")
        if !log.blocks.isEmpty { journal?.noteBlock(at: log.blocks.count - 1, of: self) }
        if !takesMore(fields) {
            journal?.noteBlock(id, of: self)
            log.append(StreamBlock.make(id: id, fields: fields, memory: memory), memory: memory)
        }
        log.change(blockAt: log.blocks.count - 1, memory: memory) { $0.appending(id, fields: fields, memory: memory) }
        log.state.entriesAdded &+= 1
        log.state.lastID = id
        log.state.count += 1
        if log.state.count == 1 { log.state.firstID = id }
    }

    /// Whether an entry with `fields` fits into the last block. Converts that block to the full form, which appending
    /// needs.
    private func takesMore(_ fields: Arguments) -> Bool {
        let log = log
        guard !log.blocks.isEmpty else { return false }
        let reader = StreamBlockReader(log.blocks[log.blocks.count - 1])
        guard reader.pack.form == .full else {
            log.giveLastBlock(.full, memory: memory)
            return takesMore(fields)
        }
        let byteCount = StreamValue.byteCount(of: fields)
        guard reader.pack.hasRoom(for: byteCount + StreamValue.greatestOverhead(of: fields)) else { return false }
        let limits = keyspace.limits
        if limits.streamNodeByteCount > 0, reader.pack.byteCount + byteCount >= limits.streamNodeByteCount {
            return false
        }
        return limits.streamNodeCount == 0 || reader.count + reader.deletedCount < limits.streamNodeCount
    }

    // MARK: Removing

    /// Deletes an entry. Returns whether it existed.
    public func delete(_ id: StreamID) -> Bool {
        let log = log
        guard !log.blocks.isEmpty else { return false }
        let rank = log.rankOfBlock(for: id)
        let reader = StreamBlockReader(log.blocks[rank])
        var offset = reader.firstOffset
        while let entry = reader.entry(at: offset) {
            offset = entry.endOffset
            guard !entry.isDeleted, entry.id >= id else { continue }
            guard entry.id == id else { return false }
            journal?.noteBlock(at: rank, of: self)
            if reader.count == 1 {
                log.removeBlock(at: rank, memory: memory)
            } else {
                log.change(blockAt: rank, memory: memory) { block in
                    block.deleting(entry, memory: memory).counting(-1, deleted: 1, from: reader, memory: memory)
                }
            }
            log.state.count -= 1
            noteDeleted(id)
            return true
        }
        return false
    }

    private func noteDeleted(_ id: StreamID) {
        let log = log
        log.state.maxDeletedID = max(log.state.maxDeletedID, id)
        if id == log.state.firstID || log.state.count == 0 { log.state.firstID = firstValidID }
    }

    // MARK: State

    /// Sets the state that the stream has besides its entries.
    ///
    /// - Returns: false if an entry has a greater id than `lastID`.
    public func setState(lastID: StreamID, maxDeletedID: StreamID, entriesAdded: Int64) -> Bool {
        let log = log
        journal?.noteState(of: self)
        if log.state.count == 0 {
            // Removes blocks that contain only deleted entries, because their ids may be greater than `lastID`.
            while !log.blocks.isEmpty {
                journal?.noteBlock(at: 0, of: self)
                log.removeBlock(at: 0, memory: memory)
            }
        }
        guard lastValidID <= lastID else { return false }
        (log.state.lastID, log.state.maxDeletedID, log.state.entriesAdded) = (lastID, maxDeletedID, entriesAdded)
        log.state.firstID = firstValidID
        return true
    }

    // MARK: Trimming

    /// The part of a stream that trimming keeps.
    public enum TrimGoal: Sendable {
        case greatestCount(Int)
        case leastID(StreamID)
    }

    /// Removes entries from the front.
    ///
    /// - Parameters:
    ///   - isApproximate: whether only whole blocks are removed.
    ///   - limit: the maximum number of removed entries. 0: no limit.
    /// - Returns: the number of removed entries.
    @discardableResult
    public func trim(to goal: TrimGoal, isApproximate: Bool, limit: Int) -> Int {
        let log = log
        var removed = 0
        while !log.blocks.isEmpty {
            if case .greatestCount(let most) = goal, log.state.count <= most { break }
            let reader = StreamBlockReader(log.blocks[0])
            if limit > 0, removed + reader.count > limit { break }
            let goes =
                switch goal {
                case .greatestCount(let most): log.state.count - reader.count >= most
                case .leastID(let least): reader.lastID < least
                }
            guard goes else {
                if !isApproximate { removed += trimFirstBlock(to: goal) }
                break
            }
            journal?.noteBlock(at: 0, of: self)
            log.removeBlock(at: 0, memory: memory)
            log.state.count -= reader.count
            removed += reader.count
        }
        if removed > 0 || log.state.count == 0 { log.state.firstID = firstValidID }
        return removed
    }

    /// Marks entries at the front of the first block as deleted until `goal` is reached, and returns their number. The
    /// block stays, even if all its entries are then deleted.
    private func trimFirstBlock(to goal: TrimGoal) -> Int {
        let log = log
        var removed = 0
        journal?.noteBlock(at: 0, of: self)
        log.change(blockAt: 0, memory: memory) { block in
            var block = block
            let reader = StreamBlockReader(block)
            var offset = reader.firstOffset
            // Marking an entry as deleted moves nothing, so the offsets of the reader stay valid.
            while let entry = reader.entry(at: offset) {
                let stays =
                    switch goal {
                    case .greatestCount(let most): log.state.count - removed <= most
                    case .leastID(let least): entry.id >= least
                    }
                if stays { break }
                offset = entry.endOffset
                guard !entry.isDeleted else { continue }
                block = block.deleting(entry, memory: memory)
                removed += 1
            }
            return removed == 0 ? block : block.counting(-removed, deleted: removed, from: reader, memory: memory)
        }
        log.state.count -= removed
        return removed
    }
}
