// Lets the transactions across shards leave the slots of an export, before writes are paused.
//
// The end of their records must be safe, too. Otherwise a successor of this node could find an intent again, but not
// all of its keys.

internal import ApusCluster
internal import ApusEngine
internal import ApusKeyspace
internal import ApusStorage
internal import ApusTransactions

/// Thread: that of the export.
struct TransactionDrain {
    /// Transactions on the slots wait meanwhile. A longer wait means that another shard is down.
    private static let longestMilliseconds: Int64 = 10_000

    private var start: Int64?
    /// The ends of the change log and of the append-only file when no record was left.
    private var offsets: (log: Int64, file: Int64)?

    /// Closes the slots, and returns whether they may move. `TransactionTable.reopen` must follow.
    mutating func advance(_ migration: SlotMigration, _ migrations: SlotMigrations, at now: Int64)
        throws(SlotMigrationFailure) -> Bool
    {
        let (transactions, storage) = (migrations.core.transactions, migrations.storage)
        start = start ?? now
        guard now - (start ?? now) <= Self.longestMilliseconds else {
            throw SlotMigrationFailure(
                "Transactions across shards on these slots have not ended. See CLUSTER TRANSACTIONS"
            )
        }
        guard transactions.close(migration.slots, for: migration.name) else { return false }
        guard transactions.hasHadRecords else { return true }
        guard let offsets else {
            // A step logs the end of its record before it unlocks its partitions.
            migrations.core.onFirstWorker { $0.withPartitions($0.core.partitions.all) {} }
            offsets = (storage.changeLog.lastDataChangeOffset, storage.appendOnlyFile.endOffset)
            migrations.replication.writeQuorum.askReplicas(migrations.replication, isRepeated: true)
            migrations.replication.flushReplicas()
            return false
        }
        let quorum = migrations.replication.writeQuorum
        return (!quorum.isOn || quorum.hasConfirmed(offsets.log))
            && (!storage.appendOnlyFile.holdsReplies || storage.appendOnlyFile.syncedOffset >= offsets.file)
    }
}
