// Allocates and counts the memory of a partition's keys and values. Small blocks come from the partition's own chunks,
// large ones from jemalloc, and large bucket arrays from the kernel.
//
// Small blocks do not come from jemalloc, for three reasons. The partition's lock already guards this allocator, so its
// own blocks need no further synchronization. jemalloc's size classes leave about a tenth of a small block unused. And
// callers pass the size of a block to `free`, so the size need not be looked up.

internal import CApusSystem

/// A partition's allocator. It counts the sizes of blocks, not the requested sizes.
///
/// Memory: a copy refers to the same allocator, and `dispose` invalidates all copies. Thread: the one that has locked
/// the partition. A block may be freed through the allocator of another partition.
@safe
struct Memory {
    struct Parts {
        var usedBytes = 0
        /// The part of `usedBytes` that comes from jemalloc. Only the sum over all partitions is exact, because the
        /// partition that frees a block subtracts it.
        var allocatorBytes = 0
        /// The part of `usedBytes` that is in pages of bucket arrays.
        var pagedBytes = 0
        /// The part of `usedBytes` that belongs to no database (`Keyspace+Accounts`).
        var looseBytes = 0
        var pool: RegionPool
        /// The bytes of chunks in use that were never allocated. They are assumed not to be resident.
        var freshBytes = 0
        let returnedBlocks = ReturnedBlocks()
        /// The number of blocks that `evacuate` has moved.
        var movedCount = 0
        var leftCount = 0
    }

    let parts: UnsafeMutablePointer<Parts>
    /// One bin for each size class.
    let bins: UnsafeMutablePointer<Bin>

    /// - Parameter leastKept: so many bytes of free chunks may be kept until `endPeriod` finds them idle.
    init(hugePages: Bool = false, leastKept: Int = 4 << 20) {
        unsafe parts = .allocate(capacity: 1)
        unsafe parts.initialize(to: Parts(pool: RegionPool(hugePages: hugePages, leastKept: leastKept)))
        unsafe bins = .allocate(capacity: SizeClass.count)
        unsafe bins.initialize(repeating: Bin(), count: SizeClass.count)
    }

    /// Destroys the allocator. All blocks must have been freed or handed over. Regions with blocks that other
    /// partitions still hold stay mapped.
    func dispose() {
        _ = collectReturnedBlocks(atMost: .max)
        for index in 0..<SizeClass.count { endBin(index) }
        unsafe bins.deallocate()
        unsafe parts.pointee.pool.dispose()
        guard unsafe parts.pointee.pool.chunkBytes == 0 else { return }
        unsafe parts.pointee.returnedBlocks.dispose()
        unsafe parts.deinitialize(count: 1)
        unsafe parts.deallocate()
    }

    /// Returns pages without blocks to the kernel.
    ///
    /// - Parameter budget: the maximum number of pieces of about 64 KiB.
    /// - Parameter keepsSome: whether to keep some free pages for later requests.
    /// - Returns: whether there are more pages to release.
    func releasePages(budget: Int, keepsSome: Bool = true) -> Bool {
        if !keepsSome { _ = collectReturnedBlocks(atMost: .max) }
        for index in 0..<SizeClass.count where unsafe bins[index].recent != nil || bins[index].first != nil {
            returnFreeBlocks(index)
        }
        return unsafe parts.pointee.pool.releasePages(atMost: budget, keepsSome: keepsSome)
    }

    /// Lets `releasePages` return the free chunks that were not needed since the last call.
    func endPeriod() { unsafe parts.pointee.pool.endPeriod() }

    /// The bytes in use, counted in whole blocks and pages.
    var usedBytes: Int { unsafe parts.pointee.usedBytes }

    /// The part of `usedBytes` that does not come from jemalloc.
    var mappedBytes: Int { unsafe parts.pointee.usedBytes - parts.pointee.allocatorBytes }

    /// The part of `usedBytes` that is in pages of bucket arrays.
    var pagedBytes: Int { unsafe parts.pointee.pagedBytes }

    /// The memory from the kernel that small blocks do not use: free blocks, free chunks, and gaps in chunks.
    var unusedChunkBytes: Int {
        let touched = unsafe parts.pointee.pool.chunkBytes + parts.pointee.pool.touchedBytes - parts.pointee.freshBytes
        return touched - smallBlockBytes
    }

    /// The part of `unusedChunkBytes` that is in free chunks, which are kept for later requests.
    var freeChunkBytes: Int { unsafe parts.pointee.pool.touchedBytes }

    /// The bytes in use by small blocks.
    var smallBlockBytes: Int { mappedBytes - pagedBytes }

    // MARK: Blocks

    /// Allocates a block of at least `byteCount` > 0 bytes, not initialized. `free` must get a size of the same class.
    @inline(__always)
    func allocate(_ byteCount: Int) -> UnsafeMutableRawPointer {
        guard byteCount <= SizeClass.greatest else { return unsafe allocateLarge(byteCount) }
        unsafe parts.pointee.usedBytes &+= SizeClass.byteCount(byteCount)
        let index = SizeClass.index(byteCount)
        guard let block = unsafe bins[index].recent else { return unsafe allocateFromChunk(index) }
        unsafe bins[index].recent = block.load(as: UnsafeMutableRawPointer?.self)
        unsafe bins[index].recentCount &-= 1
        return unsafe block
    }

