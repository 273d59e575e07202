// Loads the data while the workers serve clients. Commands that need the data are refused until the end, unless the old
// data stay in use.

internal import ApusCluster
internal import ApusCommands
package import ApusConfiguration
package import ApusEngine
internal import ApusKeyspace
internal import ApusLink
package import ApusPersistence
internal import ApusProtocol
package import ApusSystem
internal import ApusTransactions
internal import Synchronization

package enum LoadingFailure: Error, CustomStringConvertible {
    case system(SystemError)
    case text(String)

    package var description: String {
        switch self {
        case .system(let error): error.description
        case .text(let text): text
        }
    }
}

extension Storage {
    /// Whether data are being loaded, and clients cannot use any.
    package var isLoading: Bool { core.conditions.current.isLoading }
    /// Whether the data are missing or incomplete, because new ones are being loaded in their place.
    package var lacksData: Bool {
        let conditions = core.conditions.current
        return conditions.isLoading && !conditions.keepsOldData
    }
    /// Whether new data are being loaded beside the present ones, which clients can use meanwhile.
    package var isStaging: Bool { core.conditions.current.isStaging }

    /// Loads the data when the server starts. Thread: `loading`.
    package func loadAtStart(_ configuration: Configuration) throws(LoadingFailure) {
        try loadManifest()
        guard !configuration.isAppendOnly else { return try loadAppendOnlyFile(configuration) }
        try loadDump(configuration)
        Files.remove(appendOnlyFile.syncedEndPath)
        adoptLoadedShard()
    }

    /// Called when the loaded files or a full copy have replaced all data.
    package func adoptLoadedShard() {
        changeLog.adopt(shard: core.isClusterEnabled ? loading.withLock { $0.position.shard } : nil)
    }

    /// Ends a loading if the node has ended.
    func requireRunningNode() throws(LoadingFailure) { if lifecycle.hasEnded { throw .text("the node has stopped") } }

    /// What happens to the present data during a loading.
    package enum OldData { case removed, kept, served }

    /// Refuses commands that need the data until `endLoading`, unless the old data are served. All partitions must be
    /// locked.
    package func beginLoading(_ executor: Executor, oldData: OldData = .removed) {
        let now = Clock.steadyMilliseconds()  // The worker may not run yet.
        loading.withLock { $0 = LoadingStatus(startTime: now) }
        if oldData == .removed {
            core.transactions.removeAll(at: now)
            executor.standby.adopt(StandbyRecord())
        }
        if oldData != .served { core.hotKeys.reset(at: now) }
        core.conditions.change { conditions in
            (conditions.isLoading, conditions.isStaging) = (oldData != .served, oldData == .served)
            conditions.keepsOldData = oldData != .removed
            // Without this delay, replicas with few data would reply with errors for a moment.
            conditions.loadingDelayEnd = now + 100
            conditions.loadingCount += 1
        }
        executor.learnConditions()
        executor.applyExpiryMode()
    }

    /// Ends the restrictions that `beginLoading` has set.
    ///
    /// - Parameters:
    ///   - hasNewData: whether the data were replaced.
    ///   - next: runs on the first worker with all partitions, before any client can use the data.
    package func endLoading(hasNewData: Bool = true, then next: @escaping @Sendable (Executor) -> Void = { _ in }) {
        if hasNewData { saver.dataWereLoaded() }
        core.onFirstWorker { [self] executor in
            executor.withPartitions(core.partitions.all) {
                core.conditions.change { ($0.isLoading, $0.isStaging, $0.keepsOldData) = (false, false, false) }
                executor.learnConditions()
                executor.applyExpiryMode()
                appendOnlyFile.adopt(configuration.current, executor)
                next(executor)
            }
        }
    }

    /// Returns the rules for RDB files and DUMP payloads.
    package func readingRules(_ configuration: Configuration, for path: String? = nil) -> RDBReadingRules {
        var rules = RDBReadingRules(valueTypes: core.table.valueTypes)
        rules.fileByteCount = path.map(Files.size) ?? 0
        rules.checksChecksum = !skipsChecksums.load(ordering: .relaxed)
        rules.acceptsNewerVersions = configuration.dumpVersionCheck == .relaxed
        rules.moduleNames = core.table.stateTypes.flatMap { $0.moduleNames }
        rules.longestString = max(rules.longestString, min(configuration.protoMaxBulkLength, 4 << 30))
        rules.greatestGrowth = configuration.maxMemory > 0 ? configuration.maxMemory : 1 << 30
        rules.skipsModuleData = configuration.skipsModuleData
        return rules
    }

    // MARK: RDB file

    /// Loads the RDB file if there is one. Thread: any, except for a worker's.
    package func loadDump(_ configuration: Configuration) throws(LoadingFailure) {
        // At the start, the first worker may still have to adopt this node's role in the cluster.
        core.onFirstWorker { _ in }
        let isReplica = configuration.primary != nil || core.conditions.current.isReplica
        // On a replica, the primary decides when expired keys are removed.
        let keys = KeyLoader(self, keepsExpired: isReplica)
        try DumpLoader(configuration.dumpPath, into: keys, self, configuration).loadFile()
        // The last process may have died between the rename and the sync. A loss of power must not bring back an older
        // file after clients have seen these data.
        guard Files.size(configuration.dumpPath) > 0 else { return }
        do throws(SystemError) { try Files.syncFolder(of: configuration.dumpPath) } catch { log.warning("\(error)") }
    }

    /// Restores the replication ID and offset from the loaded files, so that replicas can resynchronize partially. Logs
    /// a DEL for each expired key that was not loaded, because the replicas still have these keys.
    ///
    /// - Parameter didRestore: runs before the first change is logged, with all partitions locked.
    package func restoreHistory(then didRestore: @escaping @Sendable (Executor) -> Void = { _ in }) {
        let status = loading.withLock { $0 }
        let removals = loading.withLock { $0.takeRemovals() }
        let history = Resynchronization.validOffsets.contains(status.historyOffset) ? status.history : nil
        core.onFirstWorker { [self] executor in
            executor.withPartitions(core.partitions.all) {
                if let history {
                    changeLog.restore(history, at: status.historyOffset, selected: status.streamDatabase, executor)
                }
                didRestore(executor)
                if history != nil, status.hasUnloggedChanges { changeLog.restoreUnloggedChanges() }
                if history != nil, !removals.bytes.isEmpty { changeLog.record(removals) }
            }
        }
    }

    /// Records changes in the append-only file from now on. Thread: any, except for a worker's.
    func recordToFile() {
        core.onFirstWorker { [self] executor in
            executor.withPartitions(core.partitions.all) { changeLog.recordToFile(true, executor) }
        }
    }

    func reportLoadedKeys() {
        let status = loading.withLock { $0 }
        let keys = status.keys
        log.notice(
            "Done loading RDB, keys loaded: \(keys.keyCount), keys expired: \(keys.expiredCount)"
                + (keys.emptyCount > 0 ? ", empty keys skipped: \(keys.emptyCount)." : ".")
        )
        if keys.duplicateCount > 0 {
            log.warning(
                "\(keys.duplicateCount) keys are in the file twice, or existed before. The first values are kept."
            )
        }
        let seconds = Double(Clock.steadyMilliseconds() - status.startTime) / 1000
        log.notice("DB loaded from disk: \(decimal(seconds, 3)) seconds")
    }
}
