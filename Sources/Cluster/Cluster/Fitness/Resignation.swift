// A sick primary gives its role away by falling silent (docs/internals/sick-nodes.md).
//
// An offer would have to be saved first, which a full or hung disk cannot do. Silence needs no disk and no new rule: the
// lease ends, the members declare the primary dead, and the ordinary election follows.

struct Resignation: Sendable {
    private enum Phase: Sendable {
        /// The other sick primaries learn of the plan, and without a write quorum the replicas get the last changes.
        case preparing(since: Instant, pausedOffset: UInt64?)
        case silent(until: Instant)
    }

    /// The autopilot allows a shard one resignation in this time.
    private static let interval = Duration.seconds(600)
    private static let leastPreparation = Duration.milliseconds(200)

    private var phase: Phase?
    private var pausesWrites = false
    /// The last resignation in this shard.
    private var last: (shard: ShardID, time: Instant)?
    private var nextAttempt = Instant(milliseconds: .min)
    /// The end of a CLUSTER FAILOVER that this node could not answer with an offer.
    private var requestedUntil: Instant?
    /// Why this sick primary keeps its role.
    private var obstacle: String?

    var isActive: Bool { phase != nil }
    var isPreparing: Bool { if case .preparing = phase { true } else { false } }

    func publish(to standing: inout Standing) {
        standing.hasResigned = if case .silent = phase { true } else { false }
    }

    mutating func request(_ core: ClusterCore) { requestedUntil = core.now + core.configuration.manualFailoverTimeout }

    mutating func writesPaused(at offset: UInt64) {
        if case .preparing(let since, nil) = phase { phase = .preparing(since: since, pausedOffset: offset) }
    }

    /// A member has sent its last message before the silence.
    mutating func noteResignation(of member: NodeIndex, _ fitness: Fitness, _ core: inout ClusterCore) {
        if core.nodes[member].shard == core.myself.shard { last = (core.myself.shard, core.now) }
        core.announce("Node \(core.address(of: member)) resigns, because \(fitness.symptom).", about: member)
    }

    /// Called at every tick.
    ///
    /// - Parameter isBusy: whether a hand-over or a restart has not ended.
    mutating func tick(needsRelief: Bool, isBusy: Bool, _ core: inout ClusterCore) {
        guard core.myself.isVotingPrimary else { return end(&core) }
        switch phase {
        case nil:
            if !core.standing.fitness.isSick { obstacle = nil }
            guard requestedUntil.isAfter(core.now) || needsRelief && isWanted(core), core.now >= nextAttempt, !isBusy,
                hasNoObstacle(&core)
            else { return }
            phase = .preparing(since: core.now, pausedOffset: nil)
            pausesWrites = core.configuration.replicaWriteQuorum == 0
            if pausesWrites { core.add(.pauseWrites(until: HandOver.endlessPause(core))) }
        case .preparing(let since, let offset):
            guard !isBusy, hasNoObstacle(&core), core.now - since < core.nodeTimeout * 2 else {
                // Two primaries that have made way for each other must not try again together.
                let delay = Int64.random(in: 200...1500, using: &core.random) * (pausesWrites ? 10 : 1)
                nextAttempt = core.now + .milliseconds(delay)
                return end(&core)
            }
            guard !pausesWrites || haveCandidatesAllChanges(upTo: offset, &core),
                core.now - since >= Self.leastPreparation
            else { return }
            fallSilent(&core)
        case .silent(let deadline):
            guard core.now >= deadline else { return }
            core.announce("No replica has replaced this node, which goes on as the primary.")
            end(&core)
        }
    }

    /// This node has got another role, or keeps its own.
    mutating func end(_ core: inout ClusterCore) {
        guard phase.take() != nil else { return }
        let wasSilent = core.standing.hasResigned
        publish(to: &core.standing)
        if exchange(&pausesWrites, with: false) { core.add(.resumeWrites) }
        if wasSilent, core.takesPart { core.closeInboundLinks() }
    }

    private mutating func fallSilent(_ core: inout ClusterCore) {
        assert(core.configuration.hasLeases, "without a lease, a silent primary would go on serving")
        let fitness = core.standing.fitness
        core.announce("This node resigns, because \(fitness.symptom). A replica will replace it.")
        FitnessExchange.broadcast(fitness.union(.resigns), &core)
        let longestTimeout = max(core.nodeTimeout, core.timeoutRecord.longest ?? .zero)
        phase = .silent(until: core.now + longestTimeout + core.configuration.electionTimeout)
        (last, requestedUntil) = ((core.myself.shard, core.now), nil)
        publish(to: &core.standing)
    }

    // MARK: The rules

    private func isWanted(_ core: ClusterCore) -> Bool {
        let autopilot = core.configuration.autopilot
        return autopilot.isOn && autopilot.replacesSickPrimaries && !autopilot.waitsForRecovery
            && core.configuration.isBusAuthenticated && !core.autopilotRecord.pause.isPaused
    }

    /// Also tells the operator of a new obstacle.
    private mutating func hasNoObstacle(_ core: inout ClusterCore) -> Bool {
        guard let found = findObstacle(core) else { return true }
        if exchange(&obstacle, with: found) != found {
            core.announce("This node stays the primary although it is sick, because \(found).")
        }
        return false
    }

    private func findObstacle(_ core: ClusterCore) -> String? {
        guard core.configuration.hasLeases, core.decidesByMajority else {
            return "a resignation needs leases, and members that are all Apus"
        }
        if let last, last.shard == core.myself.shard, core.now - last.time < Self.interval,
            !requestedUntil.isAfter(core.now)
        {
            return "a primary of its shard has resigned during the last ten minutes"
        }
        let copies = Self.candidates(core).filter { core.nodes[$0].presence.status.contains(.isInStep) }
        guard copies.contains(where: { core.nodes[$0].reported.fitness == [] }) else { return "no replica is fit" }
        let responsive = copies.count { !core.nodes[$0].isStalling }
        guard responsive > core.configuration.replicaWriteQuorum else {
            return "its successor would lack the write quorum"
        }
        let voterCount = core.nodes.indices.count { index in
            let fitness = core.nodes[index].reported.fitness ?? []
            return index != .myself && core.nodes.isVoter(index) && Self.answers(index, core)
                && fitness.isDisjoint(with: [.cannotSave, .mayResign, .resigns])
        }
        return voterCount >= core.nodes.quorum ? nil : "too few other voters could elect a successor"
    }

    /// The replicas that may win the election.
    private static func candidates(_ core: ClusterCore) -> [NodeIndex] {
        core.witnesses(of: .myself).filter { answers($0, core) && !core.nodes[$0].flags.contains(.noFailover) }
    }

    private static func answers(_ index: NodeIndex, _ core: ClusterCore) -> Bool {
        let node = core.nodes[index]
        return node.flags.isDisjoint(with: [.failed, .suspected]) && !node.yields
            && node.outbound.map { core.links[$0].isConnected } == true
    }

    /// Without a write quorum, the election does not check that its winner has all acknowledged writes.
    private func haveCandidatesAllChanges(upTo offset: UInt64?, _ core: inout ClusterCore) -> Bool {
        guard let offset else { return false }
        let behind = Self.candidates(core).filter {
            core.nodes[$0].replicationOffset < offset && core.nodes[$0].canSave
        }
        for replica in behind { core.ping(replica) }
        return behind.isEmpty
    }
}
