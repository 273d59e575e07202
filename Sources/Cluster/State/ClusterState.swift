// The state of the cluster as this node knows it. Events and the time come in, effects go out.
//
// The caller passes all events of one wakeup to `handle`, then calls `settle`, then carries the effects out in their
// order. Only `settle` returns effects, and a save is always the first of them. So nodes.conf is saved before a packet
// is sent that relies on it, and several changes in one wakeup cost one save and one broadcast.
//
// The state consists of the tables of nodes, links and slots, and of components such as `Election`, `Lease` or
// `GossipSelection`. Each component can be tested alone. The extensions of `ClusterState` connect them: the extensions
// apply packets and ticks to the tables, call the components, and add effects.

public struct ClusterState: Sendable {
    public internal(set) var configuration: ClusterConfiguration
    public internal(set) var nodes: NodeTable
    public internal(set) var currentEpoch: UInt64 = 0
    public internal(set) var lastVoteEpoch: UInt64 = 0
    public internal(set) var statistics = ClusterStatistics()

    var random: SeededGenerator
    var links = LinkTable()
    var slots = SlotTable()
    /// The slots that this node has allowed others to take (`ClusterState+AtomicMigration`).
    var grants: [NodeID: SlotSet] = [:]

    var gossip = GossipSelection()
    var auditorReports = AuditorReports()
    var heartbeatLimiter = HeartbeatRateLimiter()
    var removedNodes = RemovedNodes()
    var seedRetries = SeedRetries()
    var seedAnswers = SeedAnswers()
    var identity = Identity()
    var admissions = Admissions()
    var keyReport = KeyReport()
    var linkWarnings = LogLimiter()
    var healthCheck = HealthCheck()
    /// Whether this node's address is from nodes.conf and may be outdated. The first PING or MEET from another node
    /// shows the current one.
    var isOwnAddressOld = false

    var replicationOffset: UInt64 = 0 { didSet { if replicationOffset != oldValue { offsetCount += 1 } } }
    var replication: Replication
    var election = Election()
    var manualFailover: ManualFailover?
    var replicaMigration = ReplicaMigration()

    var openVotes = OpenVotes()
    /// A request for votes that only has to wait, for example for the end of a lease.
    var postponedRequest: VoteRequest?
    /// When this node has started, or has last become a primary.
    var votesSince: Instant
    var renewal = Renewal()
    /// The epoch of the last `Renewal` that this process has won.
    var wonEpoch: UInt64?
    /// A config epoch that this node shares with another primary, and gives up by a `Renewal`.
    var collidingEpoch: UInt64?
    var offers = Offers()
    var imports = SlotImports()
    var survey = ShardSurvey()
    /// The last logged reason why this primary does not serve its slots.
    var obstacle: String?

    var autopilot = Autopilot()
    var sharing = Sharing()

    var lease = Lease()
    var workersRespond = true
    /// Nil unless this primary has restarted, and may have less data than a replica.
    var restartWait: RestartWait?
    /// The replicas that may have the only data of this shard, and have not answered since this primary restarted.
    var lateCopies: [NodeID] = []
    var reentry: Reentry
    var copyStatus = CopyStatus()
    /// The received packets that this node ignores, for tests; nil for none.
    public var droppedPackets: PacketFilter?
    /// Whether such a packet closes its link.
    public var closesLinkOnDrop = false
    var tickCount: UInt64 = 0

    var now: Instant
    /// The change counters for `ViewVersion`.
    var structureCount: UInt64 = 0
    var offsetCount: UInt64 = 0
    var deferred = Deferred()
    /// Whether the last write of nodes.conf still needs an fsync.
    var isSyncDue = false
    private var effects: [ClusterEffect] = []

    /// Work that several events can request, and that `settle` does once.
    struct Deferred: Sendable {
        /// nodes.conf must be saved, and the fsync can wait for the next tick.
        var save = false
        /// nodes.conf must be saved with fsync, because other nodes rely on the change: a vote, an epoch, or this
        /// node's id or role.
        var durableSave = false
        var healthCheck = false
        var election = false
        var handOver = false
        var pongBroadcast = false
        var slotMap = false
        /// The reply to CLUSTER NODES, SLOTS or SHARDS has changed, although no save or new slot map is needed.
        var view = false

