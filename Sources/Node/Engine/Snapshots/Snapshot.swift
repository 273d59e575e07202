// All data as they were at one moment, for a thread that writes them to a file.
//
// Workers copy the keys in slices (`Executor+Snapshots`), and send full batches to the writing thread. Large values
// follow when all small ones are copied, one value after the other, because a file contains each value in one piece.
//
// If the writing thread falls behind, the workers stop copying, except for what a command is about to change. These
// copies must wait in memory. Near the limit, such commands are delayed briefly. Above it, the snapshot is given up.

public import ApusKeyspace
internal import Synchronization

/// A part of a snapshot, for the thread that writes it.
public enum SnapshotPart: Sendable {
    /// Entries to write. The batch must be returned with `Snapshot.recycle`.
    case entries(EntryBatch)
    /// A large value is copied in parts. Some may arrive before `endOfEntries`, because commands change the value.
    case value(GradualCopy)
    case elements(CopiedPart, of: GradualCopy)
    /// All entries were sent. The large values are complete one after the other, in the order in which they began.
    case endOfEntries
    /// All parts of a large value were sent.
    case endOfValue
    /// Every key was sent.
    case complete
    /// The snapshot has ended before it was complete: a command such as FLUSHALL has replaced all data, or the snapshot
    /// was cancelled.
    case aborted
    /// The snapshot has ended, because too many copies waited to be written.
    case exceeded
}

/// Thread: any.
public final class Snapshot: SnapshotOutput {
    /// Receives the parts in order.
    public let parts: Mailbox<SnapshotPart>

    private struct State {
        /// The batches that are neither full nor being filled.
        var open: [EntryBatch] = []
        /// The batches that were written.
        var idle: [EntryBatch] = []
        /// The partitions that still have keys to copy.
        var unfinished: PartitionSet
        /// The large values that are not complete, in the order in which they are written, with their partitions.
        var copies: [(copy: GradualCopy, partition: Int)] = []
    }

    private let core: Core
    /// For each hash slot, whether the snapshot contains it. Nil: it contains all keys.
    let slots: [Bool]?
    private let state: Mutex<State>
    private let isClosed = Atomic<Bool>(false)
    private let isIncomplete = Atomic<Bool>(false)
    /// The memory of the copies that the writing thread has not processed yet.
    private let queuedBytes = Atomic<Int>(0)
    /// The memory of the parts that the writing thread keeps until their value can be written.
    private let keptBytes = Atomic<Int>(0)
    private let byteLimit: Int
    /// When commands were first slowed down, in steady milliseconds.
    private let firstDelay = Atomic<Int64>(0)
    /// While this many bytes are queued, workers copy only what commands are about to change. If a worker copied
    /// without a pause, other threads would wait for its core.
    private let queueLimit: Int

    /// A batch with more bytes is sent to the writing thread.
    private static let batchByteCount = 32 << 10

    /// - Parameters:
    ///   - slots: for each hash slot, whether the snapshot contains it. Nil: it contains all keys.
    ///   - byteLimit: the maximum memory of copies that wait to be written (`snapshot-memory-limit`).
    ///   - wake: wakes the thread that writes the snapshot.
    public init(of core: Core, slots: [Bool]? = nil, byteLimit: Int, wake: @escaping @Sendable () -> Void) {
        self.slots = slots
        (self.core, self.byteLimit, queueLimit) = (core, byteLimit, min(256 << 10, byteLimit / 4))
        parts = Mailbox(wake: wake)
        state = Mutex(State(unfinished: core.partitions.all))
    }

    /// The memory of the copies that were not written yet, in bytes.
    public var byteCount: Int { queuedBytes.load(ordering: .relaxed) + keptBytes.load(ordering: .relaxed) }

    /// Whether workers may copy more keys now.
    var mayContinue: Bool { queuedBytes.load(ordering: .relaxed) < queueLimit }

    /// The size up to which a value is copied at once. One that is copied in parts stays hot until the walk ends, so on
    /// a node with a tier, this covers all values that can become cold.
    func greatestWhole(hasTier: Bool) -> Int { max(64 << 10, hasTier ? min(5 << 20, byteLimit / 16) : 0) }

    var isHalfFull: Bool { byteCount > byteLimit / 2 }

    /// Whether commands that cause more copies should wait for a moment, because the limit is near. They are slowed down
    /// for some seconds at most, except on a node with tiered values.
    func slowsCommands(at now: Int64) -> Bool {
        if exceedsShareOfTieredNode { return true }
        guard byteCount > byteLimit / 4 * 3 else { return false }
        let first = firstDelay.compareExchange(expected: 0, desired: now, ordering: .relaxed).original
        return first == 0 || now - first < Self.longestSlowdown
    }

    /// The memory of a node with tiered values is always full, and its copies could be many times as large.
    private var exceedsShareOfTieredNode: Bool {
        guard core.memory.coldOverhead > 0, let limit = core.memory.coolingLimit else { return false }
        return queuedBytes.load(ordering: .relaxed) > max(2 * queueLimit, limit / 20)
    }

    /// In milliseconds.
    private static let longestSlowdown: Int64 = 5000

    public var isOpen: Bool { !isClosed.load(ordering: .relaxed) }

    /// Whether the snapshot has ended before it was complete.
    public var wasAbandoned: Bool { isIncomplete.load(ordering: .relaxed) }

