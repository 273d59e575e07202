// The data on the disk: the state that saving, loading and the append-only file share.

package import ApusCommands
package import ApusConfiguration
package import ApusEngine
internal import ApusLogFormat
package import ApusProtocol
package import ApusSystem
package import Synchronization

/// The functions that `Storage` needs from the rest of the node. Those with an executor run on its worker.
package protocol StorageHost: AnyObject, Sendable {
    /// `Storage.writeRefusal` may have changed.
    func writeRefusalDidChange()
    /// The append-only file has begun or stopped to fail.
    func diskStateDidChange(_ executor: Executor)
    /// Returns the replicas that wait for a snapshot, so that they get the file of a save; nil if none waits.
    func takeWaitingReplicas(_ configuration: Configuration) -> (any SaveFollower)?
    /// On a replica, notes its position in the append-only file.
    func markReceivedPosition(_ executor: Executor)
    /// The running slot imports, as values of auxiliary fields for an RDB file.
    var slotImports: [String] { get }
    /// Gets all changes while a slot migration is running.
    func recordForMigrations(_ effects: Effects)
    /// As in `ChangeRecorder`.
    func movingKeys(ofSpanning command: Bytes, in database: Int) -> [KeyName]
    /// Returns a session without a connection, for the commands of the append-only file.
    func makeReplaySession() -> Session
    /// A command of the append-only file has failed. The error is still in the executor's reply.
    func replayDidFail(_ executor: Executor)
}

/// Thread: any.
package final class Storage: @unchecked Sendable {
    package let core: Core
    package let lifecycle: Lifecycle
    package let log: Log
    package let configuration: ConfigurationStore
    unowned let host: any StorageHost

    // These three are created in `init`, because two threads could otherwise create one at the same time.
    package private(set) lazy var saver = Saver(self)
    package private(set) lazy var appendOnlyFile = AppendOnlyFile(self, configuration.current)
    package private(set) lazy var changeLog = ChangeLog(appendOnlyFile, host)
    package let confirmationWaits = ConfirmationWaits()
    package let logicalClock = LogicalClock()
    package let loggedDefinitions = LoggedDefinitions()

    package let isSnapshotRunning = Atomic<Bool>(false)
    /// Wakes the thread that writes the running snapshot.
    let snapshotPoller: Poller
    /// Wakes the disk thread.
    let diskPoller: Poller
    /// The folders of `StrayFiles` that a cluster node still has.
    package let foldersAside = Mutex<[String]>([])
    package let incompleteFiles = IncompleteFiles()
    /// The pause after each key in a snapshot, in microseconds.
    let saveDelay = Atomic<Int>(0)
    /// The number of snapshots that were given up, because too many copies waited to be written.
    package let givenUpSnapshots = Atomic<Int>(0)
    package let saveProgress = Mutex(SaveProgress())
    /// The pause after each key that is loaded, in microseconds.
    let loadDelay = Atomic<Int>(0)
    /// How far the current loading is, and the results of the last one.
    package let loading = Mutex(LoadingStatus())
    /// Whether checksums of payloads and files are ignored (DEBUG SET-SKIP-CHECKSUM-VALIDATION).
    package let skipsChecksums = Atomic<Bool>(false)
    /// Whether Redis has been a primary of these data. Replicas pass its commands on unchanged, so snapshots tell this.
    package let mayReplicateRedis = Atomic<Bool>(false)
    /// Whether a Redis before 8.12 has written the snapshot that was loaded last.
    package let isFromOlderRedis = Atomic<Bool>(false)

    package init(
        _ core: Core,
        _ lifecycle: Lifecycle,
        _ log: Log,
        _ configuration: ConfigurationStore,
        pollers: (snapshot: Poller, disk: Poller),
        host: any StorageHost
    ) {
        (self.core, self.lifecycle, self.log, self.configuration, self.host) = (
            core, lifecycle, log, configuration, host
        )
        (snapshotPoller, diskPoller) = pollers
        _ = (saver, changeLog)
    }

    /// Adopts a changed configuration. All partitions must be locked.
    package func adopt(_ configuration: Configuration, _ executor: Executor) {
        changeLog.setLimits(
            backlogByteCount: configuration.backlogByteCount,
            replicaLimit: configuration.clientOutputBufferLimits[.replica].hardBytes
        )
        changeLog.adopt(ReplaySettings(configuration, core.table))
        saveDelay.store(configuration.saveDelayMicroseconds, ordering: .relaxed)
        loadDelay.store(configuration.loadDelayMicroseconds, ordering: .relaxed)
        // During loading, this call is left to `endLoading`.
        if !isLoading { appendOnlyFile.adopt(configuration, executor) }
    }

    /// Reserves the right to run a snapshot. Returns false if another one is running.
    package func reserveSnapshot() -> Bool { !isSnapshotRunning.exchange(true, ordering: .acquiring) }
    package func releaseSnapshot() { isSnapshotRunning.store(false, ordering: .releasing) }

    /// Adds to `diskFailure` a log that records nothing, because it has got no base after a full synchronization.
    package func writeRefusal(_ configuration: Configuration) -> WriteRefusal? {
        let lacksBase = appendOnlyFile.status.withLock { $0.hasLostBase && $0.hasRewriteFailed }
        return diskFailure(configuration) ?? (lacksBase ? .failingLog("its new base cannot be written") : nil)
    }

    /// Refuses writes while the append-only file cannot be written, and after a failed save if
    /// `stop-writes-on-bgsave-error` is on and there are `save` points.
    package func diskFailure(_ configuration: Configuration) -> WriteRefusal? {
        if let error = appendOnlyFile.status.withLock({ $0.isOn ? $0.writeError : nil }) { return .failingLog(error) }
        let stops = saver.status.hasFailed && configuration.stopsWritesAfterFailedSave
        return stops && !configuration.savePoints.isEmpty ? .failedSave : nil
    }
}
