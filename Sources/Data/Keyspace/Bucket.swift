// The buckets of a `Table`. A bucket is one cache line with up to nine entries and their tags. A tag is one byte of an
// entry's hash.
//
//     offset   bytes
//     0        9       the tags of the positions 0 … 8; 0 if a position has no entry
//     9        1       control: bit 0 chained, bit 1 may hold an entry with expiry
//     10       9 × 6   the addresses of the entries. In a chained bucket, the last one is that of the next bucket
//
// Six bytes suffice for an address, because Linux maps memory above 2⁴⁸ only on request.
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
    static let width = 9
    static let byteCount = 64
    /// The position that is filled last, and that has the address of the next bucket in a chain.
    static let last = 8

    private static let chained: UInt8 = 1
    private static let mayContainVolatile: UInt8 = 2

    let words: UnsafeMutablePointer<UInt64>

    @inline(__always)
    init(words: UnsafeMutablePointer<UInt64>) { unsafe self.words = words }

    /// The byte of a hash that a bucket stores. It is the highest one, because the low bits select the bucket. A 0
    /// becomes 1.
    @inline(__always)
    static func tag(of hash: UInt64) -> UInt64 { max(hash >> 56, 1) }

    private var base: UnsafeMutableRawPointer { @inline(__always) get { unsafe UnsafeMutableRawPointer(words) } }

    private subscript(byte offset: Int) -> UInt8 {
        @inline(__always) get { unsafe base.load(fromByteOffset: offset, as: UInt8.self) }
        nonmutating set { unsafe base.storeBytes(of: newValue, toByteOffset: offset, as: UInt8.self) }
    }

    private var control: UInt8 {
        @inline(__always) get { self[byte: 9] }
        nonmutating set { self[byte: 9] = newValue }
    }

    /// An address is the upper part of the eight bytes that end with it.
    private subscript(address position: Int) -> UInt {
        @inline(__always) get {
            UInt(littleEndian: unsafe base.loadUnaligned(fromByteOffset: 8 &+ 6 &* position, as: UInt.self)) >> 16
        }
        nonmutating set {
            precondition(newValue >> 48 == 0, "an address has more than 48 bits")
            let place = unsafe base + 10 + 6 * position
            unsafe place.storeBytes(of: UInt16(truncatingIfNeeded: newValue).littleEndian, as: UInt16.self)
            unsafe (place + 2).storeBytes(of: UInt32(truncatingIfNeeded: newValue >> 16).littleEndian, as: UInt32.self)
        }
    }

    /// The entry at `position`, which must not be empty.
    subscript(position: Int) -> Entry {
        @inline(__always) get {
            assert(occupied.contains(position))
            return unsafe Entry(base: UnsafeMutableRawPointer(bitPattern: self[address: position]).unsafelyUnwrapped)
        }
        nonmutating set { self[address: position] = unsafe UInt(bitPattern: newValue.base) }
    }

    /// The positions with `tag`. There are no false matches.
    @inline(__always)
    func matches(_ tag: UInt64) -> Positions {
        Positions(bits: matchesBeforeLast(tag).bits | (self.tag(at: Self.last) == tag ? Positions.last : 0))
    }

    /// Like `matches`, for the positions whose tags share one word. The result is exact, because no carry crosses from
    /// one byte to the next.
    @inline(__always)
    func matchesBeforeLast(_ tag: UInt64) -> Positions {
        let word = UInt64(littleEndian: unsafe base.load(as: UInt64.self)) ^ tag &* Positions.beforeLast
        let low: UInt64 = 0x7F7F_7F7F_7F7F_7F7F
        return Positions(bits: ~((word & low) &+ low | word | low) >> 7)
    }

    /// The positions that can take an entry.
    var vacant: Positions { isChained ? matchesBeforeLast(0) : matches(0) }

    var occupied: Positions { Positions(bits: matches(0).bits ^ (Positions.beforeLast | Positions.last)) }

    func put(_ entry: Entry, tag: UInt64, at position: Int) {
        assert(vacant.contains(position))
        self[byte: position] = UInt8(truncatingIfNeeded: tag)
        self[position] = entry
    }

    func clear(_ position: Int) { self[byte: position] = 0 }

    @inline(__always)
    func tag(at position: Int) -> UInt64 { UInt64(self[byte: position]) }

    var isChained: Bool { @inline(__always) get { control & Bucket.chained != 0 } }

    /// The next bucket of the chain.
    var child: Bucket? {
        @inline(__always) get {
            guard isChained else { return nil }
            return unsafe Bucket(words: UnsafeMutablePointer(bitPattern: self[address: Self.last]).unsafelyUnwrapped)
        }
    }

    /// Chains `child` to this bucket, whose last position must be vacant.
    func chain(to child: Bucket) {
        assert(vacant.contains(Self.last))
        control |= Bucket.chained
        self[address: Self.last] = unsafe UInt(bitPattern: child.words)
    }

    func unchain() { control &= ~Bucket.chained }

    /// Moves the chained buckets after this one if their chunks are being defragmented.
    func evacuateChain(in memory: Memory) {
        var bucket = self
        while let child = bucket.child {
            unsafe memory.evacuate(child.words, byteCount: Bucket.byteCount) {
                bucket[address: Self.last] = UInt(bitPattern: $0)
            }
            guard let child = bucket.child else { return }
            bucket = child
        }
    }

    /// Whether the chain may contain an entry with an expiry. If false, it contains none. Only the first bucket of a
    /// chain has this flag.
    var mayContainVolatile: Bool {
        get { control & Bucket.mayContainVolatile != 0 }
        nonmutating set {
            if newValue { control |= Bucket.mayContainVolatile } else { control &= ~Bucket.mayContainVolatile }
        }
    }

    @inline(__always)
    func prefetch() { unsafe apus_prefetch(words) }

    /// Prefetches the first entry with `tag`, or else the entry or the chained bucket at the last position. This needs no
    /// branch, because an empty set has 64 trailing zeros, and because an outdated address does no harm.
    @inline(__always)
    func prefetchFirstMatch(_ tag: UInt64) {
        let position = matchesBeforeLast(tag).bits.trailingZeroBitCount >> 3
        unsafe apus_prefetch(UnsafeRawPointer(bitPattern: self[address: position]))
    }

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

/// A set of positions in a bucket. Bit 0 of byte *k* stands for *k*, and the highest bit for the last position.
struct Positions {
    fileprivate static let beforeLast: UInt64 = 0x0101_0101_0101_0101
    fileprivate static let last: UInt64 = 1 << 63

    fileprivate private(set) var bits: UInt64

    var count: Int { bits.nonzeroBitCount }
    var first: Int? { @inline(__always) get { bits == 0 ? nil : (bits.trailingZeroBitCount &+ 1) >> 3 } }

    /// Removes and returns the lowest position.
    @inline(__always)
    mutating func next() -> Int? {
        guard let first else { return nil }
        bits &= bits &- 1
        return first
    }

    func contains(_ position: Int) -> Bool { bits >> min(8 * position, 63) & 1 != 0 }
}
