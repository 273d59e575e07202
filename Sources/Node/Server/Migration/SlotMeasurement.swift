// Adds up the memory of all keys in some slots. The first worker does this in slices, and serves clients between two.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusSystem

/// The memory of the moving keys of one database.
package struct DatabaseShare: Sendable {
    var byteCount = 0
    /// The part that is in keys without an expiry.
    var permanentByteCount = 0
}

struct SlotMeasurement: Sendable {
    private let migration: SlotMigration
    /// The slots that are left. The first one is being scanned, at `position` of `database`.
    private var slots: ArraySlice<Int>
    private var database = 0
    private var position: UInt64 = 0
    private var shares: [Int: DatabaseShare] = [:]

    private static let sliceNanoseconds: Int64 = 500_000
    /// The number of scan steps for which a partition stays locked.
    private static let stepCount = 32

    init(of migration: SlotMigration) {
        self.migration = migration
        slots = Array(migration.slots)[...]
    }

    /// Calls `report` with the share of each database, unless the migration ends before. Thread: any.
    func run(on core: Core, then report: @escaping @Sendable ([Int: DatabaseShare]) -> Void) {
        core.post(
            .perform { executor in
                guard !migration.current.isFinal else { return }
                var rest = self
                let end = Clock.monotonicNanoseconds() + Self.sliceNanoseconds
                while let slot = rest.slots.first {
                    executor.withPartitions(.only(core.partitions.partition(ofSlot: slot))) {
                        rest.advance(in: slot, executor.call.keyspace(ofSlot: slot))
                    }
                    if Clock.monotonicNanoseconds() >= end { return rest.run(on: core, then: report) }
                }
                report(rest.shares)
            },
            to: 0
        )
    }

    private mutating func advance(in slot: Int, _ keyspace: Keyspace) {
        for _ in 0..<Self.stepCount {
            var share = shares[database] ?? DatabaseShare()
            position = keyspace.scan(slot: slot, of: database, at: position) { entry in
                let byteCount = keyspace.memoryUsage(of: entry)
                share.byteCount += byteCount
                if entry.expiry == nil { share.permanentByteCount += byteCount }
            }
            if share.byteCount > 0 { shares[database] = share }
            guard position == 0 else { continue }
            guard let next = keyspace.usedDatabases.first(where: { $0 > database }) else {
                slots = slots.dropFirst()
                database = 0
                return
            }
            database = next
        }
    }
}
