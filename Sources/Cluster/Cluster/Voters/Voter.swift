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
// Requests that come with terms have the stricter rules of docs/internals/hand-over.md.

/// An AUTH_REQUEST with its terms.
private struct VoteRequest: Sendable {
    let header: BusHeader
    let terms: ElectionTerms
}

private struct Vote: Sendable {
    let candidate: NodeID
    let time: Instant
}

struct Voter: Sendable {
    /// A request for votes that only has to wait, for example for the end of a lease.
    private var postponedRequest: VoteRequest?
    /// For each primary, the last vote that this node gave to one of its replicas.
    private var lastVotes = PerMember<Vote?>(initially: nil)
    /// The terms of a member's next request for votes.
    private var nextTerms = PerMember<ElectionTerms?>(initially: nil)

    mutating func remove(_ member: NodeIndex) {
        lastVotes.remove(member)
        nextTerms.remove(member)
    }

    mutating func reset() { postponedRequest = nil }

    /// Answers AUTH_REQUEST, with which a replica asks for a vote to replace its primary. A refused candidate gets no
    /// answer, except an UPDATE if its view of the slots is outdated.
    ///
    /// `currentEpoch` is already at least that of the request, because the header was applied first.
    mutating func receiveVoteRequest(
        from candidate: NodeIndex,
        _ header: BusHeader,
        _ failover: inout Failover,
        _ handOver: inout HandOver,
        _ core: inout ClusterCore
    ) {
        if header.handOver.contains(.hasTerms) {
            return receiveRequestWithTerms(from: candidate, header, &failover, &handOver, &core)
        }
        guard mayVote(core), core.sharesRoll(with: candidate), let link = core.nodes[candidate].outbound,
            core.links[link].isConnected
        else { return }
        if let reason = refusal(of: candidate, header, core) {
            let epoch = header.currentEpoch
            return core.log(.notice, "No vote for node \(core.nodes[candidate].id) in epoch \(epoch): \(reason)")
        }
        if let owner = newerOwner(ofSlotsIn: header, core) {
            core.log(
                .notice,
                "No vote for node \(core.nodes[candidate].id) in epoch \(core.epochs.current): "
                    + "it does not know that node \(core.nodes[owner].id) has owned slots of its primary "
                    + "since epoch \(core.nodes[owner].configEpoch)"
            )
            return core.sendUpdate(about: owner, to: candidate)
        }
        vote(for: candidate, on: link, &core)
    }

    private mutating func vote(for candidate: NodeIndex, on link: LinkID, _ core: inout ClusterCore) {
        core.epochs.lastVote = core.epochs.current
        if let primary = core.nodes[candidate].replicaOf {
            lastVotes[primary] = Vote(candidate: core.nodes[candidate].id, time: core.now)
            core.record(.vote, .myself, candidate)
        }
        core.schedule(.durableSave)
        core.send(.authAck, on: link)
        core.log(.notice, "Voting for node \(core.nodes[candidate].id) in epoch \(core.epochs.current)")
    }

    /// Whether this node votes at all. A node that has just started may have been replaced in the meantime, and a node
    /// that sends no packets (see `takesPart`) expects to be replaced, so neither votes.
    private func mayVote(_ core: ClusterCore) -> Bool {
        core.isVoter && core.takesPart && core.healthCheck.hasListenedSinceStart(at: core.now)
    }

    private func refusal(of candidate: NodeIndex, _ request: BusHeader, _ core: ClusterCore) -> String? {
        if let reason = refusal(inEpochOf: request, core) ?? refusal(ofReplica: candidate, request, core) {
            return reason
        }
        guard let primary = core.nodes[candidate].replicaOf, let vote = lastVotes[primary],
            vote.candidate != core.nodes[candidate].id, mayStillWin(vote, over: primary, core)
        else { return nil }
        return "this node has voted for node \(vote.candidate), which may still win"
    }

    private func refusal(inEpochOf request: BusHeader, _ core: ClusterCore) -> String? {
        guard request.currentEpoch >= core.epochs.current else {
            return "this node is in epoch \(core.epochs.current) already"
        }
        guard core.epochs.lastVote < core.epochs.current else {
            return "this node has voted in epoch \(core.epochs.lastVote)"
        }
        return nil
    }

