// The candidate's part in an election with terms. Replicas and primaries share the first half of this file. The second
// half is the election of a primary, which renews its epoch.

extension ClusterState {
    /// The terms for an election in the next epoch.
    func terms(for reason: ElectionTerms.Reason, taking transfer: SlotTransfer? = nil) -> ElectionTerms? {
        guard currentEpoch < .max else { return nil }
        let epochs = nodes.indices.filter { nodes[$0].isVotingPrimary }.map { nodes[$0].configEpoch }
        return ElectionTerms(
            epoch: currentEpoch + 1,
            reason: reason,
            shard: myself.shard,
            transfers: ((transfer.map { [$0] } ?? []) + inheritedTransfers.kept).distinct,
            knownEpochs: Array(epochs.sorted(by: >).prefix(ElectionTerms.knownEpochLimit)),
            declined: inheritedTransfers.declined
        )
    }

    /// The transfers that another node of this shard may have won. This node finishes those whose keys it has. It can
    /// lack them only without a write quorum, or with FORCE.
    var inheritedTransfers: (kept: [SlotTransfer], declined: [NodeID]) {
        let (transfers, own) = (openVotes.transfers(to: myself.shard), position)
        func hasKeys(_ transfer: SlotTransfer) -> Bool { own.hasData && own.offset >= transfer.keysEnd }
        return (transfers.filter(hasKeys), transfers.filter { !hasKeys($0) }.map(\.name))
    }

    /// Sends the terms to the voters, and the request to all members.
    mutating func requestVotes(on terms: ElectionTerms, _ traits: MessageTraits = []) {
        for index in nodes.indices where index != .myself && nodes.isVoter(index) {
            send(.terms(terms), to: index)
        }
        broadcast(.authRequest, traits, .hasTerms)
    }

    /// The voters whose votes count: those that have stayed voters since, and that no other node may have replaced.
    func countedVoters(_ voters: [NodeID]) -> [NodeIndex] {
        voters.compactMap { nodes.index(of: $0) }.filter {
            nodes.isVoter($0) && (nodes.roll.namesVoters || nodes[$0].epochAtVote == nodes[$0].configEpoch)
                && !mayHaveLostVote($0)
        }
    }

    /// Makes this node, which has just won an election, the owner of the transferred slots.
    mutating func take(_ transfers: [SlotTransfer]) {
        for transfer in transfers {
            log(.notice, "This node takes the slots \(transfer.slots), with epoch \(myself.configEpoch)")
            for slot in transfer.slots { setOwner(of: slot, to: .myself) }
        }
        deferred.handOver = true
    }

    // MARK: Renewal

    /// Begins, ends or wins the election of this primary.
    mutating func advanceRenewal() {
        guard myself.isPrimary, takesPart, !isYielding, manualFailover == nil else { return renewal.abandon() }
        // A rival that has won without the transfers has deleted their keys, and may be elected again later.
        if hasRival(.myself) { for entry in imports.entries where entry.isWanted { giveUpImport(entry.transfer.name) } }
        if let attempt = renewal.attempt { advance(attempt) }
        guard renewal.attempt == nil else { return }
        guard needsRenewal else { return renewal = Renewal() }
        guard renewal.mayBegin(at: now), let terms = terms(for: .renewal, taking: imports.next),
            isFreeOfConflicts(terms),
            !hasPromisedLease(against: .myself, terms)
        else { return }
        // This is also the node's vote for itself. It counts only when the node wins, which is synced.
        (currentEpoch, lastVoteEpoch, deferred.save) = (terms.epoch, terms.epoch, true)
        renewal.begin(terms, shownEpoch: myself.configEpoch, at: now, configuration)
        if let transfer = imports.next { imports.noteRequest(for: transfer.name) }
        log(.notice, "This node asks for votes for the new epoch \(terms.epoch)")
        requestVotes(on: terms)
        deferred.handOver = true  // The only voter has won already.
    }

    private func isFreeOfConflicts(_ terms: ElectionTerms) -> Bool {
        conflict(with: terms, of: .myself, claiming: myself.slots, in: myself.configEpoch) == nil
    }

