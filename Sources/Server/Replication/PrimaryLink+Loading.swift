// Replaces the data of a replica by a snapshot of its primary.

internal import Cluster
internal import Commands
internal import Configuration
internal import Engine
internal import Keyspace
internal import Synchronization

extension PrimaryLink {
    /// Replaces all data in the way that `repl-diskless-load` selects.
    ///
    /// - Parameter continuesHistory: whether the present data are an older state of those of the primary.
    func load(_ snapshot: IncomingSnapshot, _ configuration: Configuration, continuesHistory: Bool)
        throws(PrimaryLinkError)
    {
        let mode = configuration.snapshotLoading
        let needsFile = mode == .withoutFileIfEmpty ? try hasData() : mode == .afterRemoval
        let file = needsFile ? try snapshot.store() : nil
        log.notice("MASTER <-> REPLICA sync: Loading DB in memory")
        if mode == .besideOldData {
            try loadBesideOldData(snapshot, servesOldData: continuesHistory)
        } else {
            try loadAfterRemoval(snapshot, storedIn: file)
            if let file { snapshot.keep(file) }  // Clients need not wait for the sync.
        }
    }

    private func hasData() throws(PrimaryLinkError) -> Bool {
        let hasKeys = Atomic<Bool>(false)
        try whenAllValuesAreHere { hasKeys.store($0.call.keyspaces.contains { $0.totalCount > 0 }, ordering: .relaxed) }
        return hasKeys.load(ordering: .relaxed) || !core.scripts.librarySources.isEmpty
    }

    // MARK: Removing the old data first

    private func loadAfterRemoval(_ snapshot: IncomingSnapshot, storedIn file: ReplacementFile?)
        throws(PrimaryLinkError)
    {
        withdrawFromElections()
        try replaceData { [self] in removeData($0) }
        defer { storage.endLoading() }
        do throws(PrimaryLinkError) {
            if let file { try snapshot.load(file) } else { try snapshot.load(isStaged: false) }
        } catch {
            // Clients must not see a part of the data.
            core.onFirstWorker { [self] executor in
                executor.withPartitions(core.partitions.all) { removeData(executor) }
            }
            throw error
        }
    }

    /// Makes sure that this node does not replace its primary while it has only a part of the data.
    private func withdrawFromElections() {
        replication.changeStatus(self) { $0.upToDateAt = nil }
        let isDone = Semaphore()
        guard let cluster = replication.cluster else { return }
        cluster.tell { context in
            context.state.handle(.upToDate(nil), at: context.now)
            isDone.signal()
        }
        isDone.wait()
    }

    /// Removes all data, and refuses commands that need data until `endLoading`.
    private func removeData(_ executor: Executor) {
        storage.beginLoading(executor)
        core.scripts.removeLibraries()
        for keyspace in executor.call.keyspaces {
            keyspace.flushAll(lazily: storage.configuration.current.replicaFlushesLazily)
            keyspace.revealAll()
        }
    }

    // MARK: Exchanging the data at the end

    /// Loads the snapshot beside the old data, and exchanges both in one step. If anything fails before, the old data and their
    /// history stay. So this node can replace its primary meanwhile, as if only the connection were broken.
    ///
    /// - Parameter servesOldData: whether clients can use the old data until the end.
    private func loadBesideOldData(_ snapshot: IncomingSnapshot, servesOldData: Bool) throws(PrimaryLinkError) {
        try whenAllValuesAreHere { [self] executor in
            storage.beginLoading(executor, servesPresentData: servesOldData)
            storage.loading.withLock { $0.keepsOldData = true }
        }
        var hasNewData = false
        defer { storage.endLoading(hasNewData: hasNewData) }
        do throws(PrimaryLinkError) {
            try snapshot.load(isStaged: true)
            try replaceData { executor in
                for keyspace in executor.call.keyspaces { keyspace.adoptStaged() }
                executor.core.scripts.adoptStaged()
                // Clients may watch or wait for keys that only exist now.
                executor.databaseDidChange(nil)
            }
            hasNewData = true
        } catch {
            core.onFirstWorker { [self] executor in
                executor.withPartitions(core.partitions.all) {
                    for keyspace in executor.call.keyspaces { keyspace.discardStaged() }
                    core.scripts.discardStaged()
                }
            }
            log.notice("MASTER <-> REPLICA sync: The old data stay")
            throw error
        }
    }

    // MARK: Both

    /// Calls `replace`, which replaces all data, while nothing else uses them. Then discards the backlog and the
    /// replication ID, restarts the append-only file, and disconnects the replicas.
    private func replaceData(_ replace: @escaping @Sendable (Executor) -> Void) throws(PrimaryLinkError) {
        try whenAllValuesAreHere { [self] executor in
            executor.abortSnapshot()
            storage.saver.discardRunningSave()
            executor.databaseDidChange(nil)
            replace(executor)
            replication.host.dataWereReplaced()
            storage.changeLog.forget(executor)
            storage.appendOnlyFile.beginAnew(executor)
        }
        replication.host.disconnectReplicas()
    }
}
