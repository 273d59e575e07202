// The gateway of one worker: its links to the members and from them, and the clients whose commands it forwards.
//
// docs/internals/gateway.md describes the whole.

package import ApusCluster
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

    @safe unowned(unsafe) let host: any GatewayHost
    let executor: Executor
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
    /// The requests and replies that the jobs hold.
    var heldByteCount = 0

    private let seed: UInt64
    private(set) var topology: Topology
    private var outgoing: [NodeID: OutgoingLink] = [:]
    private var incoming: [Poller.Token: IncomingLink] = [:]
    /// The values of both dictionaries, because each turn of the worker visits them.
    private var links: (outgoing: [OutgoingLink], incoming: [IncomingLink]) = ([], [])
    private var lastToken = Gateway.tokenBit
    private var forwarders: [Int64: Forwarder] = [:]
    /// The sessions of scatter jobs have negative ids, which no client has.
    private var lastScatterID: Int64 = 0
    private var alerted: [Forwarder] = []
    private var timers = Heap<Forwarder.Timer>()
    private var recovery: (job: RecoveryJob, forwarder: Forwarder, session: Session)?
    private var spareBatches: [Batch] = []
    /// Whether a link has opened or the members have changed, so that subscriptions may be missing somewhere.
    private var mustMirrorAgain = false
    private var mirrorSecond: Int64 = 0

    /// - Parameter seed: a number that no other worker of any run has.
    package init(_ executor: Executor, host: any GatewayHost, seed: UInt64) {
        self.seed = seed
        coordination = CoordinatorContext(origin: seed)
        self.executor = executor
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
        mustMirrorAgain = true
        coordination.forgetTerms()
        for forwarder in forwarders.valuesByKey { forwarder.topologyDidChange() }
    }

    /// Closes records of transactions across shards.
    package func recover(_ inDoubt: [Recovery.InDoubt]) {
        if recovery == nil {
            let (job, session) = (RecoveryJob(seed: seed), Session(id: 0, worker: executor.index, now: now))
            let forwarder = Forwarder(session, self, as: .ofNode)
            forwarder.begin(job, commandCount: 0, byteCount: 0)
            recovery = (job, forwarder, session)
        }
        if let recovery { recovery.job.add(inDoubt, recovery.forwarder) }
    }

    /// See `FeatureHost.ask`.
    package func ask(
        _ audience: Audience,
        _ words: [[UInt8]],
        for client: Session,
        then completion: @escaping ([UInt8]) -> Void
    ) {
        lastScatterID -= 1
        let session = Session(id: lastScatterID, worker: executor.index, now: now)
        let forwarder = Forwarder(session, self, as: host.profile(of: client))
        forwarders[session.id] = forwarder
        let job = ScatterJob(audience, Request(words: words).encoded, session, completion)
        forwarder.begin(job, commandCount: 0, byteCount: 0)
    }

    // MARK: Links

    /// Returns the link to a member, and connects it if necessary.
    func link(to member: SlotMap.Member) -> OutgoingLink {
        let link = outgoing[member.id] ?? addLink(to: member.id)
        link.connect(to: member)
        return link
    }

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
    }

    func linkDidOpen() { mustMirrorAgain = true }

    package func handle(_ token: Poller.Token, _ readiness: Poller.Readiness) {
        guard let link = incoming[token] else {
            return links.outgoing.first { $0.token == token }?.handle(readiness) ?? ()
        }
        link.multiplexer.note(readiness)
        link.receive()
    }

    // MARK: Clients

    package func makeForwarder(for session: Session) -> Forwarder {
        let forwarder = Forwarder(session, self)
        session.router = forwarder.router
        forwarders[session.id] = forwarder
        return forwarder
    }

    func remove(_ forwarder: Forwarder) { forwarders[forwarder.session.id] = nil }

    /// Lets a forwarder go on in the next `continueWork`.
    func schedule(_ forwarder: Forwarder) { alerted.append(forwarder) }

    func setTimer(_ timer: Forwarder.Timer) { timers.insert(timer) }
    func removeTimer(at index: Int) { timers.remove(at: index) }

    func takeBatch() -> Batch {
        let batch = spareBatches.popLast() ?? Batch()
        batch.begin(with: topology, at: now)
        batch.plan.isStrict = settings.consistency == .strict
        return batch
    }

    func giveBack(_ batch: Batch) { if spareBatches.count < 256 { spareBatches.append(batch) } }

    // MARK: Turns

    /// Goes on with the jobs that have news, and writes to the links. Called in each turn of the worker.
    package func continueWork() {
        for link in links.outgoing where link.multiplexer?.hasWork == true { link.receive() }
        if exchange(&mustMirrorAgain, with: false) { forwarders.values.forEach { $0.mirrorAgain() } }
        while let timer = timers.first, timer.time <= now { timer.forwarder.timerDidFire() }
        var index = 0
        while index < alerted.count {
            alerted[index].advance()
            index += 1
        }
        alerted.removeAll(keepingCapacity: true)
        for link in links.outgoing { link.flush() }
        for link in links.incoming {
            if link.multiplexer.hasWork { link.receive() }
            link.flush()
        }
    }

    /// Whether `continueWork` can do more without an event.
    package var hasWork: Bool {
        !alerted.isEmpty || mustMirrorAgain || links.outgoing.contains { $0.multiplexer?.hasWork == true }
            || links.incoming.contains { $0.multiplexer.hasWork }
    }

    /// When `continueWork` must be called again, in steady milliseconds.
    package var nextTime: Int64 { timers.first?.time ?? .max }

    /// Called about ten times per second.
    package func tick() {
        coordination.tick()
        for link in links.outgoing { link.tick() }
        for link in links.incoming { link.tick() }
        if links.incoming.contains(where: \.isClosed) { listLinks() }
        var hasSubscribers = false
        for forwarder in forwarders.values where forwarder.keepsMirror() { hasSubscribers = true }
        if hasSubscribers {
            for member in topology.map.members { _ = link(to: member) }
            // A member may have got the user that it lacked.
            if exchange(&mirrorSecond, with: now / 1000) != now / 1000 { mustMirrorAgain = true }
        }
        reply.clear(keeping: 64 << 10)
    }

    package func closeLinks() {
        recovery?.forwarder.close()
        for forwarder in forwarders.values where forwarder.isOfNode { forwarder.close() }
        for link in links.outgoing { link.close(because: "this node stops") }
        for link in links.incoming { link.close() }
        outgoing = [:]
        incoming = [:]
        links = ([], [])
        alerted = []
    }

    // MARK: Statistics

    /// The bytes that are on their way. They are freed in a moment, so they must evict no key.
    package var queuedByteCount: Int {
        links.outgoing.reduce(heldByteCount) { $0 + ($1.multiplexer?.bufferedByteCount ?? 0) }
            + links.incoming.reduce(0) { $0 + $1.multiplexer.bufferedByteCount }
    }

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

extension Dictionary where Key: Comparable {
    /// An order that is the same in each process, so that a seed repeats a simulation.
    var valuesByKey: [Value] { sorted { $0.key < $1.key }.map(\.value) }
}
