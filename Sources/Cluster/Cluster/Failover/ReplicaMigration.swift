// Decides when a spare replica moves to a primary that has lost all its replicas.
//
// Replicas with the same view of the cluster compute the same candidate, and only the candidate moves.

/// Remembers which primaries have lost all their replicas. Only replicas need this.
struct ReplicaMigration: Sendable {
    /// How long a primary must have been without replicas before a spare replica moves to it. The delay gives the
    /// primary's own replicas time to come back.
    private static let orphanTime = Duration.seconds(5)

    /// The time since which each primary has been without replicas.
    private var orphanedSince: [NodeIndex: Instant] = [:]

    /// Must be called when a node is removed from the table.
    mutating func remove(_ index: NodeIndex) { orphanedSince[index] = nil }

    /// The primary that this node, a replica of `primary`, must move to; nil if this node stays.
    ///
    /// - Parameter isHealthy: whether the cluster state is ok.
    mutating func target(
        from primary: NodeIndex,
        in nodes: NodeTable,
        isHealthy: Bool,
        at now: Instant,
        _ configuration: ClusterConfiguration
    ) -> NodeIndex? {
        let coverage = ReplicaMigration.coverage(in: nodes)
        let orphan = noteOrphans(in: nodes, coverage, at: now)
        guard let orphan, let since = orphanedSince[orphan], now - since > ReplicaMigration.orphanTime, isHealthy,
            !configuration.hasNoFailover
        else { return nil }
        // The current primary must have more healthy replicas than `cluster-migration-barrier`, this node included.
        let healthy = nodes.replicas(of: primary).count { nodes[$0].flags.isDisjoint(with: [.failed, .suspected]) }
        // It also keeps the replicas that its write quorum needs.
        guard healthy > max(configuration.migrationBarrier, configuration.replicaWriteQuorum) else { return nil }
        // The candidate is the replica with the smallest id among those of the primaries with the most replicas.
        let most = coverage.map(\.count).max() ?? 0
        let candidate = coverage.filter { $0.count == most }.joined().map { nodes[$0].id }.min()
        guard most >= 2, coverage[Int(primary.rawValue)].count == most, candidate == nodes[.myself].id else {
            return nil
        }
        return orphan
    }

    /// The replicas that are not dead, by the index of their primary.
    private static func coverage(in nodes: NodeTable) -> [[NodeIndex]] {
        var coverage = [[NodeIndex]](repeating: [], count: Int(nodes.indices.max()?.rawValue ?? 0) + 1)
        for index in nodes.indices where !nodes[index].isFailed {
            if let primary = nodes[index].replicaOf { coverage[Int(primary.rawValue)].append(index) }
        }
        return coverage
    }

    /// Updates `orphanedSince`.
    ///
    /// - Returns: the first primary in `nodes.indices` that has lost all its replicas; nil if there is none.
    private mutating func noteOrphans(in nodes: NodeTable, _ coverage: [[NodeIndex]], at now: Instant) -> NodeIndex? {
        let orphans = nodes.indices.filter { index in
            let node = nodes[index]
            // Only a primary with the flag `attractsReplicas` is meant to have replicas.
            return node.isVotingPrimary && !node.isFailed && node.flags.contains(.attractsReplicas)
                && coverage[Int(index.rawValue)].isEmpty
        }
        let former = orphanedSince
        orphanedSince = [:]
        for index in orphans { orphanedSince[index] = former[index] ?? now }
        return orphans.first
    }
}
