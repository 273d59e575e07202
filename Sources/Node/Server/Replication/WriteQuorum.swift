// `replica-write-quorum`: a reply confirms a change only when enough replicas have it.
//
// Replies wait until then (`Worker+HeldReplies`), also those of reads, since a read may show a change that could still be
// lost. `Eligibility` has the matching rules for failovers, and `ThriftyQuorum` chooses the replicas that are asked first.

internal import ApusEngine
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

/// Thread: any.
package final class WriteQuorum: Sendable {
    /// The number of replicas that must have a change; 0 if replies do not wait for replicas, as on a replica.
    private let size = Atomic<Int>(0)
    private let isConfigured = Atomic<Bool>(false)
    /// Enough replicas have all changes before this offset of the change log.
    private let confirmed = Atomic<Int64>(.max)
    /// The offset up to which the replicas were last asked to confirm the changes.
    private let asked = Atomic<Int64>(0)
    /// The greatest offset for which someone waits although only changes of caches may be missing.
    private let wanted = Atomic<Int64>(0)
    private let confirmer = Atomic<Int64>(0)
    /// No other lock is taken while it is locked.
    private let thrift = Mutex(ThriftyQuorum())

    /// The workers that may still have replies from the time when this node was a primary.
    private let demotedWorkerCount = Atomic<Int>(0)

    private let yielding = Atomic<Bool>(false)

    /// Whether this node waits until a replica has replaced it. Replicas must not copy this node's data then, because
    /// it may be old.
    package var isYielding: Bool {
        get { yielding.load(ordering: .relaxed) }
        set { yielding.store(newValue, ordering: .relaxed) }
    }

    private let epoch = Atomic<UInt64>(0)

    /// The config epoch of this node or its primary, as the cluster's thread knows it.
    var shardEpoch: UInt64 {
        get { epoch.load(ordering: .acquiring) }
        set { epoch.store(newValue, ordering: .releasing) }
    }

    /// Whether a replica may synchronize that knows this primary in `epoch`; nil if it has named none. A replica that
    /// has missed a failover could later follow the outdated claim of its winner, and discard what it has confirmed
    /// here.
    package func admits(replicaKnowing epoch: UInt64?) -> Bool { !isYielding && (!isOn || epoch ?? .max >= shardEpoch) }

    var replicaCount: Int { size.load(ordering: .relaxed) }
    var isOn: Bool { replicaCount > 0 }
    /// The client id of the replica that has last advanced `confirmed`.
    var lastConfirmer: Int64 { confirmer.load(ordering: .relaxed) }

    /// Whether too few replicas are known to have the changes before `offset`, so that replies about them must wait.
    func isMissing(upTo offset: Int64) -> Bool {
        let waits = size.load(ordering: .acquiring) > 0 || demotedWorkerCount.load(ordering: .acquiring) > 0
        return waits && !hasConfirmed(offset)
    }

    /// Keeps holding replies until each worker has ended its present run. Call this before the role changes.
    func beginDemotion(_ core: Core) {
        guard isOn else { return }
        demotedWorkerCount.add(core.workerCount, ordering: .releasing)
        for worker in 0..<core.workerCount {
            core.post(.perform { [self] _ in demotedWorkerCount.subtract(1, ordering: .releasing) }, to: worker)
        }
    }

    /// Nil without a quorum. A node that is changing its role knows of no confirmation.
    var confirmedOffset: Int64? {
        let offset = confirmed.load(ordering: .acquiring)
        return !isConfigured.load(ordering: .relaxed) ? nil : isOn && offset < .max ? offset : 0
    }

    func hasConfirmed(_ offset: Int64) -> Bool { offset <= confirmed.load(ordering: .acquiring) }

    /// Adopts the configured size, and the role of this node.
    func update(size configured: Int, isPrimary: Bool) {
        isConfigured.store(configured > 0, ordering: .relaxed)
        let new = isPrimary ? configured : 0
        let old = size.exchange(new, ordering: .releasing)
        if configured == 0 {
            confirmed.store(.max, ordering: .releasing)
        } else if old == 0, new > 0 {
            // A new primary does not know which of its changes the other replicas have.
            confirmed.store(0, ordering: .releasing)
            wanted.store(0, ordering: .relaxed)
            thrift.withLock { $0 = ThriftyQuorum() }
        }
    }

    func forgetConfirmations() { if isOn { confirmed.store(0, ordering: .releasing) } }

    // MARK: Confirmations

    /// Handles the ACK of the replica with the client `id`.
    func replicaDidConfirm(_ id: Int64, offset: Int64, _ replication: Replication) {
        guard isOn else { return }
        let now = Clock.steadyMicroseconds()
        thrift.withLock { $0.didConfirm(id, offset: offset, at: now) }
        if !hasConfirmed(offset) { countConfirmations(replication, at: now, after: id) }
    }

    /// Advances `confirmed` if possible, and wakes the workers to send held replies.
    func countConfirmations(_ replication: Replication, at now: Int64, after id: Int64 = 0) {
        let size = size.load(ordering: .relaxed)
        guard size > 0, let offset = replication.offset(confirmedBy: size), !hasConfirmed(offset) else { return }
        let needsChoice = thrift.withLock { thrift in
            // No worker asks again before `confirmed` has changed, so the next question is not taken for this one.
            if offset >= asked.load(ordering: .relaxed) { thrift.didReachQuorum(offset: offset, at: now) }
            return thrift.needsChoice(at: now)
        }
        if needsChoice {
            let candidates = replication.quorumCandidates
            thrift.withLock { $0.choose(size, among: candidates, at: now) }
        }
        confirmer.store(id, ordering: .relaxed)
        confirmed.store(offset, ordering: .releasing)
        replication.core.wakeWorkers()
        askReplicas(replication)
    }

    /// Asks the replicas to confirm the last changes at once. Otherwise they do so once per second.
    ///
    /// - Parameter offset: the changes before it need their quorum even if they are those of caches.
    /// - Parameter isRepeated: whether to ask even if too few replicas have answered the last REPLCONF GETACK.
    func askReplicas(_ replication: Replication, upTo offset: Int64 = 0, isRepeated: Bool = false) {
        let log = replication.storage.changeLog
        if offset > log.lastDataChangeOffset { wanted.max(offset, ordering: .relaxed) }
        let end = log.lastChangeOffset
        // After a new history, the log may end before an offset that was wanted earlier.
        let needed = max(log.lastDataChangeOffset, min(end, wanted.load(ordering: .relaxed)))
        guard isMissing(upTo: needed), isRepeated || hasConfirmed(asked.load(ordering: .relaxed)) else { return }
        asked.store(end, ordering: .relaxed)
        let (questionEnd, now) = (log.appendQuestion(), Clock.steadyMicroseconds())
        thrift.withLock { $0.didAsk(upTo: questionEnd, at: now) }
        replication.core.wake(workers: log.readingWorkers)
    }

    // MARK: Feeding

    /// Returns when a replica must get the bytes that it lacks, in steady microseconds.
    func dueTime(of id: Int64, lacking bytes: Range<Int64>) -> Int64 {
        isOn ? thrift.withLock { $0.dueTime(of: id, lacking: bytes) } : .min
    }

    func didFeed(_ id: Int64, with bytes: Range<Int64>) {
        guard isOn, case let now = Clock.steadyMicroseconds() else { return }
        thrift.withLock { $0.didFeed(id, with: bytes, at: now) }
    }

    func flush(upTo offset: Int64) { thrift.withLock { $0.flush(upTo: offset) } }
    func replicaDidLeave(_ id: Int64) { thrift.withLock { $0.remove(id) } }
}
