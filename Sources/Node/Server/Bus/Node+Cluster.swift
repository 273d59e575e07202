// Creates the cluster's thread, and does on a worker what that thread must not do: find and delete keys, pause writes.

internal import ApusArchiver
internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import ApusTransactions
internal import Synchronization

extension Node {
    /// Publishes `map` to the workers, which notify their subscribed clients of the differences. Thread: the cluster's.
    func publish(_ map: SlotMap) {
        // An export cannot pass on a change of several slots. One may have begun just before the directive was set.
        if map.singleShard.allowsCrossSlot, map.hasSlots { _ = slotMigrations.cancelExports() }
        if let previous = core.conditions.current.slotMap { core.transactions.carryLocks(from: previous, to: map) }
        spareOfferedKeys(under: map)
        replication.caches.adopt(agreed: map.cacheDatabases)
        replication.adoptShard(of: map)
        let previous = core.conditions.change { conditions -> SlotMap? in
            defer { conditions.slotMap = map }
            return conditions.slotMap
        }
        slotMigrations.ownersDidChange(map)
        guard let previous, previous.topologyHash != map.topologyHash else { return }
        onAllWorkers { $0.tellTopology(map, since: previous) }
    }

    /// A key must expire on only one node. A slot that is lost stays spared for this map, because a worker may still have
    /// the former one.
    private func spareOfferedKeys(under map: SlotMap) {
        let lost = core.conditions.current.slotMap?.offeredSlots.filter { !map.isMine($0) } ?? []
        core.pinnedKeys.spare(slots: map.offeredSlots.union(lost), for: .handOver)
    }

    /// Tells the cluster's thread which slots have keys after loading. That thread may assign some of these slots to
    /// this node, and has the keys deleted in slots that other nodes own.
    ///
    /// - Parameter savedAt: when the files were last known to be complete, in Unix milliseconds.
    func reportLoadedSlots(savedAt: Int64?) {
        guard let cluster else { return }
        let age = storage.loading.withLock { $0.hasFailedChange } ? nil : savedAt.map { Clock.unixMilliseconds() - $0 }
        core.onFirstWorker { executor in
            executor.withPartitions(executor.core.partitions.all) {
                let slots = SlotSet(executor.call.keyspaces.flatMap { $0.slotsWithKeys })
                executor.maintainer.updateOccupancy()
                guard !slots.isEmpty else { return }
                cluster.tell { context in
                    let now = context.now
                    context.state.keysWereLoaded(of: slots, savedAt: age.map { now - .milliseconds($0) }, at: now)
                }
            }
        }
    }

    /// Tells the cluster's thread where the loaded files end, so that it can compare them with the data of other nodes.
    func reportLoadedPosition() {
        let (id, offset) = storage.loading.withLock { ($0.history, $0.historyOffset) }
        let event = ClusterEvent.loaded(
            history: id.map(ReplicationHistory.number) ?? 0,
            offset: id == nil ? 0 : UInt64(clamping: offset)
        )
        cluster?.tell { $0.state.handle(event, at: $0.now) }
    }

    /// Records on the disk how current the data of this replica are, for an election after a restart.
    func noteContactOnDisk() {
        let status = replication.status
        if status.isUpToDate { storage.noteFilesAreCurrent() }
        guard status.upToDateAt != nil || status.divergence.intactOffset != nil else { return }
        ContactStamp(configuration.current).store(status.upToDateAt.map(Clock.unixMilliseconds(ofSteady:)))
    }

    func dropAllKeys() {
        core.post(
            .perform { executor in
                executor.withPartitions(executor.core.partitions.all) {
                    executor.abortSnapshot()
                    executor.databaseDidChange(nil)
                    for keyspace in executor.call.keyspaces { keyspace.flushAll(lazily: true) }
                    executor.core.transactions.discardAll(on: executor)
                    executor.core.hotKeys.reset(at: executor.now)
                    // Otherwise, the append-only file and the replication offset would still stand for the old keys.
                    executor.call.propagate("FLUSHALL", "ASYNC")
                    executor.worker.node.storage.changeLog.noteLocalChange()
                    executor.worker.node.storage.changeLog.adopt(shard: nil)
                }
            },
            to: 0
        )
    }

    /// Pauses all writes for a failover that an administrator asked for. A worker does this, because the cluster's
    /// thread must not wait for locks.
    func pauseWrites(milliseconds: Double, then report: @escaping @Sendable (_ offset: UInt64) -> Void) {
        let milliseconds = Int64(exactly: milliseconds.rounded()) ?? 0
        core.post(
            .perform { executor in
                let node = executor.worker.node
                executor.withPartitions(executor.core.partitions.all) {
                    executor.pause(.write, until: executor.now &+ milliseconds, for: .failover)
                }
                node.reportPausedOffset(executor, report)
            },
            to: 0
        )
    }

