// Finds the chunks of a large object that may have a name.

/// A trie over the hashes of the names. It grows one leaf at a time, and copies share what they do not change.
struct NameIndex: Sendable {
    struct Entry: Equatable {
        /// Differs between processes, so a client cannot choose names that collide.
        let hash: UInt32
        let chunk: UInt32

        init(_ name: [UInt8], chunk: Int) {
            hash = NameIndex.hash(of: name)
            self.chunk = UInt32(chunk)
        }
    }

    /// Empty if the node has children.
    private var entries: [Entry] = []
    /// None, or one for each value of the next bits of a hash.
    private var children: [NameIndex] = []

    /// The memory for a name, on average.
    static var bytesPerName: Int { 14 }
    private static var bitsPerLevel: Int { 3 }
    private static var greatestLeafCount: Int { 124 }

    func chunks(for name: [UInt8]) -> [Int] { chunks(for: Self.hash(of: name), shift: 0) }

    mutating func insert(_ entry: Entry, shift: Int = 0) {
        guard children.isEmpty else {
            return children[Self.child(for: entry.hash, shift)].insert(entry, shift: shift + Self.bitsPerLevel)
        }
        entries.append(entry)
        guard entries.count > Self.greatestLeafCount, shift < UInt32.bitWidth else { return }
        children = Array(repeating: NameIndex(), count: 1 << Self.bitsPerLevel)
        for entry in exchange(&entries, with: []) { insert(entry, shift: shift) }
    }

    mutating func remove(_ entry: Entry, shift: Int = 0) {
        guard children.isEmpty else {
            return children[Self.child(for: entry.hash, shift)].remove(entry, shift: shift + Self.bitsPerLevel)
        }
        if let index = entries.firstIndex(of: entry) { entries.splice(index..<index + 1, with: []) }
    }

    private func chunks(for hash: UInt32, shift: Int) -> [Int] {
        guard children.isEmpty else {
            return children[Self.child(for: hash, shift)].chunks(for: hash, shift: shift + Self.bitsPerLevel)
        }
        return entries.compactMap { $0.hash == hash ? Int($0.chunk) : nil }
    }

    private static func child(for hash: UInt32, _ shift: Int) -> Int { Int(hash >> shift) & (1 << bitsPerLevel - 1) }

    private static func hash(of name: [UInt8]) -> UInt32 {
        var hasher = Hasher()
        unsafe name.withUnsafeBytes { unsafe hasher.combine(bytes: $0) }
        return UInt32(truncatingIfNeeded: hasher.finalize())
    }
}
