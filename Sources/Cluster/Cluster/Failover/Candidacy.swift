// The rules that all candidates follow: a replica in a `Failover`, and a primary that renews its epoch in a `HandOver`.

struct Candidacy: Sendable {
    /// The config epoch of a member when it last voted for this node.
    private var epochAtVote = PerMember<UInt64?>(initially: nil)

    mutating func noteVote(of voter: NodeIndex, _ header: BusHeader) { epochAtVote[voter] = header.configEpoch }

    mutating func remove(_ member: NodeIndex) { epochAtVote.remove(member) }

    /// The terms for an election in the next epoch.
    static func terms(for reason: ElectionTerms.Reason, taking transfer: SlotTransfer? = nil, _ core: ClusterCore)
        -> ElectionTerms?
    {
        guard core.epochs.current < .max else { return nil }
        let epochs = core.nodes.indices.filter { core.nodes[$0].isVotingPrimary }.map { core.nodes[$0].configEpoch }
        return ElectionTerms(
            epoch: core.epochs.current + 1,
            reason: reason,
            shard: core.myself.shard,
            transfers: ((transfer.map { [$0] } ?? []) + inheritedTransfers(core).kept).distinct,
            knownEpochs: Array(epochs.sorted(by: >).prefix(ElectionTerms.knownEpochLimit)),
            declined: inheritedTransfers(core).declined
        )
    }

    /// The transfers that another node of this shard may have won. This node finishes those whose keys it has. It can
    /// lack them only without a write quorum, or with FORCE.
    static func inheritedTransfers(_ core: ClusterCore) -> (kept: [SlotTransfer], declined: [NodeID]) {
        let (transfers, own) = (core.openVotes.transfers(to: core.myself.shard), core.position)
        func hasKeys(_ transfer: SlotTransfer) -> Bool { own.hasData && own.offset >= transfer.keysEnd }
        return (transfers.filter(hasKeys), transfers.filter { !hasKeys($0) }.map(\.name))
    }

    /// Sends the terms to the voters, and the request to all members.
    static func requestVotes(on terms: ElectionTerms, _ traits: MessageTraits, _ core: inout ClusterCore) {
        for index in core.nodes.indices where index != .myself && core.nodes.isVoter(index) {
            core.send(.terms(terms), to: index)
        }
        core.broadcast(.authRequest, traits, .hasTerms)
    }

    /// The voters whose votes count: those that have stayed voters since, and that no other node may have replaced.
    func countedVoters(_ voters: [NodeID], _ core: ClusterCore) -> [NodeIndex] {
        voters.compactMap { core.nodes.index(of: $0) }.filter {
            core.nodes.isVoter($0)
                && (core.nodes.roll.namesVoters || epochAtVote[$0] == core.nodes[$0].configEpoch)
                && !core.mayHaveLostVote($0)
        }
    }

    /// Makes this node, which has just won an election, the owner of the transferred slots.
    static func take(_ transfers: [SlotTransfer], _ core: inout ClusterCore) {
        for transfer in transfers {
            core.log(.notice, "This node takes the slots \(transfer.slots), with epoch \(core.myself.configEpoch)")
            core.take(transfer.slots, by: transfer.name.prefix)
        }
        core.schedule(.handOver)
    }

    // MARK: Replicas

    static func claim(of index: NodeIndex, _ core: ClusterCore) -> SlotClaim {
        SlotClaim(
            owner: core.nodes[index].id,
            configEpoch: core.nodes[index].configEpoch,
            slots: core.inheritance(of: index)
        )
    }

    static func rank(against primary: NodeIndex, _ core: ClusterCore) -> ElectionRank {
        ElectionRank(
            replacing: primary,
            offset: core.replicationOffset,
            isSick: core.standing.fitness.isSick,
            in: core.nodes,
            at: core.now,
            core.configuration
        )
    }

    /// Whether this node may ask for votes without a delay: no other candidate comes first, and all other replicas
    /// report that the primary is dead. So FAIL has reached the voters or soon will.
    static func isUndisputed(_ rank: ElectionRank, against primary: NodeIndex, _ core: ClusterCore) -> Bool {
        rank.isFirst && core.replicationOffset != 0
            && core.nodes.replicas(of: primary).allSatisfy {
                $0 == .myself || core.nodes[$0].flags.contains(.primaryFailed)
            }
    }

    /// Whether this replica has voted for another node of its shard, which may be about to win.
    static func awaitsOtherCandidate(_ core: ClusterCore) -> Bool {
        guard core.isVoter else { return false }
        return core.openVotes.all.contains { vote in
            guard vote.shard == core.myself.shard, let candidate = core.nodes.index(of: vote.candidate) else {
                return false
            }
            return candidate != core.myself.replicaOf
                && core.nodes[candidate].leaseTimes.backedAt.isAfter(core.now - core.nodeTimeout)
        }
    }
}