    /// Reports the offset after the last change before the pause. Long commands that began before the pause may still
    /// change data, so the report waits for them. It also waits for the messages of commits, which a replica would drop.
    private func reportPausedOffset(_ executor: Executor, _ report: @escaping @Sendable (UInt64) -> Void) {
        guard core.conditions.read({ $0.pauses[.failover] != nil }) else { return }
        var offset: Int64?
        _ = executor.withAllValues { offset = storage.changeLog.endOffset }
        // A failover is the remedy for a disk that has failed, so it does not wait for that disk.
        let awaitsMessages = core.messageGate.isClosed && !executor.worker.hasUnsavedChanges
        guard let offset, !awaitsMessages else {
            return executor.maintainer.afterNextTick { $0.worker.node.reportPausedOffset($0, report) }
        }
        replication.flushReplicas()
        report(UInt64(clamping: offset))
    }

    /// Ends the pause that `pauseWrites` has begun, or is about to begin.
    func resumeWrites() { core.post(.perform { $0.core.endPause(for: .failover) }, to: 0) }

    /// Restores the cluster's state from nodes.conf, or creates a new node if the file is empty.
    func makeClusterThread(_ port: ClusterPort, _ configuration: Configuration) throws(StartFailure) -> ClusterThread {
        let path = configuration.clusterConfigFile
        let clusterConfiguration = ClusterConfiguration(configuration)
        let seed = UInt64.random(in: .min ... .max)
        let steadyTime = Clock.steadyMilliseconds()
        let offset = steadyTime - Clock.bootMilliseconds()
        let now = Instant(milliseconds: steadyTime)
        do {
            guard let file = try NodesFile(path: path, lifecycle, log) else {
                throw StartFailure(
                    "Sorry, the cluster configuration file \(path) is already used by a different Redis Cluster node. "
                        + "Please make sure that different nodes use different cluster configuration files."
                )
            }
            let random = SeededGenerator(seed: seed)
            var state: ClusterState
            var commitments: Commitments?
            nodesFile = file
            let bytes = try file.load()
            let strayFiles = StrayFiles(configuration, storage.readingRules(configuration), log)
            if !bytes.isEmpty {
                let saved = try NodesConfiguration(parsing: bytes, busUsesTLS: clusterConfiguration.usesTLS)
                guard !saved.wasCutShort(bytes) else {
                    throw Self.damage(of: path, "it ends before its line “vars currentEpoch … lastVoteEpoch …”")
                }
                try strayFiles.keepUnusedLog()
                try strayFiles.requireLog(
                    hasManifest: storage.hasManifest,
                    archivedAt: Archiver.timeOfSpool(configuration)
                )
                state = ClusterState(restoring: saved, configuration: clusterConfiguration, random: random, at: now)
                commitments = Commitments(state)
                try keepOutdatedData(of: state, strayFiles, configuration)
                log.notice("Node configuration loaded, I'm \(state.myself.id)")
                state.yieldAfterRestart(trustsFiles: configuration.savesEachChange && storage.hasManifest)
                replication.writeQuorum.isYielding = state.isYielding
            } else {
                try strayFiles.keepDataWithoutIdentity()
                SharedStateFile(configuration).remove()
                state = ClusterState(configuration: clusterConfiguration, random: random, at: now)
                log.notice("No cluster configuration found, I'm \(state.myself.id)")
            }
            try strayFiles.keepPartsWithoutManifest()
            let folders = strayFiles.reportKeptData()
            storage.foldersAside.withLock { $0 = folders }
            if !folders.isEmpty { state.noteDataAside() }
            state.restore(sharedState.table.withLock { $0 })
            return try ClusterThread(
                node: self,
                port: port,
                file: file,
                saved: commitments,
                state: state,
                clockOffset: offset,
                configuration
            )
        } catch let error as StartFailure {
            throw error
        } catch let error as StrayFiles.Failure {
            throw StartFailure(error.text)
        } catch let error as SystemError {
            throw StartFailure("Cannot use the cluster config file \(path): \(error)")
        } catch let error as NodesConfigurationError where error.isNewerFormat {
            throw StartFailure("Cannot use the cluster config file \(path): \(error.text)")
        } catch {
            throw Self.damage(of: path, (error as? NodesConfigurationError)?.text ?? "\(error)")
        }
    }

    /// Lets a node start empty if its archive has later data than its files, so that a recovery restores all keys.
    private func keepOutdatedData(
        of state: ClusterState,
        _ files: StrayFiles,
        _ configuration: Configuration
    ) throws(StrayFiles.Failure) {
        let consentPath = Archiver.consentPath(configuration)
        guard Archiver.timeOfSpool(configuration) != nil, Files.modificationTime(consentPath) == nil,
            !state.nodes[state.myself.replicaOf ?? .myself].slots.isEmpty
        else { return }
        // In a larger shard, the later log is usually that of a replica which has taken over.
        let isAlone = state.myself.isPrimary && state.nodes.replicas(of: .myself).isEmpty
        guard files.lacksSyncedChanges || isAlone && archiver.isAheadOfSpool(configuration) else { return }
        try files.keepOutdatedData(consentPath: consentPath)
    }

    private static func damage(of path: String, _ reason: String) -> StartFailure {
        StartFailure(
            "Unrecoverable error: corrupted or unreadable cluster config file \(path): \(reason). Put a copy of this "
                + "node's file in its place, which may be old. Without one, delete the file, and start the node with "
                + "cluster-seeds. It then sets its data files aside, and joins as a new node."
        )
    }
}
