// A replica whose primary is dead asks for votes, and replaces the primary when a majority has voted for it.
//
// A node that refuses its vote does not answer. A candidate without a majority gives up after `electionTimeout` and
// tries again after `electionRetryTime`. A candidate may wait before it asks, so that the replica with the most data
// asks first. No epoch has two winners even without this delay.

extension ClusterState {
    /// Takes the next step of an election, if this node needs one. Called at every tick of a replica, and after
    /// changes.
    mutating func advanceElection() {
        deferred.election = false
        guard let primary = myself.replicaOf else { return }
        abandonElectionIfOutdated(against: primary)
        guard mayReplace(primary) else { return }
        if election.isOver(at: now, configuration) { scheduleElection(against: primary) }
        if election.epoch == nil, !election.isForced {
            // Compute the rank again, because the other replicas may have sent new offsets.
            let rank = rank(against: primary)
            let former = election.rank.amongReplicas
            election.adjust(to: rank, at: now, configuration)
            if rank.amongReplicas != former {
                log(.notice, "This node has rank \(rank.amongReplicas) in the election now")
            }
        }
        switch election.nextStep(quorum: votesNeededFromOthers, at: now, configuration) {
        case .wait: break
        case .requestVotes: requestVotes(against: primary)
        case .win(let epoch):
            guard confirmVictory(over: primary) else { return }
            log(.notice, "This node has won the election and is a primary with epoch \(epoch)")
            nodes[.myself].configEpoch = max(myself.configEpoch, epoch)
            if isVoter { lastVoteEpoch = max(lastVoteEpoch, epoch) }
            takeOver(from: primary, with: election.basis?.terms.transfers ?? [])
        }
    }

    private var votesNeededFromOthers: Int { nodes.quorum - (hasOwnVote ? 1 : 0) }

    /// Whether this node may act on the votes for an election with terms. Only now the primary has no lease for sure,
    /// so the other replicas are asked for their positions again.
    private mutating func confirmVictory(over primary: NodeIndex) -> Bool {
        guard election.basis != nil else { return true }
        guard countedVoters(election.voters).count >= votesNeededFromOthers else { return false }
        guard !isElectionManual, !election.hasMajority else { return true }
        election.hasMajority = true
        survey.begin()
        return hasAllAcknowledgedWrites(of: primary)
    }

    /// Begins again if the primary's claim or the transfers to this shard have changed since the request. The votes
    /// were given for the former ones.
    private mutating func abandonElectionIfOutdated(against primary: NodeIndex) {
        if let offered = manualFailover?.offerEpoch, offered < nodes[primary].configEpoch, decidesByMajority {
            log(.warning, "The primary has cancelled the manual failover")
            endManualFailover()
        }
        guard let (terms, claim) = election.basis,
            claim != self.claim(of: primary) || (terms.transfers, terms.declined) != inheritedTransfers
        else { return }
        log(.notice, "The slots of the election in epoch \(terms.epoch) have changed")
        election = Election()
    }

    private func claim(of index: NodeIndex) -> SlotClaim {
        SlotClaim(owner: nodes[index].id, configEpoch: nodes[index].configEpoch, slots: inheritance(of: index))
    }

    private mutating func mayReplace(_ primary: NodeIndex) -> Bool {
        guard takesPart else { return false }
        if isElectionManual { return true }
        let hasSlots = !nodes[primary].slots.isEmpty || !inheritedTransfers.kept.isEmpty
        guard nodes[primary].isFailed || nodes[primary].yields, hasSlots else {
            election.obstacle = nil
            survey.end()
            return false
        }
        guard !awaitsOtherCandidate else { return false }
        let obstacle = obstacle(toReplacing: primary)
        // The answers to a new survey usually come within a moment.
        guard obstacle != .missingChanges || !survey.isNew(at: now) else { return false }
        if let obstacle, obstacle != election.obstacle { log(.warning, obstacle.text) }
        election.obstacle = obstacle
        return obstacle == nil
    }

    private mutating func obstacle(toReplacing primary: NodeIndex) -> Election.Obstacle? {
        guard decidesByMajority else {
            let upToDateAt = distrustsOffset ? nil : replication.upToDateAt
            if let obstacle = Election.Obstacle(dataOf: upToDateAt, at: now, configuration) { return obstacle }
            return hasAllConfirmedChanges(of: primary) ? nil : .missingChanges
        }
        if let obstacle = obstacleOfData(toReplacing: primary) { return obstacle }
        return hasAllAcknowledgedWrites(of: primary) ? nil : .missingChanges
    }

