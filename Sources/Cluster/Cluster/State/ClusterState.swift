// The state of the cluster as this node knows it. Events and the time come in, effects go out.
//
// The caller passes all events of one wakeup to `handle`, then calls `settle`, then carries the effects out in their
// order. So several changes in one wakeup cost one save and one broadcast.
//
// `ClusterCore` has the tables and the outbox. Each protocol owns its state and its rules, and its functions name in
// their parameters what else they read or change. `ClusterState` passes events to the protocols, and makes the changes
// that concern several of them, such as a new role.

public struct ClusterState: Sendable {
    /// The time between two ticks, which the caller must keep.
    package static var tickInterval: Duration { .milliseconds(100) }

    package var core: ClusterCore

    var membership = Membership()
    var seeds = Seeds()
    var secretChange = SecretChange()
    var failureDetector = FailureDetector()
    var lease = Lease()
    var voter = Voter()
    var failover = Failover()
    var handOver = HandOver()
    var replicaMigration = ReplicaMigration()
    var restart = Restart()
    var reentry = Reentry()
    var readiness = Readiness()
    var statusExchange = StatusExchange()
    var gauge = FitnessGauge()
    var fitnessExchange = FitnessExchange()
    var resignation = Resignation()
    var interest = InterestExchange()
    /// The protocols of the floor above. A service is missing here while it runs.
    private var services: [any ClusterService]

    /// The received packets that this node ignores, for tests; nil for none.
    public var droppedPackets: PacketFilter?
    /// Whether such a packet closes its link.
    public var closesLinkOnDrop = false

    /// A node that starts for the first time, with a random id.
    package init(
        configuration: ClusterConfiguration,
        services: [any ClusterService],
        random: SeededGenerator,
        at now: Instant
    ) {
        var random = random
        let myself = ClusterNode(
            id: .random(using: &random),
            shard: .random(using: &random),
            flags: [.myself, .primary],
            ip: "",
            busPort: configuration.publicBusPort,
            createdAt: now
        )
        self.init(myself: myself, configuration: configuration, services: services, random: random, at: now)
        core.schedule(.durableSave)
    }

    init(
        myself: ClusterNode,
        configuration: ClusterConfiguration,
        services: [any ClusterService],
        random: SeededGenerator,
        at now: Instant
    ) {
        core = ClusterCore(myself: myself, configuration: configuration, random: random, at: now)
        self.services = services
        core.schedule([.healthCheck, .slotMap])
        Addresses.applyConfiguration(&core)
    }

    /// Applies an event. `settle` returns its effects.
    public mutating func handle(_ event: ClusterEvent, at now: Instant) {
        core.now = now
        switch event {
        case .tick: tick()
        case .linkConnected(let link, let localIP):
            membership.linkConnected(link, localIP: localIP, secretChange, &core)
        case .linkClosed(let link): core.linkClosed(link)
        case .linkOverflowed(let link): core.linkOverflowed(link)
        case .linkRefused(let link, let hasHungUp):
            if !hasHungUp { secretChange.noteOtherSecret(on: link, core) }
            secretChange.refuseLink(link, hasHungUp: hasHungUp, &core)
        case .linkHasFormerSecret(let link):
            secretChange.noteOtherSecret(on: link, core)
            if core.links.contains(link) { core.links[link].hasFormerSecret = true }
        case .secretChanged(let outdated): secretChange.begin(outdating: outdated, &core)
        case .placement(let report): core.note(report, of: .myself)
        case .holdsKeys(let holdsKeys): core.keyReport.holdsKeys = holdsKeys
        case .received(let bytes, let link): receive(bytes, on: link)
        case .configured(let configuration): configure(configuration)
        case .workersRespond(let workersRespond): setWorkersRespond(workersRespond)
        case .vitalSigns(let signs): gauge.add(signs, at: now)
        case .canSave(let canSave): setCanSave(canSave)
        case .resolved(let seed, let addresses): seeds.resolved(seed, addresses, &core)
        case .replicationOffset(let offset):
            // CLUSTER SLOTS omits replicas whose offset is 0.
            if (offset == 0) != (core.replicationOffset == 0) { core.schedule(.view) }
            core.replicationOffset = offset
            failover.requestVotesIfCaughtUp(&core)
        case .changeOffset(let offset): core.nodes[.myself].presence.changeOffset = offset
        case .upToDate(let time): if core.noteUpToDate(at: time) { failover.requestVotesIfCaughtUp(&core) }
        case .history(let history): core.replication.history = history
        case .loaded(let history, let offset): restart.noteLoaded(history: history, offset: offset, &core)
        case .writesPaused(let offset):
            failover.writesPaused(at: offset, &handOver, &core)
            resignation.writesPaused(at: offset)
        }
    }

