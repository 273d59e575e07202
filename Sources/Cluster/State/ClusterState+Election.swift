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
        guard let primary = myself.replicaOf, mayReplace(primary) else { return }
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
        switch election.nextStep(quorum: nodes.quorum, at: now, configuration) {
        case .wait: break
        case .requestVotes: requestVotes()
        case .win(let epoch):
            log(.notice, "This node has won the election and is a primary with epoch \(epoch)")
            nodes[.myself].configEpoch = max(myself.configEpoch, epoch)
            takeOver(from: primary)
        }
    }

    private mutating func mayReplace(_ primary: NodeIndex) -> Bool {
        guard takesPart else { return false }
        if isElectionManual { return true }
        guard nodes[primary].isFailed, !nodes[primary].slots.isEmpty else {
            election.obstacle = nil
            return false
        }
        var obstacle = Election.Obstacle(dataOf: replication.upToDateAt, at: now, configuration)
        if obstacle == nil, !hasAllConfirmedChanges(of: primary) { obstacle = .missingChanges }
        if let obstacle, obstacle != election.obstacle { log(.warning, obstacle.text) }
        election.obstacle = obstacle
        return obstacle == nil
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

    private mutating func requestVotes() {
        guard currentEpoch < .max else { return }
        currentEpoch += 1
        election.noteRequest(in: currentEpoch, at: now)
        // Sync the epoch, so that this node does not reuse it after a crash: voters vote only once per epoch.
        deferred.durableSave = true
        log(
            .notice,
            "This node asks for votes in epoch \(currentEpoch) and needs \(nodes.quorum) of \(nodes.voterCount)"
        )
        broadcast(.authRequest, election.isForced ? .forceAck : [])
    }

    /// Counts a vote for this node (AUTH_ACK).
    mutating func receiveVote(from voter: NodeIndex, _ header: BusHeader) {
        guard myself.isReplica, nodes[voter].isVotingPrimary,
            election.addVote(of: nodes[voter].id, in: header.currentEpoch)
        else { return }
        // A vote proves that the voter has heard from this node. So the new primary has a lease at once.
        if let requestedAt = election.requestedAt { noteContact(with: voter, at: requestedAt) }
        deferred.election = true
    }

    /// Ends this node's election if `epoch`, the new config epoch of another primary, is at least the epoch of the
    /// election. The next election may begin at once.
    mutating func abandonElection(overtakenBy epoch: UInt64) {
        guard let own = election.epoch, own <= epoch else { return }
        log(.notice, "The election in epoch \(own) was overtaken by epoch \(epoch)")
        election = Election()
        deferred.election = true
    }
}
