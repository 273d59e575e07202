// A hash of a set of slots. With it, two nodes check that they mean the same shard.

public struct SlotDigest: Hashable, Sendable {
    public private(set) var value: UInt64

    /// Without an argument, this is the digest of no slots.
    public init(value: UInt64 = 0) { self.value = value }

    /// Adds a range that neither overlaps nor touches the others. Their order does not matter.
    public mutating func add(_ slots: Range<Int>) {
        // The finalizer of SplitMix64.
        var hash = UInt64(slots.lowerBound) << 32 | UInt64(slots.upperBound)
        hash = (hash ^ hash >> 30) &* 0xBF58_476D_1CE4_E5B9
        hash = (hash ^ hash >> 27) &* 0x94D0_49BB_1331_11EB
        value &+= hash ^ hash >> 31
    }
}
