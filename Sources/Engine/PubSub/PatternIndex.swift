// Finds the patterns that match a channel, without testing those whose literal beginning differs.

internal import Protocol

/// Patterns by their literal beginning: the bytes before the first special character. A channel can only match a
/// pattern if it begins with these bytes.
struct PatternIndex {
    private var patterns = PrefixTable<[Channel]>()

    mutating func insert(_ pattern: Channel) {
        patterns.change(Self.beginning(of: pattern.name), from: []) { $0.append(pattern) }
    }

    mutating func remove(_ pattern: Channel) {
        patterns.change(Self.beginning(of: pattern.name), from: []) { $0.removeAll { $0 === pattern } }
    }

    /// Calls `body` with each pattern that matches `channel`.
    func forEachMatch(_ channel: Bytes, _ body: (Channel) -> Void) {
        patterns.forEachPrefix(of: channel) { _, candidates in
            for pattern in candidates where pattern.name.bytes.withBytes({ globMatches($0, channel) }) { body(pattern) }
        }
    }

    /// The bytes before the first character with a special meaning.
    private static func beginning(of pattern: HashableBytes) -> HashableBytes {
        HashableBytes(Array(pattern.bytes.prefix { !special.contains($0) }))
    }

    private static let special = Array("*?[\\".utf8)
}
