// The disk thread of the append-only file: it writes and syncs the current part, and switches to new parts.

internal import ApusConfiguration
internal import ApusEngine
internal import ApusPersistence
internal import ApusProtocol
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// The state of the disk thread.
struct DiskState {
    /// The descriptor of the current part; −1 if there is none.
    var file: Int32 = -1
    /// The size of the part up to the last complete write.
    var size = 0
    /// Whether a write has failed whose first bytes may be in the file.
    var hasTornEnd = false
    /// The steps that could not be carried out yet.
    var steps: [AppendOnlyFile.Step] = []
    /// With `always`, the changes that are neither synced nor among the `UnsavedKeys`.
    var unsynced: [[UInt8]] = []
    /// The offset of the log up to which the thread has taken the changes.
    var takenOffset: Int64 = 0
    /// The offset of the log up to which all changes were written. They may not be synced yet.
    var writtenOffset: Int64 = 0
    /// The time of the last sync, in monotonic nanoseconds.
    var lastSync: Int64 = 0
    var groupCommit = GroupCommit()
    /// How long to wait for more changes before the next sync, in nanoseconds. See `gatherChanges`.
    var commitDelay: Int64 = 0
    /// The number of changes in the last result of `takeSteps`.
    var changeCount = 0
    /// Whether a sync was left out because of a snapshot (`no-appendfsync-on-rewrite`).
    var owesSync = false
    /// Whether the file gets changes that the archive has saved, but may not have synced.
    var owesArchiveSync = false
    /// The first part after the beginning of the current rewrite.
    var firstPartOfRewrite: AOFManifest.Part?
    /// A new part that could not be opened yet.
    var openingPart: AOFManifest.Part?
    /// Whether the log was switched on and has no base yet.
    var waitsForBase = false
    /// The number of the current part.
    var sequence: Int64 = 0
    /// The last part whose sync has failed. The kernel may have dropped some of its data, so a new base is needed.
    var unreliableSequence: Int64?
}

extension AppendOnlyFile {
    private static let second: Int64 = 1_000_000_000
    /// The pause after a write or a sync that has not succeeded.
    private static let retryNanoseconds = second / 10
    /// The pause between rewrites after a failed sync.
    private static let repairIntervalMilliseconds: Int64 = 1000

    /// The loop of the disk thread.
    func run() {
        let unsavedKeys = storage.core.keyGuard(UnsavedKeys.self)
        while true {
            let (steps, changeCount) = takeSteps()
            // This check comes second, so that the changes of a script that the end has aborted are not written.
            if storage.lifecycle.hasEnded { return }
            if !steps.isEmpty { saveArchive(before: steps) }
            disk.steps += steps
            disk.changeCount = changeCount
            var hasFailed = false
            // Changes that cannot be written are not needed any more if the log was switched off.
            if status.withLock({ !$0.isOn && $0.writeError != nil }) { dropWrites() }
            while let step = disk.steps.first, !hasFailed {
                do throws(SystemError) {
                    try storage.lifecycle.diskWaits.during(.appendOnlyFile) { () throws(SystemError) in
                        try carryOut(step)
                    }
                    disk.steps.removeFirst()
                } catch {
                    hasFailed = true
                    report(error)
                }
            }
            if !hasFailed, disk.unreliableSequence == nil { reportSuccess() }
            let now = Clock.monotonicNanoseconds()
            let policy = policy.withLock { $0 }
            syncIfDue(now, policy)
            update(unsavedKeys, after: steps)
            storage.confirmationWaits.answer(now: Clock.steadyMilliseconds())
            if disk.commitDelay > 0 {
                sleep(nanoseconds: disk.commitDelay)
                disk.commitDelay = 0
                disk.groupCommit.noteWait(isComplete: hasAwaitedChanges)
            } else if hasFailed {
                sleep(nanoseconds: Self.retryNanoseconds)
            } else {
                awaitChanges(policy, hasJustWritten: !steps.isEmpty)
            }
        }
    }

    /// Sleeps until the next write or sync is due.
    private func awaitChanges(_ policy: AppendSync, hasJustWritten: Bool) {
        let isUnsynced = disk.file >= 0 && needsSync(policy)
        guard policy != .always else { return sleep(nanoseconds: isUnsynced ? Self.retryNanoseconds : nil) }
        let writesBatches = hasWriteQuorum.load(ordering: .relaxed)
        if writesBatches, hasJustWritten { return awaitBatch() }
        sleep(nanoseconds: isUnsynced ? max(0, disk.lastSync + Self.second - Clock.monotonicNanoseconds()) : nil)
        // One write for all changes of a millisecond saves much time.
        if !writesBatches { usleep(1000) }
    }

