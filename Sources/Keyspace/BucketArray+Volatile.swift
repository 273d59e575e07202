// Finds the few chains that have entries with an expiry, without reading all the others.
//
// Eight chains are a group of level 1, eight such groups are one of level 2, and so on. The first bucket of a group has a
// mark for it. Invariant: if a chain or a group is marked, the group around it is marked. Only a table's newer array
// keeps this invariant, because the older one is unmapped from its beginning.

extension BucketArray {
    /// The level of the largest groups. A bucket has room for six marks besides its own.
    private var topLevel: Int { min(6, (Int.bitWidth - mask.leadingZeroBitCount) / 3) }

    private static func chainCount(ofLevel level: Int) -> Int { 1 << (3 * level) }

    /// Marks the chain that begins with `head`, and the groups around it if it belongs to this array.
    @inline(never)
    func markVolatile(_ head: Bucket) {
        head.mayContainVolatile = true
        let index = unsafe (Int(bitPattern: head.words) - Int(bitPattern: self[0].words)) / Bucket.byteCount
        guard (0...mask).contains(index), unsafe self[index].words == head.words else { return }
        for level in stride(from: 1, through: topLevel, by: 1) {
            let first = self[index & -Self.chainCount(ofLevel: level)]
            guard !first[volatileMark: level] else { return }
            first[volatileMark: level] = true
        }
    }

    /// Returns the first marked chain from `start` on; `count` if there is none. Unmarks the groups that it finds empty.
    func firstVolatileChain(from start: Int) -> Int {
        firstVolatileChain(from: start, among: 0..<count, level: topLevel) ?? count
    }

    private func firstVolatileChain(from start: Int, among chains: Range<Int>, level: Int) -> Int? {
        let step = Self.chainCount(ofLevel: level)
        var first = max(chains.lowerBound, start & -step)
        while first < chains.upperBound {
            if self[first][volatileMark: level] {
                guard level > 0 else { return first }
                if let found = firstVolatileChain(from: start, among: first..<first + step, level: level - 1) {
                    return found
                }
                if first >= start { self[first][volatileMark: level] = false }
            }
            first += step
        }
        return nil
    }

    /// Whether the groups around the chain `index` are marked.
    func areGroupsMarked(around index: Int) -> Bool {
        stride(from: 1, through: topLevel, by: 1).allSatisfy {
            self[index & -Self.chainCount(ofLevel: $0)][volatileMark: $0]
        }
    }
}
