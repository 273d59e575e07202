// The identity of a cluster. docs/internals/membership.md has its rules.

internal import ApusProtocol

/// 128 bits: the time at which the id was chosen in 48 bits, and 80 random ones. When two clusters join, the lesser id
/// stays, which is that of the older cluster.
public struct ClusterID: Hashable, Comparable, Sendable {
    let high: UInt64
    let low: UInt64

    /// Nil if all bits are zero, which means “no cluster” in a packet.
    init?(high: UInt64, low: UInt64) {
        guard high != 0 || low != 0 else { return nil }
        (self.high, self.low) = (high, low)
    }

    init(at now: Instant, using random: inout SeededGenerator) {
        high = UInt64(clamping: now.milliseconds) << 16 | random.next() >> 48
        low = random.next() | 1
    }

    /// Nil unless the text has 32 hexadecimal digits.
    init?(_ text: Substring) {
        guard text.utf8.count == 32, text.allSatisfy(\.isHexDigit), let high = UInt64(text.prefix(16), radix: 16),
            let low = UInt64(text.suffix(16), radix: 16)
        else { return nil }
        self.init(high: high, low: low)
    }

    /// The same id without its time, so that it stays when its cluster is joined with any that has a time.
    var backdated: ClusterID? { ClusterID(high: high & 0xFFFF, low: low) }

    public static func < (left: ClusterID, right: ClusterID) -> Bool { (left.high, left.low) < (right.high, right.low) }
}

extension ClusterID: CustomStringConvertible {
    public var description: String { high.hexText + low.hexText }
}