    /// A restart must not find changes in the file that the archive lacks.
    private func saveArchive(before steps: [Step]) {
        guard let marker = storage.changeLog.marker else { return }
        marker.save(archiveWait)
        disk.owesArchiveSync = true
        // The kernel may store a write before its sync, so with `always` the archive's sync comes before the write.
        // The other steps sync the file themselves.
        let hasOnlyWrites = steps.allSatisfy { if case .write = $0 { true } else { false } }
        if !hasOnlyWrites || policy.withLock({ $0 }) == .always && !skipsSync { syncArchive() }
    }

    private func syncArchive() {
        if exchange(&disk.owesArchiveSync, with: false) { storage.changeLog.marker?.sync(archiveWait) }
    }

    /// Only `always` holds the replies meanwhile. Otherwise acknowledged changes would pile up in memory.
    private var archiveWait: ArchiveWait { policy.withLock { $0 } == .always ? .unbounded : .bounded }

    /// Whether `no-appendfsync-on-rewrite` applies now.
    private var skipsSync: Bool {
        skipsSyncDuringRewrite.load(ordering: .relaxed) && storage.isSnapshotRunning.load(ordering: .relaxed)
    }

    private func update(_ unsavedKeys: UnsavedKeys, after steps: [Step]) {
        for case .write(let bytes, let logOffset) in steps {
            disk.unsynced.append(bytes)
            disk.takenOffset = logOffset
        }
        let isMissingChanges = holdsReplies && syncedOffset < disk.takenOffset
        if !isMissingChanges { disk.unsynced.removeAll(keepingCapacity: true) }
        if status.withLock({ $0.writeError != nil }) {
            unsavedKeys.add(exchange(&disk.unsynced, with: []), endingAt: disk.takenOffset, storage.core.table)
        } else if !isMissingChanges {
            unsavedKeys.end()
        }
    }

    private func carryOut(_ step: Step) throws(SystemError) {
        switch step {
        case .write(let bytes, let logOffset):
            try write(bytes)
            disk.writtenOffset = logOffset
            writtenCounter.store(logOffset, ordering: .releasing)
        case .startPart(let isFirst):
            if isFirst { setWaitsForBase(true) }
            // The old part must be complete on the disk before the manifest lists the new one.
            if disk.file >= 0, fsync(disk.file) != 0 { noteFailedSync() }
            try Files.makeFolder(folder)
            let part = disk.openingPart ?? manifest.withLock { $0.addIncrement(for: fileName) }
            disk.openingPart = part  // The step is repeated if the file cannot be opened now.
            try open(part, isNew: true)
            (disk.openingPart, disk.firstPartOfRewrite) = (nil, part)
        case .endRewrite(let base, let result): try endRewrite(base, result)
        case .deleteHistory: try deleteHistory()
        case .stop:
            Files.remove(syncedEndPath)
            if disk.file >= 0 {
                if fsync(disk.file) != 0 { noteFailedSync() }
                close(disk.file)
                disk.file = -1
            }
            // After a failed sync, the workers disconnect the clients whose replies are held.
            guard disk.unreliableSequence == nil else { return }
            let hasAllChanges = status.withLock { $0.writeError == nil }  // See `dropWrites`.
            noteSynced(max(syncedOffset, disk.writtenOffset), isDurable: hasAllChanges && !disk.waitsForBase)
        case .finish:
            if disk.file >= 0, fsync(disk.file) != 0 { return noteFailedSync() }
            writeSyncedEnd()
            isFinished.store(true, ordering: .releasing)
        }
    }

    /// Writes all of `bytes`. After an error, the written part is cut off, at the latest before the next write.
    private func write(_ bytes: [UInt8]) throws(SystemError) {
        let delay = flushDelay.load(ordering: .relaxed)
        if delay > 0 { usleep(UInt32(clamping: delay)) }
        try cutTornEnd()
        do throws(SystemError) {
            try bytes.withBytes { (bytes) throws(SystemError) in try Files.write(bytes, to: disk.file) }
        } catch {
            disk.hasTornEnd = true
            try? cutTornEnd()  // The next write tries it again.
            throw error
        }
        disk.size += bytes.count
        status.withLock { $0.size += bytes.count }
    }

    /// Removes what a failed write has left. No reader accepts an incomplete command in the middle of a file.
    private func cutTornEnd() throws(SystemError) {
        guard disk.hasTornEnd else { return }
        guard ftruncate(disk.file, disk.size) == 0 else { throw SystemError("ftruncate") }
        disk.hasTornEnd = false
    }

