// The voter's part in an election with terms. docs/internals/hand-over.md lists the rules.

/// An AUTH_REQUEST with its terms.
struct VoteRequest: Sendable {
    let header: BusHeader
    let terms: ElectionTerms
}

extension ClusterState {
    // MARK: Voting

    mutating func receiveRequestWithTerms(from candidate: NodeIndex, _ header: BusHeader) {
        guard let terms = nodes[candidate].electionTerms.take(), terms.epoch == header.currentEpoch else { return }
        // A new request ends the candidate's earlier elections.
        closeVotes { $0.candidate == header.sender && $0.epoch < terms.epoch && $0.epoch > header.configEpoch }
        answer(VoteRequest(header: header, terms: terms))
    }

    /// Votes, refuses, or keeps the request for the next tick if only time must pass.
    mutating func answer(_ request: VoteRequest) {
        let (header, terms) = (request.header, request.terms)
        guard takesPart, let candidate = nodes.index(of: header.sender) else { return }
        guard sharesRoll(with: candidate) else { return postpone(request) }
        guard isVoter else { return }
        closeDecidedVotes()
        if let reason = refusal(of: request, by: candidate) {
            log(.notice, "No vote for node \(header.sender) in epoch \(terms.epoch): \(reason)")
            return inform(candidate, terms)
        }
        // Of two voters that ask at the same time, the one with the lesser id goes first.
        let isAsking =
            renewal.attempt != nil && terms.reason == .renewal
            || election.mayWin(at: now, configuration) && election.epoch == terms.epoch
        let goesFirst = isAsking && myself.id < header.sender
        guard healthCheck.hasListenedSinceStart(at: now), !goesFirst, !hasPromisedLease(against: candidate, terms),
            let link = nodes[candidate].outbound, links[link].isConnected
        else { return postpone(request) }
        inform(candidate, terms)
        // This vote may contradict the one that this node has given itself.
        if renewal.attempt != nil { giveUpRenewal() }
        if election.epoch != nil { (election, deferred.pongBroadcast) = (Election(), true) }
        openVotes.add(
            OpenVote(epoch: terms.epoch, candidate: header.sender, shard: terms.shard, transfers: terms.transfers)
        )
        nodes[candidate].backedAt = now
        vote(for: candidate, on: link)
    }

    private mutating func postpone(_ request: VoteRequest) {
        if postponedRequest.map({ $0.terms.epoch < request.terms.epoch }) ?? true { postponedRequest = request }
    }

    private mutating func refusal(of request: VoteRequest, by candidate: NodeIndex) -> String? {
        let (header, terms) = (request.header, request.terms)
        if let reason = refusal(inEpochOf: header) { return reason }
        if terms.reason != .renewal, let reason = refusal(ofReplica: candidate, header) { return reason }
        // This node's lease does not depend on its own vote, so it would go on serving clients.
        if terms.reason == .failure, nodes[candidate].replicaOf == .myself, offers.roleEpoch == nil {
            return "this node is its primary, and is alive"
        }
        if let owner = newerOwner(ofSlotsIn: header) {
            sendUpdate(about: owner, to: candidate)
            return "it does not know that node \(nodes[owner].id) has owned its slots since epoch "
                + "\(nodes[owner].configEpoch)"
        }
        return conflict(with: terms, of: candidate, claiming: header.slots, in: header.configEpoch)
    }

    /// The reason why the open votes or the owners of slots rule an election out. It also applies to this node's own.
    func conflict(with terms: ElectionTerms, of candidate: NodeIndex, claiming claim: SlotSet, in epoch: UInt64)
        -> String?
    {
        // The claim of the candidate's shard can include the result of a vote that is still open here.
        for vote in openVotes.all where vote.shard != terms.shard || vote.epoch > epoch {
            for transfer in vote.transfers {
                let conflicts =
                    vote.shard == terms.shard
                    ? !(terms.transfers.map(\.name) + terms.declined).contains(transfer.name)
                    : transfer.slots.overlaps(claim) || terms.transfers.contains { $0.slots.overlaps(transfer.slots) }
                if conflicts { return "node \(vote.candidate) may have won the slots \(transfer.slots)" }
            }
        }
        if terms.reason == .offer, let rival = rivals(of: candidate, terms).first {
            return "node \(nodes[rival].id) may have won the role"
        }
        return terms.transfers.lazy.compactMap { conflict(with: $0, to: terms.shard) }.first
    }

    private func conflict(with transfer: SlotTransfer, to shard: ShardID) -> String? {
        for index in nodes.indices where nodes[index].shard != shard && nodes[index].slots.overlaps(transfer.slots) {
            let stands =
                index == .myself
                ? offers[transfer.name].map(stands) ?? false : nodes[index].configEpoch <= transfer.sourceEpoch
            guard stands else { return "node \(nodes[index].id) does not offer the slots \(transfer.slots) any more" }
            if let rival = openVotes.rivals(of: nodes[index]).first {
                return "node \(rival.candidate) may have replaced the owner of the slots \(transfer.slots)"
            }
        }
        return nil
    }

    /// The nodes of the candidate's shard with open votes, except the candidate and its primary.
    private func rivals(of candidate: NodeIndex, _ terms: ElectionTerms) -> [NodeIndex] {
        openVotes.all.filter { $0.shard == terms.shard }.compactMap { nodes.index(of: $0.candidate) }
            .filter { $0 != candidate && $0 != nodes[candidate].replicaOf }
    }

