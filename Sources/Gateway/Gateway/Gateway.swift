// The gateway of one worker: its links to the members and from them, and the clients whose commands it forwards.
//
// docs/internals/gateway.md describes the whole.

package import ApusCluster
package import ApusCommands
package import ApusConfiguration
package import ApusEngine
internal import ApusLink
internal import ApusProtocol
package import ApusSystem
package import ApusTransactions

/// Thread: the worker's.
package final class Gateway {
    /// The tokens of links have this bit, which no address of a client has.
    package static let tokenBit: Poller.Token = 1 << 63
    /// After so long without work, the links rarely send pings, so that their number does not cost an idle node.
    private static let idleMilliseconds: Int64 = 10_000
    /// The next work then waits up to so long for the links to answer. A write to a dead owner would have an unknown outcome.
    private static let probeMilliseconds: Int64 = 250

    @safe unowned(unsafe) let host: any GatewayHost
    let executor: Executor
    let transactions: TransactionTable
    let clock: LinkClock
    package var counters = GatewayCounters()
    package var settings = GatewaySettings() {
        didSet {
            coordination.timeoutMilliseconds = timeout
            coordination.copyByteLimit = settings.copyByteLimit
        }
    }
    let coordination: CoordinatorContext
    /// The buffer in which a job writes its reply.
    let reply = ReplyBuffer()
    let requests = RequestBatch()
    /// The requests at which a `RunFinder` looks.
    let scannedRequests = RequestBatch()
    var runObstacles = RunObstacles()
    /// The requests and replies that the jobs hold.
    var heldByteCount = 0

    var waitSharing = WaitSharing()
    let cachedKeyBudget = CachedKeys.Budget()

    private let seed: UInt64
    private(set) var topology: Topology
    private var outgoing: [NodeID: OutgoingLink] = [:]
    private var outgoingByToken: [Poller.Token: OutgoingLink] = [:]
    private var incoming: [Poller.Token: IncomingLink] = [:]
    /// The values of both dictionaries.
    private var links: (outgoing: [OutgoingLink], incoming: [IncomingLink]) = ([], [])
    /// The links that are not at rest. A turn visits only these.
    private var active: (outgoing: [OutgoingLink], incoming: [IncomingLink]) = ([], [])
    private var lastToken = Gateway.tokenBit
    private var forwarders: [Int64: Forwarder] = [:]
    /// The sessions of scatter jobs have negative ids, which no client has.
    private var lastScatterID: Int64 = 0
    private var alerted: [Forwarder] = []
    private var timers = Heap<Forwarder.Timer>()
    private var recovery: NodeJob<RecoveryJob>?
    private var confirmation: NodeJob<ConfirmationJob>?
    private var sharedSubscriptions: NodeJob<SharedSubscriptions>?
    /// The streams that end at the next tick, and the streams that end a tick later.
    private var closing: (next: [LinkStream], later: [LinkStream]) = ([], [])
    private var spareBatches: [Batch] = []
    /// Whether a link has opened or the members have changed, so that feeds may be missing somewhere.
    private var haveLinksChanged = false
    private(set) var isIdle = false
    private var workTime: Int64?
    private var probeEnd: Int64?

    /// - Parameter seed: a number that no other worker of any run has.
    package init(_ executor: Executor, host: any GatewayHost, clock: LogicalClock, seed: UInt64) {
        self.clock = LinkClock(clock: clock, host: executor.host)
        self.seed = seed
        coordination = CoordinatorContext(origin: seed)
        self.executor = executor
        transactions = executor.core.transactions
        self.host = host
        // Until the cluster's thread has published a map, no slot has an owner.
        topology = Topology(executor.core.conditions.current.slotMap ?? SlotMap(importing: SlotSet()))
    }

    var now: Int64 { executor.now }
    var timeout: Int64 { Int64(settings.timeoutMilliseconds) }

    // MARK: The cluster

    /// Adopts the newest slot map. Called when the conditions have changed.
    package func conditionsDidChange() {
        guard let map = executor.core.conditions.current.slotMap, map !== topology.map else { return }
        let former = exchange(&topology, with: Topology(map))
        for link in links.outgoing {
            link.isReplaced = !topology.isPrimary(link.node) && (link.isReplaced || former.isPrimary(link.node))
        }
        let left = Set(former.map.members.map(\.id)).subtracting(map.members.map(\.id))
        for node in left.sorted() { outgoing.removeValue(forKey: node)?.close(because: "it has left the cluster") }
        for link in links.incoming where left.contains(link.entry) { link.close() }
        listLinks()
        haveLinksChanged = true
        coordination.forgetTerms()
        ShardAccess(executor).invalidateSlots(movingSince: former.map, in: map)
        let hasNewOwners = !topology.hasSameOwners(as: former)
        for forwarder in forwarders.valuesByKey { forwarder.topologyDidChange(hasNewOwners: hasNewOwners) }
    }

    /// The slot for commands on data that name no key. A script that this node would refuse for its memory may have room
    /// on the shards that it uses, so it goes to another shard that answers.
    func homeSlot(for flags: @autoclosure () -> CommandFlags, in database: Int) -> Int {
        let home = topology.homeSlot(in: database)
        guard executor.core.memory.room < 0, topology.placement.slot(ofDatabase: database) == nil,
            flags().isSuperset(of: [.runsScript, .denyoom])
        else { return home }
        let other = topology.shards.first { shard in
            guard shard.firstSlot != home, let link = topology.map.member(shard.primary).map(link) else { return false }
            return !link.hasFailed && !link.isSilent
        }
        return other?.firstSlot ?? home
    }

    /// Closes records of transactions across shards.
    package func recover(_ inDoubt: [Recovery.InDoubt]) {
        recovery = recovery ?? NodeJob(RecoveryJob(seed: seed), as: .ofNode, self)
        if let recovery { recovery.job.add(inDoubt, recovery.forwarder) }
    }

    /// See `FeatureHost.ask`.
    package func ask(
        _ audience: Audience,
        _ words: [[UInt8]],
        for client: Session,
        then completion: @escaping ([UInt8]) -> Void
    ) {
        begin(for: client) {
            ScatterJob($0, completion) { _ in
                Broadcast(Request(words: words).encoded, to: audience == .shards ? .shards : .members, .concatenation)
            }
        }
    }

    /// Runs a command as a transaction across shards, in the name of a client of any port.
    package func transact(
        _ command: Command,
        _ words: [[UInt8]],
        for client: Session,
        then completion: @escaping ([UInt8]) -> Void
    ) {
        if let refusal = Self.refusal(under: topology.map) { return completion(Array("-\(refusal)\r\n".utf8)) }
        begin(for: client) { ScatterJob($0, completion) { CrossShardJob(command, OwnedArguments(words), $0) } }
    }

    /// Whether all members can answer `gather`, and track keys.
    package var canGather: Bool { topology.map.supports(.clusterView) && Self.refusal(under: topology.map) == nil }

    /// Whether commands about the server cover all members.
    package var showsCluster: Bool { settings.view == .cluster && canGather }

    /// Runs a command about the node on members, in the name of a client.
    package func gather(
        _ scope: GatherScope,
        _ words: [[UInt8]],
        for client: Session,
        patienceMilliseconds: Int64,
        then completion: @escaping (MemberReplies) -> Void
    ) {
        begin(for: client) {
            GatherJob(scope, Request(words: words).encoded, until: now + patienceMilliseconds, $0, self, completion)
        }
    }

    /// Begins a job beside the command of a client.
    private func begin(for client: Session, _ makeJob: (Session) -> any GatewayJob) {
        lastScatterID -= 1
        let session = Session(id: lastScatterID, worker: executor.index, now: now)
        let forwarder = Forwarder(session, self, as: host.profile(of: client))
        forwarders[session.id] = forwarder
        forwarder.splitCommandNumber = client.commandNumber
        forwarder.begin(makeJob(session), commandCount: 0, byteCount: 0)
    }

    // MARK: Subscriptions

    var subscriptions: SharedSubscriptions? { sharedSubscriptions?.job }

    func changeSubscriptions(_ change: (SharedSubscriptions) -> Void) {
        let shared = sharedSubscriptions ?? NodeJob(SharedSubscriptions(), as: .ofSubscriptions, self)
        sharedSubscriptions = shared
        change(shared.job)
        shared.forwarder.alert()
    }

    func closeSubscribers() {
        for forwarder in forwarders.valuesByKey where forwarder.session.isSubscriber { forwarder.streamDidEnd(.killed) }
    }

    // MARK: Links

    /// Returns the link to a member, and connects it if necessary.
    func link(to member: SlotMap.Member) -> OutgoingLink {
        let link = outgoing[member.id] ?? addLink(to: member.id)
        link.connect(to: member)
        return link
    }

    func node(ofLink token: Poller.Token) -> NodeID? { outgoingByToken[token]?.node }

    private func addLink(to node: NodeID) -> OutgoingLink {
        var own: Multiplexer?
        if node == topology.map.ownID {
            let (near, far) = Multiplexer.pair()
            (own, incoming[nextToken()]) = (near, IncomingLink(from: node, far, self, isLocal: true) { true })
        }
        let link = OutgoingLink(to: node, token: nextToken(), own: own, self)
        outgoing[node] = link
        listLinks()
        return link
    }

    /// Takes over a link that the cluster bus has accepted. The caller must watch its descriptor with the result.
    ///
    /// - Parameter isTrusted: whether the secret that the entry node has proved is still valid.
    package func accept(_ link: any LinkConnection, from entry: NodeID, isLocal: Bool, isTrusted: @escaping () -> Bool)
        -> Poller.Token
    {
        let token = nextToken()
        incoming[token] = IncomingLink(from: entry, Multiplexer(link), self, isLocal: isLocal, isTrusted: isTrusted)
        listLinks()
        return token
    }

    private func nextToken() -> Poller.Token {
        lastToken += 1
        return lastToken
    }

    private func listLinks() {
        incoming = incoming.filter { !$0.value.isClosed }
        links = (outgoing.valuesByKey, incoming.valuesByKey)
        outgoingByToken = Dictionary(uniqueKeysWithValues: links.outgoing.map { ($0.token, $0) })
    }

    private func measureLinks() {
        let meters = links.outgoing.lazy.filter { [topology] in
            $0.isOpen && $0.multiplexer?.link != nil && topology.isPrimary($0.node)
        }.map { $0.roundTrip }
        waitSharing.note(
            areLinksFast: meters.allSatisfy { $0.isFast },
            areWorkersBusy: meters.contains { $0.isQueueing }
        )
    }

    func linkDidOpen() { haveLinksChanged = true }

    func activate(_ link: OutgoingLink) { active.outgoing.append(link) }

    func activate(_ link: IncomingLink) { active.incoming.append(link) }

    package func handle(_ token: Poller.Token, _ readiness: Poller.Readiness) {
        guard let link = incoming[token] else {
            return outgoingByToken[token]?.handle(readiness) ?? ()
        }
        link.multiplexer.note(readiness)
        link.receive()
    }

    // MARK: Clients

    /// The size up to which the input of a client or a remote session should be filled before it runs.
    package func wantedInputByteCount(in database: Int) -> Int {
        topology.placement.slot(ofDatabase: database) == nil ? 0 : ShardPipeline.greatestByteCount
    }

    package func makeForwarder(for session: Session) -> Forwarder {
        let forwarder = Forwarder(session, self)
        session.router = forwarder.router
        forwarders[session.id] = forwarder
        return forwarder
    }

    /// Ends streams after their owners have had time to take an abort. An owner drops the requests of a closed stream, and
    /// would keep its locks until the home answers, which may be dead.
    func closeSoon(_ streams: [LinkStream]) { closing.later += streams }

    func remove(_ forwarder: Forwarder) { forwarders[forwarder.session.id] = nil }

    /// Lets a forwarder go on in the next `continueWork`.
    func schedule(_ forwarder: Forwarder) { alerted.append(forwarder) }

    func setTimer(_ timer: Forwarder.Timer) { timers.insert(timer) }
    func removeTimer(at index: Int) { timers.remove(at: index) }

    func takeBatch(in database: Int) -> Batch {
        let batch = spareBatches.popLast() ?? Batch()
        batch.begin(with: topology, at: now)
        (batch.plan.database, batch.plan.placement, batch.plan.leavesWhole) = (database, topology.placement, false)
        batch.plan.isStrict = settings.consistency == .strict
        batch.plan.isCache = ShardAccess(executor).caches.contains(DatabaseMask(database))
        return batch
    }

    func giveBack(_ batch: Batch) { if spareBatches.count < 256 { spareBatches.append(batch) } }

    // MARK: Turns

    /// Goes on with the jobs that have news, and writes to the links. Called in each turn of the worker.
    package func continueWork() {
        for link in active.outgoing where link.multiplexer?.hasWork == true { link.receive() }
        if exchange(&haveLinksChanged, with: false) { connectFeeds() }
        while let timer = timers.first, timer.time <= now { timer.forwarder.timerDidFire() }
        if !alerted.isEmpty, !awaitsProbes() { advanceAlerted() }
        for link in active.outgoing {
            link.flush()
            link.isActive = link.multiplexer?.isAtRest == false
        }
        if !active.outgoing.isEmpty { active.outgoing.removeAll { !$0.isActive } }
        for link in active.incoming {
            if link.multiplexer.hasWork { link.receive() }
            link.flush()
        }
        for link in active.incoming { link.isActive = !link.isClosed && !link.multiplexer.isAtRest }
        if !active.incoming.isEmpty { active.incoming.removeAll { !$0.isActive } }
    }

    private func advanceAlerted() {
        var index = 0
        while index < alerted.count {
            alerted[index].advance()
            index += 1
            if index == alerted.count, coordination.earlyCommits.takeNews() { confirmEarlyCommits() }
        }
        alerted.removeAll(keepingCapacity: true)
    }

    private func confirmEarlyCommits() {
        confirmation = confirmation ?? NodeJob(ConfirmationJob(), as: .ofNode, self)
        confirmation?.forwarder.alert()
    }

    private func awaitsProbes() -> Bool {
        workTime = now
        if exchange(&isIdle, with: false) {
            probeEnd = now + Self.probeMilliseconds
            for link in links.outgoing { link.probe() }
        }
        if let probeEnd, now >= probeEnd || !links.outgoing.contains(where: \.isProbed) { self.probeEnd = nil }
        return probeEnd != nil
    }

    private func connectFeeds() {
        if subscriptions != nil { changeSubscriptions { $0.linksDidChange() } }
        for forwarder in forwarders.filter({ $0.value.feeds != nil }).valuesByKey { forwarder.feeds?.linksDidChange() }
    }

    /// Whether `continueWork` can do more without an event.
    package var hasWork: Bool {
        !alerted.isEmpty && (probeEnd == nil || !links.outgoing.contains(where: \.isProbed)) || haveLinksChanged
            || active.outgoing.contains { $0.multiplexer?.hasWork == true }
            || active.incoming.contains { $0.multiplexer.hasWork }
    }

    /// When `continueWork` must be called again, in steady milliseconds.
    package var nextTime: Int64 { min(timers.first?.time ?? .max, probeEnd ?? .max) }

    /// Called about ten times per second.
    package func tick() {
        coordination.tick()
        for stream in closing.next { stream.abandon() }
        closing = (closing.later, [])
        runObstacles.tick(at: now)
        measureLinks()
        // Subscribers and caches must soon learn of a dead link.
        isIdle =
            now - (workTime ?? now) > Self.idleMilliseconds && subscriptions?.isEmpty != false && !executor.hasListeners
        for link in links.outgoing { link.tick() }
        for link in links.incoming { link.tick() }
        if links.incoming.contains(where: \.isClosed) { listLinks() }
        reply.clear(keeping: 64 << 10)
    }

    package func closeLinks() {
        recovery?.forwarder.close()
        confirmation?.forwarder.close()
        sharedSubscriptions?.forwarder.close()
        for forwarder in forwarders.values where forwarder.isOfNode { forwarder.close() }
        for link in links.outgoing { link.close(because: "this node stops") }
        for link in links.incoming { link.close() }
        outgoing = [:]
        incoming = [:]
        listLinks()
        active = ([], [])
        closing = ([], [])
        alerted = []
    }

    // MARK: Statistics

    /// The bytes that are on their way. They are freed in a moment, so they must evict no key.
    package var queuedByteCount: Int {
        active.outgoing.reduce(heldByteCount + coordination.luaByteCounts.running) {
            $0 + ($1.multiplexer?.bufferedByteCount ?? 0)
        }
            + active.incoming.reduce(0) { $0 + $1.multiplexer.bufferedByteCount }
    }

    /// The memory that has a limit of its own, and so must evict no key.
    package var budgetedByteCount: Int { coordination.luaByteCounts.idle + cachedKeyBudget.usedByteCount }

    package func resetStatistics() {
        counters = GatewayCounters()
        coordination.retryCount = 0
    }

    package var figures: GatewayFigures {
        var figures = GatewayFigures()
        figures.counters = counters
        figures.clientCount = forwarders.keys.count { $0 > 0 }
        figures.transactionRetryCount = coordination.retryCount
        figures.remoteSessionCount = links.incoming.reduce(0) { $0 + $1.remoteSessionCount }
        figures.linkCount =
            links.outgoing.count { $0.isOpen && $0.multiplexer?.link != nil }
            + links.incoming.count { !$0.isClosed && $0.multiplexer.link != nil }
        return figures
    }
}

/// A lasting job of the node itself, with a session that is no client.
private struct NodeJob<Job: GatewayJob> {
    let job: Job
    let forwarder: Forwarder
    private let session: Session

    init(_ job: Job, as profile: ClientProfile, _ gateway: Gateway) {
        self.job = job
        session = Session(id: 0, worker: gateway.executor.index, now: gateway.now)
        forwarder = Forwarder(session, gateway, as: profile)
        forwarder.begin(job, commandCount: 0, byteCount: 0)
    }
}

extension Dictionary where Key: Comparable {
    /// An order that is the same in each process, so that a seed repeats a simulation.
    var valuesByKey: [Value] { sorted { $0.key < $1.key }.map(\.value) }
}
