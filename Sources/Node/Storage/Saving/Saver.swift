// Saves the data to the RDB file: when a `save` point is reached, on request, and before the server ends.

internal import ApusCommands
package import ApusConfiguration
package import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
package import ApusSystem
internal import Glibc
internal import Synchronization

/// The history of saving, as INFO shows it. Times are steady milliseconds.
package struct SavingStatus: Sendable {
    /// The beginning of the current save; nil if none is running.
    package var startTime: Int64?
    var lastSaveTime: Int64 { didSet { lastSaveDate = Clock.unixMilliseconds() / 1000 } }
    /// The result of LASTSAVE, in Unix seconds. Tools take a change for the end of a save, so no jump of the clock moves it.
    package private(set) var lastSaveDate = Clock.unixMilliseconds() / 1000
    /// The duration of the last background save; nil before the first.
    package var lastDuration: Int64?
    var lastAttemptTime: Int64 = 0
    package var hasFailed = false
    /// Whether the last save was given up because of `snapshot-memory-limit`. This does not stop writes.
    var wasGivenUp = false
    package var saveCount = 0
    /// Whether a save starts as soon as no snapshot is running.
    var isScheduled = false
    /// Whether the RDB file has data that a snapshot of the primary has replaced.
    var isFileStale = false
    /// The number of changes that the last complete save contains.
    package var savedChangeCount = 0

    init(now: Int64) { lastSaveTime = now }
}

/// Replicas that get the file of a save. Thread: any.
package protocol SaveFollower: Sendable {
    /// Called when the save has created its file.
    func keepOpen(_ file: ReplacementFile)
    /// Runs at the moment of the snapshot, with all partitions locked.
    func begin(_ executor: Executor)
    /// Called when the save has ended, with the size of the file or the reason why there is none.
    func sendSavedFile(after result: Result<Int, SystemError>)
}

