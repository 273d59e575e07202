// The set of partitions that a command needs or has locked.

/// A set of partition numbers, each below 64.
public struct PartitionSet: Equatable, Sendable {
    @usableFromInline private(set) var bits: UInt64

    private init(bits: UInt64) { self.bits = bits }

    public static var none: PartitionSet { PartitionSet(bits: 0) }

    /// The set that contains only the partition `index`.
    @inline(__always)
    public static func only(_ index: Int) -> PartitionSet { PartitionSet(bits: 1 << UInt64(truncatingIfNeeded: index)) }

    /// The partitions 0 ..< `count`, where `count` is 1 … 64.
    public static func first(_ count: Int) -> PartitionSet { PartitionSet(bits: .max >> UInt64(64 - count)) }

    /// This set without the partitions below `index`.
    public func from(_ index: Int) -> PartitionSet { PartitionSet(bits: bits & .max << UInt64(index)) }

    public var isEmpty: Bool { bits == 0 }
    public var count: Int { bits.nonzeroBitCount }
    public var first: Int? { bits == 0 ? nil : bits.trailingZeroBitCount }

    @inlinable
    public func contains(_ index: Int) -> Bool { bits >> UInt64(truncatingIfNeeded: index & 63) & 1 != 0 }

    @inline(__always)
    public func isSuperset(of other: PartitionSet) -> Bool { other.bits & ~bits == 0 }

    @inline(__always)
    public mutating func insert(_ index: Int) { bits |= 1 << UInt64(truncatingIfNeeded: index & 63) }

    public mutating func remove(_ index: Int) { bits &= ~(1 << UInt64(truncatingIfNeeded: index & 63)) }

    public func isDisjoint(with other: PartitionSet) -> Bool { bits & other.bits == 0 }
    public func subtracting(_ other: PartitionSet) -> PartitionSet { PartitionSet(bits: bits & ~other.bits) }

    public mutating func formUnion(_ other: PartitionSet) { bits |= other.bits }
    public func union(_ other: PartitionSet) -> PartitionSet { PartitionSet(bits: bits | other.bits) }

    /// Calls `body` with each number, the lowest first.
    @inline(__always)
    public func forEach(_ body: (Int) -> Void) {
        var rest = bits
        while rest != 0 {
            body(rest.trailingZeroBitCount)
            rest &= rest &- 1
        }
    }
}
