// The part of each member in `cluster-voters all`: it spreads the newest roll, and helps only nodes that have it.

extension ClusterState {
    /// Whether this node votes in elections, gives contacts that count, and reports failures.
    public var isVoter: Bool { nodes.isVoter(.myself) }

    /// The nodes that vote, dead ones included.
    public var voterCount: Int { nodes.voterCount }

    /// The flags about voters for the headers of this node.
    var voterFlags: HandOverFlags {
        let isLeaving = autopilot.record.isDraining && myself.slots.isEmpty
        let wantsToVote = configuration.allNodesVote && configuration.isBusAuthenticated && !isLeaving
        return HandOverFlags(wantsToVote ? [.wantsToVote] : []).union(nodes.roll.namesVoters ? .hasRoll : [])
    }

    /// Whether a member is known to count the same voters as this node. Otherwise it gets no vote and no contact.
    func sharesRoll(with index: NodeIndex) -> Bool {
        guard nodes.roll.namesVoters || nodes[index].handOverFlags?.contains(.hasRoll) == true else { return true }
        return nodes[index].rollMessage?.roll == nodes.roll
    }

    /// Whether another node may vote in place of a voter. That cannot happen to the voters that a roll names.
    func mayHaveLostVote(_ index: NodeIndex) -> Bool {
        !nodes.roll.namesVoters && nodes[index].isVotingPrimary && hasRival(index)
    }

    /// Called at every tick.
    mutating func tickVoters() {
        guard configuration.allNodesVote || nodes.roll != VoterRoll() else { return }
        let awaited = advanceRoll()
        for index in nodes.indices where index != .myself && (!sharesRoll(with: index) || awaited.contains(index)) {
            guard nodes[index].hasMajorityRules, !nodes[index].isSuspected, let link = answeredLink(to: index) else {
                continue
            }
            send(RollMessage(roll: nodes.roll, isQuestion: true), on: link)
        }
        // With a contact from each future voter, the lease outlasts a change of the roll.
        guard myself.isPrimary, configuration.hasLeases, nodes.count <= VoterRoll.nodeLimit else { return }
        let others = nodes.indices.filter { $0 != .myself && nodes[$0].wantsToVote == true }
        requestContacts(among: others, needed: others.count)
    }

    mutating func receive(_ message: RollMessage, from sender: NodeIndex, on link: LinkID) {
        // A node that has lost its secret in a restart must still learn that the roll has ended.
        guard configuration.isBusAuthenticated || nodes.roll != VoterRoll(), !links[link].hasFormerSecret else {
            return
        }
        nodes[sender].rollMessage = message
        if message.roll > nodes.roll { adopt(message.roll) }
        guard message.isQuestion else { return }
        // The author relies on the results in the answer.
        if isSyncDue || deferred.save { deferred.durableSave = true }
        send(RollMessage(roll: nodes.roll, isQuestion: false, results: electionResults), on: link)
    }

    private mutating func send(_ message: RollMessage, on link: LinkID) {
        send(BusMessage.light(.module(message.message)).encoded(), of: .module, on: link)
    }

    /// A text that is the same on nodes that know the same epoch and the same winners; nil while an election is undecided.
    var electionResults: String? {
        guard openVotes.isEmpty, !handOverFlags.contains(.isCandidate) else { return nil }
        let claims = nodes.indices.filter { nodes[$0].isVotingPrimary }
            .map { "\(nodes[$0].id):\(nodes[$0].configEpoch)" }
        return (["\(currentEpoch)"] + claims.sorted()).joined(separator: ",")
    }

    mutating func adopt(_ roll: VoterRoll) {
        if roll.voters != nodes.roll.voters {
            let share = roll.voters.contains(myself.id) ? "with" : "without"
            let news = "The number of voters is \(roll.voters.count) now, \(share) this node"
            log(.notice, roll.namesVoters ? news : "The primaries are the voters now")
            // Former voters may have promised leases that this node does not know of.
            votesSince = now
            // New voters may have answered this node before they knew of its successor.
            if !holdsLease { for index in nodes.indices { nodes[index].contactedAt = nil } }
        }
        if roll.namesVoters != nodes.roll.namesVoters { deferred.pongBroadcast = true }
        nodes.roll = roll
        (currentEpoch, lastVoteEpoch) = (max(currentEpoch, roll.epoch), max(lastVoteEpoch, roll.epoch))
        (deferred.durableSave, deferred.healthCheck) = (true, true)
        renewLease()
    }

    // MARK: A replica's vote for itself

    /// Whether this replica may count itself in its election. The rules are those for any other candidate.
    var hasOwnVote: Bool {
        guard isVoter, let epoch = election.epoch, lastVoteEpoch < epoch, healthCheck.hasListenedSinceStart(at: now)
        else { return false }
        guard let (terms, claim) = election.basis else { return true }
        return !hasPromisedLease(against: .myself, terms)
            && conflict(with: terms, of: .myself, claiming: claim.slots, in: claim.configEpoch) == nil
    }

    /// Whether this replica has voted for another node of its shard, which may be about to win.
    var awaitsOtherCandidate: Bool {
        guard isVoter else { return false }
        return openVotes.all.contains { vote in
            guard vote.shard == myself.shard, let candidate = nodes.index(of: vote.candidate) else { return false }
            return candidate != myself.replicaOf && nodes[candidate].backedAt.isAfter(now - configuration.nodeTimeout)
        }
    }

    // MARK: For administrators

    /// The fields of CLUSTER INFO. No value has a colon, because clients split the lines there.
    var voterFields: [(name: String, value: String)] {
        [
            ("cluster_voters_rule", nodes.roll.namesVoters ? "all" : "primaries"),
            ("cluster_voters_count", "\(nodes.voterCount)"),
            ("cluster_voters_obstacle", (configuration.allNodesVote ? obstacleToRoll : nil) ?? "none"),
        ]
    }

    /// Takes voters off the roll without a majority, because an administrator says that they are gone. Does nothing if
    /// this node reaches a majority, which then changes the roll safely.
    ///
    /// - Parameter includesSilent: whether the voters that do not answer are gone, or only the forgotten ones.
    mutating func overruleRoll(includesSilent: Bool) {
        guard nodes.roll.namesVoters, myself.isVotingPrimary, currentEpoch < .max else { return }
        let known = nodes.roll.voters.compactMap { nodes.index(of: $0) }
        let reachable = known.filter { index in
            index == .myself
                || nodes[index].flags.isDisjoint(with: [.failed, .suspected])
                    && nodes[index].outbound.map { links[$0].isConnected } == true
        }
        let kept = Set((includesSilent ? reachable : known) + [.myself]).map { nodes[$0].id }
        guard reachable.count < nodes.quorum, kept.sorted() != nodes.roll.voters else { return }
        log(.warning, "An administrator changes the voters without a majority")
        adopt(VoterRoll(epoch: currentEpoch + 1, voters: kept))
    }
}
