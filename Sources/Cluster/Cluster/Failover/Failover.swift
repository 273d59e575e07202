// A replica whose primary is dead asks for votes, and replaces the primary when a majority has voted for it.
//
// A node that refuses its vote does not answer. A candidate without a majority gives up after `electionTimeout` and
// tries again after `electionRetryTime`. A candidate may wait before it asks, so that the replica with the most data
// asks first. No epoch has two winners even without this delay.

struct Failover: Sendable {
    private var election = Election()
    private var candidacy = Candidacy()
    var eligibility = Eligibility()
    private(set) var manualFailover: ManualFailover?
    /// The last change of the configuration before which there was no write quorum.
    private var lackedQuorumAt: Instant?
    /// Set by an election beyond the write quorum: the acknowledged writes after this time may be lost.
    var possibleLoss: (after: Instant, noticedAt: Instant)?

    /// The epoch in which this replica has asked for votes.
    var electionEpoch: UInt64? { election.epoch }
    /// Why this replica does not replace its dead primary.
    func electionObstacle(_ core: ClusterCore) -> String? {
        // Without a majority, a silent primary is never declared dead, so no election begins.
        let isOrphan = core.myself.replicaOf.map { core.nodes[$0].isSuspected || core.nodes[$0].isFailed } ?? false
        return (isOrphan ? Lease.lackOfMajority(core) : nil) ?? election.obstacle?.text
    }
    /// Whether the elections of other shards go first.
    var awaitsOtherShards: Bool { election.rank.amongShards > 0 }

    func publish(to standing: inout Standing) {
        standing.isInPlannedFailover = manualFailover != nil
        standing.pausedOffset = manualFailover?.pausedOffset
        standing.electionStart = election.epoch == nil ? nil : election.due
    }

    func checkInvariants(_ core: ClusterCore) {
        precondition(core.myself.isReplica || election.due == nil, "a primary is a candidate in an election")
        precondition(
            manualFailover.map { ($0.replica != nil) == core.myself.isPrimary } ?? true,
            "the step of a manual failover does not match the role of this node"
        )
    }

    mutating func noteLackOfQuorum(at time: Instant) { lackedQuorumAt = time }

    mutating func remove(_ member: NodeIndex) {
        candidacy.remove(member)
        eligibility.remove(member)
    }

    mutating func reset() { (lackedQuorumAt, possibleLoss) = (nil, nil) }

    /// Ends the manual failover and the election.
    mutating func cancel(_ core: inout ClusterCore) {
        endManualFailover(&core)
        endElection(&core)
    }

    // MARK: Elections

    /// Takes the next step of an election, if this node needs one. Called at every tick of a replica, and after
    /// changes.
    mutating func advanceElection(_ lease: inout Lease, _ offers: Offers, _ core: inout ClusterCore) {
        core.outbox.noteDone(.election)
        guard let primary = core.myself.replicaOf else { return }
        abandonElectionIfOutdated(against: primary, &core)
        guard mayReplace(primary, &core) else { return }
        if election.isOver(at: core.now, core.configuration) { scheduleElection(against: primary, &core) }
        if election.epoch == nil, !election.isForced {
            // Compute the rank again, because the other replicas may have sent new offsets.
            let rank = Candidacy.rank(against: primary, core)
            let former = election.rank.amongReplicas
            election.adjust(to: rank, at: core.now, core.configuration)
            if rank.amongReplicas != former {
                core.log(.notice, "This node has rank \(rank.amongReplicas) in the election now")
            }
        }
        switch election.nextStep(quorum: votesNeededFromOthers(offers, core), at: core.now, core.configuration) {
        case .wait: break
        case .requestVotes: requestVotes(against: primary, &core)
        case .win(let epoch):
            guard confirmVictory(over: primary, offers, &core) else { return }
            core.log(.notice, "This node has won the election and is a primary with epoch \(epoch)")
            if election.hasMajority, eligibility.exceedsQuorum(replacing: primary, core) { notePossibleLoss(&core) }
            core.nodes[.myself].configEpoch = max(core.myself.configEpoch, epoch)
            if core.isVoter { core.epochs.lastVote = max(core.epochs.lastVote, epoch) }
            takeOver(from: primary, with: election.basis?.terms.transfers ?? [], &lease, &core)
        }
    }

