// The keys that have expired last. A script across shards has one time for all calls, but locks each key only when it
// uses it, so it must find out whether the key has expired in between.

public struct RecentExpiries {
    private struct Cell {
        var hash: UInt64 = 0
        var expiry = Int64.min
        /// The latest expiry of the keys that had this cell before.
        var displacedExpiry = Int64.min
    }

    private static let cellCount = 2048

    private var cells: [Cell] = []

    mutating func add(_ hash: UInt64, expiry: Int64) {
        if cells.isEmpty { cells = Array(repeating: Cell(), count: Self.cellCount) }
        let old = cells[Self.place(of: hash)]
        cells[Self.place(of: hash)] = Cell(
            hash: hash,
            expiry: expiry,
            displacedExpiry: max(old.expiry, old.displacedExpiry)
        )
    }

    /// It errs only towards true, and only if many keys have expired since that time.
    public func mayContain(_ hash: UInt64, since time: Int64) -> Bool {
        guard !cells.isEmpty else { return false }
        let cell = cells[Self.place(of: hash)]
        return cell.hash == hash && cell.expiry >= time || cell.displacedExpiry >= time
    }

    private static func place(of hash: UInt64) -> Int { Int(hash >> 32) % cellCount }
}