    private func needsSync(_ policy: AppendSync) -> Bool {
        disk.writtenOffset > (policy == .never ? syncedOffset : durableOffset) || disk.owesSync
    }

    private func syncIfDue(_ now: Int64, _ policy: AppendSync) {
        guard disk.file >= 0, needsSync(policy) else { return }
        guard policy == .always || now - disk.lastSync >= Self.second else { return }
        disk.lastSync = now
        disk.owesSync = policy != .never && skipsSync
        // With `always`, replies wait for `syncedOffset`. It advances without a sync, so that the replies do not wait
        // for the whole rewrite.
        if disk.owesSync, policy != .always { return }
        if policy != .never, !disk.owesSync, !syncData(since: now) { return }
        disk.groupCommit.noteSync(duration: Clock.monotonicNanoseconds() - now)
        // Without a base, the manifest does not list the part yet.
        guard disk.unreliableSequence == nil, !disk.waitsForBase else { return }
        // This comes first, because `noteSynced` releases the replies.
        if policy == .always { gatherChanges() }
        noteSynced(disk.writtenOffset, isDurable: policy != .never && !disk.owesSync)
        if policy != .never, !disk.owesSync { writeSyncedEnd() }
    }

    private func writeSyncedEnd() {
        // The manifest may lack a part that is still being opened, as on a full disk.
        guard storage.core.isClusterEnabled, disk.file >= 0, disk.unreliableSequence == nil, !disk.waitsForBase,
            disk.openingPart == nil
        else { return }
        SyncedEnd(sequence: disk.sequence, byteCount: disk.size).write(to: syncedEndPath)
    }

    /// Returns whether the sync has succeeded.
    private func syncData(since start: Int64) -> Bool {
        status.withLock { $0.isSyncing = true }
        syncArchive()
        let hasSucceeded = storage.lifecycle.diskWaits.during(.appendOnlyFile) { fdatasync(disk.file) == 0 }
        if !hasSucceeded { noteFailedSync() }
        let isSlow = Clock.monotonicNanoseconds() - start > 2 * Self.second
        status.withLock { ($0.isSyncing, $0.slowSyncCount) = (false, $0.slowSyncCount + (isSlow ? 1 : 0)) }
        return hasSucceeded
    }

    /// Delays the next sync until the clients that get their replies now have sent their next commands.
    private func gatherChanges() {
        let time = disk.groupCommit.waitingTime
        // A single change ends any sleep, so it needs no timer.
        if time > 0, expectChanges(disk.changeCount) > 1 { disk.commitDelay = time }
    }

    private func noteFailedSync() {
        report(SystemError("fsync"))
        disk.unreliableSequence = disk.sequence
        // Writes are refused until a rewrite succeeds, so the long pause after an earlier failure ends.
        let latest = Clock.steadyMilliseconds() + Self.repairIntervalMilliseconds
        status.withLock { $0.nextAutomaticRewrite = min($0.nextAutomaticRewrite, latest) }
    }

    private func dropWrites() {
        for case .write(_, let logOffset) in disk.steps {
            disk.writtenOffset = logOffset
            writtenCounter.store(logOffset, ordering: .releasing)
        }
        disk.steps.removeAll { if case .write = $0 { true } else { false } }
    }

    private func setWaitsForBase(_ waits: Bool) {
        disk.waitsForBase = waits
        status.withLock { status in
            status.hasBase = !waits && !status.needsFirstBase
            if status.hasBase { status.hasLostBase = false }
        }
        updateHoldsReplies()
    }

    private func noteSynced(_ logOffset: Int64, isDurable: Bool) {
        if isDurable { durableCounter.store(logOffset, ordering: .releasing) }
        syncedCounter.store(logOffset, ordering: .sequentiallyConsistent)
        if policy.withLock({ $0 }) == .always { storage.core.wakeWorkers() }
    }

    // MARK: Parts

    /// Opens a part for writing. The manifest must name it.
    ///
    /// - Parameter isNew: whether a file of this name is a leftover, whose content must go.
    func open(_ part: AOFManifest.Part, isNew: Bool) throws(SystemError) {
        let path = "\(folder)/\(part.name)"
        let flags = O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | (isNew ? O_TRUNC : 0)
        let file = unsafe Glibc.open(path, flags, 0o644)
        guard file >= 0 else { throw SystemError("open \(path)") }
        if disk.file >= 0 { close(disk.file) }
        (disk.file, disk.size, disk.sequence) = (file, Int(lseek(file, 0, SEEK_END)), part.sequence)
        disk.hasTornEnd = false
        // An existing part is in the manifest, which is not written again, so that a server starts on a full disk. But
        // a process that was killed may not have synced the manifest's name.
        if isNew { try saveManifest() } else { try Files.syncFolder(of: path) }
    }