    /// Appends the effects of all events since the last call, in the order in which they must be carried out.
    public mutating func settle(at now: Instant, into effects: inout [ClusterEffect]) {
        core.now = now
        if core.outbox.isDue(.newVoters) {
            failover.withdrawCandidacy(&core)
            if core.standing.isRenewing { handOver.giveUpRenewal(&core) }
        }
        // If another shard has just elected its primary, this one may be next.
        if core.outbox.isDue(.election) || core.outbox.isDue(.slotMap) && failover.awaitsOtherShards {
            failover.advanceElection(&lease, handOver.offers, &core)
        }
        if core.outbox.isDue(.lease) { lease.renewAtOnce(&core) }
        if core.outbox.isDue(.slotMap) { core.schedule(.handOver) }
        while core.outbox.isDue(.handOver) { handOver.advance(&lease, &core) }
        if core.outbox.isDue(.viewChanges) {
            Recognition.foundClusterIfNeeded(&core)
            OpenSlotTracking.resolve(&core)
        }
        if core.outbox.isDue(.healthCheck) {
            lease.updateHealth(&core)
            if core.health == .ok, core.myself.isVotingPrimary { restart.noteService(&core) }
        }
        if core.outbox.isDue(.pongBroadcast) { core.broadcastPong() }
        assert(isStandingCurrent, "a protocol has changed without publishing it")
        assert(core.myself.replicaOf.map { core.myself.isReplica && core.nodes.contains($0) } ?? true)
        let change = core.changeOfReplication()
        core.outbox.drain(changingReplication: change, into: &effects)
    }

    /// Ends the process if the tables contradict each other. For tests, fuzzers and the simulator.
    public func checkInvariants() {
        core.checkInvariants()
        failover.checkInvariants(core)
        precondition(isStandingCurrent, "a protocol has changed without publishing it")
    }

    /// The periodic work.
    private mutating func tick() {
        core.tickCount += 1
        core.outbox.syncIfDue()
        restart.tick(&handOver, &core)
        core.outbox.heartbeatLimiter.fill(rate: core.configuration.heartbeatBytesPerSecond, at: core.now)
        membership.maintainLinks(&core)
        // Gossip comes with PONGs, so a new node that the autopilot waits for sends more PINGs.
        if core.tickCount % 10 == 0
            || core.configuration.autopilot.isOn && (core.awaitsFormation || core.tickCount < 30)
        {
            failureDetector.pingLongestSilent(&core)
        }
        failureDetector.watchForSilence(&core)
        failureDetector.reportToAuditors(&core)
        RollExchange.tick(&lease, &core)
        lease.renew(&core)
        Removals.tick(&core)
        seeds.tick(&core)
        Recognition.announceKeys(&core)
        Recollections.tick(&core)
        reentry.tick(&core)
        Successors.tick(reentry, &core)
        readiness.tick(restart, reentry, &core)
        failover.advanceManualFailover(&core)
        tendFitness()
        followSuccessor()
        handOver.tick(&core)
        voter.tick(&failover, &handOver, &core)
        handOver.repeatQuestions(&core)
        forEachService { $0.tick(&$1) }
        if core.myself.isReplica {
            leaveReplicaChain()
            Successors.coverFormerWitnesses(&core)
            failover.advanceElection(&lease, handOver.offers, &core)
            migrateToOrphanedPrimary()
        }
        if core.health == .fail { core.schedule(.healthCheck) }
    }

    private mutating func configure(_ new: ClusterConfiguration) {
        let formerIP = core.configuration.announcedIP
        if new.allNodesVote != core.configuration.allNodesVote { core.schedule(.pongBroadcast) }
        if new.cacheDatabases != core.configuration.cacheDatabases { core.schedule([.slotMap, .pongBroadcast]) }
        if core.configuration.replicaWriteQuorum == 0 { failover.noteLackOfQuorum(at: core.now) }
        if new.announcedIP.isEmpty, !formerIP.isEmpty { membership.distrustOwnAddress() }
        let former = (node: core.nodeTimeout, lease: core.leaseTimeout)
        core.configuration = new.bounded()
        if core.nodeTimeout != former.node { lease.nodeTimeoutDidChange(formerLeaseTimeout: former.lease, &core) }
        Addresses.applyConfiguration(replacing: formerIP, &core)
    }

    private mutating func setWorkersRespond(_ workersRespond: Bool) {
        guard core.standing.workersRespond != workersRespond else { return }
        core.standing.workersRespond = workersRespond
        core.log(
            .warning,
            workersRespond
                ? "The worker threads respond again: this node sends packets on the cluster bus again"
                : "The worker threads do not respond: this node sends no packets, so that a replica can replace it"
        )
        if core.takesPart { core.closeInboundLinks() }
    }

    private var isStandingCurrent: Bool {
        var current = core.standing
        lease.publish(to: &current)
        failover.publish(to: &current)
        handOver.publish(to: &current)
        restart.publish(to: &current)
        reentry.publish(to: &current)
        resignation.publish(to: &current)
        return current == core.standing
    }

    // MARK: Services

    package func service<Service: ClusterService>(_ type: Service.Type) -> Service { find(type).service }

    /// Lets a service change itself and this state.
    package mutating func withService<Service: ClusterService, Result, Failure>(
        _ type: Service.Type,
        _ body: (inout Service, inout ClusterState) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        var (position, service) = find(type)
        services.remove(at: position)
        defer { services.insert(service, at: position) }
        return try body(&service, &self)
    }

    mutating func forEachService(_ body: (inout any ClusterService, inout ClusterState) -> Void) {
        for position in services.indices {
            var service = services.remove(at: position)
            body(&service, &self)
            services.insert(service, at: position)
        }
    }

    private func find<Service: ClusterService>(_ type: Service.Type) -> (position: Int, service: Service) {
        for position in services.indices {
            if let service = services[position] as? Service { return (position, service) }
        }
        preconditionFailure("the service is missing, or is running")
    }
}
