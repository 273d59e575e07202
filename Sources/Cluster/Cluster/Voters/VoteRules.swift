// The conflicts that rule an election out. A voter applies them to requests, and a candidate to its vote for itself.

enum VoteRules {
    /// The reason why the open votes or the owners of slots rule an election out. It also applies to this node's own.
    static func conflict(
        with terms: ElectionTerms,
        of candidate: NodeIndex,
        claiming claim: SlotSet,
        in epoch: UInt64,
        _ offers: Offers,
        _ core: ClusterCore
    )
        -> String?
    {
        // The claim of the candidate's shard can include the result of a vote that is still open here.
        for vote in core.openVotes.all where vote.shard != terms.shard || vote.epoch > epoch {
            for transfer in vote.transfers {
                let conflicts =
                    vote.shard == terms.shard
                    ? !(terms.transfers.map(\.name) + terms.declined).contains(transfer.name)
                    : transfer.slots.overlaps(claim) || terms.transfers.contains { $0.slots.overlaps(transfer.slots) }
                if conflicts { return "node \(vote.candidate) may have won the slots \(transfer.slots)" }
            }
        }
        if terms.reason == .offer, let rival = rivals(of: candidate, terms, core).first {
            return "node \(core.nodes[rival].id) may have won the role"
        }
        return terms.transfers.lazy.compactMap { conflict(with: $0, to: terms.shard, offers, core) }.first
    }

    private static func conflict(with transfer: SlotTransfer, to shard: ShardID, _ offers: Offers, _ core: ClusterCore)
        -> String?
    {
        for index in core.nodes.indices
        where core.nodes[index].shard != shard && core.nodes[index].slots.overlaps(transfer.slots) {
            let isOffered =
                index == .myself
                ? offers[transfer.name].map { Offers.stands($0, core) } ?? false
                : core.nodes[index].configEpoch <= transfer.sourceEpoch
            guard isOffered else {
                return "node \(core.nodes[index].id) does not offer the slots \(transfer.slots) any more"
            }
            if let rival = core.openVotes.rivals(of: core.nodes[index]).first {
                return "node \(rival.candidate) may have replaced the owner of the slots \(transfer.slots)"
            }
        }
        return nil
    }

    /// The nodes of the candidate's shard with open votes, except the candidate and its primary.
    private static func rivals(of candidate: NodeIndex, _ terms: ElectionTerms, _ core: ClusterCore) -> [NodeIndex] {
        core.openVotes.all.filter { $0.shard == terms.shard }.compactMap { core.nodes.index(of: $0.candidate) }
            .filter { $0 != candidate && $0 != core.nodes[candidate].replicaOf }
    }

    /// Whether another node of the candidate's shard may hold a lease that rests on this node.
    static func hasPromisedLease(against candidate: NodeIndex, _ terms: ElectionTerms, _ core: ClusterCore) -> Bool {
        if mayHaveForgottenSuccessor(in: terms.shard, core), terms.reason != .force { return true }
        var holders = rivals(of: candidate, terms, core)
        if terms.waitsForLeaseOfPrimary, core.configuration.hasLeases, let primary = core.nodes[candidate].replicaOf {
            holders.append(primary)
        }
        // This node does not know what it has promised before its restart, or what its predecessor has promised.
        return holders.contains {
            core.now - max(core.nodes[$0].leaseTimes.backedAt ?? core.epochs.votesSince, core.epochs.votesSince)
                <= core.promiseDuration(to: $0)
        }
    }

    /// With a failing disk, this node may have given a contact to a new primary whose claim it has lost in its restart.
    /// Any packet of that primary would show the claim again.
    private static func mayHaveForgottenSuccessor(in shard: ShardID, _ core: ClusterCore) -> Bool {
        guard core.standing.hasRestarted, core.configuration.hasLeases else { return false }
        return core.nodes.indices.contains { index in
            let node = core.nodes[index]
            return index != .myself && node.shard == shard && node.isReplica && node.bytesReceived == nil
                && core.now - core.myself.createdAt <= core.promiseDuration(to: index)
        }
    }
}