/// Thread: any.
package final class Saver: Sendable {
    private unowned let storage: Storage
    private let state: Mutex<SavingStatus>
    /// The thread of the current save.
    private let thread = Mutex<SnapshotThread?>(nil)

    /// After a failure, `save` points are ignored for this time, in milliseconds.
    private static let retryPause: Int64 = 5000

    private static var temporaryName: String { "temp-\(getpid()).rdb" }

    init(_ storage: Storage) {
        self.storage = storage
        state = Mutex(SavingStatus(now: Clock.steadyMilliseconds()))
    }

    package var status: SavingStatus { state.withLock { $0 } }

    /// Saves if a `save` point is reached, or if a save was scheduled. Called several times per second.
    package func saveIfDue(_ configuration: Configuration, now: Int64) {
        let status = status
        guard status.startTime == nil, !storage.isSnapshotRunning.load(ordering: .relaxed) else { return }
        if status.isScheduled { return _ = start(configuration, now: now) }
        if status.isFileStale, now - status.lastAttemptTime > Self.retryPause {
            return _ = start(configuration, now: now)
        }
        let changes = storage.core.changeCount - status.savedChangeCount
        let mayTry = !status.hasFailed && !status.wasGivenUp || now - status.lastAttemptTime > Self.retryPause
        guard mayTry else { return }
        for point in configuration.savePoints
        where changes >= point.changes && (now - status.lastSaveTime) / 1000 > Int64(point.seconds) {
            storage.log.notice("\(point.changes) changes in \(point.seconds) seconds. Saving...")
            _ = start(configuration, now: now)
            return
        }
    }

    package enum Cancelled { case running, scheduled }

    /// Cancels the current save, or the scheduled one. Returns nil if there is none.
    package func cancel() -> Cancelled? {
        if let thread = thread.withLock({ $0 }) {
            thread.cancel()
            return .running
        }
        return state.withLock { state in
            defer { state.isScheduled = false }
            return state.isScheduled ? .scheduled : nil
        }
    }

    /// Cancels the current save. From now on, it cannot replace the RDB file with its older data.
    package func discardRunningSave() {
        guard let thread = thread.withLock({ $0 }) else { return }
        thread.cancel()
        storage.incompleteFiles.remove(named: Self.temporaryName)
    }

    /// Notes that all data were replaced. If an RDB file exists or is wanted, saves are tried until one has succeeded.
    package func dataWereReplaced(_ configuration: Configuration) {
        guard !configuration.savePoints.isEmpty || Files.size(configuration.dumpPath) > 0 else { return }
        state.withLock { ($0.isFileStale, $0.lastAttemptTime) = (true, 0) }
    }

    /// Lets a save start as soon as no snapshot is running.
    package func schedule() { state.withLock { $0.isScheduled = true } }

    /// Starts to save in the background. Replicas that wait for a snapshot now get the file when the save has ended.
    ///
    /// - Parameter ticket: gets the reply of BGSAVE after the moment of the snapshot, so that the file has none of the
    ///   client's later changes. It is only evaluated if the save starts.
    /// - Parameter atEnd: a function that gets whether the save succeeded. It may run on any thread.
    /// - Returns: false if any snapshot is running already.
    package func start(
        _ configuration: Configuration,
        now: Int64,
        confirmingTo ticket: @autoclosure () -> Ticket? = nil,
        atEnd: (@Sendable (Bool) -> Void)? = nil
    ) -> Bool {
        guard storage.reserveSnapshot() else { return false }
        state.withLock { ($0.startTime, $0.lastAttemptTime, $0.isScheduled) = (now, now, false) }
        storage.log.notice("Background saving started by pid \(getpid())")
        let changeCount = Atomic<Int>(0)
        let unconfirmed = Mutex(ticket())
        let confirm: @Sendable () -> Void = { [core = storage.core] in
            guard let ticket = unconfirmed.withLock({ $0.take() }) else { return }
            core.post(.answer(ticket, Array("+Background saving started\r\n".utf8)), to: ticket.worker)
        }
        // Saves that fail again and again must not keep replicas from getting a snapshot of their own.
        let isRetry = state.withLock { $0.hasFailed || $0.wasGivenUp }
        let delivery = isRetry ? nil : storage.host.takeWaitingReplicas(configuration)
        let thread = SnapshotThread(storage, configuration) { [files = storage.incompleteFiles] in
            let file = ReplacementFile(configuration.dumpPath, temporaryName: Self.temporaryName, listedIn: files)
            delivery?.keepOpen(file)
            return file
        }
        self.thread.withLock { $0 = thread }
        thread.start(
            atStart: { [self] executor in
                changeCount.store(storage.core.changeCount, ordering: .relaxed)
                delivery?.begin(executor)
                confirm()
            },
            atEnd: { [self] result in
                self.thread.withLock { $0 = nil }
                end(result, changeCount: changeCount.load(ordering: .relaxed))
                confirm()  // The save may have been cancelled before its moment.
                if case .success = result { atEnd?(true) } else { atEnd?(false) }
                delivery?.sendSavedFile(after: result)  // This comes last, because it waits for the replicas.
            }
        )
        return true
    }

    private func end(_ result: Result<Int, SystemError>, changeCount: Int) {
        let now = Clock.steadyMilliseconds()
        switch result {
        case .success(let byteCount):
            storage.log.notice("DB saved on disk")
            storage.log.notice("Background saving terminated with success, \(byteCount) bytes written")
        case .failure(let error) where error.code == ECANCELED: storage.log.notice("Background saving cancelled")
        case .failure(let error) where error.code == ENOBUFS: storage.log.warning("Background saving error")
        case .failure(let error):
            storage.log.warning("Write error saving DB on disk: \(error)")
            storage.log.warning("Background saving error")
        }
        state.withLock { state in
            // Under the lock, so that the next save cannot set its start time before this one ends.
            storage.releaseSnapshot()
            state.lastDuration = now - (state.startTime ?? now)
            state.startTime = nil
            state.wasGivenUp = false
            if case .success = result {
                (state.hasFailed, state.lastSaveTime, state.savedChangeCount) = (false, now, changeCount)
                (state.saveCount, state.isFileStale) = (state.saveCount + 1, false)
            } else if case .failure(let error) = result, error.code != ECANCELED, error.code != EAGAIN {
                if error.code == ENOBUFS { state.wasGivenUp = true } else { state.hasFailed = true }
            }
        }
        storage.host.writeRefusalDidChange()
    }

    /// Saves the data on this thread. All partitions must be locked, so other commands on keys wait.
    ///
    /// - Parameter hasPosition: whether the file gets the replication ID and offset.
    package func saveNow(_ configuration: Configuration, _ executor: Executor, hasPosition: Bool = true)
        throws(SystemError)
    {
        // After the end, the data may have a part of an aborted script.
        guard !storage.lifecycle.hasEnded else { throw SystemError("save", code: ECANCELED) }
        discardRunningSave()
        // Like a snapshot, the file also gets the keys that have expired. A primary skips them when it loads the file.
        let modes = executor.call.keyspaces.map { exchange(&$0.lazyExpiry, with: .ignore) }
        defer { for (keyspace, mode) in zip(executor.call.keyspaces, modes) { keyspace.lazyExpiry = mode } }
        let name = "temp-\(getpid())-now.rdb"
        let file = ReplacementFile(configuration.dumpPath, temporaryName: name, listedIn: storage.incompleteFiles)
        var writer = DumpWriter(DumpHeader(executor.call, storage, configuration, hasPosition: hasPosition), file.write)
        writer.writeEverything(executor.call)
        writer.finish()
        storage.changeLog.secureArchive(.bounded)
        try file.complete()
        storage.log.notice("DB saved on disk")
        state.withLock { state in
            (state.hasFailed, state.lastSaveTime) = (false, Clock.steadyMilliseconds())
            (state.savedChangeCount, state.isFileStale) = (storage.core.changeCount, false)
        }
    }

    /// Whether the last save has succeeded, and the folder takes a new file that can replace the present one.
    package func canSave(_ configuration: Configuration) -> Bool {
        let name = "temp-\(getpid())-now.rdb"
        let probe = ReplacementFile(configuration.dumpPath, temporaryName: name, listedIn: storage.incompleteFiles)
        [UInt8(0)].withBytes(probe.write)
        return probe.failure == nil && !status.hasFailed && !Files.isFolder(configuration.dumpPath)
    }

    /// Saves the empty databases if there are `save` points, so that the old keys do not return after a crash. All
    /// partitions must be locked.
    package func saveAfterFlush(_ configuration: Configuration, _ executor: Executor) {
        guard !configuration.savePoints.isEmpty, !storage.isLoading else { return }
        do throws(SystemError) {
            // The replication offset does not include FLUSHALL yet, so it does not describe this file.
            try saveNow(configuration, executor, hasPosition: false)
            storage.host.writeRefusalDidChange()
        } catch {
            storage.log.warning("The RDB file could not be replaced after FLUSHALL: \(error)")
        }
    }

    /// Notes that the data were loaded from a file, so that nothing has changed since the last save.
    func dataWereLoaded() { state.withLock { $0.savedChangeCount = storage.core.changeCount } }
}

extension Configuration {
    /// The Unix time that the append-only file notes; nil without `aof-timestamp-enabled`.
    var secondsForLog: Int64? { appendsTimestamps ? Clock.unixMilliseconds() / 1000 : nil }

    /// The path of the RDB file.
    package var dumpPath: String { "\(directory)/\(dumpFileName)" }
}
