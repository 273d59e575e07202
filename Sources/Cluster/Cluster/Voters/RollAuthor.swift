// The part of the author, the one primary that changes the roll: it wins an epoch, and then adds or removes one voter at
// a time. Each version is confirmed by a majority of its voters before the next one is made.

internal import ApusProtocol

enum RollAuthor {
    /// Why only the primaries vote; nil if all nodes can.
    static func obstacle(_ core: ClusterCore) -> String? {
        if !core.configuration.isBusAuthenticated { return "It needs cluster-secret or tls-cluster" }
        if !core.decidesByMajority { return "It needs members that are all Apus" }
        if core.memberCount > VoterRoll.nodeLimit { return "The cluster has more than \(VoterRoll.nodeLimit) nodes" }
        // Until then, the nodes may take different primaries for the voters.
        if !core.nodes.roll.namesVoters, core.slots.assignedCount < slotCount { return "Some slots have no owner" }
        let objector = owners(core).first { !(wantsToVote($0, core) ?? core.nodes.roll.namesVoters) }
        return objector.map { "The primary \(core.nodes[$0].id) does not have cluster-voters all" }
    }

    static func needsEpoch(_ core: ClusterCore) -> Bool { !hasMandate(core) && shouldChangeRoll(core) }

    /// Makes the next version of the roll if this node may. Returns the members whose confirmation is missing.
    static func advance(_ lease: inout Lease, _ core: inout ClusterCore) -> [NodeIndex] {
        guard hasMandate(core), shouldChangeRoll(core), let results = RollExchange.electionResults(core) else {
            return []
        }
        guard core.nodes.roll.epoch == core.epochs.current else {
            // The first version of an epoch keeps the voters. It outranks the unconfirmed versions of former authors.
            RollExchange.adopt(
                VoterRoll(
                    epoch: core.epochs.current,
                    voters: core.nodes.roll.namesVoters ? core.nodes.roll.voters : nextLists(core)[0]
                ),
                &lease,
                &core
            )
            return []
        }
        let confirmation = RollMessage(roll: core.nodes.roll, isQuestion: false, results: results)
        let confirmed = core.nodes.indices.filter {
            $0 == .myself || core.nodes[$0].reported.rollMessage == confirmation
        }
        let names = Set(confirmed.map { core.nodes[$0].id })
        func hasMajority(_ list: [NodeID]) -> Bool {
            let voters = list.isEmpty ? owners(core).map { core.nodes[$0].id } : list
            return 2 * voters.count(where: names.contains) > voters.count
        }
        // A new voter has answered, and has given a contact, so that it does not end the lease.
        func isReady(_ id: NodeID) -> Bool {
            guard !core.nodes.roll.voters.contains(id), let index = core.nodes.index(of: id), index != .myself else {
                return true
            }
            let hasContact = core.nodes[index].leaseTimes.contactedAt.isAfter(core.now - core.nodeTimeout * 3 / 4)
            return names.contains(id) && (hasContact || !core.configuration.hasLeases)
        }
        guard hasMajority(core.nodes.roll.voters),
            let next = nextLists(core).first(where: { hasMajority($0) && $0.allSatisfy(isReady) })
        else { return core.nodes.indices.filter { !confirmed.contains($0) } }
        if let roll = core.nodes.roll.changed(to: next) {
            RollExchange.adopt(roll, &lease, &core)
        } else {
            core.epochs.lastWon = nil
        }
        return []
    }

    private static func owners(_ core: ClusterCore) -> [NodeIndex] {
        core.nodes.indices.filter { core.nodes[$0].isVotingPrimary }
    }

    /// Nil if this node has not heard from the member since its own start.
    private static func wantsToVote(_ index: NodeIndex, _ core: ClusterCore) -> Bool? {
        index == .myself ? core.voterFlags.contains(.wantsToVote) : core.nodes[index].wantsToVote
    }

    /// The lists that the next version of the roll may have, the best first. Empty if the roll is as it should be.
    private static func nextLists(_ core: ClusterCore) -> [[NodeID]] {
        let (roll, primaries) = (core.nodes.roll, owners(core).map { core.nodes[$0].id }.sorted())
        guard obstacle(core) == nil else {
            return !roll.namesVoters ? [] : roll.voters == primaries ? [[]] : roll.neighbours(towards: primaries)
        }
        guard roll.namesVoters else { return [primaries] }
        let goal = core.nodes.indices.filter { index in
            let (node, isVoter) = (core.nodes[index], core.nodes.isVoter(index))
            // A dead node would only raise the majority.
            let mayJoin = node.flags.isDisjoint(with: [.failed, .suspected, .handshake])
            // Another node has taken its address, usually its successor with an empty disk. It may join again later.
            let stays = isVoter && !node.flags.contains(.withoutAddress)
            return node.isVotingPrimary || (wantsToVote(index, core) ?? isVoter) && (stays || mayJoin)
        }
        return roll.neighbours(towards: goal.map { core.nodes[$0].id })
    }

    /// Whether this node is the author and has a change to make. Other elections go first.
    private static func shouldChangeRoll(_ core: ClusterCore) -> Bool {
        guard core.configuration.allNodesVote || core.nodes.roll.namesVoters, core.myself.isVotingPrimary,
            core.holdsLease, !core.isYielding,
            core.openVotes.isEmpty, !core.standing.isInPlannedFailover
        else { return false }
        let isAuthor = owners(core).allSatisfy {
            core.nodes[$0].id >= core.myself.id && core.nodes[$0].flags.isDisjoint(with: [.failed, .suspected])
        }
        return isAuthor && !nextLists(core).isEmpty
    }

    /// Whether this node has won the newest epoch, and so may change the roll.
    private static func hasMandate(_ core: ClusterCore) -> Bool { core.epochs.lastWon == core.epochs.current }
}