    /// Writes the manifest, unless the base of the present parts does not exist yet.
    func saveManifest(hasNewBase: Bool = false) throws(SystemError) {
        let manifest = manifest.withLock { $0 }
        guard manifest.base != nil, hasNewBase || !disk.waitsForBase else { return }
        try Files.replace("\(folder)/\(AOFManifest.name(for: fileName))", with: Array(manifest.text.utf8))
    }

    private func endRewrite(_ base: AOFManifest.Part, _ result: Result<Int, SystemError>) throws(SystemError) {
        let now = Clock.steadyMilliseconds()
        if case .success = result {
            // The archive continues at the position in the new part, because the base has none.
            if storage.changeLog.isArchived, disk.file >= 0, fdatasync(disk.file) != 0 { noteFailedSync() }
            // A rewrite while the log is off has no part of its own. It replaces all parts.
            let first = disk.firstPartOfRewrite ?? AOFManifest.Part(name: "", sequence: .max)
            // The step is repeated if the manifest cannot be written now.
            manifest.withLock { if $0.base != base { $0.replaceBase(with: base, before: first) } }
            try Files.syncFolder(of: folder)  // The rewrite may have created the folder.
            try saveManifest(hasNewBase: true)
            setWaitsForBase(false)
            if !keepsHistory.load(ordering: .relaxed) { try deleteHistory() }
            // The base contains everything that a failed sync of an older part may have lost.
            if let sequence = disk.unreliableSequence, sequence < first.sequence { disk.unreliableSequence = nil }
        }
        disk.firstPartOfRewrite = nil
        let size = disk.size
        status.withLock { status in
            status.lastRewriteDuration = now - (status.rewriteStart ?? now)
            status.rewriteStart = nil
            if case .success(let byteCount) = result {
                (status.baseSize, status.size) = (byteCount + size, byteCount + size)
                (status.hasRewriteFailed, status.failureCount, status.nextAutomaticRewrite) = (false, 0, 0)
                status.rewriteCount += 1
            } else if case .failure(let error) = result, error.code != ECANCELED {
                // The next attempts come after 1, 2, 4 … 60 minutes, or seconds if the base is lost. They come each
                // second if a sync has failed.
                let delay = min(60, Int64(1) << min(6, status.failureCount)) * (status.hasLostBase ? 1000 : 60_000)
                status.hasRewriteFailed = true
                status.needsFirstBase = status.isOn && !status.hasBase
                status.nextAutomaticRewrite =
                    now + (disk.unreliableSequence == nil ? delay : Self.repairIntervalMilliseconds)
                status.failureCount += 1
            }
        }
        storage.host.writeRefusalDidChange()
        switch result {
        case .success: storage.log.notice("Background AOF rewrite finished successfully")
        case .failure(let error): storage.log.warning("Background AOF rewrite terminated with error: \(error)")
        }
    }

    private func deleteHistory() throws(SystemError) {
        for part in manifest.withLock({ $0.history }) { Files.remove("\(folder)/\(part.name)") }
        manifest.withLock { $0.forgetHistory() }
        try saveManifest()
    }

    // MARK: Reports

    private func report(_ error: SystemError) {
        let isNew = status.withLock { status in
            defer { status.writeError = error.reason }
            return status.writeError != error.reason
        }
        guard isNew else { return }
        storage.log.warning("Error writing to the AOF file: \(error)")
        // The workers must refuse writes and unsaved keys before they stop holding replies.
        storage.core.keyGuard(UnsavedKeys.self).begin(for: self)
        storage.host.writeRefusalDidChange()
        tellWorkers()
    }

    private func reportSuccess() {
        let wasFailing = status.withLock { status in
            defer { status.writeError = nil }
            return status.writeError != nil
        }
        guard wasFailing else { return }
        storage.log.warning("AOF write error looks solved. The server can write again.")
        // The workers must hold replies again before they accept writes.
        tellWorkers { $0.host.writeRefusalDidChange() }
    }

    /// Tells one worker after the other whether the log can be written, and then calls `body`.
    private func tellWorkers(from index: Int = 0, then body: @escaping @Sendable (Storage) -> Void = { _ in }) {
        guard index < storage.core.workerCount else { return body(storage) }
        storage.core.post(
            .perform { [self] executor in
                storage.host.diskStateDidChange(executor)
                tellWorkers(from: index + 1, then: body)
            },
            to: index
        )
    }
}