    /// Nil if the settings and the age of the data allow an election by a majority.
    func obstacleOfData(toReplacing primary: NodeIndex) -> Election.Obstacle? {
        // Old data are better than those of a primary that has lost them.
        let isLastCopy = nodes[primary].yields || nodes[primary].isReplaced && keyReport.holdsKeys
        // With a write quorum, the positions tell whether a write is missing, and the age of the data does not.
        let quorumStart = (copyStatus.lackedQuorumAt ?? Instant(milliseconds: 0)) - configuration.replicaPingPeriod
        let isTimeless = configuration.replicaWriteQuorum > 0 && replication.upToDateAt.isAfter(quorumStart)
        let upToDateAt = isLastCopy && position.hasData || isTimeless ? now : replication.upToDateAt
        return Election.Obstacle(dataOf: upToDateAt, at: now, configuration)
    }

    private func rank(against primary: NodeIndex) -> ElectionRank {
        ElectionRank(replacing: primary, offset: replicationOffset, in: nodes, at: now, configuration)
    }

    private mutating func scheduleElection(against primary: NodeIndex) {
        let rank = isElectionManual ? ElectionRank() : rank(against: primary)
        if isElectionManual || isUndisputed(rank, against: primary) {
            election = Election(due: now, rank: rank, isForced: true)
        } else {
            let step = configuration.electionStep
            let jitter = Duration.milliseconds(Int64.random(in: 0..<step.wholeMilliseconds, using: &random))
            let delayWithoutData = replicationOffset == 0 ? Duration.milliseconds(500) : .zero
            let due = now + step + jitter + delayWithoutData + rank.delay(configuration)
            election = Election(due: due, rank: rank, isForced: false)
        }
        let delay = election.due.map { ($0 - now).wholeMilliseconds } ?? 0
        log(
            .notice,
            "This node asks for votes in \(delay) ms (rank \(rank.amongReplicas), offset \(replicationOffset))"
        )
        // Send this node's offset to the other replicas, which need it to compute their ranks.
        for replica in nodes.replicas(of: primary) where replica != .myself {
            if let link = nodes[replica].outbound { sendHeartbeat(.pong, on: link) }
        }
    }

    /// Whether this node may ask for votes without a delay: no other candidate comes first, and all other replicas
    /// report that the primary is dead. So FAIL has reached the voters or soon will.
    private func isUndisputed(_ rank: ElectionRank, against primary: NodeIndex) -> Bool {
        rank.isFirst && replicationOffset != 0
            && nodes.replicas(of: primary).allSatisfy { $0 == .myself || nodes[$0].flags.contains(.primaryFailed) }
    }

    private mutating func requestVotes(against primary: NodeIndex) {
        let reason: ElectionTerms.Reason =
            isElectionManual
            ? (manualFailover?.offerEpoch == nil ? .force : .offer) : nodes[primary].yields ? .lostData : .failure
        guard let terms = terms(for: reason) else { return }
        currentEpoch += 1
        election.noteRequest(in: currentEpoch, at: now)
        // Sync the epoch, so that this node does not reuse it after a crash: voters vote only once per epoch.
        deferred.durableSave = true
        log(
            .notice,
            "This node asks for votes in epoch \(currentEpoch) and needs \(nodes.quorum) of \(nodes.voterCount)"
        )
        record(.election, .myself, primary)
        let traits: MessageTraits = election.isForced || reason == .lostData ? .forceAck : []
        guard decidesByMajority else { return broadcast(.authRequest, traits) }
        election.noteTerms(terms, replacing: claim(of: primary))
        requestVotes(on: terms, traits)
    }

    /// Counts a vote for this node (AUTH_ACK).
    mutating func receiveVote(from voter: NodeIndex, _ header: BusHeader) {
        nodes[voter].epochAtVote = header.configEpoch
        if renewal.addVote(of: nodes[voter].id, in: header.currentEpoch) { deferred.handOver = true }
        guard myself.isReplica, nodes.isVoter(voter),
            election.addVote(of: nodes[voter].id, in: header.currentEpoch)
        else { return }
        // A vote proves that the voter has heard from this node. So the new primary has a lease at once.
        if let requestedAt = election.requestedAt { noteContact(with: voter, at: requestedAt) }
        deferred.election = true
    }

    /// Ends this node's election if `epoch`, the new config epoch of another primary, is at least the epoch of the
    /// election. The next election may begin at once.
    mutating func abandonElection(overtakenBy epoch: UInt64) {
        if let attempt = renewal.attempt, attempt.terms.epoch <= epoch { giveUpRenewal() }
        guard let own = election.epoch, own <= epoch else { return }
        log(.notice, "The election in epoch \(own) was overtaken by epoch \(epoch)")
        election = Election()
        deferred.election = true
    }
}
