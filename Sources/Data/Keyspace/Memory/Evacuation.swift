// Empties sparsely used chunks: chooses them and moves their blocks.
//
// The free blocks of a size class determine how many of its chunks can be emptied. The emptiest chunks are chosen,
// because they have the fewest blocks to move. The chosen chunks are removed from the list of their class, so that they
// get no new blocks, and return to the pool when their last block is freed. A caller that knows the pointer to a block
// asks `Memory.evacuate` to move it. Other blocks stay where they are. At the end, chunks that are still in use are
// listed again.

/// Chooses the chunks that one defragmentation pass empties. The budget of each step is a number of chunks.
///
/// Thread: the one that has locked the partition. All calls must pass the same `Memory`.
struct Evacuation {
    /// The chunks of a size class that have free blocks, counted by how full they are.
    private struct FillHistogram {
        /// The number of free blocks in these chunks.
        var room = 0
        /// The number of blocks that fit into one chunk.
        var capacity = 1
        /// The number of chunks at each fill level, from nearly empty to nearly full.
        var chunkCounts = InlineArray<32, Int>(repeating: 0)
    }

    /// The chunks of a size class that are being defragmented: all below `level`, and `countOnLevel` of those at
    /// `level`.
    private struct Choice {
        var level = 0
        var countOnLevel = 0
    }

    private var histograms = [FillHistogram](repeating: FillHistogram(), count: SizeClass.count)
    private var choices: [Choice] = []
    private var region = 0
    /// The number of chunks that were chosen.
    private(set) var chosenCount = 0

    private static let levelCount = 32

    private static func level(of chunk: Chunk) -> Int { chunk.liveCount * levelCount / chunk.capacity }

    // MARK: Choosing chunks

    /// Continues to choose chunks.
    ///
    /// - Returns: whether the choice is complete.
    mutating func choose(budget: inout Int, of memory: Memory) -> Bool {
        if choices.isEmpty {
            if region == 0 { memory.returnFreeBlocks() }
            guard visitChunks(of: memory, &budget, { $0.count($1) }) else { return false }
            choices = histograms.map(Self.choice)
        }
        return visitChunks(of: memory, &budget) { $0.mark($1, of: memory) }
    }

    /// Makes the chunks that were chosen but not emptied available for allocations again.
    ///
    /// - Returns: whether all chunks were visited.
    mutating func end(budget: inout Int, of memory: Memory) -> Bool {
        visitChunks(of: memory, &budget) { memory.relist($1) }
    }

    /// Calls `body` with the chunks in use, region by region, until the budget is spent. Returns whether all were
    /// visited.
    private mutating func visitChunks(
        of memory: Memory,
        _ budget: inout Int,
        _ body: (inout Evacuation, Chunk) -> Void
    ) -> Bool {
        while region < memory.regionNumberLimit {
            guard budget > 0 else { return false }
            let chunks = memory.chunks(ofRegion: region)
            for chunk in chunks { body(&self, chunk) }
            budget -= max(1, chunks.count)
            region += 1
        }
        region = 0
        return true
    }

    private mutating func count(_ chunk: Chunk) {
        guard chunk.hasRoom else { return }
        let index = SizeClass.index(chunk.blockByteCount)
        histograms[index].capacity = chunk.capacity
        histograms[index].room += chunk.capacity - chunk.liveCount
        histograms[index].chunkCounts[Self.level(of: chunk)] += 1
    }

    private static func choice(_ histogram: FillHistogram) -> Choice {
        var spared = histogram.room / histogram.capacity
        for level in 0..<levelCount {
            guard spared > histogram.chunkCounts[level] else { return Choice(level: level, countOnLevel: spared) }
            spared -= histogram.chunkCounts[level]
        }
        return Choice(level: levelCount)
    }

    private mutating func mark(_ chunk: Chunk, of memory: Memory) {
        guard unsafe chunk.head.pointee.isListed else { return }
        let (level, index) = (Self.level(of: chunk), SizeClass.index(chunk.blockByteCount))
        guard level <= choices[index].level else { return }
        if level == choices[index].level {
            guard choices[index].countOnLevel > 0 else { return }
            choices[index].countOnLevel -= 1
        }
        chosenCount += 1
        memory.beginEmptying(chunk, index)
    }
}

extension Chunk {
    fileprivate var hasRoom: Bool { liveCount < capacity }
}

extension Memory {
    /// The number of blocks that `evacuate` has moved, and the number of small blocks that it has left where they were.
    var evacuationCounts: (moved: Int, left: Int) {
        get { unsafe (parts.pointee.movedCount, parts.pointee.leftCount) }
        nonmutating set { unsafe (parts.pointee.movedCount, parts.pointee.leftCount) = newValue }
    }

    fileprivate func returnFreeBlocks() {
        _ = collectReturnedBlocks(atMost: 1000)
        for index in 0..<SizeClass.count { returnFreeBlocks(index) }
    }

    fileprivate var regionNumberLimit: Int { unsafe parts.pointee.pool.numberLimit }

    fileprivate func chunks(ofRegion number: Int) -> [Chunk] {
        unsafe parts.pointee.pool.chunksInUse(ofRegion: number)
    }

    /// Removes a chunk from the list of its class, so that it gets no new blocks.
    fileprivate func beginEmptying(_ chunk: Chunk, _ index: Int) {
        unlist(chunk, index)
        // Freeing the last block returns a chunk to the pool. A chunk that is already empty must be returned here.
        if chunk.liveCount == 0 { return giveBack(chunk) }
        unsafe chunk.head.pointee.isToBeEmptied = true
    }

    /// Puts a chunk that was being defragmented back on its list.
    fileprivate func relist(_ chunk: Chunk) {
        guard unsafe chunk.head.pointee.isToBeEmptied else { return }
        unsafe chunk.head.pointee.isToBeEmptied = false
        list(chunk, SizeClass.index(chunk.blockByteCount))
    }

    /// Moves a block of `byteCount` bytes if its chunk is being defragmented or belongs to another partition.
    ///
    /// Blocks above `SizeClass.greatest` come from jemalloc and stay where they are.
    ///
    /// - Parameter correct: receives the new address of the block and updates the pointer to it. The old block is still
    ///   unchanged at that time.
    @inline(__always)
    func evacuate(_ block: UnsafeMutableRawPointer, byteCount: Int, _ correct: (UnsafeMutableRawPointer) -> Void) {
        guard byteCount <= SizeClass.greatest else { return }
        let blockByteCount = SizeClass.byteCount(byteCount)
        let chunk = unsafe Chunk(of: block, blockByteCount: blockByteCount)
        // A block of another partition is always moved, because that partition cannot find the pointer to the block.
        guard unsafe chunk.head.pointee.owner != parts || chunk.head.pointee.isToBeEmptied else {
            unsafe parts.pointee.leftCount += 1
            return
        }
        // Recently freed blocks are not reused here, because they may be in a chunk that is being defragmented.
        let moved = unsafe allocateFromChunk(SizeClass.index(byteCount))
        unsafe moved.copyMemory(from: block, byteCount: byteCount)
        unsafe correct(moved)
        assert(unsafe Memory.poison(block, byteCount: blockByteCount))
        unsafe giveBack(block, blockByteCount)
        unsafe parts.pointee.movedCount += 1
    }
}