    private func refusal(ofReplica candidate: NodeIndex, _ request: BusHeader, _ core: ClusterCore) -> String? {
        guard core.nodes[candidate].isReplica else { return "it is a primary" }
        guard let primary = core.nodes[candidate].replicaOf else { return "its primary is not known here" }
        guard core.nodes[primary].isFailed || request.traits.contains(.forceAck) else {
            return "its primary is not dead"
        }
        return nil
    }

    private func mayStillWin(_ vote: Vote, over primary: NodeIndex, _ core: ClusterCore) -> Bool {
        guard core.now - vote.time <= core.configuration.electionTimeout,
            let candidate = core.nodes.index(of: vote.candidate)
        else { return false }
        return core.nodes[candidate].replicaOf == primary && !core.nodes[candidate].isFailed
    }

    /// A node that owns one of the requested slots and has a greater epoch than the candidate's primary.
    private func newerOwner(ofSlotsIn request: BusHeader, _ core: ClusterCore) -> NodeIndex? {
        for index in core.nodes.indices where core.nodes[index].configEpoch > request.configEpoch {
            let contested = core.nodes[index].slots.intersection(request.slots)
            if !contested.isEmpty, !contested.subtracting(core.slots.unclaimed).isEmpty { return index }
        }
        return nil
    }

    // MARK: Requests with terms

    mutating func receive(_ terms: ElectionTerms, from candidate: NodeIndex) { nextTerms[candidate] = terms }

    /// Tries the postponed request again. Called at every tick.
    mutating func tick(_ failover: inout Failover, _ handOver: inout HandOver, _ core: inout ClusterCore) {
        if let request = postponedRequest.take() { answer(request, &failover, &handOver, &core) }
    }

    private mutating func receiveRequestWithTerms(
        from candidate: NodeIndex,
        _ header: BusHeader,
        _ failover: inout Failover,
        _ handOver: inout HandOver,
        _ core: inout ClusterCore
    ) {
        guard let terms = nextTerms[candidate].take(), terms.epoch == header.currentEpoch else { return }
        // A new request ends the candidate's earlier elections.
        core.closeVotes { $0.candidate == header.sender && $0.epoch < terms.epoch && $0.epoch > header.configEpoch }
        answer(VoteRequest(header: header, terms: terms), &failover, &handOver, &core)
    }

    /// Votes, refuses, or keeps the request for the next tick if only time must pass.
    private mutating func answer(
        _ request: VoteRequest,
        _ failover: inout Failover,
        _ handOver: inout HandOver,
        _ core: inout ClusterCore
    ) {
        let (header, terms) = (request.header, request.terms)
        guard core.takesPart, let candidate = core.nodes.index(of: header.sender) else { return }
        guard core.sharesRoll(with: candidate) else { return postpone(request) }
        guard core.isVoter else { return }
        core.closeDecidedVotes()
        if let reason = refusal(of: request, by: candidate, handOver.offers, &core) {
            core.log(.notice, "No vote for node \(header.sender) in epoch \(terms.epoch): \(reason)")
            return inform(candidate, terms, &core)
        }
        // Of two voters that ask at the same time, the one with the lesser id goes first.
        let isAsking =
            core.standing.isRenewing && terms.reason == .renewal
            || core.mayWinElection && failover.electionEpoch == terms.epoch
        let goesFirst = isAsking && core.myself.id < header.sender
        guard core.healthCheck.hasListenedSinceStart(at: core.now), core.standing.canSave, !goesFirst,
            !VoteRules.hasPromisedLease(against: candidate, terms, core),
            let link = core.nodes[candidate].outbound, core.links[link].isConnected
        else { return postpone(request) }
        inform(candidate, terms, &core)
        // This vote may contradict the one that this node has given itself.
        if core.standing.isRenewing { handOver.giveUpRenewal(&core) }
        failover.withdrawCandidacy(&core)
        core.openVotes.add(
            OpenVote(epoch: terms.epoch, candidate: header.sender, shard: terms.shard, transfers: terms.transfers)
        )
        core.nodes[candidate].leaseTimes.backedAt = core.now
        vote(for: candidate, on: link, &core)
    }

