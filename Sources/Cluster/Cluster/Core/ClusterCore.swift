// The tables that all protocols read and change, and the outbox in which they leave their effects.
//
// The core calls no protocol. Its functions keep the tables consistent, answer questions about them, and send packets.

package struct ClusterCore: Sendable {
    package internal(set) var configuration: ClusterConfiguration
    package var random: SeededGenerator
    /// The time of the event that is being handled.
    package var now: Instant
    package internal(set) var tickCount: UInt64 = 0

    // MARK: The cluster

    package var nodes: NodeTable
    package var links = LinkTable()
    package internal(set) var slots = SlotTable()
    package var epochs: Epochs
    var openVotes = OpenVotes()
    var removedNodes = RemovedNodes()
    var survey = ShardSurvey()

    // MARK: This node

    package var standing: Standing
    var identity = Identity()
    var timeouts = TimeoutRecord()
    var healthCheck = HealthCheck()
    var replication: ReplicationState
    package internal(set) var replicationOffset: UInt64 = 0 {
        didSet { if replicationOffset != oldValue { outbox.noteNewOffset() } }
    }
    var keyReport = KeyReport()
    var journal = SlotJournal()
    package var autopilotRecord = AutopilotRecord()

    var outbox = Outbox()

    init(myself: ClusterNode, configuration: ClusterConfiguration, random: SeededGenerator, at now: Instant) {
        (self.configuration, self.random, self.now) = (configuration.bounded(), random, now)
        nodes = NodeTable(myself: myself)
        epochs = Epochs(votesSince: now)
        standing = Standing(run: RunID(using: random))
        replication = ReplicationState(role: myself.isPrimary ? .primary : .replica(of: nil))
    }

    package var myself: ClusterNode { _read { yield nodes[.myself] } }
    package var nodeTimeout: Duration { configuration.nodeTimeout }
    /// The cluster state that CLUSTER INFO shows.
    package var health: ClusterHealth { healthCheck.health }
    /// Whether the lease lets this node serve clients.
    var holdsLease: Bool { hasLease(at: now) }

    private func hasLease(at time: Instant) -> Bool { standing.leaseEnd.map { time < $0 } ?? true }

    /// Whether this node would run a client's command on one of its own slots.
    func servesClients(at now: Instant) -> Bool {
        myself.isVotingPrimary && health == .ok && hasLease(at: now)
    }

    /// Whether this node waits to be replaced by a replica. Meanwhile, replicas must not synchronize from this node.
    var isYielding: Bool { standing.isYielding }
    /// Whether this node sends packets. If it sends none, the other nodes declare it dead.
    package var takesPart: Bool { standing.workersRespond && !playsDead && !standing.hasResigned }
    /// Whether this node sends no packets so that it is declared dead, because some members do not know offers.
    private var playsDead: Bool { standing.needsReplica && !decidesByMajority }

    /// Ends the process if the tables contradict each other.
    func checkInvariants() {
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
        for link in links.links {
            guard let node = link.node else { continue }
            precondition(nodes.contains(node), "a link belongs to an unknown node")
            precondition(nodes[node].outbound == link.id || nodes[node].inbound == link.id, "a node lacks its link")
        }
    }

    // MARK: Effects

    package mutating func schedule(_ work: DeferredWork) { outbox.schedule(work) }

    package mutating func add(_ effect: ClusterEffect) { outbox.append(effect) }

    package mutating func log(_ level: LogLevel, _ text: String) { outbox.append(.log(level, text)) }

    /// Tells the operator in the log and in CLUSTER EVENTS.
    package mutating func announce(_ text: String, about node: NodeIndex = .myself, as level: LogLevel = .warning) {
        log(level, text)
        add(.record(Incident(.note, node: nodes[node].id, text: text)))
    }

    mutating func record(
        _ kind: Incident.Kind,
        _ node: NodeIndex,
        _ other: NodeIndex? = nil,
        slots: SlotSet = SlotSet()
    ) {
        add(.record(Incident(kind, node: nodes[node].id, other: other.map { nodes[$0].id }, slots: slots)))
    }

    /// Records an incident with the address of `peer`, whose id is not known yet or not any more.
    mutating func record(_ kind: Incident.Kind, _ node: NodeIndex, _ other: NodeIndex? = nil, at peer: NodeIndex) {
        add(
            .record(Incident(kind, node: nodes[node].id, other: other.map { nodes[$0].id }, address: address(of: peer)))
        )
    }
}
