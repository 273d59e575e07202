// The values of 64 consecutive indexes of an array.

internal import ApusKeyspace
internal import ApusProtocol

/// Short values lie side by side in one block. A long value has its own, so that a write moves at most 16 KiB.
struct Leaf {
    /// A bit for each position that has a value.
    private(set) var present: UInt64 = 0
    /// The positions whose values are in `long`.
    private var areLong: UInt64 = 0
    /// For each position, the offset in `packed` after its value.
    private var ends = InlineArray<64, UInt16>(repeating: 0)
    private var packed: [UInt8] = []
    private var long: [[UInt8]] = []
    private var longByteCount = 0

    private static let longestPacked = 255

    var count: Int { present.nonzeroBitCount }

    /// The memory of the values, without that of this struct.
    var usedBytes: Int { packed.usedBytes + long.usedBytes + longByteCount }

    /// Lends the value at a position that has one.
    @inline(__always)
    func withValue<Result>(at position: Int, _ body: (Bytes) -> Result) -> Result {
        guard !areLong.has(position) else { return long[areLong.rank(of: position)].withBytes(body) }
        return packed.withBytes { body($0[range(of: position)]) }
    }

    /// Combines the values at `places` in any order; nil unless there are some, and each has one to eight digits.
    @inline(__always)
    func reduceNumbers(at places: SetBits, _ neutral: Int64, _ combine: (Int64, Int64) -> Int64) -> Int64? {
        guard places.bits != 0 else { return nil }
        return packed.withBytes { packed in
            var (rest, result) = (places.bits, neutral)
            // The places are all those of a range, so each value begins where the one before it ends.
            var start = range(of: rest.trailingZeroBitCount).lowerBound
            while rest != 0 {
                let end = end(of: rest.trailingZeroBitCount & 63)
                if start <= packed.count &- 8, let number = parseDigits(end &- start, in: packed.word64(at: start)) {
                    result = combine(result, number)
                } else {
                    guard let number = parseDigits(packed[start..<end]) else { return nil }
                    result = combine(result, number)
                }
                (rest, start) = (rest & (rest &- 1), end)
            }
            return result
        }
    }

    mutating func set(_ position: Int, to value: Bytes) {
        removeLong(position)
        present |= 1 &<< position
        guard value.count > Self.longestPacked else { return pack(value, at: position) }
        pack(value[0..<0], at: position)
        let copy = value.array
        long.insert(copy, at: areLong.rank(of: position))
        areLong |= 1 &<< position
        longByteCount += copy.usedBytes
    }

    /// - Parameter positions: a bit for each position.
    mutating func remove(_ positions: UInt64) {
        guard present & ~positions != 0 else { return self = Leaf() }
        for position in SetBits(present & positions) {
            removeLong(position)
            [UInt8]().withBytes { pack($0, at: position) }
        }
        present &= ~positions
    }

    @inline(__always)
    private func range(of position: Int) -> Range<Int> {
        (position == 0 ? 0 : end(of: position - 1))..<end(of: position)
    }

    /// Reads through a span, because the subscript of the array would copy all of it.
    @inline(__always)
    private func end(of position: Int) -> Int { Int(ends.span[position]) }

    private mutating func pack(_ value: Bytes, at position: Int) {
        let old = range(of: position)
        let growth = value.count - old.count
        packed.reserveCapacity(packed.count + max(0, growth))  // Doubling would waste a quarter of the memory.
        packed.replaceSubrange(old, with: value)
        guard growth != 0 else { return }
        for later in position..<64 { ends[later] &+= UInt16(truncatingIfNeeded: growth) }
    }

    private mutating func removeLong(_ position: Int) {
        guard areLong.has(position) else { return }
        longByteCount -= long.remove(at: areLong.rank(of: position)).usedBytes
        areLong &= ~(1 &<< position)
    }
}

extension UInt64 {
    @inline(__always) func has(_ position: Int) -> Bool { self &>> position & 1 != 0 }

    /// The number of set bits below `position`.
    @inline(__always) func rank(of position: Int) -> Int { (self & ~(.max &<< position)).nonzeroBitCount }
}

/// The positions of the bits that are 1.
struct SetBits: Sequence, IteratorProtocol {
    private(set) var bits: UInt64
    private let isDescending: Bool

    init(_ bits: UInt64, descending: Bool = false) { (self.bits, isDescending) = (bits, descending) }

    @inline(__always)
    mutating func next() -> Int? {
        guard bits != 0 else { return nil }
        let position = isDescending ? 63 - bits.leadingZeroBitCount : bits.trailingZeroBitCount
        bits ^= 1 &<< position
        return position
    }
}
