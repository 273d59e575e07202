// Replaces the data of a replica by a snapshot of its primary.

internal import Cluster
internal import Commands
internal import Configuration
internal import Engine
internal import Keyspace
internal import Synchronization

extension PrimaryLink {
    /// Replaces all data by those of an RDB file, and deletes the file.
    ///
    /// - Parameter continuesHistory: whether the present data are an older state of those of the primary.
    func load(
        _ path: String,
        _ connection: PrimaryConnection,
        _ configuration: Configuration,
        continuesHistory: Bool
    ) throws(PrimaryLinkError) {
        defer { Files.remove(path) }
        node.log.notice("MASTER <-> REPLICA sync: Loading DB in memory")
        switch configuration.snapshotLoading {
        case .afterRemoval, .withoutFileIfEmpty: try loadAfterRemoval(path, connection, configuration)
        case .besideOldData:
            try loadBesideOldData(path, connection, configuration, servesOldData: continuesHistory)
        }
    }

    // MARK: Removing the old data first

    private func loadAfterRemoval(
        _ path: String,
        _ connection: PrimaryConnection,
        _ configuration: Configuration
    ) throws(PrimaryLinkError) {
        withdrawFromElections()
        try removeData()
        defer { node.endLoading() }
        do throws(LoadingFailure) {
            try node.loadDump(at: path, configuration, keepsExpired: true) { connection.keepAlive() }
        } catch {
            // Clients must not see a part of the data.
            try removeData()
            throw .loading(error)
        }
    }

    /// Makes sure that this node does not replace its primary while it has only a part of the data.
    private func withdrawFromElections() {
        node.replication.changeStatus(self) { $0.upToDateAt = nil }
        let isDone = Semaphore()
        guard let cluster = node.cluster else { return }
        cluster.tell { context in
            context.state.handle(.upToDate(nil), at: context.now)
            isDone.signal()
        }
        isDone.wait()
    }

    /// Removes all data, and refuses clients until `endLoading`.
    private func removeData() throws(PrimaryLinkError) {
        try replaceData { [node] executor in
            node.beginLoading(executor)
            node.core.scripts.removeLibraries()
            for keyspace in executor.call.keyspaces {
                keyspace.flushAll(lazily: executor.worker.configuration.replicaFlushesLazily)
                keyspace.revealAll()
            }
        }
    }

    // MARK: Exchanging the data at the end

    /// Loads the file beside the old data, and exchanges both in one step. If anything fails before, the old data and their
    /// history stay. So this node can replace its primary meanwhile, as if only the connection were broken.
    ///
    /// - Parameter servesOldData: whether clients can use the old data until the end.
    private func loadBesideOldData(
        _ path: String,
        _ connection: PrimaryConnection,
        _ configuration: Configuration,
        servesOldData: Bool
    ) throws(PrimaryLinkError) {
        try whenAllValuesAreHere { [node] in node.beginLoading($0, servesPresentData: servesOldData) }
        var hasNewData = false
        defer { node.endLoading(hasNewData: hasNewData) }
        do throws(PrimaryLinkError) {
            try loadStagedData(path, connection, configuration)
            try replaceData { executor in
                for keyspace in executor.call.keyspaces { keyspace.adoptStaged() }
                executor.core.scripts.adoptStaged()
                // Clients may watch or wait for keys that only exist now.
                executor.databaseDidChange(nil)
            }
            hasNewData = true
        } catch {
            node.onFirstWorker { [node] executor in
                executor.withPartitions(node.core.partitions.all) {
                    for keyspace in executor.call.keyspaces { keyspace.discardStaged() }
                    node.core.scripts.discardStaged()
                }
            }
            node.log.notice("MASTER <-> REPLICA sync: The old data stay")
            throw error
        }
    }

    private func loadStagedData(
        _ path: String,
        _ connection: PrimaryConnection,
        _ configuration: Configuration
    ) throws(PrimaryLinkError) {
        do throws(LoadingFailure) {
            try node.loadDump(at: path, configuration, keepsExpired: true, isStaged: true) {
                () throws(LoadingFailure) in
                connection.keepAlive()
                // A node that has become a primary needs no snapshot.
                guard isCurrent else { throw .text("this node does not follow the primary any more") }
            }
        } catch {
            throw .loading(error)
        }
    }

    // MARK: Both

    /// Calls `replace`, which replaces all data, while nothing else uses them. Then discards the backlog and the
    /// replication ID, restarts the append-only file, and disconnects the replicas.
    private func replaceData(_ replace: @escaping @Sendable (Executor) -> Void) throws(PrimaryLinkError) {
        try whenAllValuesAreHere { [node] executor in
            executor.abortSnapshot()
            executor.databaseDidChange(nil)
            replace(executor)
            node.slotMigrations.forgetTracked()
            node.changeLog.forget(executor)
            node.appendOnlyFile.beginAnew(executor)
        }
        node.disconnectReplicas()
    }
}
