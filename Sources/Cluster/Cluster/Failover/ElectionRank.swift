// The order in which candidates ask for votes. The replica with the most data should ask first.

/// The number of other candidates that should ask for votes before this one. Each adds a delay.
struct ElectionRank: Equatable, Sendable {
    /// The number of replicas of the same primary that go first.
    var amongReplicas = 0
    /// The number of other shards with a dead primary that go first. Shards take turns, because two requests in one
    /// epoch would split the votes.
    var amongShards = 0

    /// The first rank, which adds no delay.
    init() {}

    /// The rank of this node, a replica of `primary`.
    ///
    /// - Parameters:
    ///   - offset: this node's replication offset.
    ///   - isSick: whether this node is.
    init(
        replacing primary: NodeIndex,
        offset: UInt64,
        isSick: Bool = false,
        in nodes: NodeTable,
        at now: Instant,
        _ configuration: ClusterConfiguration
    ) {
        let myself = nodes[.myself]
        // Replicas that may be elected and have more data than this node, or as much and a better fitness or a smaller id.
        amongReplicas = nodes.replicas(of: primary).count { index in
            let rival = nodes[index]
            guard index != .myself, rival.flags.isDisjoint(with: [.noFailover, .failed]), rival.canSave else {
                return false
            }
            guard rival.replicationOffset == offset else { return rival.replicationOffset > offset }
            return rival.isSick == isSick ? rival.id < myself.id : isSick
        }
        // Shards with a smaller id that have also lost their primary, and have a replica that may be elected. A
        // suspected primary counts already, because FAIL reaches the candidates at different times.
        let recency = configuration.nodeTimeout * configuration.replicaValidityFactor
        var earlier: Set<NodeIndex> = []
        for replica in nodes.indices {
            guard let index = nodes[replica].replicaOf,
                nodes[index].isFailed || nodes[index].isSuspected || nodes[index].yields,
                nodes[index].isVotingPrimary, nodes[index].shard < myself.shard,
                nodes[replica].flags.isDisjoint(with: [.noFailover, .failed])
            else { continue }
            let age = nodes[index].isFailed ? now - (nodes[index].failedAt ?? now) : .zero
            if recency == .zero || age < recency { earlier.insert(index) }
        }
        amongShards = earlier.count
    }

    var isFirst: Bool { amongReplicas == 0 && amongShards == 0 }

    func delay(_ configuration: ClusterConfiguration) -> Duration {
        configuration.electionStep * (2 * amongReplicas + amongShards)
    }
}