    @inline(__always)
    func free(_ block: UnsafeMutableRawPointer, byteCount: Int) {
        guard byteCount <= SizeClass.greatest else { return unsafe freeLarge(block, byteCount: byteCount) }
        let blockByteCount = SizeClass.byteCount(byteCount)
        unsafe parts.pointee.usedBytes &-= blockByteCount
        assert(unsafe Memory.poison(block, byteCount: blockByteCount))
        let index = SizeClass.index(byteCount)
        let recentCount = unsafe bins[index].recentCount
        guard recentCount < Bin.recentCountLimit, byteCount <= Bin.recentByteCountLimit else {
            return unsafe freeToChunk(block, index)
        }
        unsafe block.storeBytes(of: bins[index].recent, as: UnsafeMutableRawPointer?.self)
        unsafe bins[index].recent = block
        unsafe bins[index].recentCount = recentCount &+ 1
    }

    /// Resizes a block from `count` to `newCount` > 0 bytes and returns its address, which may be new. The contents are
    /// kept up to the smaller of both sizes.
    @inline(__always)
    func resize(_ block: UnsafeMutableRawPointer, from count: Int, to newCount: Int) -> UnsafeMutableRawPointer {
        guard SizeClass.byteCount(count) != SizeClass.byteCount(newCount) else { return unsafe block }
        return unsafe move(block, from: count, to: newCount)
    }

    @inline(never)
    private func move(_ block: UnsafeMutableRawPointer, from count: Int, to newCount: Int) -> UnsafeMutableRawPointer {
        if min(count, newCount) > SizeClass.greatest { return unsafe resizeLarge(block, from: count, to: newCount) }
        let moved = unsafe allocate(newCount)
        unsafe moved.copyMemory(from: block, byteCount: min(count, newCount))
        unsafe free(block, byteCount: count)
        return unsafe moved
    }

    /// Counts loose bytes for `other` instead of this allocator, since the partition of `other` now holds their blocks.
    func handOver(_ byteCount: Int, to other: Memory) {
        keepingLoose { unsafe parts.pointee.usedBytes -= byteCount }
        other.keepingLoose { unsafe other.parts.pointee.usedBytes += byteCount }
    }

    /// Overwrites a freed block in debug builds, so that a use after free is noticed.
    static func poison(_ block: UnsafeMutableRawPointer, byteCount: Int) -> Bool {
        unsafe block.initializeMemory(as: UInt8.self, repeating: 0xDB, count: byteCount)
        return true
    }
}

// MARK: - Loose blocks

extension Memory {
    /// The part of `usedBytes` that belongs to databases.
    var ownedBytes: Int { unsafe parts.pointee.usedBytes &- parts.pointee.looseBytes }

    /// Notes that blocks have left the database that pays.
    @inline(__always)
    func disown(_ byteCount: Int) { unsafe parts.pointee.looseBytes &+= byteCount }

    /// Notes that loose blocks have joined the database that pays.
    @inline(__always)
    func own(_ byteCount: Int) { unsafe parts.pointee.looseBytes &-= byteCount }

    /// Runs `body`, which allocates and frees only loose blocks. It must not look a key up.
    @inline(__always)
    func keepingLoose<Result, Failure>(_ body: () throws(Failure) -> Result) throws(Failure) -> Result {
        let owned = ownedBytes
        defer { disown(ownedBytes &- owned) }
        return try body()
    }
}

// MARK: - Large blocks and pages

extension Memory {
    @inline(never)
    private func allocateLarge(_ byteCount: Int) -> UnsafeMutableRawPointer {
        guard let block = unsafe apus_allocate(byteCount) else { preconditionFailure("out of memory") }
        countAllocatorBytes(SizeClass.byteCount(byteCount))
        return unsafe block
    }

    @inline(never)
    private func freeLarge(_ block: UnsafeMutableRawPointer, byteCount: Int) {
        countAllocatorBytes(-SizeClass.byteCount(byteCount))
        if unsafe !PinnedBytes.keep(block, byteCount: byteCount) { unsafe apus_free(block, byteCount) }
    }

    private func resizeLarge(
        _ block: UnsafeMutableRawPointer,
        from count: Int,
        to newCount: Int
    ) -> UnsafeMutableRawPointer {
        guard let moved = unsafe apus_reallocate(block, newCount) else { preconditionFailure("out of memory") }
        countAllocatorBytes(SizeClass.byteCount(newCount) - SizeClass.byteCount(count))
        return unsafe moved
    }

    /// Counts memory that jemalloc has allocated or freed for this partition.
    func countAllocatorBytes(_ change: Int) {
        unsafe parts.pointee.usedBytes += change
        unsafe parts.pointee.allocatorBytes += change
    }

    /// Maps zeroed pages. They use no memory until they are touched, so a large array needs no pause for clearing.
    func mapPages(byteCount: Int) -> UnsafeMutableRawPointer {
        countPages(byteCount)
        guard unsafe parts.pointee.pool.hugePages, byteCount >= Pages.hugeFrom else {
            return unsafe Pages.map(byteCount)
        }
        let pages = unsafe Pages.map(byteCount, alignment: Pages.hugeByteCount)
        unsafe Pages.makeHuge(pages, byteCount)
        return unsafe pages
    }

    /// Unmaps whole pages that `mapPages` has returned.
    func unmapPages(_ pages: UnsafeMutableRawPointer, byteCount: Int) {
        unsafe Pages.unmap(pages, byteCount)
        countPages(-byteCount)
    }

    private func countPages(_ change: Int) {
        unsafe parts.pointee.usedBytes += change
        unsafe parts.pointee.pagedBytes += change
    }
}
