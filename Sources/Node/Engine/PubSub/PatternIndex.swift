// Finds the patterns that match a channel, without testing those whose literal beginning differs.

internal import ApusProtocol

/// Patterns by their literal beginning: the bytes before the first special character. A channel can only match a
/// pattern if it begins with these bytes.
struct PatternIndex {
    private var patterns = PrefixTable<[Channel]>()
    /// The position of each pattern among those with the same beginning.
    private var positions: [ObjectIdentifier: Int] = [:]

    mutating func insert(_ pattern: Channel) {
        var position = 0
        patterns.change(Self.beginning(of: pattern.name), from: []) { group in
            position = group.count
            group.append(pattern)
        }
        positions[ObjectIdentifier(pattern)] = position
    }

    mutating func remove(_ pattern: Channel) {
        guard let position = positions.removeValue(forKey: ObjectIdentifier(pattern)) else { return }
        var last = pattern
        patterns.change(Self.beginning(of: pattern.name), from: []) { group in
            last = group.removeLast()
            if last !== pattern { group[position] = last }
        }
        if last !== pattern { positions[ObjectIdentifier(last)] = position }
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
