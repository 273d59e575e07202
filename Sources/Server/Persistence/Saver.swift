// Saves the data to the RDB file: when a `save` point is reached, on request, and before the server ends. Also decides
// whether the node refuses writes (MISCONF, NOREPLICAS).

internal import Commands
internal import Configuration
internal import Engine
internal import Glibc
internal import Keyspace
internal import Protocol
internal import Synchronization

/// The history of saving, as INFO shows it. Times are Unix milliseconds.
struct SavingStatus: Sendable {
    /// The beginning of the current save; nil if none is running.
    var startTime: Int64?
    var lastSaveTime: Int64
    /// The duration of the last background save; nil before the first.
    var lastDuration: Int64?
    var lastAttemptTime: Int64 = 0
    var hasFailed = false
    /// Whether the last save was given up because of `snapshot-memory-limit`. This does not stop writes.
    var wasGivenUp = false
    var saveCount = 0
    /// Whether a save starts as soon as no snapshot is running.
    var isScheduled = false
    /// The number of changes that the last complete save contains.
    var savedChangeCount = 0

    init(now: Int64) { lastSaveTime = now }
}

/// Thread: any.
final class Saver: Sendable {
    private let state: Mutex<SavingStatus>
    /// The thread of the current save.
    private let thread = Mutex<SnapshotThread?>(nil)

    /// After a failure, `save` points are ignored for this time, in milliseconds.
    private static let retryPause: Int64 = 5000

    private static var temporaryName: String { "temp-\(getpid()).rdb" }

    init(now: Int64) { state = Mutex(SavingStatus(now: now)) }

    var status: SavingStatus { state.withLock { $0 } }

    /// Saves if a `save` point is reached, or if a save was scheduled. Called several times per second.
    func saveIfDue(_ node: Node, _ configuration: Configuration, now: Int64) {
        let status = status
        guard status.startTime == nil, !node.isSnapshotRunning.load(ordering: .relaxed) else { return }
        if status.isScheduled { return _ = start(node, configuration, now: now) }
        let changes = node.core.changeCount - status.savedChangeCount
        let mayTry = !status.hasFailed && !status.wasGivenUp || now - status.lastAttemptTime > Self.retryPause
        guard mayTry else { return }
        for point in configuration.savePoints
        where changes >= point.changes && (now - status.lastSaveTime) / 1000 > Int64(point.seconds) {
            node.log.notice("\(point.changes) changes in \(point.seconds) seconds. Saving...")
            _ = start(node, configuration, now: now)
            return
        }
    }

    enum Cancelled { case running, scheduled }

