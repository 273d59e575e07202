// Finds the nodes that vote, and the replicas of a primary.

extension NodeTable {
    /// Whether a node votes in elections, and its contacts and failure reports count.
    package func isVoter(_ index: NodeIndex) -> Bool {
        roll.namesVoters ? roll.voters.contains(self[index].id) : self[index].isVotingPrimary
    }

    /// The number of nodes that may vote, including dead ones.
    var voterCount: Int { roll.namesVoters ? roll.voters.count : shardCount }

    /// The number of primaries with slots.
    var shardCount: Int { indices.count { self[$0].isVotingPrimary } }

    /// The number of votes that make a majority.
    package var quorum: Int { voterCount / 2 + 1 }

    /// The replicas of a primary, in the order in which they became known.
    package func replicas(of primary: NodeIndex) -> [NodeIndex] { indices.filter { self[$0].replicaOf == primary } }

    /// Sorts nodes for a reply, so that all nodes give the same one: primaries first, then by id.
    func sorted(_ indices: [NodeIndex]) -> [NodeIndex] {
        indices.sorted { (self[$0].isPrimary ? 0 : 1, self[$0].id) < (self[$1].isPrimary ? 0 : 1, self[$1].id) }
    }
}
