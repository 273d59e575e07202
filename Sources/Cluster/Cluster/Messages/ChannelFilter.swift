// The channels whose messages a node wants from the bus. It may name too many, but never too few.

/// A set of beginnings of channel names.
public struct ChannelFilter: Equatable, Sendable {
    /// A filter with more prefixes becomes `all`.
    public static let countLimit = 128
    /// Longer prefixes are cut.
    public static let byteLimit = 64

    public static let all = ChannelFilter(prefixes: [[]])

    /// Sorted, and none begins with another.
    public private(set) var prefixes: [[UInt8]] = []

    public init(prefixes given: [[UInt8]]) {
        for prefix in given.map({ Array($0.prefix(Self.byteLimit)) }).sorted(by: { $0.lexicographicallyPrecedes($1) })
        where prefixes.last.map(prefix.starts) != true {
            prefixes.append(prefix)
        }
        if prefixes.count > Self.countLimit { prefixes = [[]] }
    }

    /// The prefix that covers a channel, or all channels that a pattern matches.
    public static func prefix(of name: [UInt8], isPattern: Bool) -> [UInt8] {
        Array(name.prefix(byteLimit).prefix { !isPattern || !"*?[\\".utf8.contains($0) })
    }

    public func matches(_ channel: [UInt8]) -> Bool { prefixes.contains { channel.starts(with: $0) } }

    public func union(_ other: ChannelFilter) -> ChannelFilter { ChannelFilter(prefixes: prefixes + other.prefixes) }
}
