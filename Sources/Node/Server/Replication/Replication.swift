// The node's part in replication: its replicas and its primary.

package import ApusCluster
internal import ApusColdValues
package import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusStorage
package import ApusSystem
internal import Glibc
package import Synchronization

/// The connection to the primary, for INFO and ROLE.
package struct PrimaryLinkStatus: Sendable {
    package enum Phase: String, Sendable {
        case connect, connecting, handshake, sync, connected
    }

    package var phase = Phase.connect
    /// When the primary was last heard from, in steady milliseconds; nil if never.
    package var lastContact: Int64?
    /// When this node last had all data of the primary, in steady milliseconds; nil if something may be missing.
    var upToDateAt: Int64?
    /// The offset that this node must reach before it counts as synchronized with the primary.
    var catchUpOffset: Int64 = 0
    /// When the connection was lost, in steady milliseconds.
    package var downSince: Int64?
    /// The number of bytes of the snapshot that were received.
    package var receivedByteCount = 0
    package var snapshotByteCount = -1
    package var divergence = Divergence()

    /// Whether this node gets the changes of its primary, and has applied all so far.
    package var isUpToDate: Bool { phase == .connected && upToDateAt != nil }
}

/// The functions that `Replication` needs from the rest of the node. Those with an executor run on its worker.
protocol ReplicationHost: AnyObject, Sendable {
    var coldStorage: ColdStorage { get }
    /// Takes over the connection to the primary.
    func adopt(_ stream: PrimaryStream, _ executor: Executor)
    func disconnectPrimary(_ executor: Executor)
    /// This node has got another primary, or has become a primary. All partitions are locked.
    func roleDidChange(isReplica: Bool, _ executor: Executor)
    /// A snapshot of the primary has replaced all data. All partitions are locked.
    func dataWereReplaced()
    /// Continues with the replica `id` after its snapshot.
    func snapshotWasSent(to id: Int64, from offset: Int64, isComplete: Bool, _ executor: Executor)
    func disconnectReplicas()
}