        /// Whether the replies to CLUSTER NODES, SLOTS and SHARDS may have changed since the last `settle`.
        var changesViews: Bool { save || durableSave || slotMap || view }
    }

    /// A node that starts for the first time, with a random id.
    public init(configuration: ClusterConfiguration, random: SeededGenerator, at now: Instant) {
        var random = random
        let myself = ClusterNode(
            id: .random(using: &random),
            shard: .random(using: &random),
            flags: [.myself, .primary],
            ip: "",
            busPort: configuration.publicBusPort,
            createdAt: now
        )
        self.init(myself: myself, configuration: configuration, random: random, at: now)
        deferred.durableSave = true
    }

    init(myself: ClusterNode, configuration: ClusterConfiguration, random: SeededGenerator, at now: Instant) {
        (self.configuration, self.random, self.now) = (configuration.bounded(), random, now)
        nodes = NodeTable(myself: myself)
        (votesSince, reentry) = (now, Reentry(run: RunID(using: random)))
        replication = Replication(role: myself.isPrimary ? .primary : .replica(of: nil))
        deferred.healthCheck = true
        deferred.slotMap = true
        applyConfiguration()
    }

    public var myself: ClusterNode { _read { yield nodes[.myself] } }

    /// Whether this node sends packets. If it sends none, the other nodes declare it dead.
    var takesPart: Bool { workersRespond && !playsDead }

    /// Applies an event. `settle` returns its effects.
    public mutating func handle(_ event: ClusterEvent, at now: Instant) {
        self.now = now
        switch event {
        case .tick: tick()
        case .linkConnected(let link, let localIP): linkConnected(link, localIP: localIP)
        case .linkClosed(let link): linkClosed(link)
        case .linkOverflowed(let link): linkOverflowed(link)
        case .linkRefused(let link): refuseLink(link)
        case .linkHasFormerSecret(let link): if links.contains(link) { links[link].hasFormerSecret = true }
        case .secretChanged(let outdated): changeSecret(outdating: outdated)
        case .holdsKeys(let holdsKeys): keyReport.holdsKeys = holdsKeys
        case .received(let bytes, let link): receive(bytes, on: link)
        case .configured(let configuration):
            let wasAnnounced = self.configuration.announcedIP
            if configuration.allNodesVote != self.configuration.allNodesVote { deferred.pongBroadcast = true }
            if self.configuration.replicaWriteQuorum == 0 { copyStatus.lackedQuorumAt = now }
            self.configuration = configuration.bounded()
            applyConfiguration(replacing: wasAnnounced)
        case .workersRespond(let workersRespond): setWorkersRespond(workersRespond)
        case .resolved(let seed, let addresses): resolved(seed, addresses)
        case .replicationOffset(let offset):
            // CLUSTER SLOTS omits replicas whose offset is 0.
            if (offset == 0) != (replicationOffset == 0) { deferred.view = true }
            replicationOffset = offset
            requestVotesIfCaughtUp()
        case .changeOffset(let offset): nodes[.myself].presence.changeOffset = offset
        case .upToDate(let time): noteUpToDate(at: time)
        case .history(let history): replication.history = history
        case .loaded(let history, let offset): noteLoaded(history: history, offset: offset)
        case .writesPaused(let offset): writesPaused(at: offset)
        case .usage(let usage): autopilot.usage = usage
        case .measured(let costs): continueMove(with: costs)
        }
    }

    /// Appends the effects of all events since the last call, in the order in which they must be carried out.
    public mutating func settle(at now: Instant, into effects: inout [ClusterEffect]) {
        self.now = now
        // If another shard has just elected its primary, this one may be next.
        if deferred.election || deferred.slotMap && election.rank.amongShards > 0 { advanceElection() }
        if deferred.slotMap { deferred.handOver = true }
        while deferred.handOver { advanceHandOvers() }
        if deferred.changesViews {
            foundClusterIfNeeded()
            resolveOpenSlots()
        }
        if deferred.healthCheck { updateHealth() }
        if deferred.pongBroadcast { broadcastPong() }
        if deferred.save || deferred.durableSave {
            effects.append(.saveNodesConfiguration(durably: deferred.durableSave))
            isSyncDue = !deferred.durableSave
        }
        if exchange(&sharing.hasChanged, with: false) { effects.append(.adoptSharedTable) }
        let change = changeOfReplication()
        // Replication must stop before clients may write here, or the former primary could overwrite their data. The
        // slot map must be published before other nodes send clients here, and before the keys of lost slots are
        // deleted.
        if change == .startPromotion { effects.append(.startPromotion) }
        if deferred.slotMap { effects.append(.publishSlotMap) }
        if let change, change != .startPromotion { effects.append(change) }
        if deferred.changesViews { structureCount += 1 }
        deferred = Deferred()
        effects += self.effects
        self.effects.removeAll(keepingCapacity: true)
    }