    /// Ends the snapshot. Later copies are dropped.
    ///
    /// - Parameter part: tells the writing thread why.
    private func close(_ part: SnapshotPart) {
        if !isClosed.exchange(true, ordering: .relaxed) { parts.post(part) }
    }

    /// Ends the snapshot before it is complete.
    ///
    /// - Parameter part: tells the writing thread why.
    func abandon(_ part: SnapshotPart) {
        isIncomplete.store(true, ordering: .relaxed)
        close(part)
    }

    /// Ends the snapshot from any thread. The workers clean up soon afterwards.
    public func cancel() {
        abandon(.aborted)
        core.alertWorkers()
    }

    private func count(_ byteCount: Int) {
        queuedBytes.add(byteCount, ordering: .relaxed)
        if self.byteCount > byteLimit { abandon(.exceeded) }
    }

    // MARK: Small values

    /// Whether the partition still has keys to copy.
    func needs(_ partition: Int) -> Bool { state.withLock { $0.unfinished.contains(partition) } }

    public func withBatch(_ fill: (EntryBatch) -> Void) { if isOpen { fillBatch(fill) } }

    /// Lets `fill` add entries to a batch. Other workers fill other batches, so that none waits for the copies of another.
    func fillBatch<Result>(_ fill: (EntryBatch) -> Result) -> Result {
        let batch = state.withLock { $0.open.popLast() ?? $0.idle.popLast() } ?? EntryBatch(for: core.partitions)
        let before = batch.byteCount
        let result = fill(batch)
        count(batch.byteCount - before)
        if batch.byteCount > Self.batchByteCount {
            parts.post(.entries(batch))
        } else {
            state.withLock { $0.open.append(batch) }
        }
        return result
    }

    /// Notes that all keys of a partition were copied. Returns whether the snapshot is complete.
    func partitionDidEnd(_ partition: Int) -> Bool {
        let isLast = state.withLock { state in
            guard state.unfinished.contains(partition) else { return false }
            state.unfinished.remove(partition)
            guard state.unfinished.isEmpty else { return false }
            // No batch is being filled: batches are only filled while a partition with keys to copy is locked.
            for batch in state.open where !batch.isEmpty { parts.post(.entries(batch)) }
            state.open = []
            parts.post(.endOfEntries)  // Before another worker can end a large value.
            return true
        }
        return isLast && completeOrContinue()
    }

    /// Takes back a batch whose entries were written.
    public func recycle(_ batch: EntryBatch) {
        didProcess(batch.byteCount)
        batch.removeAll()
        state.withLock { $0.idle.append(batch) }
    }

    private func didProcess(_ byteCount: Int) {
        let before = queuedBytes.subtract(byteCount, ordering: .relaxed).oldValue
        if before >= queueLimit, before - byteCount < queueLimit { core.alertWorkers() }
    }

    // MARK: Large values

    public func begin(_ copy: GradualCopy, slot: Int) {
        state.withLock { state in
            state.copies.append((copy, core.partitions.partition(ofSlot: slot)))
            parts.post(.value(copy))  // Posted under the lock, to keep the order of `copies`.
        }
    }

    public func add(_ part: CopiedPart, to copy: GradualCopy) {
        guard isOpen else { return }
        count(part.byteCount)
        parts.post(.elements(part, of: copy))
    }

    public func move(_ copy: GradualCopy, to slot: Int) {
        state.withLock { state in
            guard let index = state.copies.firstIndex(where: { $0.copy === copy }) else { return }
            state.copies[index].partition = core.partitions.partition(ofSlot: slot)
        }
        core.alertWorkers()
    }

    /// The large value whose parts are copied now, and its partition. Nil while small values are copied.
    var currentCopy: (copy: GradualCopy, partition: Int)? {
        state.withLock { $0.unfinished.isEmpty ? $0.copies.first : nil }
    }

    /// Notes that the current large value is complete. Returns whether the snapshot is complete.
    func currentCopyDidEnd() -> Bool {
        state.withLock { state in
            _ = state.copies.removeFirst()
            parts.post(.endOfValue)
        }
        return completeOrContinue()
    }

    /// Continues the copy of a value that a long command has borrowed, for some milliseconds, if its turn has come. The
    /// workers cannot do this while long commands use the value all the time.
    func advance(_ copy: GradualCopy?, in keyspace: Keyspace) {
        guard let copy, isOpen, mayContinue, currentCopy?.copy === copy else { return }
        if keyspace.advance(copy, budget: 50_000) { _ = currentCopyDidEnd() }
    }

    private func completeOrContinue() -> Bool {
        guard state.withLock({ $0.copies.isEmpty }) else {
            core.alertWorkers()  // The next value may belong to a worker that sleeps.
            return false
        }
        close(.complete)
        return true
    }

    /// Removes and returns the large values that are not complete.
    func takeCopies() -> [GradualCopy] {
        state.withLock { state in
            defer { state.copies = [] }
            return state.copies.map(\.copy)
        }
    }

    /// Notes that the writing thread keeps a part until its value can be written.
    public func didKeep(_ part: CopiedPart) {
        keptBytes.add(part.byteCount, ordering: .relaxed)
        didProcess(part.byteCount)
    }

    /// Notes that a part was written that the writing thread has kept.
    public func didWrite(_ part: CopiedPart) { keptBytes.subtract(part.byteCount, ordering: .relaxed) }
}

extension Core {
    /// The memory of the copies that the running snapshot has not written yet, in bytes.
    public var snapshotByteCount: Int { conditions.current.snapshot?.byteCount ?? 0 }
}
