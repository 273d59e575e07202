// Writes all data to a file or to replicas, or some slots to another node, while commands keep running.

package import ApusCluster
package import ApusConfiguration
package import ApusEngine
internal import ApusKeyspace
package import ApusPersistence
package import ApusProtocol
package import ApusSystem
internal import Glibc
internal import Synchronization

/// The destination of a snapshot. Thread: one at a time.
package protocol SnapshotDestination: AnyObject {
    var byteCount: Int { get }
    /// The first error. Nothing is written after it.
    var failure: SystemError? { get }
    /// The server that gets the keys of moving slots; nil for a file.
    var slotTarget: SlotEncoder.Target? { get }
    /// Called once, after the moment of the snapshot and before the first `write`.
    func begin()
    func write(_ bytes: Bytes)
    func complete() throws(SystemError)
}

extension SnapshotDestination {
    package var slotTarget: SlotEncoder.Target? { nil }
    package func begin() {}
}

/// Takes one snapshot and writes it.
///
/// Thread: any. `start` creates the thread that writes.
package final class SnapshotThread: Sendable {
    private let storage: Storage
    private let configuration: Configuration
    /// Creates the destination for one attempt.
    private let makeDestination: @Sendable () -> any SnapshotDestination
    private let reader: DumpReader
    /// Whether the file is the base of an append-only file.
    private let isBase: Bool
    /// Whether the snapshot is a step of the loading. All other snapshots wait for the end of a loading.
    private let endsLoading: Bool
    /// The slots to write as commands for another node. Nil: all keys are written.
    private let slots: SlotSet?
    private let isCancelled = Atomic<Bool>(false)
    private let header = Mutex<DumpHeader?>(nil)
    /// The snapshot of the present attempt.
    private let current = Mutex<Snapshot?>(nil)

    /// The maximum number of attempts. A base begins again if FLUSHALL or a similar command replaces all data. Other
    /// saves end then, as in Redis.
    private var attemptLimit: Int { isBase ? 100 : 1 }

    package init(
        _ storage: Storage,
        _ configuration: Configuration,
        for reader: DumpReader = .file,
        isBase: Bool = false,
        endsLoading: Bool = false,
        slots: SlotSet? = nil,
        to makeDestination: @escaping @Sendable () -> any SnapshotDestination
    ) {
        (self.storage, self.configuration, self.endsLoading) = (storage, configuration, endsLoading)
        (self.reader, self.isBase, self.slots, self.makeDestination) = (reader, isBase, slots, makeDestination)
    }

    /// Starts the thread.
    ///
    /// - Parameters:
    ///   - atStart: a function that runs on a worker at the moment of the snapshot, with all partitions locked. It runs
    ///     again for each new attempt.
    ///   - atEnd: a function that gets the size of the file, or the reason why there is none. It runs on the new
    ///     thread, or on that of the caller if none can be started.
    package func start(
        atStart: @escaping @Sendable (Executor) -> Void,
        atEnd: @escaping @Sendable (Result<Int, SystemError>) -> Void
    ) {
        let isStarted = storage.lifecycle.start("snapshot", interrupt: cancel) { [self] in
            Thread.yieldToWorkers()
            Thread.bind(to: isBase ? configuration.rewriteProcessors : configuration.saveProcessors, storage.log)
            for _ in 0..<attemptLimit where !wasCancelled {
                if let result = write(atStart) { return atEnd(result) }
                usleep(1000)
            }
            let code = wasCancelled || !isBase ? ECANCELED : EAGAIN
            atEnd(.failure(SystemError("snapshot", code: code)))
        }
        if !isStarted { atEnd(.failure(SystemError("snapshot", code: EAGAIN))) }
    }

    /// Sleeps for `microseconds()`. The wait ends early if the snapshot is cancelled, or if CONFIG SET changes this
    /// time.
    private func pause(_ snapshot: Snapshot, microseconds: () -> Int) {
        let delay = microseconds()
        var left = delay
        while left > 0, !snapshot.wasAbandoned, !wasCancelled, microseconds() == delay {
            usleep(UInt32(min(left, 10_000)))
            left -= 10_000
        }
    }

    var wasCancelled: Bool { isCancelled.load(ordering: .relaxed) }

    /// Ends the snapshot soon, without a file.
    @Sendable package func cancel() {
        isCancelled.store(true, ordering: .relaxed)
        current.withLock { $0 }?.cancel()
    }

    /// Begins the snapshot on a worker. If long commands have borrowed the values of some keys, tries again soon.
    private func begin(_ snapshot: Snapshot, _ executor: Executor, _ atStart: @escaping @Sendable (Executor) -> Void) {
        guard !wasCancelled else { return snapshot.parts.post(.aborted) }
        let hasBegun = executor.begin(snapshot, whileLoading: endsLoading) {
            atStart(executor)  // This may create the replication ID for the header.
            let facts = DumpHeader(executor.call, storage, configuration, for: reader, isBase: isBase)
            header.withLock { $0 = facts }
            guard slots == nil else { return }
            let keyCount = facts.sizes.reduce(0) { $0 + $1.keyCount }
            // If the snapshot was just cancelled, its thread may have reset the progress already.
            storage.saveProgress.withLock { if snapshot.isOpen { $0.keyCount = keyCount } }
        }
        if !hasBegun { executor.maintainer.afterNextTick { [self] in begin(snapshot, $0, atStart) } }
    }

    private func makeWriter(_ header: DumpHeader, _ file: any SnapshotDestination) -> any DataWriter {
        if let target = file.slotTarget { return CommandsWriter(for: target, file.write) }
        return isBase ? configuration.baseWriter(header, file.write) : DumpWriter(header, file.write)
    }

    /// Takes one snapshot. Returns nil if it was aborted.
    private func write(_ atStart: @escaping @Sendable (Executor) -> Void) -> Result<Int, SystemError>? {
        let poller = storage.snapshotPoller
        let limit = configuration.snapshotMemoryLimit
        let flags = slots.map { slots in (0..<slotCount).map { slots.contains($0) } }
        let snapshot = Snapshot(of: storage.core, slots: flags, byteLimit: limit) { poller.wake() }
        current.withLock { $0 = snapshot }
        defer { current.withLock { $0 = nil } }  // Frees the batches before `atEnd`, which may take long.
        storage.core.post(.perform { [self] in begin(snapshot, $0, atStart) }, to: 0)

        let file = makeDestination()
        defer { if slots == nil { storage.saveProgress.withLock { $0.end(isBase: isBase) } } }
        var writer: SnapshotWriter?
        var parts: [SnapshotPart] = []
        var yielding = Yielding()
        while true {
            snapshot.parts.takeAll(swapping: &parts)
            for part in parts {
                if snapshot.wasAbandoned || storage.lifecycle.hasEnded, case .complete = part { return nil }
                // The header was stored before the first part was sent.
                if writer == nil, let header = header.withLock({ $0 }) {
                    file.begin()
                    writer = SnapshotWriter(of: snapshot, makeWriter(header, file))
                }
                switch part {
                case .aborted: return nil
                case .exceeded:
                    storage.givenUpSnapshots.add(1, ordering: .relaxed)
                    storage.log.warning(
                        "The snapshot was given up: more than \(limit) bytes of copies waited to be written "
                            + "(snapshot-memory-limit). The disk or the receiver is too slow for the present writes."
                    )
                    return .failure(SystemError("snapshot", code: ENOBUFS))
                case .complete:
                    writer?.finish()
                    if file is ReplacementFile { storage.changeLog.secureArchive(.unbounded) }
                    do throws(SystemError) {
                        try file.complete()
                        return .success(file.byteCount)
                    } catch {
                        return wasCancelled ? nil : .failure(error)
                    }
                default: write(part, of: snapshot, with: &writer, to: file)
                }
                yielding.offerCore()
                if let failure = file.failure {
                    snapshot.cancel()
                    return .failure(failure)
                }
            }
            parts.removeAll(keepingCapacity: true)
            if snapshot.parts.prepareToSleep() { _ = poller.wait(milliseconds: -1) }
            snapshot.parts.didWake()
        }
    }

    /// Writes keys or elements. Then notes the progress of a save, or limits the bandwidth of a slot migration.
    private func write(
        _ part: SnapshotPart,
        of snapshot: Snapshot,
        with writer: inout SnapshotWriter?,
        to file: any SnapshotDestination
    ) {
        let (waitingByteCount, formerByteCount) = (snapshot.byteCount, file.byteCount)
        var keyCount = 0
        writer?.write(part) {
            keyCount += 1
            pause(snapshot) { storage.saveDelay.load(ordering: .relaxed) }
        }
        guard slots == nil else {
            return pause(snapshot) {
                let bandwidth = storage.configuration.withLock { $0.slotMigrationBytesPerSecond }
                return bandwidth == 0 ? 0 : (file.byteCount - formerByteCount) * 1_000_000 / bandwidth
            }
        }
        storage.saveProgress.withLock { progress in
            progress.writtenKeyCount += keyCount
            progress.peakByteCount = max(progress.peakByteCount, waitingByteCount)
        }
    }
}

/// Writes the parts of a snapshot to a file.
private struct SnapshotWriter {
    private let snapshot: Snapshot
    private var output: any DataWriter
    private var large: LargeValueQueue

    init(of snapshot: Snapshot, _ output: any DataWriter) {
        (self.snapshot, self.output) = (snapshot, output)
        large = LargeValueQueue(of: snapshot)
    }

    /// - Parameter afterKey: called after each key.
    mutating func write(_ part: SnapshotPart, _ afterKey: () -> Void) {
        switch part {
        case .entries(let batch):
            batch.forEach { database, entry, keyspace in
                output.write(entry, in: keyspace, of: database)
                afterKey()
            }
            snapshot.recycle(batch)
        case .value(let copy): large.add(copy)
        case .elements(let elements, let copy): large.add(elements, to: copy, &output)
        case .endOfEntries: large.begin(&output)
        case .endOfValue:
            large.endValue(&output)
            afterKey()
        case .complete, .aborted, .exceeded: break  // The caller ends the file.
        }
    }

    mutating func finish() { output.finish() }
}