/// Thread: any.
package final class Replication: Sendable {
    /// How often replicas have connected, by the kind of their synchronization.
    package struct Synchronizations: Sendable {
        package var full = 0
        package var partial = 0
        /// Replicas that asked for a partial one, but needed a snapshot.
        package var refusedPartial = 0
    }

    private struct State {
        var synchronizations = Synchronizations()
        /// When writes were first slowed down for the present slow replica, in steady milliseconds.
        var slowdownStart: Int64?
        var replicas: [Int64: ReplicaReport] = [:]
        /// When the last replica left, in steady milliseconds; nil if no backlog is waiting to expire.
        var aloneSince: Int64?
        /// Replicas that wait for a snapshot, and when the first one came.
        var receivers: [SnapshotReceiver] = []
        var firstRequest: Int64 = 0
        var isSendingSnapshot = false
        var rates = (received: Rate(), sent: Rate())
        var primary: SocketAddress?
        var link: PrimaryLink?
        var status = PrimaryLinkStatus()
        var lastPing: Int64 = 0
        var failover: PlannedFailover?
        /// Until this steady time after a promotion, writes wait for the replicas.
        var replicaWaitEnd: Int64 = 0
    }

    /// A replica tries to connect once a second, so this allows for a first attempt that comes too early.
    private static let replicaWaitMilliseconds: Int64 = 2000
    private static let urgentSnapshotDelayMilliseconds: Int64 = 500

    let storage: Storage
    let encryption: Encryption
    /// Nil without cluster mode.
    package let cluster: ClusterPort?
    unowned let host: any ReplicationHost
    package let writeQuorum = WriteQuorum()
    let caches: Caches
    /// The greatest offset that this replica confirms to its primary. It has a limit while it leaves its shard.
    let confirmationLimit = Atomic(Int64.max)
    private let state = Mutex(State())
    /// The offset up to which the primary's stream was received. A part of it may not be applied yet.
    package let receivedOffset = Atomic<Int64>(0)
    /// The bytes of snapshots and changes that came from the primary, and that went to replicas.
    package let receivedBytes = Atomic<Int>(0)
    package let sentBytes = Atomic<Int>(0)
    /// The number of commands of a primary or of the append-only file that have failed.
    package let failedChangeCount = Atomic<Int>(0)

    init(_ storage: Storage, _ encryption: Encryption, _ cluster: ClusterPort?, host: any ReplicationHost) {
        (self.storage, self.encryption, self.cluster, self.host) = (storage, encryption, cluster, host)
        caches = Caches(storage)
    }

    var core: Core { storage.core }
    var log: Log { storage.log }
    package var rates: (received: Rate, sent: Rate) { state.withLock { $0.rates } }

    /// Releases the objects that refer to this one. The node's threads must have ended.
    func dispose() { _ = state.withLock { exchange(&$0, with: State()) } }

    // MARK: Replicas

    /// The replicas, in the order of their client ids.
    package var replicas: [ReplicaReport] { state.withLock { $0.replicas.sorted { $0.key < $1.key }.map(\.value) } }

    /// The replica whose confirmation has last completed the write quorum.
    var lastOfQuorum: ReplicaReport? { state.withLock { $0.replicas[writeQuorum.lastConfirmer] } }

    package var synchronizations: Synchronizations { state.withLock { $0.synchronizations } }
    package func resetStatistics() {
        state.withLock { ($0.synchronizations, $0.rates) = (Synchronizations(), (Rate(), Rate())) }
        receivedBytes.store(0, ordering: .relaxed)
        sentBytes.store(0, ordering: .relaxed)
        failedChangeCount.store(0, ordering: .relaxed)
    }

    package func count(_ kind: WritableKeyPath<Synchronizations, Int>) {
        state.withLock { $0.synchronizations[keyPath: kind] += 1 }
    }

    func note(_ report: ReplicaReport, of id: Int64) {
        state.withLock { state in
            state.replicas[id] = report
            state.aloneSince = nil
        }
    }

    func change(_ id: Int64, _ body: (inout ReplicaReport) -> Void) {
        state.withLock { if $0.replicas[id] != nil { body(&$0.replicas[id]!) } }
    }

    func removeReplica(_ id: Int64, now: Int64) {
        state.withLock { state in
            guard state.replicas.removeValue(forKey: id) != nil else { return }
            state.receivers.removeAll { $0.clientID == id }
            if state.replicas.isEmpty { state.aloneSince = now }
        }
        writeQuorum.replicaDidLeave(id)
        // Another replica may have taken its place in the quorum.
        core.wake(workers: storage.changeLog.readingWorkers)
    }

    /// The number of online replicas that have confirmed `offset`.
    ///
    /// - Parameter isSynced: whether a replica only counts if it has synced everything before `offset` to its disk.
    package func countConfirmed(_ offset: Int64, isSynced: Bool = false) -> Int {
        state.withLock { state in
            state.replicas.values.count { replica in
                replica.phase == .online && (isSynced ? replica.syncedOffset ?? -1 : replica.offset) >= offset
            }
        }
    }

    /// The offset that the given number of replicas have confirmed; nil if there are too few. In a cluster, only members
    /// that could be elected count. Elsewhere a server counts, but no program without a port, such as a backup tool.
    func offset(confirmedBy count: Int) -> Int64? {
        let confirmations = state.withLock { state in
            var confirmations: [(claim: ReplicaClaim, offset: Int64)] = []
            confirmations.reserveCapacity(state.replicas.count)
            for replica in state.replicas.values where replica.phase == .online {
                confirmations.append((replica.claim, replica.offset >= replica.catchUpOffset ? replica.offset : 0))
            }
            return confirmations
        }
        let offsets =
            cluster?.roster.withLock { $0.offsets(among: confirmations) }
            ?? confirmations.filter { $0.claim.port != 0 }.map(\.offset).sorted(by: >)
        return offsets.count < count ? nil : offsets[count - 1]
    }

    /// The replicas that count as in `offset(confirmedBy:)`, and have caught up.
    var quorumCandidates: [ThriftyQuorum.Candidate] {
        let roster = cluster?.roster.withLock { $0 }
        return state.withLock { $0.replicas }.compactMap { id, replica in
            guard replica.phase == .online, replica.offset >= replica.catchUpOffset else { return nil }
            let alone = replica.port == 0 ? nil : replica.isOnOwnHost ? 0 : 1
            let separation = if let roster { roster.separation(of: replica.claim) } else { alone }
            return separation.map { ThriftyQuorum.Candidate(id: id, separation: $0) }
        }
    }

    /// The client ids of the `quorumCandidates` that have confirmed an offset after `time`, and of the replicas that are
    /// on their way to becoming candidates.
    func replicaIDs(heardAfter time: Int64) -> (followers: [Int64], newcomers: [Int64]) {
        let candidates = quorumCandidates.map(\.id)
        let replicas = state.withLock { $0.replicas }.filter {
            $1.port != 0 && ($1.phase != .online || $1.confirmedAt > time)
        }
        let newcomers = replicas.filter { $1.phase != .online || $1.offset < $1.catchUpOffset }
        return (candidates.filter { replicas[$0] != nil }, Array(newcomers.keys))
    }

    /// Whether a full copy for this replica must wait. One that stalls would fall behind again, and each copy slows the
    /// clients. The shard needs it only if no other replica follows, or too few for the write quorum.
    package func defersCopy(for claim: ReplicaClaim, _ configuration: Configuration) -> Bool {
        cluster?.roster.withLock { $0.isStalling(claim) } == true
            && offset(confirmedBy: max(1, configuration.replicaWriteQuorum, configuration.minReplicasToWrite)) != nil
    }

    /// Whether every online replica has confirmed `offset`.
    func haveAllConfirmed(_ offset: Int64) -> Bool {
        state.withLock { $0.replicas.values.allSatisfy { $0.phase != .online || $0.offset >= offset } }
    }

    /// The number of online replicas that were heard from in the last `seconds`.
    package func countGood(within seconds: Int, now: Int64) -> Int {
        state.withLock { $0.replicas.values.count { $0.phase == .online && $0.lag(at: now) <= Int64(seconds) } }
    }

    // MARK: Snapshots for replicas

    package var isSendingSnapshot: Bool {
        get { state.withLock { $0.isSendingSnapshot } }
        set { state.withLock { $0.isSendingSnapshot = newValue } }
    }

    func add(_ receiver: SnapshotReceiver, now: Int64) {
        state.withLock { state in
            if state.receivers.isEmpty { state.firstRequest = now }
            state.receivers.append(receiver)
        }
    }

    /// Removes and returns the replicas that wait for a snapshot. The caller has reserved the snapshot.
    func takeReceivers() -> [SnapshotReceiver] {
        state.withLock { state in
            defer { state.receivers = [] }
            return state.receivers
        }
    }

    /// Whether a snapshot for waiting replicas should begin now. A diskless one waits up to
    /// `repl-diskless-sync-delay`, so that more replicas can share it. Without its write quorum, a primary takes no
    /// writes, so it waits only for the replicas that connect at the same moment.
    private func isSnapshotDue(_ configuration: Configuration, now: Int64) -> Bool {
        guard state.withLock({ !$0.receivers.isEmpty }) else { return false }
        let quorum = configuration.replicaWriteQuorum
        let lacksQuorum = quorum > 0 && offset(confirmedBy: quorum) == nil
        return state.withLock { state in
            guard !state.receivers.isEmpty else { return false }
            if lacksQuorum, now - state.firstRequest >= Self.urgentSnapshotDelayMilliseconds { return true }
            let delay = configuration.isReplicationDiskless ? Int64(configuration.disklessDelaySeconds) * 1000 : 0
            let most = configuration.disklessReplicaLimit
            return now - state.firstRequest >= delay || most > 0 && state.receivers.count >= most
                || state.receivers.contains(where: \.wantsOnlySnapshot)
        }
    }

    /// Starts a snapshot for waiting replicas. Called several times per second.
    func serveReceivers(_ configuration: Configuration, now: Int64) {
        guard isSnapshotDue(configuration, now: now), storage.reserveSnapshot() else { return }
        let receivers = takeReceivers()
        guard !receivers.isEmpty else { return storage.releaseSnapshot() }
        SnapshotDelivery(to: receivers, self, configuration).start()
    }

    // MARK: Failover

    /// The failover that FAILOVER has begun.
    package var failover: PlannedFailover? { state.withLock { $0.failover } }
    package func begin(_ failover: PlannedFailover) { state.withLock { $0.failover = failover } }
    func setFailoverStep(_ step: PlannedFailover.Step) { state.withLock { $0.failover?.step = step } }

    func takeFailover() -> PlannedFailover? {
        state.withLock { state in
            defer { state.failover = nil }
            return state.failover
        }
    }

    // MARK: Periodic work

    /// Called several times per second on the first worker.
    func tick(_ executor: Executor, _ configuration: Configuration) {
        let now = executor.now
        state.withLock { state in
            state.rates.received.note(Int64(receivedBytes.load(ordering: .relaxed)), at: now)
            state.rates.sent.note(Int64(sentBytes.load(ordering: .relaxed)), at: now)
        }
        state.withLock { $0.link }?.retryStart()
        serveReceivers(configuration, now: now)
        continueFailover(executor)
        adoptShard(of: core.conditions.read { $0.slotMap })
        slowDownWrites(executor)
        caches.pace(self, at: now)
        // A call beside a change of the configuration can leave a refusal, which the next tick must end.
        if configuration.minReplicasToWrite > 0 || configuration.replicaWriteQuorum > 0
            || core.conditions.read({ $0.awaitsReplicas || $0.writeRefusal == .tooFewReplicas })
        {
            updateWriteRefusal()
        }
        let (isPingDue, isForgotten) = state.withLock { state in
            let isDue = now - state.lastPing >= Int64(configuration.replicaPingSeconds) * 1000
            if isDue { state.lastPing = now }
            let ttl = Int64(configuration.backlogLifetimeSeconds) * 1000
            let isOld = state.aloneSince.map { ttl > 0 && state.link == nil && now - $0 > ttl } ?? false
            if isOld { state.aloneSince = nil }
            return (isDue && !state.replicas.isEmpty && state.primary == nil, isOld)
        }
        // A PING would begin a timeline. Without a lease, its claim could outrank that of the primary that goes on.
        if core.conditions.read({ $0.pauses.isEmpty }) {
            if isPingDue, !executor.hasLeaseEnded || !storage.changeLog.awaitsFirstMark {
                storage.changeLog.append(command: "PING")
            }
            storage.changeLog.breakTimelineIfDue()
        }
        guard isForgotten, storage.changeLog.marker == nil else { return }
        log.notice(
            "Replication backlog freed after \(configuration.backlogLifetimeSeconds) seconds without replicas"
        )
        executor.withPartitions(executor.core.partitions.all) { storage.changeLog.forget(executor) }
    }

    /// Pauses writes half of the time while a replica lags by more than half of its output buffer limit. The slowdown
    /// ends after five seconds, even if the replica has not caught up.
    private func slowDownWrites(_ executor: Executor) {
        let now = executor.now
        let pressure = storage.changeLog.pressure
        let isHigh = pressure > 0.5
        let (isNew, start) = state.withLock { state in
            let isNew = state.slowdownStart == nil && isHigh
            if isNew { state.slowdownStart = now } else if pressure < 0.25 { state.slowdownStart = nil }
            return (isNew, state.slowdownStart)
        }
        if isNew { log.warning("A replica falls behind. Writes are slowed down for up to 5 seconds") }
        guard let start, isHigh, now - start < 5000 else { return }
        let phase = (now - start) % 200
        guard phase < 100 else { return }
        executor.withPartitions(executor.core.partitions.all) {
            executor.pause(.write, until: now + 100 - phase, for: .slowReplica)
            executor.learnConditions()
        }
    }

    /// Refuses writes while the disk fails, and while a primary has too few replicas. Just after a promotion, writes
    /// wait for the write quorum instead, because clients do not retry after NOREPLICAS.
    func updateWriteRefusal() {
        let (configuration, now) = (storage.configuration.current, Clock.steadyMilliseconds())
        let (isReplica, quorum) = (primary != nil, configuration.replicaWriteQuorum)
        let hasGoodReplicas = isReplica || hasGoodReplicas(configuration, now: now)
        let hasReplicas = hasGoodReplicas && (isReplica || quorum == 0 || offset(confirmedBy: quorum) != nil)
        let waits = !hasReplicas && quorum > 0 && now < state.withLock { $0.replicaWaitEnd }
        let refusal = storage.writeRefusal(configuration) ?? (hasReplicas || waits ? nil : .tooFewReplicas)
        let new = (refusal, waits, hasGoodReplicas && !hasReplicas)
        guard core.conditions.read({ ($0.writeRefusal, $0.awaitsReplicas, $0.lacksOnlyQuorum) }) != new else { return }
        core.conditions.change { ($0.writeRefusal, $0.awaitsReplicas, $0.lacksOnlyQuorum) = new }
    }

    /// Whether `min-replicas-to-write` is met.
    private func hasGoodReplicas(_ configuration: Configuration, now: Int64) -> Bool {
        // As in Redis, a lag of 0 switches the check off.
        let needed = configuration.minReplicasMaxLagSeconds == 0 ? 0 : configuration.minReplicasToWrite
        return needed == 0 || countGood(within: configuration.minReplicasMaxLagSeconds, now: now) >= needed
    }

    // MARK: The primary

    /// Shows the new primary in INFO before `follow` is carried out.
    package func announce(_ primary: SocketAddress?) {
        state.withLock { ($0.primary, $0.status) = (primary, PrimaryLinkStatus()) }
    }

    /// The address of the primary; nil if this node is a primary itself.
    package var primary: SocketAddress? { state.withLock { $0.primary } }
    package var status: PrimaryLinkStatus { state.withLock { $0.status } }

    /// The id of the primary whose new commands this replica runs; nil while it catches up on older ones.
    package var presentSender: NodeID? {
        let offset = storage.changeLog.endOffset
        return state.withLock { offset >= $0.status.catchUpOffset ? $0.link?.nodeID : nil }
    }

    func changeStatus(_ link: PrimaryLink, _ body: (inout PrimaryLinkStatus) -> Void) {
        state.withLock { if $0.link === link { body(&$0.status) } }
    }

    /// Whether this node has the data of that member, and gets its changes.
    func isConnected(to id: NodeID) -> Bool {
        state.withLock { $0.link?.nodeID == id && $0.status.phase == .connected }
    }

    /// Whether `link` is the current connection to the primary.
    func isCurrent(_ link: PrimaryLink) -> Bool { state.withLock { $0.link === link } }

    /// All partitions must be locked. Only the first worker may call this, because it has the connection to the present
    /// primary.
    func switchRole(to primary: SocketAddress?, _ nodeID: NodeID?, _ executor: Executor, asksForPromotion: Bool) {
        if primary != nil { writeQuorum.beginDemotion(core) }
        let link = primary.map { PrimaryLink(to: $0, nodeID: nodeID, self, asksForPromotion: asksForPromotion) }
        let old = state.withLock { state in
            defer { (state.primary, state.link, state.status) = (primary, link, PrimaryLinkStatus()) }
            // After a promotion, the other replicas get the whole `repl-backlog-ttl` to connect.
            if state.aloneSince != nil { state.aloneSince = Clock.steadyMilliseconds() }
            if state.link != nil { state.replicaWaitEnd = Clock.steadyMilliseconds() + Self.replicaWaitMilliseconds }
            return state.link
        }
        if !executor.core.isClusterEnabled {
            // For CONFIG GET and REWRITE. In a cluster, nodes.conf has the role.
            let address = primary.map { PrimaryAddress(host: $0.host, port: $0.port) }
            storage.configuration.withLock { $0.primary = address }
        }
        old?.stop()
        host.disconnectPrimary(executor)
        log.setRole(primary == nil ? "M" : "S")
        if primary == nil {
            storage.changeLog.lead()
            host.disconnectReplicas()
        }
        core.conditions.change { [now = executor.now] conditions in
            conditions.primaryAddress = primary.map { "\($0.host):\($0.port)" }
            // The old link ends its loading in a moment, so clients wait instead of getting errors.
            if conditions.keepsOldData { conditions.loadingDelayEnd = now + 1000 }
        }
        updateRole()
        updateWriteRefusal()
        executor.learnConditions()
        executor.applyExpiryMode()
        host.roleDidChange(isReplica: primary != nil, executor)
        link?.start()
    }

    /// Makes this node a replica of `primary`, or a primary if it is nil.
    ///
    /// - Parameters:
    ///   - nodeID: in a cluster, the node that must have this address.
    ///   - asksForPromotion: whether the other node is a replica that must first become a primary.
    ///   - next: a function that runs afterwards.
    package func follow(
        _ primary: SocketAddress?,
        nodeID: NodeID? = nil,
        asksForPromotion: Bool = false,
        then next: @escaping @Sendable () -> Void = {}
    ) {
        core.post(
            .perform { [self] executor in
                executor.withPartitions(core.partitions.all) {
                    switchRole(to: primary, nodeID, executor, asksForPromotion: asksForPromotion)
                }
                next()
            },
            to: 0
        )
    }

    /// Publishes what clients may do while this node is a replica.
    func updateRole() {
        let (configuration, isReplica) = (storage.configuration.current, primary != nil)
        let isStale = isReplica && !configuration.replicaServesStaleData && status.phase != .connected
        let isReadOnly = isReplica && configuration.isReplicaReadOnly
        writeQuorum.update(size: configuration.replicaWriteQuorum, isPrimary: !isReplica)
        let present = core.conditions.current
        guard (present.isReplica, present.isStale, present.isReadOnly) != (isReplica, isStale, isReadOnly) else {
            return
        }
        core.conditions.change { ($0.isReplica, $0.isStale, $0.isReadOnly) = (isReplica, isStale, isReadOnly) }
    }

    /// Asks all replicas to confirm their offsets at once.
    package func askForOffsets() {
        _ = storage.changeLog.appendQuestion()
        flushReplicas()
    }

    /// Sends the log so far to all replicas, without waiting for their next batch.
    package func flushReplicas() {
        writeQuorum.flush(upTo: storage.changeLog.endOffset)
        core.wake(workers: storage.changeLog.readingWorkers)
    }
}
