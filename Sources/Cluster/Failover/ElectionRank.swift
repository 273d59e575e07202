// The order in which candidates ask for votes. The replica with the most data should ask first.

/// The number of other candidates that should ask for votes before this one. Each adds a delay.
struct ElectionRank: Equatable, Sendable {
    /// The number of replicas of the same primary that go first.
    var amongReplicas = 0
    /// The number of other shards with a dead primary that go first. Shards take turns, because two requests in one
    /// epoch would split the votes.
    var amongShards = 0

    /// The rank of a node that asks at once.
    init() {}

    /// The rank of this node, a replica of `primary`.
    ///
    /// - Parameter offset: this node's replication offset.
    init(
        replacing primary: NodeIndex,
        offset: UInt64,
        in nodes: NodeTable,
        at now: Instant,
        _ configuration: ClusterConfiguration
    ) {
        let myself = nodes[.myself]
        // Replicas that may be elected and have more data than this node, or as much and a smaller id.
        amongReplicas = nodes.replicas(of: primary).count { index in
            let rival = nodes[index]
            guard index != .myself, rival.flags.isDisjoint(with: [.noFailover, .failed]) else { return false }
            return rival.replicationOffset > offset || (rival.replicationOffset == offset && rival.id < myself.id)
        }
        // Shards with a smaller id that have also lost their primary and have replicas.
        let recency = configuration.nodeTimeout * configuration.replicaValidityFactor
        amongShards = nodes.indices.count { index in
            let node = nodes[index]
            guard node.isVotingPrimary, node.isFailed, node.shard < myself.shard else { return false }
            let isRecent = recency == .zero || (node.failedAt.map { now - $0 < recency } ?? false)
            return isRecent && nodes.indices.contains { nodes[$0].replicaOf == index }
        }
    }

    var isFirst: Bool { amongReplicas == 0 && amongShards == 0 }

    func delay(_ configuration: ClusterConfiguration) -> Duration {
        configuration.electionStep * (2 * amongReplicas + amongShards)
    }
}
