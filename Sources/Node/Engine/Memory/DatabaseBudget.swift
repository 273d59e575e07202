// The memory that each database uses on this node, and how much it may use (`database-maxmemory`).

internal import ApusConfiguration
internal import ApusProtocol
internal import Synchronization

/// The sums over all partitions. Workers add to them only while a database has a limit. Thread: any.
final class DatabaseUsage: Sendable {
    private final class Sum: Sendable {
        let byteCount = Atomic<Int>(0)
        let incomingByteCount = Atomic<Int>(0)
    }

    private let sums: [Sum]

    init(databaseCount: Int) { sums = (0..<databaseCount).map { _ in Sum() } }

    subscript(database: Int) -> Int { sums[database].byteCount.load(ordering: .relaxed) }

    /// The bytes that running imports have announced for a database.
    func incomingBytes(of database: Int) -> Int { sums[database].incomingByteCount.load(ordering: .relaxed) }

    func setIncomingBytes(_ byteCounts: [Int: Int]) {
        for database in sums.indices {
            sums[database].incomingByteCount.store(byteCounts[database] ?? 0, ordering: .relaxed)
        }
    }

    func add(_ byteCount: Int, to database: Int) { sums[database].byteCount.add(byteCount, ordering: .relaxed) }
}

package struct DatabaseLimit: Equatable, Sendable {
    package let database: Int
    package let byteCount: Int

    package init(database: Int, byteCount: Int) { (self.database, self.byteCount) = (database, byteCount) }

    package var refusal: CommandRefusal {
        CommandRefusal(
            .outOfMemory,
            "OOM command not allowed when the used memory of database \(database) > 'database-maxmemory' "
                + "(\(byteCount) bytes)."
        )
    }
}

/// The limits of the databases that exist, as a worker reads them.
struct DatabaseBudget {
    /// In the order of their databases.
    let limits: [DatabaseLimit]
    /// By the number of the database; `Int.max` for no limit. Empty if no database has one.
    private let byteCounts: [Int]
    /// Whether the policy evicts only keys with an expiry.
    let isVolatileOnly: Bool
    private let evictsKeys: Bool
    private let protected: DatabaseRanges

    init(_ configuration: borrowing Configuration) {
        let wanted = configuration.databaseLimits
        let count = wanted.isEmpty ? 0 : configuration.databaseCounts.allocated
        byteCounts = (0..<count).map { wanted[$0] ?? .max }
        limits = byteCounts.enumerated().filter { $1 != .max }.map { DatabaseLimit(database: $0, byteCount: $1) }
        evictsKeys = configuration.maxMemoryPolicy != .noEviction && !configuration.isImportModeOn
        isVolatileOnly = configuration.maxMemoryPolicy.rawValue.hasPrefix("volatile")
        protected = configuration.protectedDatabases
    }

    func limit(of database: Int) -> DatabaseLimit? {
        guard byteCounts.indices.contains(database), byteCounts[database] != .max else { return nil }
        return DatabaseLimit(database: database, byteCount: byteCounts[database])
    }

    func mayEvict(_ database: Int) -> Bool { evictsKeys && !protected.contains(database) }
}

extension Core {
    /// Lets the databases that evict keys exceed their limits by the bytes of running imports. The hidden keys of an
    /// import cannot be evicted, and must not displace the present ones before the import has succeeded.
    package func setIncomingBytes(byDatabase byteCounts: [Int: Int]) { databaseUsage.setIncomingBytes(byteCounts) }
}
