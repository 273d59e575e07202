// Rewrites the append-only file: a snapshot becomes its new base, and the older parts are deleted.

internal import ApusCommands
package import ApusConfiguration
package import ApusEngine
internal import ApusKeyspace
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
        let freeByteCount = Files.freeByteCount(in: folder)  // A slow disk must not delay the moment of the snapshot.
        rewriteThread.withLock { $0 = thread }
        thread.start(
            atStart: { [self] executor in
                if let freeByteCount, !hasRoom(for: executor.call.keyspaces, in: freeByteCount) {
                    return thread.fail(SystemError("free space", code: ENOSPC))
                }
                guard status.withLock({ $0.isOn }) else { return }
                if startsLog { storage.changeLog.recordToFile(true, executor) }
                startPart(isFirst: startsLog)
                storage.host.markReceivedPosition(executor)  // The base has no position.
            },
            atEnd: { [self] result in
                rewriteThread.withLock { $0 = nil }
                storage.releaseSnapshot()
                add(.endRewrite(base, result))
            }
        )
        return true
    }

    /// Whether the disk has room for a new base. A rewrite that fills the disk would stop all writes.
    ///
    /// The size of the base is estimated as the memory of the keys or the size of the present files, whichever is
    /// smaller. A tenth is added for the changes during the rewrite.
    private func hasRoom(for keyspaces: [Keyspace], in free: Int) -> Bool {
        let size = status.withLock { $0.size }
        let keys = keyspaces.reduce(0) { $0 + $1.usedBytes }
        let needed = size > 0 ? min(size, keys) : keys
        guard free < needed + needed / 10 else { return true }
        storage.log.warning("A rewrite may need \(human(needed)), but only \(human(free)) are free on the disk")
        return false
    }

    /// Adopts a changed configuration. All partitions must be locked.
    func adopt(_ configuration: Configuration, _ executor: Executor) {
        policy.withLock { $0 = configuration.appendSync }
        skipsSyncDuringRewrite.store(configuration.skipsSyncDuringRewrite, ordering: .relaxed)
        setHasTimestamps(configuration.appendsTimestamps)
        let keptHistory = keepsHistory.exchange(configuration.keepsLogHistory, ordering: .relaxed)
        if keptHistory, !configuration.keepsLogHistory { add(.deleteHistory) }
        let isOn = status.withLock { $0.isOn }
        if configuration.isAppendOnly, !isOn {
            // The snapshot must lock all partitions itself, so it starts after the running command.
            status.withLock { ($0.isOn, $0.hasBase, $0.needsFirstBase) = (true, false, true) }
        } else if !configuration.isAppendOnly, isOn {
            status.withLock { ($0.isOn, $0.needsFirstBase) = (false, false) }
            storage.changeLog.recordToFile(false, executor)
            add(.stop)
            if let thread = rewriteThread.withLock({ $0 }) {
                storage.log.notice("Killing running AOF child: \(getpid())")
                thread.cancel()
            }
        }
        updateHoldsReplies()
        wakeDiskThread()
    }

    /// Starts a new log, because other data have replaced all those in the file. The old files stay valid until the new
    /// base is complete. All partitions must be locked.
    package func beginAnew(_ executor: Executor) {
        guard status.withLock({ $0.isOn }) else { return }
        rewriteThread.withLock { $0 }?.cancel()
        status.withLock { ($0.hasBase, $0.needsFirstBase, $0.nextAutomaticRewrite) = (false, true, 0) }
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
