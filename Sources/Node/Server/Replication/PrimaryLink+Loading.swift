// Replaces the data of a replica by a snapshot of its primary.

internal import ApusCluster
internal import ApusColdValues
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusLink
internal import ApusStorage
internal import ApusSystem
internal import ApusTransactions
internal import Synchronization

extension PrimaryLink {
    /// Replaces all data in the way that `repl-diskless-load` selects.
    ///
    /// - Parameter continuesHistory: whether the present data are an older state of those of the primary.
    func load(_ snapshot: IncomingSnapshot, _ configuration: Configuration, continuesHistory: Bool)
        throws(LinkError)
    {
        let wanted = configuration.snapshotLoading
        let mode = wanted == .besideOldData ? fallbackLoading.withLock { $0 } ?? wanted : wanted
        var file: ReplacementFile?
        let isLoaded = mode == .besideOldData ? try loadBesideOldData(snapshot, configuration, continuesHistory) : false
        if !isLoaded {
            let needsFile = mode == .withoutFileIfEmpty ? try !describeData().isEmpty : mode != .withoutFile
            if needsFile { file = try snapshot.store() }
            try loadAfterRemoval(snapshot, storedIn: file, lacksRoom: wanted == .besideOldData)
        }
        fallbackLoading.withLock { $0 = nil }
        storage.adoptLoadedShard()
        if let file { snapshot.keep(file) }  // Clients need not wait for the sync.
        // After a promotion, `keep` may have replaced a newer file.
        if file == nil || !isCurrent { storage.saver.dataWereReplaced(configuration) }
    }

    private func logLoading() { log.notice("MASTER <-> REPLICA sync: Loading DB in memory") }

    private struct OldData {
        var byteCount = 0
        var isEmpty = true
        /// Whether there are keys that clients may ask for. The keys of another shard do not count.
        var isUseful = false
    }

    private func describeData() throws(LinkError) -> OldData {
        let result = Mutex(OldData())
        try whenAllValuesAreHere { executor in
            let (keyspaces, map) = (executor.call.keyspaces, executor.core.conditions.current.slotMap)
            let hasKeys = keyspaces.contains { $0.totalCount > 0 }
            let old = OldData(
                byteCount: keyspaces.reduce(0) { $0 + $1.usedBytes },
                isEmpty: !hasKeys && executor.core.scripts.librarySources.isEmpty,
                isUseful: map.map { map in keyspaces.contains { $0.slotsWithKeys.contains(where: map.isMine) } }
                    ?? hasKeys
            )
            result.withLock { $0 = old }
        }
        return result.withLock { $0 }
    }

    // MARK: Removing the old data first

    private func loadAfterRemoval(_ snapshot: IncomingSnapshot, storedIn file: ReplacementFile?, lacksRoom: Bool)
        throws(LinkError)
    {
        logLoading()
        withdrawFromElections()
        // Other nodes of the shard wait for the position of a node that is loading.
        defer { replication.cluster?.tell { $0.state.handle(.loaded(history: 0, offset: 0), at: $0.now) } }
        try replaceData { [self] in removeData($0) }
        defer { storage.endLoading() }
        // The file must be loaded even if the link has stopped, because the old data are gone.
        while lacksRoom, (try? freeRemovedValues()) == true { snapshot.keepAlive() }
        do throws(LinkError) {
            if let file { try snapshot.load(file) } else { try snapshot.load(isStaged: false) }
        } catch {
            // Clients must not see a part of the data.
            core.onFirstWorker { [self] executor in
                executor.withPartitions(core.partitions.all) { removeData(executor) }
            }
            throw error
        }
    }

    /// Does a slice of a lazy flush, which the loading could otherwise overtake. Returns whether more is left.
    private func freeRemovedValues() throws(LinkError) -> Bool {
        let hasMore = Mutex(false)
        try whenAllValuesAreHere { executor in
            let isUnfinished = executor.call.keyspaces.contains { $0.collectGarbage(budget: 10_000) }
            hasMore.withLock { $0 = isUnfinished }
        }
        return hasMore.withLock { $0 }
    }

    /// Makes sure that this node does not replace its primary while it has only a part of the data.
    private func withdrawFromElections() {
        replication.changeStatus(self) { $0.upToDateAt = nil }
        replication.cluster?.wait { $0.state.handle(.upToDate(nil), at: $0.now) }
    }