    func startOfPossibleLoss(at now: Instant) -> Instant? {
        possibleLoss.flatMap { now - $0.noticedAt < .seconds(86_400) ? $0.after : nil }
    }

    mutating func notePossibleLoss(_ core: inout ClusterCore) {
        // A primary names the offset of its last tick, and a restarted replica knows only the time of its files.
        let start = (core.replication.completeAt ?? core.replication.upToDateAt).map { $0 - .seconds(1) }
        possibleLoss = (min(start ?? Instant(milliseconds: 0), startOfPossibleLoss(at: core.now) ?? core.now), core.now)
        let writes = start.map { "Writes after the Unix time \($0.milliseconds / 1000)" } ?? "Writes of an unknown time"
        core.announce("More nodes of this shard have failed than replica-write-quorum covers. \(writes) may be lost.")
    }

    private func votesNeededFromOthers(_ offers: Offers, _ core: ClusterCore) -> Int {
        core.nodes.quorum - (hasOwnVote(offers, core) ? 1 : 0)
    }

    /// Whether this node may act on the votes for an election with terms. Only now the primary has no lease for sure,
    /// so the other replicas are asked for their positions again.
    private mutating func confirmVictory(over primary: NodeIndex, _ offers: Offers, _ core: inout ClusterCore) -> Bool {
        guard election.basis != nil else { return true }
        guard candidacy.countedVoters(election.voters, core).count >= votesNeededFromOthers(offers, core) else {
            return false
        }
        guard !isElectionManual, !election.hasMajority else { return true }
        election.hasMajority = true
        core.survey.begin()
        return eligibility.hasAllAcknowledgedWrites(of: primary, &core)
    }

    /// Begins again if the primary's claim or the transfers to this shard have changed since the request. The votes
    /// were given for the former ones.
    private mutating func abandonElectionIfOutdated(against primary: NodeIndex, _ core: inout ClusterCore) {
        if let offered = manualFailover?.offerEpoch, offered < core.nodes[primary].configEpoch, core.decidesByMajority {
            core.log(.warning, "The primary has cancelled the manual failover")
            endManualFailover(&core)
        }
        guard let (terms, claim) = election.basis,
            claim != Candidacy.claim(of: primary, core)
                || (terms.transfers, terms.declined) != Candidacy.inheritedTransfers(core)
        else { return }
        core.log(.notice, "The slots of the election in epoch \(terms.epoch) have changed")
        endElection(&core)
    }

    private mutating func mayReplace(_ primary: NodeIndex, _ core: inout ClusterCore) -> Bool {
        guard core.takesPart else { return false }
        if isElectionManual { return core.standing.canSave }
        let hasSlots = !core.nodes[primary].slots.isEmpty || !Candidacy.inheritedTransfers(core).kept.isEmpty
        guard core.nodes[primary].isFailed || core.nodes[primary].yields, hasSlots else {
            election.obstacle = nil
            core.survey.end()
            return false
        }
        guard !Candidacy.awaitsOtherCandidate(core), core.standing.canSave || core.hasFailingNodesFile else {
            return false
        }
        let obstacle = core.standing.canSave ? obstacle(toReplacing: primary, &core) : .cannotSave
        // The answers to a new survey usually come within a moment.
        guard obstacle != .missingChanges || !core.survey.isNew(at: core.now) else { return false }
        if let obstacle, obstacle != election.obstacle { core.log(.warning, obstacle.text) }
        election.obstacle = obstacle
        return obstacle == nil
    }

    private func obstacle(toReplacing primary: NodeIndex, _ core: inout ClusterCore) -> Election.Obstacle? {
        guard core.decidesByMajority else {
            let upToDateAt = core.distrustsOffset ? nil : core.replication.upToDateAt
            if let obstacle = Election.Obstacle(dataOf: upToDateAt, at: core.now, core.configuration) {
                return obstacle
            }
            return eligibility.hasAllConfirmedChanges(of: primary, &core) ? nil : .missingChanges
        }
        if let obstacle = obstacleOfData(toReplacing: primary, core) { return obstacle }
        return eligibility.hasAllAcknowledgedWrites(of: primary, &core) ? nil : .missingChanges
    }