    private mutating func postpone(_ request: VoteRequest) {
        if postponedRequest.map({ $0.terms.epoch < request.terms.epoch }) ?? true { postponedRequest = request }
    }

    private func refusal(of request: VoteRequest, by candidate: NodeIndex, _ offers: Offers, _ core: inout ClusterCore)
        -> String?
    {
        let (header, terms) = (request.header, request.terms)
        if let reason = refusal(inEpochOf: header, core) { return reason }
        if terms.reason != .renewal, let reason = refusal(ofReplica: candidate, header, core) { return reason }
        // This node's lease does not depend on its own vote, so it would go on serving clients.
        if terms.reason == .failure, core.nodes[candidate].replicaOf == .myself, !core.standing.offersRole {
            return "this node is its primary, and is alive"
        }
        if let owner = newerOwner(ofSlotsIn: header, core) {
            core.sendUpdate(about: owner, to: candidate)
            return "it does not know that node \(core.nodes[owner].id) has owned its slots since epoch "
                + "\(core.nodes[owner].configEpoch)"
        }
        return VoteRules.conflict(
            with: terms,
            of: candidate,
            claiming: header.slots,
            in: header.configEpoch,
            offers,
            core
        )
    }

    /// Sends a candidate the open votes and the recent claims that it lacks. The winner may be a voter afterwards.
    private func inform(_ candidate: NodeIndex, _ terms: ElectionTerms, _ core: inout ClusterCore) {
        let oldest = terms.knownEpochs.count < ElectionTerms.knownEpochLimit ? 0 : terms.knownEpochs.min() ?? 0
        for owner in core.nodes.indices where owner != candidate && core.nodes[owner].isVotingPrimary {
            let epoch = core.nodes[owner].configEpoch
            if epoch > oldest, !terms.knownEpochs.contains(epoch) { core.sendUpdate(about: owner, to: candidate) }
        }
        if !core.openVotes.isEmpty { core.send(.openVotes(core.openVotes.all), to: candidate) }
    }

    /// Adopts the open votes of another node, as if this node had given them.
    func adopt(_ votes: [OpenVote], _ core: inout ClusterCore) {
        let former = core.openVotes
        for vote in votes where vote.candidate != core.myself.id { core.openVotes.add(vote) }
        core.closeDecidedVotes()
        guard core.openVotes != former else { return }
        core.schedule(.durableSave)
        if core.myself.isReplica { core.schedule(.election) }
        core.schedule(.handOver)
    }

    /// Closes the votes for a node whose header shows that it has neither won nor still tries to.
    private mutating func noteEndOfCandidacy(_ header: BusHeader, of index: NodeIndex, _ core: inout ClusterCore) {
        let isOver = { (epoch: UInt64) in epoch <= header.currentEpoch && epoch > header.configEpoch }
        if let request = postponedRequest, request.header.sender == header.sender, isOver(request.terms.epoch) {
            postponedRequest = nil
        }
        core.closeVotes { $0.candidate == header.sender && isOver($0.epoch) }
    }

    /// Applies the flags in a member's header, after its epochs.
    mutating func adoptHandOverFlags(_ header: BusHeader, from index: NodeIndex, _ core: inout ClusterCore) {
        let isCapable = header.handOver.contains(.isCapable)
        let flags = isCapable ? header.handOver.intersection([.isCapable, .yields, .hasRoll, .wantsToVote]) : []
        // A member that was reset has lost its roll.
        if !flags.contains(.hasRoll), core.nodes[index].reported.rollMessage?.roll.namesVoters == true {
            core.nodes[index].reported.rollMessage = nil
        }
        if core.nodes[index].reported.handOverFlags != flags, index == core.myself.replicaOf {
            core.schedule(.election)
        }
        // The map lists the members, and tells whether all are Apus.
        let isNews =
            core.configuration.allowsCrossSlot || core.nodes[index].reported.handOverFlags?.isEmpty != flags.isEmpty
        if isNews, core.nodes[index].reported.handOverFlags != flags { core.schedule(.slotMap) }
        core.nodes[index].reported.handOverFlags = flags
        if flags.contains(.yields) { core.nodes[index].reported.yieldEpoch = header.configEpoch }
        if isCapable, !header.handOver.contains(.isCandidate) { noteEndOfCandidacy(header, of: index, &core) }
    }
}
