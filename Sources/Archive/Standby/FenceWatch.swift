// Lets a primary look for a `Fence` in its own archive. Each shard does so alone, because the others may be lost.

internal import ApusArchive
internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusServer
internal import ApusStorage
internal import ApusSystem

/// Thread: the standby's.
final class FenceWatch {
    private let node: Node
    private var opened: (settings: ArchiveSettings, store: any ObjectStore)?

    init(_ node: Node) { self.node = node }

    /// Returns nil if the node has none, or has not created it yet.
    func ownArchive() throws -> Archive? {
        try withStore { try Archive($0, Envelope(keyFile: $1.encryptionKeyFile)) }
    }

    func fence() throws -> Fence? {
        guard try withStore({ store, _ in try store.get(Fence.name) }) != nil else { return nil }
        return try ownArchive()?.findRenewable(Fence.name) { try Fence($0) }
    }

    /// Removes the fence of an earlier promotion, which would stop a new shard that has no record.
    func removeFence() throws { if try fence() != nil { try withStore { store, _ in try store.remove(Fence.name) } } }

    /// Returns false if this shard must stop, but cannot log that yet.
    func look() throws -> Bool {
        let (record, mode) = (node.core.standbyRecord, node.core.conditions.current.standby)
        guard !mode.isOn || record.role == .yielding || record.role == .yielded, let fence = try fence() else {
            return true
        }
        var progress = try StandbyProgress(of: record)
        guard fence.stops(record.role, progress) else {
            if record.role == .leading { try removeFence() }
            return true
        }
        (progress.url, progress.cursor, progress.owesFence) = (fence.url, nil, false)
        progress.failure =
            "Its standby was promoted. `apus archive follow \(node.currentConfiguration.archive.url) --from \(fence.cursor) --to latest` shows the writes that were lost."
        var next = StandbyRecord(.superseded)
        // No batch of the applier may follow it.
        (next.serial, next.progress) = (record.serial + 2, progress.encoded)
        guard node.replaceStandbyRecord(record, by: next) else { return false }
        node.log.warning("This node refuses writes from now on. \(progress.failure)")
        try LocalData(node).saveRoleSoon()
        return true
    }

    private func withStore<Value>(_ body: (any ObjectStore, ArchiveSettings) throws -> Value?) throws -> Value? {
        let settings = node.currentConfiguration.archive
        guard !settings.url.isEmpty else { return nil }
        let store =
            try opened.take().flatMap { $0.settings == settings ? $0.store : nil }
            ?? settings.openStore(attemptCount: 1)
        let value = try body(store, settings)
        opened = (settings, store)
        return value
    }
}

extension Node {
    /// Changes the record of this shard alone. Returns false if the node may log nothing now.
    func replaceStandbyRecord(
        _ former: StandbyRecord,
        by next: StandbyRecord,
        if isDue: @escaping @Sendable () -> Bool = { true }
    ) -> Bool {
        core.onFirstWorker { [self] executor in
            var isDone = false
            executor.withPartitions(core.partitions.all) {
                let conditions = core.conditions.current
                isDone =
                    core.standbyRecord == former && !conditions.isReplica && !conditions.isLoading
                    && conditions.pauses.isEmpty
                    && !replication.writeQuorum.isYielding && isDue()
                if isDone { executor.standby.keep(next) }
            }
            return isDone
        }
    }
}