    /// Removes all data, and refuses commands that need data until `endLoading`.
    private func removeData(_ executor: Executor) {
        storage.beginLoading(executor)
        core.scripts.removeLibraries()
        for keyspace in executor.call.keyspaces {
            keyspace.flushAll(lazily: storage.configuration.current.replicaFlushesLazily)
            keyspace.revealAll()
        }
        executor.tellFeatures(.emptied)
    }

    // MARK: Exchanging the data at the end

    /// Loads the snapshot beside the old data, and exchanges both in one step. If anything fails before, the old data and their
    /// history stay. So this node can replace its primary meanwhile, as if only the connection were broken.
    ///
    /// - Returns: false, before anything is read, if the memory or the tier is too small for both.
    private func loadBesideOldData(
        _ snapshot: IncomingSnapshot,
        _ configuration: Configuration,
        _ continuesHistory: Bool
    ) throws(LinkError) -> Bool {
        logLoading()
        let old = try describeData()
        // The new data probably need as much memory as the old ones.
        guard old.byteCount <= SystemMemory.availableByteCount else {
            log.warning("The memory is too small for the old and the new data. The old data are removed first")
            return false
        }
        // Values that find no room in the tier would stay in memory, and could be many times `maxmemory`.
        let store = replication.host.coldStorage
        let shortage = "The tier is too small for the old and the new data, so the snapshot goes to a file first"
        guard store.hasRoomForCopy else {
            log.warning(shortage)
            return false
        }
        let sharesTier = store.tiered.valueCount > 0
        let isUseful = continuesHistory || old.isUseful && configuration.compatibleVersion != .redis70
        try whenAllValuesAreHere { [storage] in storage.beginLoading($0, oldData: isUseful ? .served : .kept) }
        var hasNewData = false
        defer { storage.endLoading(hasNewData: hasNewData) }
        do throws(LinkError) {
            try snapshot.load(isStaged: true) { () throws(LinkError) in
                guard sharesTier, !store.hasRoomOnDisk else { return }
                fallbackLoading.withLock { $0 = .afterRemoval }
                throw .abandoned(shortage)
            }
            try replaceData { [storage] executor in
                let (transactions, records) = (
                    executor.core.transactions, storage.loading.withLock { exchange(&$0.stagedRecords, with: []) }
                )
                transactions.removeAll(at: executor.now)
                executor.adopt(executor.core.partitions.placementCell.stagedRule)
                executor.standby.adopt(storage.loading.withLock { $0.stagedStandbyRecord })
                for record in records { transactions.apply(record, at: executor.now) }
                for keyspace in executor.call.keyspaces {
                    keyspace.adoptStaged(lazily: configuration.replicaFlushesLazily)
                }
                executor.core.scripts.adoptStaged()
                executor.tellFeatures(.stagedAdopted)
                // Clients may watch or wait for keys that only exist now.
                executor.databaseDidChange(nil)
            }
            hasNewData = true
            return true
        } catch {
            core.onFirstWorker { [self] executor in
                executor.withPartitions(core.partitions.all) {
                    for keyspace in executor.call.keyspaces { keyspace.discardStaged() }
                    core.scripts.discardStaged()
                    executor.tellFeatures(.stagedDiscarded)
                }
            }
            log.notice("MASTER <-> REPLICA sync: The old data stay")
            throw error
        }
    }

    // MARK: Both

    /// Calls `replace`, which replaces all data, while nothing else uses them. Then discards the backlog and the
    /// replication ID, restarts the append-only file, and disconnects the replicas.
    private func replaceData(_ replace: @escaping @Sendable (Executor) -> Void) throws(LinkError) {
        try whenAllValuesAreHere { [self] executor in
            executor.abortSnapshot()
            storage.saver.discardRunningSave()
            executor.databaseDidChange(nil)
            replace(executor)
            replication.host.dataWereReplaced()
            storage.changeLog.forget(executor)
            storage.appendOnlyFile.beginAnew(executor)
            // This follows the end of the old file, which keeps the old data until the new base is complete.
            storage.changeLog.adopt(shard: nil)
        }
        replication.host.disconnectReplicas()
    }
}