    mutating func add(_ effect: ClusterEffect) { effects.append(effect) }

    mutating func log(_ level: LogLevel, _ text: String) { effects.append(.log(level, text)) }

    private mutating func setWorkersRespond(_ workersRespond: Bool) {
        guard self.workersRespond != workersRespond else { return }
        self.workersRespond = workersRespond
        log(
            .warning,
            workersRespond
                ? "The worker threads respond again: this node sends packets on the cluster bus again"
                : "The worker threads do not respond: this node sends no packets, so that a replica can replace it"
        )
        if takesPart { closeInboundLinks() }
    }

    /// Updates this node's own entry from the configuration.
    private mutating func applyConfiguration(replacing formerAnnouncedIP: String = "") {
        let former = nodes[.myself]
        var myself = former
        if !configuration.announcedIP.isEmpty { myself.ip = configuration.announcedIP }
        myself.port = configuration.publicPort
        myself.tlsPort = configuration.publicTLSPort
        myself.busPort = configuration.publicBusPort
        myself.announcement = configuration.announcement
        myself.flags.formUnion(.capabilities)
        if configuration.hasNoFailover {
            myself.flags.insert(.noFailover)
        } else {
            myself.flags.remove(.noFailover)
        }
        nodes[.myself] = myself
        let hasMoved =
            (former.ip, former.port, former.tlsPort, former.busPort)
            != (myself.ip, myself.port, myself.tlsPort, myself.busPort)
        if configuration.announcedIP.isEmpty, !formerAnnouncedIP.isEmpty { isOwnAddressOld = true }
        if hasMoved || configuration.announcedIP != formerAnnouncedIP { announceAddress() }
        if hasMoved || former.announcement != myself.announcement || former.flags != myself.flags {
            deferred.pongBroadcast = true
        }
        deferred.save = true
        deferred.slotMap = true
        deferred.healthCheck = true
    }

    /// Ends the process if the tables contradict each other. For tests, fuzzers and the simulator.
    public func checkInvariants() {
        nodes.checkInvariants()
        slots.checkInvariants(nodes)
        for index in nodes.indices {
            let node = nodes[index]
            precondition(index == .myself || !node.flags.contains(.myself), "another node has the flag `myself`")
            precondition(!node.isReplica || node.slots.isEmpty, "a replica owns slots")
            if let primary = node.replicaOf {
                precondition(node.isReplica && nodes.contains(primary), "a replica has an unknown primary")
            }
            if let link = node.outbound { precondition(links[link].node == index, "the link belongs to another node") }
            if let link = node.inbound { precondition(links[link].node == index, "the link belongs to another node") }
            let areReportersKnown = node.failureReports.reporters.allSatisfy { nodes.contains($0) }
            precondition(areReportersKnown, "a failure report comes from an unknown node")
        }
        for member in removedNodes.removals.flatMap({ $0.unconfirmed + $0.incapable }) {
            precondition(nodes.contains(member), "a removal lists a node that is not known")
        }
        precondition(myself.isReplica || election.due == nil, "a primary is a candidate in an election")
        precondition(
            manualFailover.map { ($0.replica != nil) == myself.isPrimary } ?? true,
            "the step of a manual failover does not match the role of this node"
        )
        for link in links.links {
            guard let node = link.node else { continue }
            precondition(nodes.contains(node), "a link belongs to an unknown node")
            precondition(nodes[node].outbound == link.id || nodes[node].inbound == link.id, "a node lacks its link")
        }
    }
}