    /// Whether another node of the candidate's shard may hold a lease that rests on this node.
    func hasPromisedLease(against candidate: NodeIndex, _ terms: ElectionTerms) -> Bool {
        var holders = rivals(of: candidate, terms)
        if terms.waitsForLeaseOfPrimary, configuration.hasLeases, let primary = nodes[candidate].replicaOf {
            holders.append(primary)
        }
        // This node does not know what it has promised before its restart, or what its predecessor has promised.
        return holders.contains { now - max(nodes[$0].backedAt ?? votesSince, votesSince) <= configuration.nodeTimeout }
    }

    /// Sends a candidate the open votes and the recent claims that it lacks. The winner may be a voter afterwards.
    private mutating func inform(_ candidate: NodeIndex, _ terms: ElectionTerms) {
        let oldest = terms.knownEpochs.count < ElectionTerms.knownEpochLimit ? 0 : terms.knownEpochs.min() ?? 0
        for owner in nodes.indices where owner != candidate && nodes[owner].isVotingPrimary {
            let epoch = nodes[owner].configEpoch
            if epoch > oldest, !terms.knownEpochs.contains(epoch) { sendUpdate(about: owner, to: candidate) }
        }
        if !openVotes.isEmpty { send(.openVotes(openVotes.all), to: candidate) }
    }

    // MARK: Opening and closing votes

    /// Adopts the open votes of another node, as if this node had given them.
    mutating func adopt(_ votes: [OpenVote]) {
        let former = openVotes
        for vote in votes where vote.candidate != myself.id { openVotes.add(vote) }
        closeDecidedVotes()
        guard openVotes != former else { return }
        (deferred.durableSave, deferred.election, deferred.handOver) = (true, myself.isReplica, true)
    }

    /// Closes the votes for a node whose header shows that it has neither won nor still tries to.
    mutating func noteEndOfCandidacy(_ header: BusHeader, of index: NodeIndex) {
        let isOver = { (epoch: UInt64) in epoch <= header.currentEpoch && epoch > header.configEpoch }
        if let request = postponedRequest, request.header.sender == header.sender, isOver(request.terms.epoch) {
            postponedRequest = nil
        }
        closeVotes { $0.candidate == header.sender && isOver($0.epoch) }
    }

    /// Closes the votes that a known claim outranks or fulfils, and those for nodes that were removed.
    mutating func closeDecidedVotes() {
        guard !openVotes.isEmpty else { return }
        let owners = nodes.indices.filter { nodes[$0].isVotingPrimary }.map { nodes[$0] }
        closeVotes { [nodes] vote in
            guard let candidate = nodes.index(of: vote.candidate) else { return true }
            // A shard that was dissolved has no primary left that the vote could make a rival of.
            let isDissolved = nodes[candidate].shard != vote.shard && !owners.contains { $0.shard == vote.shard }
            return isDissolved && vote.transfers.isEmpty
                || nodes[candidate].isPrimary && nodes[candidate].configEpoch >= vote.epoch
                || owners.contains { $0.shard == vote.shard && $0.configEpoch >= vote.epoch }
        }
        closeTransfers { transfer, epoch in
            owners.contains { $0.configEpoch >= epoch && $0.slots.overlaps(transfer.slots) }
        }
    }

    private mutating func closeVotes(where isDecided: (OpenVote) -> Bool) {
        changeOpenVotes { $0.close(where: isDecided) }
    }

    mutating func closeTransfers(where isDecided: (SlotTransfer, _ epoch: UInt64) -> Bool) {
        changeOpenVotes { $0.closeTransfers(where: isDecided) }
    }

    private mutating func changeOpenVotes(_ change: (inout OpenVotes) -> Void) {
        guard !openVotes.isEmpty else { return }
        let former = openVotes
        change(&openVotes)
        if openVotes != former { (deferred.save, deferred.handOver) = (true, true) }
    }

    // MARK: Leases

    /// Whether this node lets a primary count its answer as a contact. If so, it votes for no successor of the primary
    /// for a node timeout.
    mutating func backs(_ index: NodeIndex) -> Bool {
        guard !configuration.usesClassicHandOvers else { return true }
        guard !hasRival(index), successor(of: index) == nil, !mayHaveLostVote(.myself), sharesRoll(with: index) else {
            return false
        }
        // A replica that votes for itself is a rival of its primary.
        guard index != myself.replicaOf || !isVoter || !election.mayWin(at: now, configuration) else { return false }
        nodes[index].backedAt = now
        return true
    }

    /// The flags of the PONG that answers a PING with this header.
    mutating func leaseFlags(for header: BusHeader, from member: NodeIndex?) -> HandOverFlags {
        guard !configuration.usesClassicHandOvers, let member else { return [] }
        guard header.replicaOf == nil else { return .withholdsLease }
        return backs(member) ? [] : hasRival(member) ? [.withholdsLease, .knowsRival] : .withholdsLease
    }

    /// Whether another node may have replaced this primary. It would then vote, and give contacts, in its place.
    func hasRival(_ index: NodeIndex) -> Bool { !openVotes.isEmpty && !openVotes.rivals(of: nodes[index]).isEmpty }
}
