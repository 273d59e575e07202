// The buckets of a `Table`, and arrays of buckets. A bucket is one cache line with up to seven entries and their tags.
// A tag is one byte of an entry's hash.
//
//     word 0        bits 0–7: control (bit 0 chained, bit 1 may hold an entry with expiry, bits 2–7 the same for
//                   groups of buckets, see `BucketArray+Volatile`)
//                   byte k = 1 … 7: tag of the entry in word k, 0 if there is none
//     words 1 … 7   entries; in a chained bucket word 7 is the next bucket of the chain, and its tag is 0
//
// Source of the idea: the tags of cuckoo hash tables and the chunks of F14. Here, full buckets are chained, and there
// is no probing. So a deletion leaves no tombstone, and an entry stays in the chain of its bucket. The cursor of SCAN
// relies on this.

internal import ApusProtocol
internal import CApusSystem

/// A pointer to a bucket of a table.
@safe
struct Bucket {
    /// The maximum number of entries in a bucket. A bucket that is followed by a chained one has one fewer.
    static let width = 7
    static let byteCount = 64

    private static let chained: UInt64 = 1
    private static let mayContainVolatile: UInt64 = 2
    private static let tagBytes: UInt64 = 0x0101_0101_0101_0100

    let words: UnsafeMutablePointer<UInt64>

    @inline(__always)
    init(words: UnsafeMutablePointer<UInt64>) { unsafe self.words = words }

    /// The byte of a hash that a bucket stores. It is the highest one, because the low bits select the bucket. A 0
    /// becomes 1.
    @inline(__always)
    static func tag(of hash: UInt64) -> UInt64 { max(hash >> 56, 1) }

    private var metadata: UInt64 {
        @inline(__always) get { unsafe words[0] }
        nonmutating set { unsafe words[0] = newValue }
    }

    /// The entry at `position` 1 … 7, which must not be empty.
    subscript(position: Int) -> Entry {
        @inline(__always) get {
            assert(occupied.contains(position))
            return unsafe Entry(base: UnsafeMutableRawPointer(bitPattern: UInt(words[position])).unsafelyUnwrapped)
        }
        nonmutating set { unsafe words[position] = UInt64(UInt(bitPattern: newValue.base)) }
    }

    /// The positions of the entries with `tag`. There are no false matches.
    @inline(__always)
    func matches(_ tag: UInt64) -> Positions { zeroBytes(metadata ^ tag &* Bucket.tagBytes) }

    /// The positions that can take an entry.
    var vacant: Positions {
        var positions = zeroBytes(metadata)
        if isChained { positions.remove(7) }
        return positions
    }

    var occupied: Positions { Positions(bits: ~zeroBytes(metadata).bits & 0x8080_8080_8080_8000) }

    /// The positions of the zero bytes among bytes 1 … 7 of `word`. The result is exact, because no carry crosses from
    /// one byte to the next.
    @inline(__always)
    private func zeroBytes(_ word: UInt64) -> Positions {
        let low: UInt64 = 0x7F7F_7F7F_7F7F_7F7F
        return Positions(bits: ~((word & low) &+ low | word | low) & ~0xFF)
    }

    func put(_ entry: Entry, tag: UInt64, at position: Int) {
        assert(vacant.contains(position))
        metadata |= tag << UInt64(8 * position)
        self[position] = entry
    }

    func clear(_ position: Int) {
        metadata &= ~(0xFF << UInt64(8 * position))
        unsafe words[position] = 0
    }

    func tag(at position: Int) -> UInt64 { metadata >> UInt64(8 * position) & 0xFF }

    var isChained: Bool { @inline(__always) get { metadata & Bucket.chained != 0 } }

    /// The next bucket of the chain.
    var child: Bucket? {
        @inline(__always) get {
            guard isChained else { return nil }
            return unsafe Bucket(words: UnsafeMutablePointer(bitPattern: UInt(words[7])).unsafelyUnwrapped)
        }
    }

    /// Chains `child` to this bucket. The pointer to `child` replaces the seventh entry, which must have been removed.
    func chain(to child: Bucket) {
        assert(vacant.contains(7))
        metadata |= Bucket.chained
        unsafe words[7] = UInt64(UInt(bitPattern: child.words))
    }

    func unchain() {
        metadata &= ~Bucket.chained
        unsafe words[7] = 0
    }

