// Rounds requested sizes up to block sizes.

/// The size classes of a partition's memory. Up to 128 bytes they are multiples of 8. Above that, each doubling has 16
/// steps, so that a block wastes about 2% on average. Blocks above `greatest` come from jemalloc, which has 4 steps per
/// doubling.
enum SizeClass {
    /// The size of the largest class. Larger blocks come from jemalloc.
    static let greatest = 16 << 10
    /// The number of classes up to `greatest`.
    static let count = 128

    /// The class of a request for `byteCount` bytes. `byteCount` is 1 … `greatest`, the result 0 … `count` − 1.
    @inline(__always)
    static func index(_ byteCount: Int) -> Int {
        assert(byteCount > 0 && byteCount <= greatest)
        if byteCount <= 128 { return (byteCount &+ 7) &>> 3 &- 1 }
        let shift = stepShift(byteCount)
        return (byteCount &- 1) &>> shift &+ (shift &- 3) &* 16
    }

    /// The size of the block for a request of `byteCount` > 0 bytes.
    @inline(__always)
    static func byteCount(_ byteCount: Int) -> Int {
        if byteCount <= 128 { return (byteCount &+ 7) & ~7 }
        let shift = byteCount <= greatest ? stepShift(byteCount) : stepShift(byteCount) &+ 2
        let step = 1 &<< shift
        return (byteCount &+ step &- 1) & ~(step &- 1)
    }

    /// The distance between two size classes near `byteCount`, as a power of two: a sixteenth of the start of the
    /// doubling.
    @inline(__always)
    private static func stepShift(_ byteCount: Int) -> Int {
        Int.bitWidth &- 5 &- (byteCount &- 1).leadingZeroBitCount
    }

    /// The block size of the class `index`.
    static func byteCount(ofIndex index: Int) -> Int {
        index < 16 ? (index + 1) * 8 : (index % 16 + 17) << (index / 16 + 2)
    }
}
