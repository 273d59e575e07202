// Finds the indexes whose prefixes cover a key, with one binary search.

internal import ApusProtocol

struct PrefixTable<Item>: @unchecked Sendable {
    private struct Entry {
        var items: [Item] = []
        /// The place of the longest other prefix with which this one begins.
        let parent: Int?
    }

    /// Sorted and distinct.
    private let prefixes = StringTable()
    private var entries: [Entry] = []
    /// Whether a prefix may cover a key with this first byte.
    private var firstBytes = [Bool](repeating: false, count: 256)

    init(_ items: [(prefixes: [[UInt8]], item: Item)]) {
        var pairs = items.flatMap { prefixes, item in Self.shortest(of: prefixes).map { (prefix: $0, item: item) } }
        pairs.sort { $0.prefix.lexicographicallyPrecedes($1.prefix) }
        for (prefix, item) in pairs {
            prefix.withBytes { prefix in
                let parent = longestPrefix(of: prefix, from: entries.indices.last)
                guard parent.map({ prefixes[$0].count }) != prefix.count else { return }
                prefixes.append(prefix)
                entries.append(Entry(parent: parent))
            }
            entries[entries.count - 1].items.append(item)
            for byte in prefix.first.map({ $0...$0 }) ?? 0...255 { firstBytes[Int(byte)] = true }
        }
    }

    /// Visits each item once that has a prefix of `key`.
    @inline(__always)
    func forEach(covering key: Bytes, _ body: (Item) -> Void) {
        guard key.isEmpty || firstBytes[Int(key[0])] else { return }
        let end = entries.indices.partitioningIndex { key.precedes(prefixes[$0]) }
        var next = longestPrefix(of: key, from: end > 0 ? end - 1 : nil)
        while let place = next {
            entries[place].items.forEach(body)
            next = entries[place].parent
        }
    }

    /// - Parameter last: the last entry that does not follow `key`. It begins with each prefix of `key` in the table.
    private func longestPrefix(of key: Bytes, from last: Int?) -> Int? {
        var next = last
        while let place = next, !key.starts(with: prefixes[place]) { next = entries[place].parent }
        return next
    }

    /// Leaves out each prefix that begins with another one.
    private static func shortest(of prefixes: [[UInt8]]) -> [[UInt8]] {
        prefixes.sorted { $0.lexicographicallyPrecedes($1) }.reduce(into: []) { kept, prefix in
            if kept.last.map(prefix.starts(with:)) != true { kept.append(prefix) }
        }
    }
}
