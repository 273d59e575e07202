// A stream: its blocks in the order of their ids, its state, its consumer groups, and its XADD IDMP records.

internal import ApusProtocol

/// The structure of a stream.
///
/// Deleted entries stay in their block with a flag. `StreamValue.delete` removes a block with its last live entry. Only
/// the first block can have no live entries, after exact trimming has marked them as deleted.
///
/// Memory: owned by the entry of the key, and freed by `free`. Invariant: see `checkInvariants`. Thread: that of the
/// keyspace.
@safe
struct StreamLog {
    @safe
    private struct Parts {
        /// The copy that a snapshot is making (`StreamCopy`).
        var copy: Unmanaged<GradualCopy>?
        var blocks = OrderedTree<BlockOrder>()
        /// The bytes of partition memory that the listpacks use.
        var packBytes = 0
        var state = StreamState()
        var groups = OrderedTree<NameOrder<StreamGroup>>()
        /// The idempotent ids (XADD IDMP) of each producer. Nil until one is recorded or their limits are set.
        var producers: StreamProducers?
    }

    let base: UnsafeMutableRawPointer

    init(base: UnsafeMutableRawPointer) { unsafe self.base = base }

    init(memory: Memory) {
        unsafe base = memory.allocate(MemoryLayout<Parts>.size)
        unsafe base.assumingMemoryBound(to: Parts.self).initialize(to: Parts())
    }

    /// Reads and changes the parts in place, without a copy.
    private var parts: Parts {
        unsafeAddress { unsafe UnsafePointer(base.assumingMemoryBound(to: Parts.self)) }
        nonmutating unsafeMutableAddress { unsafe base.assumingMemoryBound(to: Parts.self) }
    }

    var copy: Unmanaged<GradualCopy>? { @inline(__always) get { unsafe parts.copy } }
    var blocks: OrderedTree<BlockOrder> { parts.blocks }
    var state: StreamState {
        get { parts.state }
        nonmutating set { parts.state = newValue }
    }
    var producers: StreamProducers? {
        get { parts.producers }
        nonmutating set { parts.producers = newValue }
    }

    /// The bytes of partition memory that the stream uses. Each call adds up the sizes of the groups, consumers and
    /// producers.
    var usedBytes: Int {
        var sum = SizeClass.byteCount(MemoryLayout<Parts>.size) + parts.blocks.usedBytes + parts.packBytes
        sum += parts.groups.usedBytes
        forEachGroup { sum += $0.usedBytes }
        return sum + (producers?.usedBytes ?? 0)
    }

    /// Unlike `usedBytes`, this does not visit the consumers and producers of a stream that is far too large.
    func usesMore(than limit: Int) -> Bool {
        let leastRecordBytes = 64
        var least = parts.packBytes + leastRecordBytes * (groupCount + (producers?.count ?? 0))
        if least <= limit { forEachGroup { least += $0.pending.usedBytes + leastRecordBytes * $0.consumerCount } }
        return least > limit || usedBytes > limit
    }

    // MARK: Blocks

    /// 1 if the first block has only deleted entries, and otherwise 0.
    var deadBlockCount: Int { !blocks.isEmpty && StreamBlockReader(blocks[0]).count == 0 ? 1 : 0 }

    /// The rank of the block that could contain `id`: the last one that begins at or before it, or the first one.
    func rankOfBlock(for id: StreamID) -> Int { max(0, blocks.rank(of: BlockOrder.Bound(after: id)) - 1) }

    /// The rank of the block that has this id.
    func rank(ofBlock id: StreamID) -> Int? {
        guard !blocks.isEmpty, case let rank = rankOfBlock(for: id), blocks[rank].id == id else { return nil }
        return rank
    }

    /// Puts back a block that was removed, in the form that it has.
    func insert(_ block: StreamBlock, memory: Memory) {
        parts.packBytes += block.pack.usedBytes
        parts.blocks.insert(block, at: BlockOrder.Bound(before: block.id), memory: memory)
    }