    /// Cancels the current save, or the scheduled one. Returns nil if there is none.
    func cancel() -> Cancelled? {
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
    func discardRunningSave() {
        guard let thread = thread.withLock({ $0 }) else { return }
        thread.cancel()
        ReplacementFile.removeIncomplete(named: Self.temporaryName)
    }

    /// Lets a save start as soon as no snapshot is running.
    func schedule() { state.withLock { $0.isScheduled = true } }

    /// Starts to save in the background. Replicas that wait for a snapshot now get the file when the save has ended.
    ///
    /// - Parameter atEnd: a function that gets whether the save succeeded. It may run on any thread.
    /// - Returns: false if any snapshot is running already.
    func start(
        _ node: Node,
        _ configuration: Configuration,
        now: Int64,
        atEnd: (@Sendable (Bool) -> Void)? = nil
    ) -> Bool {
        guard node.reserveSnapshot() else { return false }
        state.withLock { ($0.startTime, $0.lastAttemptTime, $0.isScheduled) = (now, now, false) }
        node.log.notice("Background saving started by pid \(getpid())")
        let changeCount = Atomic<Int>(0)
        // Saves that fail again and again must not keep replicas from getting a snapshot of their own.
        let isRetry = state.withLock { $0.hasFailed || $0.wasGivenUp }
        let receivers = isRetry ? [] : node.replication.takeReceivers()
        let delivery = receivers.isEmpty ? nil : SnapshotDelivery(to: receivers, node, configuration)
        let thread = SnapshotThread(node, configuration) {
            let file = ReplacementFile(configuration.dumpPath, temporaryName: Self.temporaryName)
            delivery?.keepOpen(file)
            return file
        }
        self.thread.withLock { $0 = thread }
        thread.start(
            atStart: { executor in
                changeCount.store(node.core.changeCount, ordering: .relaxed)
                delivery?.begin(executor)
            },
            atEnd: { [self] result in
                self.thread.withLock { $0 = nil }
                end(result, changeCount: changeCount.load(ordering: .relaxed), node)
                if case .success = result { atEnd?(true) } else { atEnd?(false) }
                delivery?.sendSavedFile(after: result)  // This comes last, because it waits for the replicas.
            }
        )
        return true
    }

    private func end(_ result: Result<Int, SystemError>, changeCount: Int, _ node: Node) {
        let now = Clock.unixMilliseconds()
        switch result {
        case .success(let byteCount):
            node.log.notice("DB saved on disk")
            node.log.notice("Background saving terminated with success, \(byteCount) bytes written")
        case .failure(let error) where error.code == ECANCELED: node.log.notice("Background saving cancelled")
        case .failure(let error) where error.code == ENOBUFS: node.log.warning("Background saving error")
        case .failure(let error):
            node.log.warning("Write error saving DB on disk: \(error)")
            node.log.warning("Background saving error")
        }
        state.withLock { state in
            // Under the lock, so that the next save cannot set its start time before this one ends.
            node.releaseSnapshot()
            state.lastDuration = now - (state.startTime ?? now)
            state.startTime = nil
            state.wasGivenUp = false
            if case .success = result {
                (state.hasFailed, state.lastSaveTime, state.savedChangeCount) = (false, now, changeCount)
                state.saveCount += 1
            } else if case .failure(let error) = result, error.code != ECANCELED, error.code != EAGAIN {
                if error.code == ENOBUFS { state.wasGivenUp = true } else { state.hasFailed = true }
            }
        }
        node.updateWriteRefusal(node.configuration.withLock { $0 })
    }

    /// Saves the data on this thread. All partitions must be locked, so other commands on keys wait.
    func saveNow(_ node: Node, _ configuration: Configuration, _ executor: Executor) throws(SystemError) {
        discardRunningSave()
        // Like a snapshot, the file also gets the keys that have expired. A primary skips them when it loads the file.
        for keyspace in executor.call.keyspaces { keyspace.lazyExpiry = .ignore }
        defer { node.applyExpiryMode(executor.call.keyspaces) }
        let file = ReplacementFile(configuration.dumpPath, temporaryName: "temp-\(getpid())-now.rdb")
        var writer = DumpWriter(DumpHeader(executor.call, configuration), file.write)
        writer.writeEverything(executor.call)
        writer.finish()
        try file.complete()
        node.log.notice("DB saved on disk")
        state.withLock { state in
            (state.hasFailed, state.lastSaveTime) = (false, Clock.unixMilliseconds())
            state.savedChangeCount = node.core.changeCount
        }
    }

    /// Notes that the data were loaded from a file, so that nothing has changed since the last save.
    func dataWereLoaded(_ node: Node) { state.withLock { $0.savedChangeCount = node.core.changeCount } }
}

extension Configuration {
    /// The Unix time that the append-only file notes; nil without `aof-timestamp-enabled`.
    var secondsForLog: Int64? { appendsTimestamps ? Clock.unixMilliseconds() / 1000 : nil }

    /// The path of the RDB file.
    var dumpPath: String { "\(directory)/\(dumpFileName)" }
}

extension Node {
    /// Reserves the right to run a snapshot. Returns false if another one is running.
    func reserveSnapshot() -> Bool { !isSnapshotRunning.exchange(true, ordering: .acquiring) }
    func releaseSnapshot() { isSnapshotRunning.store(false, ordering: .releasing) }

    /// Refuses writes while the append-only file cannot be written, after a failed save if
    /// `stop-writes-on-bgsave-error` is on and there are `save` points, and while a primary has too few replicas.
    func updateWriteRefusal(_ configuration: Configuration) {
        if let error = appendOnlyFile.status.withLock({ $0.isOn ? $0.writeError : nil }) {
            return setWriteRefusal("MISCONF Errors writing to the AOF file: \(error)")
        }
        if saver.status.hasFailed, configuration.stopsWritesAfterFailedSave, !configuration.savePoints.isEmpty {
            return setWriteRefusal(Self.failedSaveText)
        }
        let hasReplicas =
            replication.primary != nil || replication.hasEnoughReplicas(configuration, now: Clock.unixMilliseconds())
        setWriteRefusal(hasReplicas ? nil : "NOREPLICAS Not enough good replicas to write.")
    }

    private func setWriteRefusal(_ text: String?) {
        if core.conditions.current.writeRefusal != text { core.conditions.change { $0.writeRefusal = text } }
    }

    private static let failedSaveText = """
        MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. Commands that \
        may modify the data set are disabled, because this instance is configured to report errors during writes if RDB \
        snapshotting fails (stop-writes-on-bgsave-error option). Please check the Redis logs for details about the RDB \
        error.
        """
}
