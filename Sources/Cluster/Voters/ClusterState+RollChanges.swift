// The part of the author, the one primary that changes the roll: it wins an epoch, and then adds or removes one voter at
// a time. Each version is confirmed by a majority of its voters before the next one is made.

internal import ApusProtocol

extension ClusterState {
    /// Why only the primaries vote; nil if all nodes can.
    var obstacleToRoll: String? {
        if !configuration.isBusAuthenticated { return "It needs cluster-secret or tls-cluster" }
        if !decidesByMajority { return "It needs members that are all Apus" }
        if nodes.count > VoterRoll.nodeLimit { return "The cluster has more than \(VoterRoll.nodeLimit) nodes" }
        // Until then, the nodes may take different primaries for the voters.
        if !nodes.roll.namesVoters, slots.assignedCount < slotCount { return "Some slots have no owner" }
        let objector = owners.first { !(wantsToVote($0) ?? nodes.roll.namesVoters) }
        return objector.map { "The primary \(nodes[$0].id) does not have cluster-voters all" }
    }

    private var owners: [NodeIndex] { nodes.indices.filter { nodes[$0].isVotingPrimary } }

    /// Nil if this node has not heard from the member since its own start.
    private func wantsToVote(_ index: NodeIndex) -> Bool? {
        index == .myself ? voterFlags.contains(.wantsToVote) : nodes[index].wantsToVote
    }

    /// The lists that the next version of the roll may have, the best first. Empty if the roll is as it should be.
    private var nextLists: [[NodeID]] {
        let (roll, primaries) = (nodes.roll, owners.map { nodes[$0].id }.sorted())
        guard obstacleToRoll == nil else {
            return !roll.namesVoters ? [] : roll.voters == primaries ? [[]] : roll.neighbours(towards: primaries)
        }
        guard roll.namesVoters else { return [primaries] }
        let goal = nodes.indices.filter { index in
            let (node, isVoter) = (nodes[index], nodes.isVoter(index))
            // A dead node would only raise the majority.
            let mayJoin = node.flags.isDisjoint(with: [.failed, .suspected, .handshake])
            // Another node has taken its address, usually its successor with an empty disk. It may join again later.
            let stays = isVoter && !node.flags.contains(.withoutAddress)
            return node.isVotingPrimary || (wantsToVote(index) ?? isVoter) && (stays || mayJoin)
        }
        return roll.neighbours(towards: goal.map { nodes[$0].id })
    }

    /// Whether this node is the author and has a change to make. Other elections go first.
    private var shouldChangeRoll: Bool {
        guard configuration.allNodesVote || nodes.roll.namesVoters, myself.isVotingPrimary, holdsLease, !isYielding,
            openVotes.isEmpty, manualFailover == nil
        else { return false }
        let isAuthor = owners.allSatisfy {
            nodes[$0].id >= myself.id && nodes[$0].flags.isDisjoint(with: [.failed, .suspected])
        }
        return isAuthor && !nextLists.isEmpty
    }

    /// Whether this node has won the newest epoch, and so may change the roll.
    private var hasMandate: Bool { wonEpoch == currentEpoch }

    var needsEpochForRoll: Bool { !hasMandate && shouldChangeRoll }

    /// Makes the next version of the roll if this node may. Returns the members whose confirmation is missing.
    mutating func advanceRoll() -> [NodeIndex] {
        guard hasMandate, shouldChangeRoll, let results = electionResults else { return [] }
        guard nodes.roll.epoch == currentEpoch else {
            // The first version of an epoch keeps the voters. It outranks the unconfirmed versions of former authors.
            adopt(VoterRoll(epoch: currentEpoch, voters: nodes.roll.namesVoters ? nodes.roll.voters : nextLists[0]))
            return []
        }
        let confirmation = RollMessage(roll: nodes.roll, isQuestion: false, results: results)
        let confirmed = nodes.indices.filter { $0 == .myself || nodes[$0].rollMessage == confirmation }
        let names = Set(confirmed.map { nodes[$0].id })
        func hasMajority(_ list: [NodeID]) -> Bool {
            let voters = list.isEmpty ? owners.map { nodes[$0].id } : list
            return 2 * voters.count(where: names.contains) > voters.count
        }
        // A new voter has answered, and has given a contact, so that it does not end the lease.
        func isReady(_ id: NodeID) -> Bool {
            guard !nodes.roll.voters.contains(id), let index = nodes.index(of: id), index != .myself else {
                return true
            }
            let hasContact = nodes[index].contactedAt.isAfter(now - configuration.nodeTimeout * 3 / 4)
            return names.contains(id) && (hasContact || !configuration.hasLeases)
        }
        guard hasMajority(nodes.roll.voters),
            let next = nextLists.first(where: { hasMajority($0) && $0.allSatisfy(isReady) })
        else { return nodes.indices.filter { !confirmed.contains($0) } }
        if let roll = nodes.roll.changed(to: next) { adopt(roll) } else { wonEpoch = nil }
        return []
    }
}
