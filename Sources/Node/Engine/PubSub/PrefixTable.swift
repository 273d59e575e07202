// Maps prefixes of channels or keys to groups of patterns or clients.

internal import ApusProtocol

/// Finds all stored prefixes of a text. This takes one lookup for each distinct length of the stored prefixes.
struct PrefixTable<Group: Collection & Sendable>: Sendable {
    private var groups: [HashableBytes: Group] = [:]
    /// The number of prefixes of each length.
    private var lengths: [Int: Int] = [:]
    private var sortedLengths: [Int] = []

    /// The number of prefixes.
    var count: Int { groups.count }

    /// Changes the group of a prefix. A new group begins as `empty`. A group that `body` leaves empty is removed.
    mutating func change(_ prefix: HashableBytes, from empty: Group, _ body: (inout Group) -> Void) {
        let wasThere = groups[prefix] != nil
        body(&groups[prefix, default: empty])
        let isThere = groups[prefix]?.isEmpty == false
        if !isThere { groups[prefix] = nil }
        if wasThere != isThere { countLength(prefix.bytes.count, isThere ? 1 : -1) }
    }

    private mutating func countLength(_ length: Int, _ change: Int) {
        let count = lengths[length, default: 0] + change
        let isKnown = lengths[length] != nil
        lengths[length] = count == 0 ? nil : count
        if isKnown != (count > 0) { sortedLengths = lengths.keys.sorted() }
    }

    /// Calls `body` with each prefix with which `text` begins, and its group.
    func forEachPrefix(of text: Bytes, _ body: (HashableBytes, Group) -> Void) {
        for length in sortedLengths {
            guard length <= text.count else { return }
            let prefix = HashableBytes(text[0..<length])
            if let group = groups[prefix] { body(prefix, group) }
        }
    }
}
