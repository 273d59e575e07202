// The part of each member in `cluster-voters all`: it spreads the newest roll, and helps only nodes that have it.

enum RollExchange {
    /// Called at every tick.
    static func tick(_ lease: inout Lease, _ core: inout ClusterCore) {
        guard core.configuration.allNodesVote || core.nodes.roll != VoterRoll() else { return }
        let awaited = RollAuthor.advance(&lease, &core)
        for index in core.nodes.indices
        where index != .myself && (!core.sharesRoll(with: index) || awaited.contains(index)) {
            guard core.nodes[index].hasMajorityRules, !core.nodes[index].isSuspected,
                let link = core.answeredLink(to: index)
            else { continue }
            send(RollMessage(roll: core.nodes.roll, isQuestion: true), on: link, &core)
        }
        // With a contact from each future voter, the lease outlasts a change of the roll.
        guard core.myself.isPrimary, core.configuration.hasLeases, core.memberCount <= VoterRoll.nodeLimit else {
            return
        }
        let others = core.nodes.indices.filter { $0 != .myself && core.nodes[$0].wantsToVote == true }
        lease.contacts.request(among: others, needed: others.count, &core)
    }

    static func receive(
        _ message: RollMessage,
        from sender: NodeIndex,
        on link: LinkID,
        _ lease: inout Lease,
        _ core: inout ClusterCore
    ) {
        // A node that has lost its secret in a restart must still learn that the roll has ended.
        guard core.configuration.isBusAuthenticated || core.nodes.roll != VoterRoll(), !core.links[link].hasFormerSecret
        else { return }
        core.nodes[sender].reported.rollMessage = message
        if message.roll > core.nodes.roll { adopt(message.roll, &lease, &core) }
        guard message.isQuestion else { return }
        // The author relies on the results in the answer.
        if core.outbox.isSyncDue || core.outbox.isDue(.save) { core.schedule(.durableSave) }
        send(RollMessage(roll: core.nodes.roll, isQuestion: false, results: electionResults(core)), on: link, &core)
    }

    private static func send(_ message: RollMessage, on link: LinkID, _ core: inout ClusterCore) {
        core.sendLight(message.message, on: link)
    }

    /// A text that is the same on nodes that know the same epoch and the same winners; nil while an election is undecided,
    /// or nodes.conf may lack its result.
    static func electionResults(_ core: ClusterCore) -> String? {
        guard core.openVotes.isEmpty, !core.handOverFlags.contains(.isCandidate), core.standing.canSave else {
            return nil
        }
        let claims = core.nodes.indices.filter { core.nodes[$0].isVotingPrimary }
            .map { "\(core.nodes[$0].id):\(core.nodes[$0].configEpoch)" }
        return (["\(core.epochs.current)"] + claims.sorted()).joined(separator: ",")
    }

    static func adopt(_ roll: VoterRoll, _ lease: inout Lease, _ core: inout ClusterCore) {
        if roll.voters != core.nodes.roll.voters {
            let share = roll.voters.contains(core.myself.id) ? "with" : "without"
            let news = "The number of voters is \(roll.voters.count) now, \(share) this node"
            core.log(.notice, roll.namesVoters ? news : "The primaries are the voters now")
            // Former voters may have promised leases that this node does not know of.
            core.epochs.votesSince = core.now
            core.schedule(.newVoters)
            // New voters may have answered this node before they knew of its successor.
            if !core.holdsLease { for index in core.nodes.indices { core.nodes[index].leaseTimes.contactedAt = nil } }
        }
        if roll.namesVoters != core.nodes.roll.namesVoters { core.schedule(.pongBroadcast) }
        core.nodes.roll = roll
        core.epochs.current = max(core.epochs.current, roll.epoch)
        core.epochs.lastVote = max(core.epochs.lastVote, roll.epoch)
        core.schedule([.durableSave, .healthCheck])
        lease.renew(&core)
    }

    // MARK: For administrators

    /// The fields of CLUSTER INFO. No value has a colon, because clients split the lines there.
    static func fields(_ core: ClusterCore) -> [(name: String, value: String)] {
        [
            ("cluster_voters_rule", core.nodes.roll.namesVoters ? "all" : "primaries"),
            ("cluster_voters_count", "\(core.nodes.voterCount)"),
            ("cluster_voters_obstacle", (core.configuration.allNodesVote ? RollAuthor.obstacle(core) : nil) ?? "none"),
        ]
    }

    /// Takes voters off the roll without a majority, because an administrator says that they are gone. Does nothing if
    /// this node reaches a majority, which then changes the roll safely.
    ///
    /// - Parameter includesSilent: whether the voters that do not answer are gone, or only the forgotten ones.
    static func overrule(includesSilent: Bool, _ lease: inout Lease, _ core: inout ClusterCore) {
        guard core.nodes.roll.namesVoters, core.myself.isVotingPrimary, core.epochs.current < .max else { return }
        let known = core.nodes.roll.voters.compactMap { core.nodes.index(of: $0) }
        let reachable = known.filter { index in
            index == .myself
                || core.nodes[index].flags.isDisjoint(with: [.failed, .suspected])
                    && core.nodes[index].outbound.map { core.links[$0].isConnected } == true
        }
        let kept = Set((includesSilent ? reachable : known) + [.myself]).map { core.nodes[$0].id }
        guard reachable.count < core.nodes.quorum, kept.sorted() != core.nodes.roll.voters else { return }
        core.log(.warning, "An administrator changes the voters without a majority")
        adopt(VoterRoll(epoch: core.epochs.current + 1, voters: kept), &lease, &core)
    }
}
