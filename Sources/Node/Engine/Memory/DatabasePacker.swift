// Compresses the values of a database once when it is far above its limit, before its keys are evicted.
//
// Values arrive uncompressed from a file or a primary. So a database that fits can be many times too large after a start.

internal import ApusCommands
internal import ApusKeyspace

/// Thread: the worker's.
struct DatabasePacker {
    /// By database and partition. A round stays without positions until its database is within its limit.
    private var rounds: [Int: [Int: Freezer.Position]] = [:]
    /// The rounds belong to the data of this loading. The next one brings uncompressed values again.
    private var loadingCount = 0

    /// Does a slice of the round of a database. No partition may be locked.
    ///
    /// - Parameter excess: the bytes above the limit.
    /// - Returns: `exhausted` if no round is due.
    mutating func pack(_ limit: DatabaseLimit, excess: Int, until deadline: UInt64, _ executor: Executor)
        -> Freezer.Progress
    {
        let database = limit.database
        if exchange(&loadingCount, with: executor.adopted.loadingCount) != loadingCount { rounds = [:] }
        guard let store = executor.cooler.store, store.packs else { return .exhausted }
        if rounds[database] == nil, excess > limit.byteCount / 16 {
            let partitions = 0..<executor.core.partitions.count
            rounds[database] = Dictionary(uniqueKeysWithValues: partitions.map { ($0, (database, 0, 0)) })
        }
        for (partition, var position) in (rounds[database] ?? [:]).sorted(by: { $0.key < $1.key }) {
            var progress = Freezer.Progress.waiting
            _ = executor.tryWithPartitions(.only(partition)) {
                let freezer = executor.call.keyspace(ofSlot: partition).freezer
                repeat {
                    progress = freezer.packValues(at: &position, into: store)
                } while progress == .working && executor.core.ticks.now() < deadline
            }
            rounds[database]?[partition] = progress == .exhausted ? nil : position
            guard progress == .exhausted else { return progress }
        }
        if excess <= 0 { rounds[database] = nil }
        return .exhausted
    }
}
