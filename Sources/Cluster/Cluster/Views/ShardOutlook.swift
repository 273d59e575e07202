// The reasons that keep the shard of a primary from serving, or from outlasting that primary.

/// All claims are false on a node without slots.
public struct ShardOutlook: Sendable {
    public private(set) var awaitsHandOver = false
    public private(set) var lacksReplica = false
    /// Whether the shard has replicas, and none of them may be elected.
    public private(set) var lacksCandidate = false
    /// Whether the shard has replicas, and the other voters that answer are no majority.
    public private(set) var lacksVoters = false

    public init(_ state: ClusterState) {
        guard state.myself.isVotingPrimary else { return }
        let nodes = state.nodes
        let answering = nodes.indices.filter {
            $0 != .myself && nodes[$0].flags.isDisjoint(with: [.failed, .suspected])
        }
        let replicas = answering.filter { nodes[$0].replicaOf == .myself }
        awaitsHandOver = state.handOver.offers.obstacle != nil
        lacksReplica = replicas.isEmpty
        guard !lacksReplica else { return }
        lacksCandidate = !Readiness.copies(ofShardOf: .myself, among: replicas, state.restart, state.core).contains {
            $0 != .myself && !nodes[$0].flags.contains(.noFailover)
        }
        lacksVoters = answering.count { nodes.isVoter($0) } < nodes.quorum
    }
}