    /// Moves the chained buckets after this one if their chunks are being defragmented.
    func evacuateChain(in memory: Memory) {
        var bucket = self
        while let child = bucket.child {
            unsafe memory.evacuate(child.words, byteCount: Bucket.byteCount) {
                unsafe bucket.words[7] = UInt64(UInt(bitPattern: $0))
            }
            guard let child = bucket.child else { return }
            bucket = child
        }
    }

    /// Whether the chain may contain an entry with an expiry. If false, it contains none. Only the first bucket of a
    /// chain has this flag.
    var mayContainVolatile: Bool {
        get { metadata & Bucket.mayContainVolatile != 0 }
        nonmutating set {
            if newValue { metadata |= Bucket.mayContainVolatile } else { metadata &= ~Bucket.mayContainVolatile }
        }
    }

    /// The like of `mayContainVolatile` for the group of `level` 1 … 6 that begins with this bucket. Level 0 is its chain.
    subscript(volatileMark level: Int) -> Bool {
        get { metadata & Bucket.mayContainVolatile << level != 0 }
        nonmutating set {
            let mark = Bucket.mayContainVolatile << level
            if newValue { metadata |= mark } else { metadata &= ~mark }
        }
    }

    @inline(__always)
    func prefetch() { unsafe apus_prefetch(words) }

    /// Prefetches the first cache line of each entry at `positions`.
    @inline(__always)
    func prefetchEntries(_ positions: Positions) {
        var positions = positions
        while let position = positions.next() { unsafe apus_prefetch(self[position].base) }
    }

    /// Prefetches the first two cache lines of each entry.
    func prefetchWholeEntries() {
        var positions = occupied
        while let position = positions.next() {
            unsafe apus_prefetch(self[position].base)
            unsafe apus_prefetch(self[position].base + 64)
        }
    }
}

/// A set of positions 1 … 7 in a bucket: bit 7 of byte *k* stands for *k*.
struct Positions {
    private(set) var bits: UInt64

    @inline(__always)
    init(bits: UInt64) { self.bits = bits }

    var count: Int { bits.nonzeroBitCount }
    var first: Int? { bits == 0 ? nil : bits.trailingZeroBitCount >> 3 }

    /// Removes and returns the lowest position.
    @inline(__always)
    mutating func next() -> Int? {
        guard bits != 0 else { return nil }
        let position = bits.trailingZeroBitCount >> 3
        bits &= bits &- 1
        return position
    }

    func contains(_ position: Int) -> Bool { bits >> UInt64(8 * position + 7) & 1 != 0 }
    mutating func remove(_ position: Int) { bits &= ~(0x80 << UInt64(8 * position)) }
}

/// The first buckets of a table's chains. Their number is a power of two, or 0. An array whose bytes are all zero is
/// valid and empty.
///
/// Memory: owned by its table. From 64 KiB on, the array has its own pages, which can be released piece by piece.
@safe
struct BucketArray {
    private static let pagedFrom = 64 << 10
    /// The number of bytes that are unmapped at a time during a resize. Unmapping this many takes about 10 µs.
    private static let releaseBytes = 32 << 10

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
        let byteCount = count * Bucket.byteCount
        if byteCount >= BucketArray.pagedFrom {
            unsafe words = memory.mapPages(byteCount: byteCount).assumingMemoryBound(to: UInt64.self)
        } else {
            let block = unsafe memory.allocate(byteCount)
            unsafe block.initializeMemory(as: UInt8.self, repeating: 0, count: byteCount)
            unsafe words = block.assumingMemoryBound(to: UInt64.self)
        }
    }

    var isEmpty: Bool { @inline(__always) get { unsafe words == nil } }
    var count: Int { isEmpty ? 0 : mask + 1 }
    /// The number of entries that fit without chains if they are evenly spread.
    var capacity: Int { count * Bucket.width }
    var isPaged: Bool { count * Bucket.byteCount >= BucketArray.pagedFrom }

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
        let byteCount = count * Bucket.byteCount
        return isPaged ? byteCount - releasedBytes(passed: index) : SizeClass.byteCount(byteCount)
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
        guard isPaged, index % (Pages.byteCount / Bucket.byteCount) == 0 else { return }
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
        let byteCount = count * Bucket.byteCount
        guard isPaged else { return unsafe memory.free(words, byteCount: byteCount) }
        let released = releasedBytes(passed: index)
        guard released < byteCount else { return }
        unsafe memory.unmapPages(UnsafeMutableRawPointer(words) + released, byteCount: byteCount - released)
    }
}
