// One contiguous array with the tables of all partitions.

/// A table for each slot of each database, in the order of the slots. After them come the tables of the staged
/// databases (`Keyspace.staged`), and those of flushed databases that a snapshot still needs (`Keyspace.retired`).
///
/// Memory: owns the array. The blocks that the tables point to belong to their keyspaces. Thread: a table is guarded by
/// the lock of its partition.
@safe
final class TableArray {
    private let base: UnsafeMutablePointer<Table>
    private let byteCount: Int
    let databaseCount: Int
    /// Says in which table a key belongs.
    let placement: PlacementCell
    /// The number of databases, including the staged and the retired ones.
    let totalCount: Int
    /// The number of slots minus one.
    let slotMask: Int

    /// - Parameter slotCount: a power of two.
    init(databaseCount: Int, slotCount: Int, placement: PlacementCell? = nil) {
        self.placement = placement ?? PlacementCell(databaseCount: databaseCount)
        precondition(databaseCount > 0, "a keyspace needs at least one database")
        self.databaseCount = databaseCount
        slotMask = slotCount - 1
        totalCount = 3 * databaseCount
        byteCount = totalCount * slotCount * MemoryLayout<Table>.stride
        // Fresh pages are zero, and a zero table is empty. So the array uses no memory until a slot is used.
        unsafe base = Pages.map(byteCount).assumingMemoryBound(to: Table.self)
    }

    deinit { unsafe Pages.unmap(base, byteCount) }

    /// The tables of a database.
    subscript(database: Int) -> UnsafeMutablePointer<Table> {
        precondition(database >= 0 && database < totalCount, "no database has this index")
        return unsafe base + database * (slotMask + 1)
    }
}
