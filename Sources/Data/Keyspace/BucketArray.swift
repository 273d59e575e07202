// The array of a table's buckets, which is mapped and unmapped in pieces if it is large.

/// The first buckets of a table's chains. Their number is a power of two, or 0. An array whose bytes are all zero is
/// valid and empty.
///
/// Memory: owned by its table. From 64 KiB on, the array has its own pages, which can be released piece by piece.
@safe
struct BucketArray {
    /// The mean number of entries in a chain at which a table grows. A quarter of them are then in chained buckets.
    static let greatestLoad = 10

    private static let pagedFrom = 64 << 10
    /// The number of bytes that are unmapped at a time during a resize. Unmapping this many takes about 20 µs.
    private static let releaseBytes = Pages.greatestByteCount

    private var words: UnsafeMutablePointer<UInt64>?
    /// The number of buckets minus one.
    let mask: Int

    init() {
        unsafe words = nil
        mask = 0
    }

    init(count: Int, memory: Memory) {
        precondition(count > 0 && count & (count - 1) == 0, "the number of buckets must be a power of two")
        mask = count - 1
        unsafe words = nil
        let byteCount = count * Bucket.byteCount
        if byteCount >= BucketArray.pagedFrom {
            unsafe words = memory.mapPages(byteCount: mappedByteCount).assumingMemoryBound(to: UInt64.self)
        } else {
            let block = unsafe memory.allocate(byteCount)
            unsafe block.initializeMemory(as: UInt8.self, repeating: 0, count: byteCount)
            unsafe words = block.assumingMemoryBound(to: UInt64.self)
        }
    }

    var isEmpty: Bool { @inline(__always) get { unsafe words == nil } }
    var count: Int { isEmpty ? 0 : mask + 1 }
    /// The number of entries at which the table grows.
    var capacity: Int { count * Self.greatestLoad }
    var isPaged: Bool { count * Bucket.byteCount >= BucketArray.pagedFrom }

    /// The bytes of an array with its own pages, which also hold `volatileIndex`.
    private var mappedByteCount: Int {
        Pages.roundedUp((mask + 1) * Bucket.byteCount + VolatileIndex.byteCount(chainCount: mask + 1))
    }

    /// The chains that may be marked as volatile. Nil if the array is so small that reading all buckets is quick.
    ///
    /// Invariant: in a table's newer array, it contains each marked chain.
    var volatileIndex: VolatileIndex? {
        guard isPaged, let words = unsafe words else { return nil }
        return unsafe VolatileIndex(at: words + count * (Bucket.byteCount / 8), chainCount: count)
    }

    /// The bucket with the number `index`, modulo `count`. The array must not be empty.
    @inline(__always)
    subscript(index: Int) -> Bucket {
        assert(!isEmpty)
        return unsafe Bucket(words: words.unsafelyUnwrapped + (index & mask) &* (Bucket.byteCount / 8))
    }

    @inline(__always)
    subscript(hash: UInt64) -> Bucket { self[Int(truncatingIfNeeded: hash)] }

    /// The bytes of the partition's memory that the array uses when the buckets before `index` have been moved.
    func usedBytes(passed index: Int) -> Int {
        guard !isEmpty else { return 0 }
        return isPaged ? mappedByteCount - releasedBytes(passed: index) : SizeClass.byteCount(count * Bucket.byteCount)
    }

    private func releasedBytes(passed index: Int) -> Int {
        index * Bucket.byteCount / BucketArray.releaseBytes * BucketArray.releaseBytes
    }

    /// Unmaps the `releaseBytes` bytes before the bucket `index`, if the array has its own pages and `index` is at such
    /// a boundary. The unmapped buckets must not be accessed any more.
    func release(upTo index: Int, memory: Memory) {
        let pieceCount = BucketArray.releaseBytes / Bucket.byteCount
        guard isPaged, index % pieceCount == 0 else { return }
        unsafe memory.unmapPages(self[index - pieceCount].words, byteCount: BucketArray.releaseBytes)
    }

    /// Makes the pages resident that will receive the entries of the bucket `index` of `old`, if that bucket is the
    /// first of its page. Otherwise each page would fault twice: when a bucket is read, and again when it is written.
    func prepare(for index: Int, of old: BucketArray) {
        guard isPaged, index % (Pages.leastByteCount / Bucket.byteCount) == 0 else { return }
        for target in stride(from: index, to: count, by: old.count) { unsafe Pages.populate(self[target].words) }
    }

    /// Moves the array if it is in a chunk that is being defragmented.
    mutating func evacuate(in memory: Memory) {
        guard let words = unsafe words, !isPaged else { return }
        unsafe memory.evacuate(words, byteCount: count * Bucket.byteCount) {
            unsafe self.words = $0.assumingMemoryBound(to: UInt64.self)
        }
    }

    /// Frees the array, except for the pages before the bucket `index` that `release` has already unmapped.
    func free(passed index: Int, memory: Memory) {
        guard let words = unsafe words else { return }
        guard isPaged else { return unsafe memory.free(words, byteCount: count * Bucket.byteCount) }
        let released = releasedBytes(passed: index)
        unsafe memory.unmapPages(UnsafeMutableRawPointer(words) + released, byteCount: mappedByteCount - released)
    }
}
