// The append-only file: it records the changes of the data. A separate thread writes the changes to the disk.
//
// Workers add changes to a buffer while the partitions are locked, so the changes of a key are in the right order. With
// `appendfsync always`, a reply is sent only after all changes before it were synced (`Worker+HeldReplies`). Many
// replies share one sync, and the workers serve other clients meanwhile.

package import ApusConfiguration
package import ApusEngine
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol
package import ApusSystem
internal import Glibc
package import Synchronization

/// Thread: any, except for `disk`.
package final class AppendOnlyFile: @unchecked Sendable {
    /// A task of the disk thread, which carries out all steps in order.
    enum Step {
        /// Write bytes. `logOffset` is the offset of the log after them.
        case write([UInt8], logOffset: Int64)
        /// Continue in a new file, because a snapshot begins here.
        ///
        /// - Parameter isFirst: whether the log has just been switched on. The manifest then ignores the new file until
        ///   its base is complete.
        case startPart(isFirst: Bool)
        /// The snapshot is complete or has failed.
        case endRewrite(AOFManifest.Part, Result<Int, SystemError>)
        /// Delete the parts that are no longer needed.
        case deleteHistory
        /// Sync and close the file, because the log was switched off.
        case stop
        /// Sync the file, because the process is about to end.
        case finish
    }

    private struct Pending {
        var steps: [Step] = []
        var encoder: AOFEncoder
        /// The offset after the last change.
        var logOffset: Int64 = 0
        /// The number of changes that the disk thread has not taken yet.
        var changeCount = 0
        /// The number of changes that end the sleep of the disk thread.
        var awaitedCount = 1
        /// Whether the disk thread must leave the changes in the encoder (`holdChanges`).
        var isHeld = false
        /// Whether the disk thread has tried to take the held changes.
        var isRequested = false
        /// Whether the disk thread sleeps until it has a batch of changes (`awaitBatch`).
        var awaitsBatch = false
        /// Whether a client waits for the changes, so that they are no part of a batch (`hurry`).
        var isUrgent = false

        /// Whether the changes in the encoder end the sleep of the disk thread.
        var hasAwaitedChanges: Bool {
            let areEnough = awaitsBatch ? isUrgent || encoder.byteCount >= batchByteCount : changeCount >= awaitedCount
            return areEnough && !isRequested
        }
    }

    /// With a write quorum, the disk thread writes after this time or at this size. Waking it costs more than writing.
    private static let batchNanoseconds: Int64 = 20_000_000
    private static let batchByteCount = 256 << 10

    unowned let storage: Storage
    private let location: Mutex<String>
    let fileName: String
    private let pending: Mutex<Pending>
    private let isDiskThreadAsleep = Atomic<Bool>(false)
    private let isDiskThreadStarted = Atomic<Bool>(false)
    /// Whether the disk thread has carried out `finish`.
    let isFinished = Atomic<Bool>(false)
    let poller: Poller
    let policy: Mutex<AppendSync>
    let hasTimestamps: Atomic<Bool>
    /// Whether replicas have each acknowledged change, so that the file may get it a moment later.
    let hasWriteQuorum: Atomic<Bool>

    private let endCounter = Atomic<Int64>(0)
    let syncedCounter = Atomic<Int64>(0)
    let durableCounter = Atomic<Int64>(0)
    let writtenCounter = Atomic<Int64>(0)
    /// Whether replies wait for the disk.
    private let holdsRepliesFlag = Atomic<Bool>(false)
    let manifest = Mutex(AOFManifest())
    /// The thread of the current rewrite.
    let rewriteThread = Mutex<SnapshotThread?>(nil)
    /// The pause before each write, in microseconds (DEBUG AOF-FLUSH-SLEEP).
    package let flushDelay = Atomic<Int>(0)
    let keepsHistory = Atomic<Bool>(false)
    /// Whether the regular syncs are skipped while a snapshot is running (`no-appendfsync-on-rewrite`).
    let skipsSyncDuringRewrite = Atomic<Bool>(false)
    package let status = Mutex(AppendOnlyStatus())
    /// Belongs to the disk thread once that is running.
    var disk = DiskState()

    init(_ storage: Storage, _ configuration: Configuration) {
        (self.storage, poller) = (storage, storage.diskPoller)
        location = Mutex(Self.folder(configuration))
        fileName = configuration.appendFileName
        policy = Mutex(configuration.appendSync)
        hasTimestamps = Atomic(configuration.appendsTimestamps)
        hasWriteQuorum = Atomic(configuration.replicaWriteQuorum > 0)
        let encoder = AOFEncoder(hasTimestamps: configuration.appendsTimestamps, serverVersion: Product.version)
        pending = Mutex(Pending(encoder: encoder))
    }

    deinit { if disk.file >= 0 { close(disk.file) } }

    /// Throws if the permissions or the file system forbid new files in the folder of `configuration`.
    package static func checkFolder(_ configuration: Configuration) throws(SystemError) {
        let folder = folder(configuration)
        if unsafe access(folder + "/.", W_OK) == 0 { return }
        guard errno == ENOENT else { throw SystemError("write to \(folder)") }
        guard unsafe access(configuration.directory, W_OK) == 0 else { throw SystemError("create \(folder)") }
    }

    static func folder(_ configuration: Configuration) -> String {
        "\(configuration.directory)/\(configuration.appendFolderName)"
    }

    /// The folder of the manifest and its parts.
    var folder: String { location.withLock { $0 } }

    /// Moves to the folder that the configuration names now. Changes must not be recorded at this time.
    func moveFolder(_ configuration: Configuration) {
        let folder = Self.folder(configuration)
        guard folder != self.folder else { return }
        location.withLock { $0 = folder }
        manifest.withLock { $0 = AOFManifest() }
    }

    /// The offset after the last change.
    package var endOffset: Int64 { endCounter.load(ordering: .acquiring) }
    /// All changes before this offset were synced. With `appendfsync no`, or while `no-appendfsync-on-rewrite` applies,
    /// they may only have been written.
    package var syncedOffset: Int64 { syncedCounter.load(ordering: .acquiring) }
    /// Like `syncedOffset`, but it does not advance when a sync is left out. WAITAOF waits for it.
    package var durableOffset: Int64 { durableCounter.load(ordering: .acquiring) }
    /// The size of the changes that the disk thread has not taken yet.
    package var bufferedByteCount: Int { pending.withLock { $0.encoder.byteCount } }

    /// Whether changes were recorded that are not in the file yet.
    var hasUnwrittenChanges: Bool { unwrittenByteCount > 0 }

    package var unwrittenByteCount: Int { Int(endOffset - writtenCounter.load(ordering: .acquiring)) }

    /// Pauses writes if too many changes wait for the disk. After an error they are refused instead.
    package func slowDownWrites(until end: Int64, _ executor: Executor) {
        guard unwrittenByteCount > Self.mostUnwrittenBytes,
            status.withLock({ $0.isOn && $0.writeError == nil })
        else { return }
        executor.withPartitions(executor.core.partitions.all) {
            executor.pause(.write, until: end, for: .slowDisk)
            executor.learnConditions()
        }
    }

    private static let mostUnwrittenBytes = 128 << 20

    /// Whether the kernel has all changes before `offset`, or the log is off.
    package func hasWritten(_ offset: Int64) -> Bool {
        writtenCounter.load(ordering: .acquiring) >= offset || !status.withLock { $0.isOn }
    }

    /// Lets the disk thread write the changes so far at once, because a client or a move waits for them.
    package func hurry() {
        pending.withLock { $0.isUrgent = true }
        wakeDiskThread()
    }

    /// Whether a reply must wait for the disk now. A reply may depend on any earlier change, also of another client.
    package var holdsReplies: Bool { holdsRepliesFlag.load(ordering: .relaxed) && endOffset > syncedOffset }

    /// Decides whether replies wait for the disk: with `appendfsync always`, as soon as the log has a base.
    func updateHoldsReplies() {
        let hasBase = status.withLock { $0.isOn && $0.hasBase }
        holdsRepliesFlag.store(hasBase && policy.withLock { $0 } == .always, ordering: .relaxed)
    }

    // MARK: Recording

    /// Adds changes. `ChangeLog` calls this with its lock, so that the file has the order of the log.
    ///
    /// - Parameter position: the position in the replication history after the changes; nil if it is not known.
    func record(_ changes: Changes, endingAt position: AOFPosition?) {
        let isAwaited = pending.withLock { pending in
            pending.logOffset += Int64(changes.bytes.count)
            pending.encoder.append(
                changes.bytes,
                in: changes.firstDatabase,
                endingIn: changes.lastDatabase,
                at: pending.encoder.hasTimestamps ? Clock.unixMilliseconds() / 1000 : 0,
                logOffset: pending.logOffset,
                position: position
            )
            endCounter.store(pending.logOffset, ordering: .releasing)
            pending.changeCount += 1
            return pending.hasAwaitedChanges
        }
        if isAwaited { wakeDiskThread() }
    }

    /// Notes the position in the replication history after all changes. `ChangeLog` calls this with its lock.
    func mark(_ position: AOFPosition) {
        let isAwaited = pending.withLock { pending in
            pending.encoder.mark(position)
            pending.changeCount = max(1, pending.changeCount)
            return pending.hasAwaitedChanges
        }
        if isAwaited { wakeDiskThread() }
    }

    /// Keeps changes from the disk thread until `releaseChanges`. A replica knows its position only after a batch of
    /// commands, and the file must get the batch and the position in one write.
    package func holdChanges() { pending.withLock { $0.isHeld = true } }

    package func releaseChanges() {
        let isRequested = pending.withLock { pending in
            defer { (pending.isHeld, pending.isRequested) = (false, false) }
            // The next batch may begin before the disk thread wakes up.
            if pending.isRequested { Self.closeEncoder(&pending) }
            return pending.isRequested
        }
        if isRequested { wakeDiskThread() }
    }

    func setHasTimestamps(_ hasTimestamps: Bool) {
        self.hasTimestamps.store(hasTimestamps, ordering: .relaxed)
        pending.withLock { $0.encoder.hasTimestamps = hasTimestamps }
    }

    /// Sets the offset at which the log continues after it was loaded.
    func continueLog(at logOffset: Int64) {
        pending.withLock { $0.logOffset = logOffset }
        endCounter.store(logOffset, ordering: .releasing)
        writtenCounter.store(logOffset, ordering: .releasing)
        syncedCounter.store(logOffset, ordering: .releasing)
        durableCounter.store(logOffset, ordering: .releasing)
    }

    /// Makes later changes go to a new part. All partitions must be locked, so that the part begins at the moment of
    /// the snapshot.
    func startPart(isFirst: Bool) { add(.startPart(isFirst: isFirst), renewingEncoder: true) }

    func add(_ step: Step, renewingEncoder: Bool = false) {
        pending.withLock { pending in
            Self.closeEncoder(&pending)
            pending.steps.append(step)
            if renewingEncoder {
                let hasTimestamps = hasTimestamps.load(ordering: .relaxed)
                pending.encoder = AOFEncoder(hasTimestamps: hasTimestamps, serverVersion: Product.version)
            }
        }
        wakeDiskThread()
    }

    private static func closeEncoder(_ pending: inout Pending) {
        guard !pending.encoder.isEmpty else { return }
        pending.steps.append(.write(pending.encoder.take(), logOffset: pending.logOffset))
    }

    /// Starts the disk thread, unless it is running. Returns false if the system refuses.
    package func startDiskThread() -> Bool {
        guard !isDiskThreadStarted.exchange(true, ordering: .relaxed) else { return true }
        let isStarted = storage.lifecycle.start("disk", interrupt: { [poller] in poller.wake() }) { [self] in
            Thread.bind(to: storage.configuration.withLock { $0.diskProcessors }, storage.log)
            run()
        }
        isDiskThreadStarted.store(isStarted, ordering: .relaxed)
        return isStarted
    }

    // MARK: For the disk thread

    /// Returns the next steps, and the number of changes in them.
    func takeSteps() -> (steps: [Step], changeCount: Int) {
        pending.withLock { pending in
            if pending.isHeld { pending.isRequested = true } else { Self.closeEncoder(&pending) }
            (pending.awaitsBatch, pending.isUrgent) = (false, false)
            defer { (pending.steps, pending.changeCount, pending.awaitedCount) = ([], 0, 1) }
            return (pending.steps, pending.changeCount)
        }
    }

    /// Makes the next `sleep` wait for `count` more changes. Returns their number with those that wait already.
    func expectChanges(_ count: Int) -> Int {
        pending.withLock { pending in
            pending.awaitedCount = pending.changeCount + count
            return pending.awaitedCount
        }
    }

    var hasAwaitedChanges: Bool { pending.withLock { $0.hasAwaitedChanges } }

    /// Sleeps while the next batch of changes grows. Workers do not wake the thread for single changes meanwhile.
    func awaitBatch() {
        pending.withLock { $0.awaitsBatch = true }
        sleep(nanoseconds: Self.batchNanoseconds)
    }

    /// Writes and syncs everything before the process ends. Returns the reason if the file is incomplete; nil if all is
    /// well, or the log is off.
    package func finish(seconds: Int) -> String? {
        let status = status.withLock { $0 }
        guard status.isOn else { return nil }
        guard status.hasBase else { return "Writing initial AOF" }
        isFinished.store(false, ordering: .relaxed)
        storage.changeLog.markPosition()
        add(.finish)
        for _ in 0..<seconds * 1000 {
            if isFinished.load(ordering: .acquiring) { return nil }
            if self.status.withLock({ $0.writeError != nil }) || storage.lifecycle.hasEnded { break }
            usleep(1000)
        }
        return "The last changes cannot be written to the AOF file"
    }

    func wakeDiskThread() {
        if isDiskThreadAsleep.exchange(false, ordering: .sequentiallyConsistent) { poller.wake() }
    }

    /// Waits for the next step or for the expected changes, but not longer than `nanoseconds`. Nil means no limit.
    func sleep(nanoseconds: Int64?) {
        isDiskThreadAsleep.store(true, ordering: .sequentiallyConsistent)
        let isIdle = pending.withLock { $0.steps.isEmpty && !$0.hasAwaitedChanges }
        if isIdle { poller.waitForWake(nanoseconds: nanoseconds) }
        isDiskThreadAsleep.store(false, ordering: .relaxed)
    }
}

/// The state of the append-only file, for INFO and for automatic rewrites.
package struct AppendOnlyStatus: Sendable {
    package var isOn = false
    /// Whether the current log has a complete base, which its first rewrite writes. Meaningful only if `isOn`.
    package var hasBase = false
    package var size = 0
    package var baseSize = 0
    /// The beginning of the current rewrite in steady milliseconds; nil if none is running.
    package var rewriteStart: Int64?
    package var lastRewriteDuration: Int64?
    package var hasRewriteFailed = false
    package var isRewriteScheduled = false
    /// Whether the log is on, but must begin with a rewrite that has not started yet, or has failed.
    package var needsFirstBase = false
    /// Whether the log had a base until a full synchronization, and has no new one yet.
    package var hasLostBase = false
    package var rewriteCount = 0
    /// The number of rewrites that have failed in a row.
    package var failureCount = 0
    package var nextAutomaticRewrite: Int64 = 0
    package var writeError: String?
    package var isSyncing = false
    /// The number of syncs that have taken more than two seconds.
    package var slowSyncCount = 0
}
