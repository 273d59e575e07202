// Counts how often each hash was added. The locks of transactions change it for every key, on every node of a shard.
//
// The keys are hashes already, so a table with linear probing needs one multiplication where `Dictionary` runs SipHash.

package struct HashCounts: Sendable {
    private struct Cell {
        var hash: UInt64 = 0
        /// 0 for a free cell.
        var count = 0
    }

    /// An empty table of more cells gives its memory back.
    private static let keptCellCount = 1 << 13

    /// A power of two, or none. At most half are in use.
    private var cells: [Cell] = []
    private var usedCount = 0

    package init() {}

    package var isEmpty: Bool { usedCount == 0 }

    package func contains(_ hash: UInt64) -> Bool { usedCount > 0 && cells[place(of: hash)].count > 0 }

    /// Changes the count of a hash by 1 or −1. Returns whether the hash has appeared or gone.
    @discardableResult
    package mutating func add(_ change: Int, to hash: UInt64) -> Bool {
        if change > 0, 2 * (usedCount + 1) > cells.count { grow() }
        let index = place(of: hash)
        let (former, count) = (cells[index].count, cells[index].count + change)
        assert(count >= 0, "only a hash that was added can be removed")
        cells[index] = Cell(hash: hash, count: max(0, count))
        guard (former > 0) != (count > 0) else { return false }
        usedCount += change
        if count <= 0 { closeGap(at: index) }
        return true
    }

    private func home(of hash: UInt64) -> Int { Int((hash &* 0x9E37_79B9_7F4A_7C15) >> 33) & (cells.count - 1) }

    /// Returns the cell of a hash, or the free one that it would get.
    private func place(of hash: UInt64) -> Int {
        var index = home(of: hash)
        while cells[index].count > 0, cells[index].hash != hash { index = (index + 1) & (cells.count - 1) }
        return index
    }

    private mutating func grow() {
        let former = cells
        cells = Array(repeating: Cell(), count: max(16, 2 * former.count))
        for cell in former where cell.count > 0 { cells[place(of: cell.hash)] = cell }
    }

    /// Moves later cells into a freed one, so that no search stops before them.
    private mutating func closeGap(at freed: Int) {
        guard usedCount > 0 || cells.count <= Self.keptCellCount else { return cells = [] }
        let mask = cells.count - 1
        var (gap, index) = (freed, (freed + 1) & mask)
        while cells[index].count > 0 {
            if (index - home(of: cells[index].hash)) & mask >= (index - gap) & mask {
                cells.swapAt(gap, index)
                gap = index
            }
            index = (index + 1) & mask
        }
    }
}