    /// Nil if the settings and the age of the data allow an election by a majority.
    func obstacleOfData(toReplacing primary: NodeIndex, _ core: ClusterCore) -> Election.Obstacle? {
        // Old data are better than those of a primary that has lost them.
        let isLastCopy = core.nodes[primary].yields || core.nodes[primary].isReplaced && core.holdsKeys
        // With a write quorum, the positions tell whether a write is missing, and the age of the data does not.
        let quorumStart = (lackedQuorumAt ?? Instant(milliseconds: 0)) - core.configuration.replicaPingPeriod
        let isTimeless = core.configuration.replicaWriteQuorum > 0 && core.replication.upToDateAt.isAfter(quorumStart)
        let upToDateAt = isLastCopy && core.hasData || isTimeless ? core.now : core.replication.upToDateAt
        return Election.Obstacle(dataOf: upToDateAt, at: core.now, core.configuration)
    }

    private mutating func scheduleElection(against primary: NodeIndex, _ core: inout ClusterCore) {
        let rank = isElectionManual ? ElectionRank() : Candidacy.rank(against: primary, core)
        if isElectionManual || Candidacy.isUndisputed(rank, against: primary, core) {
            election = Election(due: core.now, rank: rank, isForced: true)
        } else {
            let step = core.configuration.electionStep
            let jitter = Duration.milliseconds(Int64.random(in: 0..<step.wholeMilliseconds, using: &core.random))
            let delayWithoutData = core.replicationOffset == 0 ? Duration.milliseconds(500) : .zero
            let due = core.now + step + jitter + delayWithoutData + rank.delay(core.configuration)
            election = Election(due: due, rank: rank, isForced: false)
        }
        publish(to: &core.standing)
        let delay = election.due.map { ($0 - core.now).wholeMilliseconds } ?? 0
        core.log(
            .notice,
            "This node asks for votes in \(delay) ms (rank \(rank.amongReplicas), offset \(core.replicationOffset))"
        )
        // Send this node's offset to the other replicas, which need it to compute their ranks.
        for replica in core.nodes.replicas(of: primary) where replica != .myself {
            if let link = core.nodes[replica].outbound { core.sendHeartbeat(.pong, on: link) }
        }
    }

    private mutating func requestVotes(against primary: NodeIndex, _ core: inout ClusterCore) {
        let reason: ElectionTerms.Reason =
            isElectionManual
            ? (manualFailover?.offerEpoch == nil ? .force : .offer) : core.nodes[primary].yields ? .lostData : .failure
        guard let terms = Candidacy.terms(for: reason, core) else { return }
        core.epochs.current += 1
        election.noteRequest(in: core.epochs.current, at: core.now)
        publish(to: &core.standing)
        // Sync the epoch, so that this node does not reuse it after a crash: voters vote only once per epoch.
        core.schedule(.durableSave)
        core.log(
            .notice,
            "This node asks for votes in epoch \(core.epochs.current) and needs "
                + "\(core.nodes.quorum) of \(core.nodes.voterCount)"
        )
        core.record(.election, .myself, primary)
        let traits: MessageTraits = election.isForced || reason == .lostData ? .forceAck : []
        guard core.decidesByMajority else { return core.broadcast(.authRequest, traits) }
        election.noteTerms(terms, replacing: Candidacy.claim(of: primary, core))
        Candidacy.requestVotes(on: terms, traits, &core)
    }

    /// Counts a vote for this node (AUTH_ACK).
    mutating func receiveVote(from voter: NodeIndex, _ header: BusHeader, _ core: inout ClusterCore) {
        candidacy.noteVote(of: voter, header)
        guard core.myself.isReplica, core.nodes.isVoter(voter),
            election.addVote(of: core.nodes[voter].id, in: header.currentEpoch)
        else { return }
        // A vote proves that the voter has heard from this node. So the new primary has a lease at once.
        if let requestedAt = election.requestedAt { core.noteContact(with: voter, at: requestedAt) }
        core.schedule(.election)
    }

    /// Ends this node's election if `epoch`, the new config epoch of another primary, is at least the epoch of the
    /// election. The next election may begin at once.
    mutating func abandonElection(overtakenBy epoch: UInt64, _ core: inout ClusterCore) {
        guard let own = election.epoch, own <= epoch else { return }
        core.log(.notice, "The election in epoch \(own) was overtaken by epoch \(epoch)")
        endElection(&core)
        core.schedule(.election)
    }

