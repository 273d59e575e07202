// A chunk: blocks of one size class side by side. Its address is a multiple of its size.
//
//     offset   bytes
//     0        64     the header
//     64       …      the blocks; the rest after the last block is unused
//
// A caller that frees a block knows its size class, which determines the size of the chunk. Rounding the block's
// address down to that size gives the address of the chunk.

/// The header of a chunk.
///
/// Invariant: `live` blocks are allocated. The free blocks that were used before are in the list that starts at `free`,
/// and the memory from the offset `fresh` on was never used. The `Bin` of its size class lists the chunk if the chunk
/// has free blocks and is not being defragmented.
@safe
struct ChunkHead {
    /// The owner of the blocks. Another partition may hold some of them, but must not change the chunk.
    let owner: UnsafeMutablePointer<Memory.Parts>
    /// The number of the region that contains the chunk.
    let region: UInt32
    /// The block that was freed last. Each free block begins with the address of the next.
    var free: UnsafeMutableRawPointer?
    /// The offset of the first block that was never used.
    var fresh: UInt32
    var live: UInt32
    let blockByteCount: UInt32
    var isListed: Bool
    /// Whether no new blocks are allocated here and the existing ones are moved away (`Evacuation`).
    var isToBeEmptied: Bool
    var previous: UnsafeMutablePointer<ChunkHead>?
    var next: UnsafeMutablePointer<ChunkHead>?
}

/// The sizes of chunks: 16 KiB for blocks up to 512 bytes, 64 KiB for blocks up to 2 KiB, 256 KiB for larger ones. A
/// chunk has from 15 to 2040 blocks.
enum ChunkSize: Int, CaseIterable {
    case small, medium, large

    @inline(__always)
    init(blockByteCount: Int) { self = blockByteCount <= 512 ? .small : blockByteCount <= 2048 ? .medium : .large }

    /// The base-2 logarithm of the size in bytes.
    @inline(__always) var shift: Int { 14 &+ rawValue &* 2 }
    var byteCount: Int { 1 << shift }
}

/// A pointer to a chunk.
///
/// Memory: belongs to a bin or to the region pool. Thread: that of its owner.
@safe
struct Chunk {
    let head: UnsafeMutablePointer<ChunkHead>

    /// The offset of the first block. It is a multiple of the cache line size, so that blocks can be aligned to cache
    /// lines.
    private static let firstOffset = 64
    /// The most bytes that `makeReady` adds at once, unless a single block is larger. It is small, so that memory is
    /// first touched shortly before it is used.
    private static let preparedByteCount = 1024

    @inline(__always)
    init(head: UnsafeMutablePointer<ChunkHead>) { unsafe self.head = head }

    /// The chunk that begins at `base`.
    init(at base: UnsafeMutableRawPointer) { unsafe head = base.assumingMemoryBound(to: ChunkHead.self) }

    /// The chunk that contains `block`. `blockByteCount` is the block size of its size class.
    @inline(__always)
    init(of block: UnsafeMutableRawPointer, blockByteCount: Int) {
        let mask: UInt = 1 &<< UInt(ChunkSize(blockByteCount: blockByteCount).shift) &- 1
        let base = unsafe UnsafeMutableRawPointer(bitPattern: UInt(bitPattern: block) & ~mask).unsafelyUnwrapped
        unsafe head = base.assumingMemoryBound(to: ChunkHead.self)
    }

    /// Creates a chunk without allocated blocks in memory from the region pool.
    init(
        at base: UnsafeMutableRawPointer,
        ofRegion region: Int,
        owner: UnsafeMutablePointer<Memory.Parts>,
        blockByteCount: Int
    ) {
        assert(MemoryLayout<ChunkHead>.size <= Self.firstOffset)
        unsafe head = base.bindMemory(to: ChunkHead.self, capacity: 1)
        unsafe head.initialize(
            to: ChunkHead(
                owner: owner,
                region: UInt32(region),
                free: nil,
                fresh: UInt32(Self.firstOffset),
                live: 0,
                blockByteCount: UInt32(blockByteCount),
                isListed: false,
                isToBeEmptied: false,
                previous: nil,
                next: nil
            )
        )
    }

    var blockByteCount: Int { unsafe Int(head.pointee.blockByteCount) }
    private var size: ChunkSize { ChunkSize(blockByteCount: blockByteCount) }

    /// The number of blocks that fit into the chunk.
    var capacity: Int { (size.byteCount - Self.firstOffset) / blockByteCount }
    /// The number of allocated blocks.
    var liveCount: Int { unsafe Int(head.pointee.live) }

    /// The number of bytes after the last block that was ever used.
    var freshByteCount: Int { unsafe size.byteCount - Int(head.pointee.fresh) }

    /// Takes a block from the free list. Returns nil if the list is empty.
    @inline(__always)
    func pop() -> UnsafeMutableRawPointer? {
        guard let block = unsafe head.pointee.free else { return nil }
        unsafe head.pointee.free = block.load(as: UnsafeMutableRawPointer?.self)
        unsafe head.pointee.live &+= 1
        return unsafe block
    }

    @inline(__always)
    func push(_ block: UnsafeMutableRawPointer) {
        assert(unsafe head.pointee.live > 0 && (block - UnsafeMutableRawPointer(head)) < size.byteCount)
        unsafe block.storeBytes(of: head.pointee.free, as: UnsafeMutableRawPointer?.self)
        unsafe head.pointee.free = block
        unsafe head.pointee.live &-= 1
    }

    /// Whether `Memory.updateListing` must follow `push`: the chunk is not in the list of its `Bin`, or is empty.
    var needsListUpdate: Bool {
        @inline(__always) get { unsafe !head.pointee.isListed || head.pointee.live == 0 }
    }

    /// Adds blocks that were never used to the free list, which must be empty.
    ///
    /// - Returns: the size of these blocks in bytes. It is 0 if the chunk is full.
    func makeReady() -> Int {
        assert(unsafe head.pointee.free == nil)
        let (base, step) = (UnsafeMutableRawPointer(unsafe head), blockByteCount)
        var offset = unsafe Int(head.pointee.fresh)
        let count = min((size.byteCount - offset) / step, max(1, Self.preparedByteCount / step))
        guard count > 0 else { return 0 }
        unsafe head.pointee.free = base + offset
        for _ in 1..<count {
            unsafe (base + offset).storeBytes(of: base + offset + step, as: UnsafeMutableRawPointer?.self)
            offset += step
        }
        unsafe (base + offset).storeBytes(of: nil, as: UnsafeMutableRawPointer?.self)
        unsafe head.pointee.fresh = UInt32(offset + step)
        return count * step
    }
}
