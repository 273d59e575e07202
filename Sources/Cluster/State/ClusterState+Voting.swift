// A primary votes for one replica per epoch. The vote is on disk before it is sent.
//
// A failover is safe because each primary votes once per epoch and a majority must vote: no epoch has two winners.
//
// Two replicas of one primary could still win in two successive epochs, before the first winner has told the others.
// Writes that the first accepted would then be lost. Redis 7.0 therefore votes for no second replica of the same
// primary within twice the node timeout, which is how long a candidate counts votes. Valkey 9.1 has dropped that rule,
// and without it the simulator found two primaries of one shard that served clients at the same time. This node keeps
// the rule with two exceptions. The same replica may ask again, because it does not count the votes of its last
// attempt. Another replica may ask when the first is dead, was removed, or no longer replicates that primary. As in
// Redis, a restarted voter remembers the epoch of its last vote, but not the replica.
//
// `ClusterState+OpenVotes` has the stricter rules for requests that come with terms.

extension ClusterState {
    /// Answers AUTH_REQUEST, with which a replica asks for a vote to replace its primary. A refused candidate gets no
    /// answer, except an UPDATE if its view of the slots is outdated.
    ///
    /// `currentEpoch` is already at least that of the request, because the header was applied first.
    mutating func receiveVoteRequest(from candidate: NodeIndex, _ header: BusHeader) {
        if header.handOver.contains(.hasTerms), !configuration.usesClassicHandOvers {
            return receiveRequestWithTerms(from: candidate, header)
        }
        guard mayVote, sharesRoll(with: candidate), let link = nodes[candidate].outbound, links[link].isConnected else {
            return
        }
        if let reason = refusal(of: candidate, header) {
            let epoch = header.currentEpoch
            return log(.notice, "No vote for node \(nodes[candidate].id) in epoch \(epoch): \(reason)")
        }
        if let owner = newerOwner(ofSlotsIn: header) {
            log(
                .notice,
                "No vote for node \(nodes[candidate].id) in epoch \(currentEpoch): it does not know that node "
                    + "\(nodes[owner].id) has owned slots of its primary since epoch \(nodes[owner].configEpoch)"
            )
            return sendUpdate(about: owner, to: candidate)
        }
        vote(for: candidate, on: link)
    }

    mutating func vote(for candidate: NodeIndex, on link: LinkID) {
        lastVoteEpoch = currentEpoch
        if let primary = nodes[candidate].replicaOf {
            nodes[primary].vote = Vote(candidate: nodes[candidate].id, time: now)
            record(.vote, .myself, candidate)
        }
        deferred.durableSave = true
        send(.authAck, on: link)
        log(.notice, "Voting for node \(nodes[candidate].id) in epoch \(currentEpoch)")
    }

    /// Whether this node votes at all. A node that has just started may have been replaced in the meantime, and a node
    /// that sends no packets (see `takesPart`) expects to be replaced, so neither votes.
    private var mayVote: Bool { isVoter && takesPart && healthCheck.hasListenedSinceStart(at: now) }

    private func refusal(of candidate: NodeIndex, _ request: BusHeader) -> String? {
        if let reason = refusal(inEpochOf: request) ?? refusal(ofReplica: candidate, request) { return reason }
        guard let primary = nodes[candidate].replicaOf, let vote = nodes[primary].vote,
            vote.candidate != nodes[candidate].id, mayStillWin(vote, over: primary)
        else { return nil }
        return "this node has voted for node \(vote.candidate), which may still win"
    }

    func refusal(inEpochOf request: BusHeader) -> String? {
        guard request.currentEpoch >= currentEpoch else { return "this node is in epoch \(currentEpoch) already" }
        guard lastVoteEpoch < currentEpoch else { return "this node has voted in epoch \(lastVoteEpoch)" }
        return nil
    }

    func refusal(ofReplica candidate: NodeIndex, _ request: BusHeader) -> String? {
        guard nodes[candidate].isReplica else { return "it is a primary" }
        guard let primary = nodes[candidate].replicaOf else { return "its primary is not known here" }
        guard nodes[primary].isFailed || request.traits.contains(.forceAck) else { return "its primary is not dead" }
        return nil
    }

    private func mayStillWin(_ vote: Vote, over primary: NodeIndex) -> Bool {
        guard now - vote.time <= configuration.electionTimeout, let candidate = nodes.index(of: vote.candidate) else {
            return false
        }
        return nodes[candidate].replicaOf == primary && !nodes[candidate].isFailed
    }

    /// A node that owns one of the requested slots and has a greater epoch than the candidate's primary.
    func newerOwner(ofSlotsIn request: BusHeader) -> NodeIndex? {
        for index in nodes.indices where nodes[index].configEpoch > request.configEpoch {
            let contested = nodes[index].slots.intersection(request.slots)
            if !contested.isEmpty, !contested.subtracting(slots.unclaimed).isEmpty { return index }
        }
        return nil
    }
}