    /// Whether this replica may count itself in its election. The rules are those for any other candidate.
    private func hasOwnVote(_ offers: Offers, _ core: ClusterCore) -> Bool {
        guard core.isVoter, let epoch = election.epoch, core.epochs.lastVote < epoch,
            core.healthCheck.hasListenedSinceStart(at: core.now)
        else { return false }
        guard let (terms, claim) = election.basis else { return true }
        return !VoteRules.hasPromisedLease(against: .myself, terms, core)
            && VoteRules.conflict(with: terms, of: .myself, claiming: claim.slots, in: claim.configEpoch, offers, core)
                == nil
    }

    /// Ends an election in which this node has asked for votes, and tells the voters.
    mutating func withdrawCandidacy(_ core: inout ClusterCore) {
        guard election.epoch != nil else { return }
        endElection(&core)
        core.schedule(.pongBroadcast)
    }

    mutating func endElection(_ core: inout ClusterCore) {
        election = Election()
        publish(to: &core.standing)
    }

    /// Replaces this node's primary and takes all its slots, and those of `transfers`.
    private mutating func takeOver(
        from primary: NodeIndex,
        with transfers: [SlotTransfer] = [],
        _ lease: inout Lease,
        _ core: inout ClusterCore
    ) {
        cancel(&core)
        let inherited = core.inheritance(of: primary)
        core.replication.noteLoss(of: core.nodes[primary].slots.subtracting(inherited))
        core.becomePrimary(.myself)
        core.record(.promoted, .myself, primary)
        core.setOwner(of: core.nodes[primary].slots.intersection(inherited), to: .myself)
        core.setOwner(of: core.nodes[primary].slots, to: nil)
        Candidacy.take(transfers, &core)
        OpenSlotTracking.inherit(&core)
        core.epochs.votesSince = core.now
        core.survey.end()
        for index in core.nodes.indices { core.nodes[index].leaseTimes.knowsRivalSince = nil }
        // The former primary may have failed before it could delete the keys of the slots that it has lost.
        let orphaned = core.replication.takeLostSlots().subtracting(core.myself.slots)
        if !orphaned.isEmpty { core.add(.dropKeys(of: orphaned)) }
        lease.renew(&core)
        core.schedule([.durableSave, .pongBroadcast])
    }

    // MARK: CLUSTER FAILOVER

    /// CLUSTER FAILOVER: makes this node, a replica, replace its primary.
    mutating func start(_ mode: FailoverMode, _ lease: inout Lease, _ core: inout ClusterCore) throws(ClusterError) {
        guard core.myself.isReplica else { throw .failoverOnPrimary }
        guard let primary = core.myself.replicaOf else { throw .primaryUnknown }
        let isReachable =
            !core.nodes[primary].isFailed && core.nodes[primary].outbound.map { core.links[$0].isConnected } ?? false
        guard isReachable || mode != .agreed else { throw .primaryDown }
        guard !core.hasFailingNodesFile else { throw .cannotSave }

        cancel(&core)
        switch mode {
        case .takeOver:
            core.log(.notice, "An administrator makes this node replace node \(core.nodes[primary].id) without a vote")
            _ = core.bumpEpochWithoutConsensus()
            takeOver(from: primary, &lease, &core)
            RollExchange.overrule(includesSilent: true, &lease, &core)
        case .force:
            core.log(
                .notice,
                "An administrator makes this node ask for votes to replace node \(core.nodes[primary].id)"
            )
            beginManualFailover(.requestingVotes, &core)
            core.schedule(.election)
        case .agreed: startAgreedFailover(from: primary, startedBy: "An administrator", &core)
        }
    }

    mutating func startAgreedFailover(from primary: NodeIndex, startedBy actor: String, _ core: inout ClusterCore) {
        core.log(.notice, "\(actor) starts a failover: node \(core.nodes[primary].id) is asked to pause its writers")
        endElection(&core)
        beginManualFailover(.awaitingOffset, &core)
        if let link = core.nodes[primary].outbound { core.send(.manualFailoverStart, on: link) }
    }

    /// Whether CLUSTER FAILOVER has started the election. Such an election needs neither a dead primary nor a delay.
    private var isElectionManual: Bool { manualFailover?.step == .requestingVotes }

