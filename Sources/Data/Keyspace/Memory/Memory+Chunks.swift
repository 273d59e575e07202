// Allocates and frees small blocks in chunks.

/// A partition's chunks of one size class.
@safe
struct Bin {
    /// A linked list of the blocks that were freed last, and their number. They are reused first, because they are
    /// probably still in the CPU's caches.
    var recent: UnsafeMutableRawPointer?
    var recentCount = 0
    /// The head of the list of chunks with free blocks. New blocks come from this chunk.
    var first: UnsafeMutablePointer<ChunkHead>?
    /// A linked list of blocks that other partitions have freed. There may be millions of them, so they are reused or
    /// returned to their chunks one by one.
    var returned: UnsafeMutableRawPointer?

    static let recentCountLimit = 16
    /// The maximum size of a block in `recent`. Larger blocks return to their chunks at once, because a few of them
    /// could keep much memory from returning to the kernel.
    static let recentByteCountLimit = 512
}

extension Memory {
    /// Allocates a block of the class `index` without using the list of recently freed blocks.
    @inline(never)
    func allocateFromChunk(_ index: Int) -> UnsafeMutableRawPointer {
        while true {
            while let head = unsafe bins[index].first {
                let chunk = unsafe Chunk(head: head)
                if let block = unsafe chunk.pop() { return unsafe block }
                let prepared = chunk.makeReady()
                unsafe parts.pointee.freshBytes -= prepared
                if prepared == 0 { unlist(chunk, index) }
            }
            if let block = unsafe takeReturnedBlock(index) { return unsafe block }
            list(makeChunk(index), index)
        }
    }

    /// Returns a block of the class `index` to its chunk, together with the recently freed ones.
    @inline(never)
    func freeToChunk(_ block: UnsafeMutableRawPointer, _ index: Int) {
        returnRecent(index)
        unsafe giveBack(block, SizeClass.byteCount(ofIndex: index))
    }

    /// Returns the recently freed blocks of the class `index` to their chunks.
    func returnRecent(_ index: Int) {
        let blockByteCount = SizeClass.byteCount(ofIndex: index)
        unsafe giveBackAll(from: bins[index].recent, blockByteCount)
        unsafe bins[index].recent = nil
        unsafe bins[index].recentCount = 0
    }

    /// Returns all blocks of a list to their chunks.
    @unsafe
    private func giveBackAll(from first: UnsafeMutableRawPointer?, _ blockByteCount: Int) {
        var next = unsafe first
        while let block = unsafe next {
            unsafe next = block.load(as: UnsafeMutableRawPointer?.self)
            unsafe giveBack(block, blockByteCount)
        }
    }

    @unsafe
    func giveBack(_ block: UnsafeMutableRawPointer, _ blockByteCount: Int) {
        let chunk = unsafe Chunk(of: block, blockByteCount: blockByteCount)
        guard unsafe chunk.head.pointee.owner == parts else {
            return unsafe chunk.head.pointee.owner.pointee.returnedBlocks.push(block, SizeClass.index(blockByteCount))
        }
        unsafe chunk.push(block)
        if chunk.needsListUpdate { updateListing(chunk) }
    }

    /// Removes and returns a block that another partition has freed. Its chunk still counts it as allocated.
    @unsafe
    private func takeReturnedBlock(_ index: Int) -> UnsafeMutableRawPointer? {
        if unsafe bins[index].returned == nil, unsafe !parts.pointee.returnedBlocks.isEmpty(index) {
            unsafe bins[index].returned = parts.pointee.returnedBlocks.takeAll(index)
        }
        guard let block = unsafe bins[index].returned else { return nil }
        unsafe bins[index].returned = block.load(as: UnsafeMutableRawPointer?.self)
        return unsafe block
    }

    /// Takes blocks that other partitions have freed, and returns them to their chunks. Stops after `limit` blocks.
    ///
    /// - Returns: whether more such blocks may be left.
    func collectReturnedBlocks(atMost limit: Int) -> Bool {
        var left = limit
        let lists = unsafe parts.pointee.returnedBlocks
        for index in 0..<SizeClass.count where unsafe bins[index].returned != nil || !lists.isEmpty(index) {
            let blockByteCount = SizeClass.byteCount(ofIndex: index)
            while left > 0, let block = unsafe takeReturnedBlock(index) {
                unsafe giveBack(block, blockByteCount)
                left -= 1
            }
        }
        return left <= 0
    }

    /// Returns recently freed blocks to their chunks, and the first chunk of the class to the region pool if it is
    /// empty.
    func returnFreeBlocks(_ index: Int) {
        returnRecent(index)
        guard let head = unsafe bins[index].first, unsafe head.pointee.live == 0 else { return }
        let chunk = unsafe Chunk(head: head)
        unlist(chunk, index)
        giveBack(chunk)
    }

    /// Empties the list of chunks of the class `index`, and returns the unused chunks to the region pool.
    func endBin(_ index: Int) {
        returnFreeBlocks(index)
        while let head = unsafe bins[index].first {
            let chunk = unsafe Chunk(head: head)
            unlist(chunk, index)
            if unsafe head.pointee.live == 0 { giveBack(chunk) }
        }
    }

    private func makeChunk(_ index: Int) -> Chunk {
        let blockByteCount = SizeClass.byteCount(ofIndex: index)
        let (base, region) = unsafe parts.pointee.pool.takeChunk(ChunkSize(blockByteCount: blockByteCount))
        let chunk = unsafe Chunk(at: base, ofRegion: region, owner: parts, blockByteCount: blockByteCount)
        unsafe parts.pointee.freshBytes += chunk.freshByteCount
        return chunk
    }

    /// Adds a chunk to the list of its `Bin` after a block was freed, unless the chunk is being defragmented. Returns
    /// an empty chunk to the region pool, unless it is the only one in the list.
    private func updateListing(_ chunk: Chunk) {
        if unsafe chunk.head.pointee.isToBeEmptied {
            if chunk.liveCount == 0 { giveBack(chunk) }
            return
        }
        let index = SizeClass.index(chunk.blockByteCount)
        if unsafe !chunk.head.pointee.isListed { list(chunk, index) }
        guard unsafe chunk.head.pointee.live == 0,
            unsafe chunk.head.pointee.previous != nil || chunk.head.pointee.next != nil
        else { return }
        unlist(chunk, index)
        giveBack(chunk)
    }

    func giveBack(_ chunk: Chunk) {
        unsafe parts.pointee.freshBytes -= chunk.freshByteCount
        unsafe parts.pointee.pool.giveBack(
            UnsafeMutableRawPointer(chunk.head),
            ofRegion: Int(chunk.head.pointee.region)
        )
    }

    func list(_ chunk: Chunk, _ index: Int) {
        let first = unsafe bins[index].first
        unsafe chunk.head.pointee.isListed = true
        unsafe chunk.head.pointee.previous = nil
        unsafe chunk.head.pointee.next = first
        unsafe first?.pointee.previous = chunk.head
        unsafe bins[index].first = chunk.head
    }

    func unlist(_ chunk: Chunk, _ index: Int) {
        let (previous, next) = unsafe (chunk.head.pointee.previous, chunk.head.pointee.next)
        if let previous = unsafe previous {
            unsafe previous.pointee.next = next
        } else {
            unsafe bins[index].first = next
        }
        unsafe next?.pointee.previous = previous
        unsafe chunk.head.pointee.isListed = false
        unsafe chunk.head.pointee.previous = nil
        unsafe chunk.head.pointee.next = nil
    }
}
