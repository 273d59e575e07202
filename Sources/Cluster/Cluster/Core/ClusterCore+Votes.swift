// Tells who may vote, and closes the open votes whose result is known.

extension ClusterCore {
    /// Whether this node votes in elections, gives contacts that count, and reports failures.
    package var isVoter: Bool { nodes.isVoter(.myself) }

    /// Whether this node begins hand-overs by the rules of docs/internals/hand-over.md. It does unless it has heard
    /// from a member that lacks them. It follows them as a voter in any case.
    package var decidesByMajority: Bool { !nodes.indices.contains { nodes[$0].lacksMajorityRules } }

    /// Whether this replica has asked for votes, and still counts them.
    var mayWinElection: Bool { standing.electionStart.map { now - $0 <= configuration.electionTimeout } ?? false }

    /// Whether a member is known to count the same voters as this node. Otherwise it gets no vote and no contact.
    func sharesRoll(with index: NodeIndex) -> Bool {
        guard nodes.roll.namesVoters || nodes[index].reported.handOverFlags?.contains(.hasRoll) == true else {
            return true
        }
        return nodes[index].reported.rollMessage?.roll == nodes.roll
    }

    /// Whether another node may have replaced this primary. It would then vote, and give contacts, in its place.
    func hasRival(_ index: NodeIndex) -> Bool { !openVotes.isEmpty && !openVotes.rivals(of: nodes[index]).isEmpty }

    /// Whether another node may vote in place of a voter. That cannot happen to the voters that a roll names.
    func mayHaveLostVote(_ index: NodeIndex) -> Bool {
        !nodes.roll.namesVoters && nodes[index].isVotingPrimary && hasRival(index)
    }

    /// Records that `node` has heard from this node at `time` or later.
    mutating func noteContact(with node: NodeIndex, at time: Instant) {
        nodes[node].leaseTimes.knowsRivalSince = nil
        guard !mayHaveLostVote(node), hasConfirmedTimeout(node) else { return }
        nodes[node].leaseTimes.contactedAt = max(time, nodes[node].leaseTimes.contactedAt ?? time)
        // After a stall, the lease may not last until the next tick.
        if let end = standing.leaseEnd, now < end, end < now + leaseTimeout / 4 { schedule(.lease) }
    }

    // MARK: Closing votes

    /// Closes the votes that a known claim outranks or fulfils, and those for nodes that were removed.
    mutating func closeDecidedVotes() {
        guard !openVotes.isEmpty else { return }
        let owners = nodes.indices.filter { nodes[$0].isVotingPrimary }.map { nodes[$0] }
        closeVotes { [known = nodes] vote in
            guard let candidate = known.index(of: vote.candidate) else { return true }
            // A shard that was dissolved has no primary left that the vote could make a rival of.
            let isDissolved = known[candidate].shard != vote.shard && !owners.contains { $0.shard == vote.shard }
            return isDissolved && vote.transfers.isEmpty
                || known[candidate].isPrimary && known[candidate].configEpoch >= vote.epoch
                || owners.contains { $0.shard == vote.shard && $0.configEpoch >= vote.epoch }
        }
        closeTransfers { transfer, epoch in
            owners.contains { $0.configEpoch >= epoch && $0.slots.overlaps(transfer.slots) }
        }
    }

    mutating func closeVotes(where isDecided: (OpenVote) -> Bool) {
        changeOpenVotes { $0.close(where: isDecided) }
    }

    mutating func closeTransfers(where isDecided: (SlotTransfer, _ epoch: UInt64) -> Bool) {
        changeOpenVotes { $0.closeTransfers(where: isDecided) }
    }

    private mutating func changeOpenVotes(_ change: (inout OpenVotes) -> Void) {
        guard !openVotes.isEmpty else { return }
        let former = openVotes
        change(&openVotes)
        if openVotes != former { schedule([.save, .handOver]) }
    }
}