    private mutating func beginManualFailover(_ step: ManualFailover.Step, _ core: inout ClusterCore) {
        manualFailover = ManualFailover(step: step, end: core.now + core.configuration.manualFailoverTimeout)
        publish(to: &core.standing)
    }

    // MARK: On the primary

    /// Pauses client writes, because a replica of this node has requested a failover (MFSTART).
    mutating func receiveManualFailoverStart(from replica: NodeIndex, _ core: inout ClusterCore) {
        guard core.myself.isPrimary, !core.isYielding, core.nodes[replica].replicaOf == .myself else { return }
        core.log(.notice, "Replica \(core.nodes[replica].id) asks for a failover: pausing the writers")
        endManualFailover(&core)
        beginManualFailover(.pausing(for: replica), &core)
        core.add(
            .pauseWrites(
                until: core.decidesByMajority
                    ? HandOver.endlessPause(core) : core.now + core.configuration.manualFailoverTimeout * 2
            )
        )
    }

    /// Records that client writes are paused, and tells the replica. From now on, packet headers have the flag `paused`
    /// and this offset, which includes the last writes.
    mutating func writesPaused(at offset: UInt64, _ handOver: inout HandOver, _ core: inout ClusterCore) {
        guard manualFailover?.notePause(at: offset) == true else { return }
        publish(to: &core.standing)
        core.replicationOffset = offset
        if core.decidesByMajority, core.myself.isVotingPrimary { handOver.offerRole(&core) }
        pingWaitingReplica(&core)
    }

    private func pingWaitingReplica(_ core: inout ClusterCore) {
        guard manualFailover?.pausedOffset != nil, let replica = manualFailover?.replica,
            let link = core.nodes[replica].outbound
        else { return }
        core.sendHeartbeat(.ping, on: link)
    }

    // MARK: On the replica

    /// Records the replication offset that the paused primary has sent in `header`.
    mutating func primaryPaused(_ header: BusHeader, _ core: inout ClusterCore) {
        // A late packet may belong to an earlier offer, which the primary has cancelled with a new epoch.
        let isLate =
            core.decidesByMajority
            && core.myself.replicaOf.map { core.nodes[$0].configEpoch > header.configEpoch } ?? false
        guard !isLate, manualFailover?.noteOffset(header.replicationOffset) == true else { return }
        manualFailover?.offerEpoch = header.configEpoch
        core.log(.notice, "The primary has paused its writers at offset \(header.replicationOffset)")
        requestVotesIfCaughtUp(&core)
    }

    mutating func requestVotesIfCaughtUp(_ core: inout ClusterCore) {
        // An offset in another history says nothing about the data of this primary.
        guard manualFailover != nil, core.replication.isSynchronized || !core.decidesByMajority,
            manualFailover?.noteData(upTo: core.replicationOffset) == true
        else { return }
        core.log(.notice, "This node has all data of the primary and asks for votes")
        endElection(&core)
        core.schedule(.election)
    }

    // MARK: On both

    /// Ends a manual failover that has timed out or lost its replica. Otherwise, a paused primary sends its offset
    /// again. Called at every tick.
    mutating func advanceManualFailover(_ core: inout ClusterCore) {
        guard let manual = manualFailover else { return }
        if let replica = manual.replica, !core.nodes.contains(replica) || core.nodes[replica].replicaOf != .myself {
            return endManualFailover(&core)
        }
        guard core.now <= manual.end else {
            core.log(.warning, "The manual failover has taken too long and is cancelled")
            return endManualFailover(&core)
        }
        pingWaitingReplica(&core)
    }

    /// Ends a manual failover, whether it succeeded or not. A primary resumes client writes, unless it must
    /// first cancel its offer.
    mutating func endManualFailover(_ core: inout ClusterCore) {
        guard let manual = manualFailover else { return }
        manualFailover = nil
        publish(to: &core.standing)
        if core.standing.offersRole {
            core.schedule(.slotMap)
        } else if manual.replica != nil {
            core.add(.resumeWrites)
        }
        // Also cancel the election that the manual failover has started.
        guard manual.step == .requestingVotes else { return }
        // The voters close their votes when they hear of this.
        if election.basis != nil { core.schedule(.pongBroadcast) }
        endElection(&core)
    }
}