    /// Appends a block. The previous last block gets the bare form, which uses less memory.
    func append(_ block: StreamBlock, memory: Memory) {
        giveLastBlock(.bare, memory: memory)
        parts.packBytes += block.pack.usedBytes
        parts.blocks.append(block, memory: memory)
    }

    /// Converts the last block to the given form. Appending entries needs the full form. The last block is bare if it
    /// was loaded, or became the last one because a later block was removed.
    func giveLastBlock(_ form: Listpack.Form, memory: Memory) {
        guard !blocks.isEmpty, blocks[blocks.count - 1].pack.form != form else { return }
        change(blockAt: blocks.count - 1, memory: memory) { $0.converted(to: form, memory: memory) }
    }

    /// Changes the block at `rank`. Its id must stay the same.
    ///
    /// A pinned block moves before `body` runs, so `body` must not read bytes through an older reader.
    func change(blockAt rank: Int, memory: Memory, _ body: (StreamBlock) -> StreamBlock) {
        preserveBlock(at: rank)
        let place = parts.blocks.place(atRank: rank)
        let former = place.element.pack.usedBytes
        let changed = body(place.element.unpinned(memory: memory))
        place.leaf[place.index] = changed
        parts.packBytes += changed.pack.usedBytes - former
    }

    func removeBlock(at rank: Int, memory: Memory) {
        let block = parts.blocks[rank]
        parts.packBytes -= block.pack.usedBytes
        parts.blocks.remove(rank..<rank + 1, memory: memory) { _ in }
        dispose(of: block, from: rank, memory: memory)
    }

    // MARK: Groups

    var groupCount: Int { parts.groups.count }

    /// Visits the groups in the order of their names.
    func forEachGroup(_ body: (StreamGroup) -> Void) { parts.groups.forEach(in: 0..<parts.groups.count, body) }

    func group(named name: Bytes) -> StreamGroup? {
        guard let place = parts.groups.first(after: NameBound(name: name)), place.element.name.isEqual(to: name) else {
            return nil
        }
        return place.element
    }

    /// Adds a group. The stream must not have a group with this name.
    func add(_ group: StreamGroup, memory: Memory) {
        parts.groups.insert(group, at: NameBound(name: group.name), memory: memory)
    }

    func remove(_ group: StreamGroup, memory: Memory) {
        let path = parts.groups.path(toLastBefore: NameBound(name: group.name, isAfterEqual: true))
        parts.groups.remove(at: path, memory: memory)
        dispose(of: group, memory: memory)
    }

    // MARK: Defragmentation

    static var headByteCount: Int { MemoryLayout<Parts>.size }

    /// Moves blocks, groups and their pending entries if their chunks are being defragmented, until `budget` is spent.
    /// The idempotent ids of producers are not moved.
    ///
    /// - Returns: whether the end was reached.
    func evacuateSlice(from place: inout EvacuationProgress, budget: inout Int, memory: Memory) -> Bool {
        if place.part == 0 {
            let isDone = parts.blocks.evacuateSlice(from: &place.index, budget: &budget, memory: memory) {
                $0.evacuated(in: memory)
            }
            guard isDone else { return false }
            place = EvacuationProgress(part: 1)
        }
        if place.part == 1 {
            let isDone = parts.groups.evacuateSlice(from: &place.index, budget: &budget, memory: memory) {
                $0.evacuated(in: memory)
            }
            guard isDone else { return false }
            place = EvacuationProgress(part: 2)
        }
        while place.part - 2 < groupCount {
            guard parts.groups[place.part - 2].evacuateSlice(from: &place, budget: &budget, memory: memory) else {
                return false
            }
            place = EvacuationProgress(part: place.part + 1)
        }
        return true
    }

    // MARK: Copying and freeing

