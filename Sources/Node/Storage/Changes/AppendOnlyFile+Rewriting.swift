// Rewrites the append-only file: a snapshot becomes its new base, and the older parts are deleted.

package import ApusConfiguration
package import ApusEngine
internal import ApusPersistence
internal import ApusSystem
internal import Glibc
internal import Synchronization

extension AppendOnlyFile {
    /// Starts to rewrite the file. If the log was just switched on, changes are recorded from the moment of the snapshot
    /// on.
    ///
    /// - Returns: false if another snapshot is running, or the last rewrite has not ended.
    package func startRewrite(_ configuration: Configuration) -> Bool {
        guard startDiskThread(), storage.reserveSnapshot() else { return false }
        let startsLog = status.withLock { $0.needsFirstBase }
        let isFree = status.withLock { status in
            // The disk thread may not have added the file of the last rewrite to the manifest yet.
            guard status.rewriteStart == nil else { return false }
            (status.rewriteStart, status.isRewriteScheduled) = (Clock.steadyMilliseconds(), false)
            status.needsFirstBase = false
            return true
        }
        guard isFree else {
            storage.releaseSnapshot()
            return false
        }
        if startsLog || !status.withLock({ $0.isOn }) { moveFolder(configuration) }
        let base = manifest.withLock { $0.nextBase(for: fileName, isRDB: configuration.hasRDBBase) }
        storage.log.notice("Background append only file rewriting started by pid \(getpid())")
        unsafe mkdir(folder, 0o755)
        let path = "\(folder)/\(base.name)"
        let thread = SnapshotThread(storage, configuration, isBase: true) { [files = storage.incompleteFiles] in
            ReplacementFile(path, temporaryName: "temp-rewriteaof-bg-\(getpid()).aof", listedIn: files)
        }
        let end: @Sendable (Result<Int, SystemError>) -> Void = { [self] result in
            rewriteThread.withLock { $0 = nil }
            storage.releaseSnapshot()
            add(.endRewrite(base, result))
        }
        rewriteThread.withLock { $0 = thread }
        checkFreeSpace(for: thread) { [self] hasRoom in
            guard hasRoom else { return end(.failure(SystemError("free space", code: ENOSPC))) }
            thread.start(atStart: { [self] in beginRewrite(startsLog: startsLog, $0) }, atEnd: end)
        }
        return true
    }

    /// Runs at the moment of the snapshot. Later changes go to a new part.
    private func beginRewrite(startsLog: Bool, _ executor: Executor) {
        guard status.withLock({ $0.isOn }) else { return }
        if startsLog { storage.changeLog.recordToFile(true, executor) }
        startPart(isFirst: startsLog)
        // The base has no position. A replica needs one to continue after a restart, and so does an archive.
        storage.host.markReceivedPosition(executor)
        if storage.changeLog.isArchived { storage.changeLog.markPosition() }
    }

    /// Releases a rewrite that still waited to begin when the node ended. Its thread refers to the storage.
    package func dispose() { rewriteThread.withLock { $0 = nil } }

    /// Adopts a changed configuration. All partitions must be locked.
    func adopt(_ configuration: Configuration, _ executor: Executor) {
        policy.withLock { $0 = configuration.appendSync }
        skipsSyncDuringRewrite.store(configuration.skipsSyncDuringRewrite, ordering: .relaxed)
        hasWriteQuorum.store(configuration.replicaWriteQuorum > 0, ordering: .relaxed)
        setHasTimestamps(configuration.appendsTimestamps)
        let keptHistory = keepsHistory.exchange(configuration.keepsLogHistory, ordering: .relaxed)
        if keptHistory, !configuration.keepsLogHistory { add(.deleteHistory) }
        let isOn = status.withLock { $0.isOn }
        if configuration.isAppendOnly, !isOn {
            // The snapshot must lock all partitions itself, so it starts after the running command.
            status.withLock {
                ($0.isOn, $0.hasBase, $0.needsFirstBase, $0.nextAutomaticRewrite) = (true, false, true, 0)
            }
        } else if !configuration.isAppendOnly, isOn {
            status.withLock { ($0.isOn, $0.needsFirstBase, $0.hasLostBase) = (false, false, false) }
            storage.changeLog.recordToFile(false, executor)
            add(.stop)
            if let thread = rewriteThread.withLock({ $0 }) {
                storage.log.notice("Killing running AOF child: \(getpid())")
                thread.cancel()
            }
        }
        updateHoldsReplies()
        hurry()
    }

    /// Starts a new log, because other data have replaced all those in the file. The old files stay valid until the new
    /// base is complete. All partitions must be locked.
    package func beginAnew(_ executor: Executor) {
        guard status.withLock({ $0.isOn }) else { return }
        rewriteThread.withLock { $0 }?.cancel()
        status.withLock { status in
            if status.hasBase { status.hasLostBase = true }
            (status.hasBase, status.needsFirstBase, status.nextAutomaticRewrite) = (false, true, 0)
        }
        storage.changeLog.recordToFile(false, executor)
        updateHoldsReplies()
    }

    /// Rewrites the file if it has no base, has grown enough or cannot be written, or if a rewrite was scheduled.
    /// Called several times per second.
    package func rewriteIfDue(_ configuration: Configuration, now: Int64) {
        let status = status.withLock { $0 }
        guard status.rewriteStart == nil, !storage.isSnapshotRunning.load(ordering: .relaxed) else { return }
        if status.needsFirstBase, now >= status.nextAutomaticRewrite {
            _ = startRewrite(configuration)
            return
        }
        let growth = (status.size - status.baseSize) * 100 / max(1, status.baseSize)
        let hasGrown =
            status.isOn && configuration.rewriteGrowthPercent > 0 && status.size > configuration.rewriteMinimumSize
            && growth >= configuration.rewriteGrowthPercent && now >= status.nextAutomaticRewrite
        let mustReplaceBase = status.isOn && status.writeError != nil && now >= status.nextAutomaticRewrite
        guard status.isRewriteScheduled || hasGrown || mustReplaceBase else { return }
        if hasGrown { storage.log.notice("Starting automatic rewriting of AOF on \(growth)% growth") }
        _ = startRewrite(configuration)
    }
}
