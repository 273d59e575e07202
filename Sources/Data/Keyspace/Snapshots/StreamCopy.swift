// Copies a large stream: first its blocks, and then the pending entries of its groups.
//
// At its beginning, the copy numbers the blocks (`copyNumber`). A block loses its number when it is copied, which
// happens before its entries change. A walk visits the pending entries in the order of their ids. A pending entry that
// is about to change is copied early. The walk skips such entries, and new ones. Removed groups and blocks stay
// allocated at least until they are copied.

internal import ApusProtocol

final class StreamCopy: GradualCopy, @unchecked Sendable {
    /// The walk through the pending entries of a group.
    private struct PendingWalk {
        let group: StreamGroup
        /// The id that was visited last.
        var last: StreamID?
        /// Ids that were not visited yet, but were copied or are newer than the copy.
        var skipped = OrderedTree<IDOrder>()

        func needs(_ id: StreamID) -> Bool {
            if let last, id <= last { return false }
            return skipped.first(after: IDOrder.Bound(before: id))?.element != id
        }
    }

    private let log: StreamLog
    /// The rank of the next block to copy. All blocks before it are copied or are newer than the snapshot.
    private var nextBlock = 0
    private var removedBlocks: [StreamBlock] = []
    private var walks: [PendingWalk] = []
    private var walkIndices: [StreamGroup: Int] = [:]
    /// The index of the current walk. Those before it are complete.
    private var currentWalk = 0
    private var removedGroups: [StreamGroup] = []
    private var removedBytes = 0
    /// The position of the next pending entry among all parts. Pending entries follow the blocks.
    private var nextPosition: Int

    init(
        of log: StreamLog,
        _ value: CopiedValue,
        _ payload: Payload,
        _ output: any SnapshotOutput,
        in keyspace: Keyspace
    ) {
        self.log = log
        nextPosition = log.blocks.count
        super.init(value, payload, output, in: keyspace)
        var (place, number) = (log.blocks.isEmpty ? nil : log.blocks.place(atRank: 0), UInt32(1))
        while let here = place {
            here.leaf[here.index].copyNumber = number
            (place, number) = (log.blocks.next(after: here), number + 1)
        }
        log.forEachGroup { walks.append(PendingWalk(group: $0)) }
        for (index, walk) in walks.enumerated() { walkIndices[walk.group] = index }
    }

    override func copyParts(budget: inout Int) -> Bool {
        while budget > 0, let block = removedBlocks.popLast() {
            copy(block, &budget)
            removedBytes -= block.pack.usedBytes
            block.pack.free(to: memory)
        }
        while budget > 0, nextBlock < log.blocks.count {
            copyBlock(at: nextBlock, &budget)
            nextBlock += 1
        }
        while budget > 0, currentWalk < walks.count { copyPending(&budget) }
        return removedBlocks.isEmpty && nextBlock >= log.blocks.count && currentWalk == walks.count
    }

    // MARK: Blocks

    private func copy(_ block: StreamBlock, _ budget: inout Int) {
        add(block.id, block.pack, at: Int(block.copyNumber) - 1)
        budget -= 1 + block.pack.byteCount / 512
    }

    /// Copies the block at `rank` if the snapshot still needs it (`copyNumber` is not 0).
    fileprivate func copyBlock(at rank: Int, _ budget: inout Int) {
        let place = log.blocks.place(atRank: rank)
        guard place.element.copyNumber != 0 else { return budget -= 1 }
        copy(place.element, &budget)
        place.leaf[place.index].copyNumber = 0
    }

    /// Takes ownership of a block that was removed from `rank` if it is not copied yet. Returns false if the stream
    /// must free it.
    fileprivate func keep(_ block: StreamBlock, from rank: Int) -> Bool {
        if rank < nextBlock { nextBlock -= 1 }
        guard block.copyNumber != 0 else { return false }
        removedBlocks.append(block)
        removedBytes += block.pack.usedBytes
        memory.disown(block.pack.usedBytes)
        return true
    }

    // MARK: Pending entries

    /// Continues the current walk, and ends it if it has reached the end.
    private func copyPending(_ budget: inout Int) {
        let group = walks[currentWalk].group
        let start = walks[currentWalk].last.map { PendingOrder.Bound(after: $0) } ?? PendingOrder.Bound(before: .zero)
        var place = group.pending.first(after: start)
        while let here = place, budget > 0 {
            let entry = here.element
            if walks[currentWalk].needs(entry.id) { copy(entry, of: currentWalk) }
            walks[currentWalk].last = entry.id
            place = group.pending.next(after: here)
            budget -= 1
        }
        if place == nil { currentWalk += 1 }
    }

    private func copy(_ entry: PendingEntry, of group: Int) {
        add(entry, ofGroup: group, at: nextPosition)
        nextPosition += 1
    }

    /// Copies the pending entry `id` before it changes, if it exists, and makes the walk skip `id`.
    fileprivate func preserve(_ id: StreamID, of group: StreamGroup) {
        guard let index = index(of: group), walks[index].needs(id) else { return }
        if let entry = group.pendingEntry(id) { copy(entry, of: index) }
        memory.keepingLoose { walks[index].skipped.insert(id, at: IDOrder.Bound(before: id), memory: memory) }
    }

    /// The index of the walk through `group`. Nil if the walk is complete or the group is newer than the snapshot.
    private func index(of group: StreamGroup) -> Int? {
        walkIndices[group].flatMap { $0 >= currentWalk && $0 < walks.count ? $0 : nil }
    }

    /// Takes ownership of a removed group if its pending entries are not copied yet. Returns false if the stream must
    /// free it.
    fileprivate func keep(_ group: StreamGroup) -> Bool {
        guard index(of: group) != nil else { return false }
        removedGroups.append(group)
        removedBytes += group.usedBytes
        memory.disown(group.usedBytes)
        return true
    }

    // MARK: Kept parts

    override var keptBytes: Int { walks.reduce(removedBytes) { $0 + $1.skipped.usedBytes } }

    override func freeKeptParts() {
        for block in removedBlocks { block.pack.free(to: memory) }
        for group in removedGroups { group.free(to: memory) }
        for index in walks.indices { walks[index].skipped.free(to: memory) }
        (removedBlocks, removedGroups, removedBytes, walks, currentWalk) = ([], [], 0, [], 0)
    }
}

extension StreamLog {
    private var streamCopy: StreamCopy? {
        guard let copy = unsafe copy else { return nil }
        return unsafe unsafeDowncast(copy.takeUnretainedValue(), to: StreamCopy.self)
    }

    /// Must be called before the entries of the block at `rank` change.
    @inline(__always)
    func preserveBlock(at rank: Int) {
        guard unsafe copy != nil else { return }
        var budget = 0
        streamCopy?.copyBlock(at: rank, &budget)
    }

    /// Frees a block that was removed from `rank`, or leaves it to the copy.
    func dispose(of block: StreamBlock, from rank: Int, memory: Memory) {
        if let streamCopy, streamCopy.keep(block, from: rank) { return }
        block.pack.free(to: memory)
    }

    /// Must be called before the entry `id` becomes pending, and before its record changes or is removed.
    @inline(__always)
    func preservePending(_ id: StreamID, of group: StreamGroup) {
        if unsafe copy != nil { streamCopy?.preserve(id, of: group) }
    }

    /// Frees a group that was removed, or leaves it to the copy.
    func dispose(of group: StreamGroup, memory: Memory) {
        if let streamCopy, streamCopy.keep(group) { return }
        group.free(to: memory)
    }
}