    /// Frees about `budget` blocks of memory. After the first call, the stream must not be used for anything else.
    ///
    /// - Returns: whether the whole stream is freed.
    func freeSlice(budget: inout Int, memory: Memory) -> Bool {
        guard parts.blocks.freeSlice(budget: &budget, memory: memory, { $0.pack.free(to: memory) }) else {
            return false
        }
        while let rank = (0..<groupCount).last {
            let group = parts.groups[rank]
            guard budget > 0, group.freeContents(budget: &budget, memory: memory) else { return false }
            parts.groups.remove(rank..<rank + 1, memory: memory) { _ in }
            group.free(to: memory)
            budget -= 1
        }
        parts.groups.free(to: memory)
        guard producers?.freeSlice(budget: &budget, memory: memory) ?? true else { return false }
        unsafe memory.free(base, byteCount: MemoryLayout<Parts>.size)
        return true
    }

    /// The effort to free the stream, as Redis counts it: its blocks, its groups and their pending entries. The
    /// idempotent ids of producers count, too.
    var freeingEffort: Int {
        var effort = max(1, blocks.count)
        forEachGroup { effort += 1 + $0.pendingCount }
        return effort + (producers?.messageCount ?? 0)
    }

    func copy(to memory: Memory) -> StreamLog {
        let copy = StreamLog(memory: memory)
        blocks.forEach(in: 0..<blocks.count) { block in
            copy.append(block.copy(to: memory), memory: memory)
        }
        copy.state = state
        forEachGroup { copy.add($0.copy(to: memory), memory: memory) }
        copy.producers = producers?.copy(to: memory)
        return copy
    }

    /// Stops the process if an invariant is violated.
    func checkInvariants() {
        blocks.checkInvariants { $0.id < $1.id }
        parts.groups.checkInvariants { $0.name.precedes($1.name) }
        forEachGroup { $0.checkInvariants() }
        producers?.checkInvariants()
        let lastBlockID = blocks.isEmpty ? nil : blocks[blocks.count - 1].id
        var (count, bytes) = (0, 0)
        var (firstID, lastID) = (StreamID?.none, StreamID?.none)
        blocks.forEach(in: 0..<blocks.count) { block in
            precondition(block.isIntact, "a block is invalid")
            precondition(block.pack.form == .bare || block.id == lastBlockID, "a block before the last one is not bare")
            precondition(lastID.map { $0 < block.id } ?? true, "blocks overlap")
            let reader = StreamBlockReader(block)
            precondition(reader.count > 0 || lastID == nil, "a block after the first one has no entries")
            precondition((reader.lastOffset == nil) == (block.pack.form == .full), "a block has a wrong last offset")
            let lastEnd = reader.lastOffset.map { reader.entry(at: $0)?.endOffset }
            precondition(lastEnd == nil || lastEnd == block.pack.endOffset, "the position of the last entry is wrong")
            lastID = block.id
            var offset = reader.firstOffset
            while let entry = reader.entry(at: offset) {
                if !entry.isDeleted {
                    firstID = firstID ?? entry.id
                    lastID = entry.id
                }
                offset = entry.endOffset
            }
            count += reader.count
            bytes += block.pack.usedBytes
        }
        precondition(lastID.map { $0 <= state.lastID } ?? true, "a block contains an entry after the stream's last one")
        precondition(count == state.count, "the number of entries of a stream is wrong")
        precondition(firstID ?? .zero == state.firstID, "the ID of the first entry is wrong")
        precondition(bytes == parts.packBytes, "the number of bytes of a stream is wrong")
    }
}

/// The state of a stream besides its entries.
public struct StreamState: Equatable, Sendable {
    public internal(set) var count = 0
    /// The id of the first entry. 0-0 if there is none.
    public internal(set) var firstID = StreamID.zero
    /// The last id that was assigned, unless XSETID has set another one.
    public internal(set) var lastID = StreamID.zero
    /// The greatest id of all entries that were deleted individually. 0-0 if there are none. XSETID can set it.
    public internal(set) var maxDeletedID = StreamID.zero
    /// The number of entries that were ever added. It wraps around, because a command can set it to `Int64.max`.
    public internal(set) var entriesAdded: Int64 = 0

    /// `entriesAdded` within the bounds that Redis 8.10 checks when it loads a stream.
    public var savedEntriesAdded: Int64 { entriesAdded < 0 ? .max : max(entriesAdded, Int64(count)) }
}