    private var needsRenewal: Bool {
        if imports.next != nil || offers.roleEpoch != nil || offers.slots.contains(where: { !stands($0) }) {
            return true
        }
        guard myself.isVotingPrimary else { return false }
        // A voter would refuse before a node timeout has passed. Until then, the rival's claim usually arrives.
        let limit = now - configuration.nodeTimeout
        return hasRival(.myself) || collidingEpoch == myself.configEpoch || needsEpochForRoll
            || nodes.indices.contains { nodes.isVoter($0) && nodes[$0].knowsRivalSince ?? now < limit }
    }

    private mutating func advance(_ attempt: Renewal.Attempt) {
        // A transfer that another node has decided meanwhile is missing in `imports` and `openVotes`.
        let known = imports.transfers + openVotes.transfers
        guard attempt.shownEpoch == myself.configEpoch,
            attempt.terms.transfers.allSatisfy({ transfer in known.contains { $0.name == transfer.name } })
        else { return giveUpRenewal() }
        guard now <= attempt.end, isFreeOfConflicts(attempt.terms) else {
            log(.notice, "This node has got no majority for the epoch \(attempt.terms.epoch)")
            renewal.fail(among: nodes.voterCount, at: now, using: &random)
            reportOpenOffers()
            return deferred.pongBroadcast = true
        }
        let voters = countedVoters(attempt.voters)
        guard voters.count >= votesNeededForRenewal, hasRivalNoQuorum(attempt) else { return }
        win(attempt, by: voters)
    }

    /// Ends the attempt, and tells the voters, who then close their votes.
    mutating func giveUpRenewal() {
        for transfer in renewal.attempt?.terms.transfers ?? [] {
            imports.noteOffer(transfer.name, in: transfer.sourceEpoch)
        }
        renewal.fail(among: nodes.voterCount, at: now, using: &random)
        (deferred.pongBroadcast, deferred.handOver) = (true, true)
    }

    /// The votes of other nodes that this primary needs. A rival has its lease from half of the voters, so a primary
    /// with a rival needs enough votes to include one of these.
    private var votesNeededForRenewal: Int {
        guard isVoter else { return nodes.quorum }
        return (nodes.voterCount + (mayHaveLostVote(.myself) ? 1 : 0)) / 2
    }

    /// Whether no rival can have acknowledged a write. Asks the nodes of the shard, after the votes have come. The
    /// question also shows them this node's epoch.
    private mutating func hasRivalNoQuorum(_ attempt: Renewal.Attempt) -> Bool {
        guard configuration.replicaWriteQuorum > 0, hasRival(.myself) || offers.followsRival else { return true }
        if !attempt.hasMajority { survey.begin() }
        renewal.noteMajority()
        let members = shardMembers
        ask(members)
        return survey.strays(among: members.map { nodes[$0].id }, from: myself.id).count
            <= configuration.replicaWriteQuorum
    }

    private mutating func win(_ attempt: Renewal.Attempt, by voters: [NodeIndex]) {
        log(.notice, "This node has won the election for the new epoch \(attempt.terms.epoch)")
        renewal = Renewal()
        survey.end()
        // A replica that does not know the new epoch would follow the rival, and discard what it has confirmed. So this
        // node serves no client until the next renewal has asked them.
        offers.followsRival = hasRival(.myself) && configuration.replicaWriteQuorum > 0
        if offers.followsRival {
            offerRole()
            add(.forgetConfirmations)
        }
        (nodes[.myself].configEpoch, wonEpoch) = (attempt.terms.epoch, attempt.terms.epoch)
        for index in nodes.indices { nodes[index].knowsRivalSince = nil }
        for voter in voters { noteContact(with: voter, at: attempt.requestedAt) }
        take(attempt.terms.transfers)
        cancelOffers(madeBefore: attempt.shownEpoch)
        closeDecidedVotes()
        endDecidedImports()
        renewLease()
        (deferred.durableSave, deferred.pongBroadcast) = (true, true)
    }
}
