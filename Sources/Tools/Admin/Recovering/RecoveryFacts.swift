// The answers to CLUSTER RECOVERY STATE, of all nodes together. A node before version 1.4 adds nothing.

internal import ApusCluster
internal import ApusCoordination
internal import ApusLink

struct RecoveryFacts: Sendable {
    /// The greatest number with which a run has fenced a node.
    private(set) var run: Int64 = 0
    private(set) var logicalTime: Int64 = 0
    /// The id of each member's shard.
    private(set) var shards: [NodeID: String] = [:]
    /// The oldest first.
    private(set) var losses: [DataLoss] = []
    /// Whether a primary has restarted without files, and it is still open whether its shard has lost the data.
    private(set) var hasBlankPrimary = false
    /// The nodes that have answered.
    private(set) var nodes: Set<NodeID> = []

    init(of witnesses: [Survey.Node], in cluster: RemoteCluster) throws {
        for node in witnesses {
            let reply = try cluster.connection(to: node).attempt("CLUSTER", "RECOVERY", "STATE")
            guard reply.error == nil, case let fields = reply.fields else { continue }
            nodes.insert(node.id)
            run = max(run, Int64(fields["run"]?.integer ?? 0))
            logicalTime = max(logicalTime, Int64(fields["time"]?.integer ?? 0))
            for (name, shard) in fields["shards"]?.fields ?? [:] {
                // A node knows best about itself, and a replica about its primary.
                guard let id = NodeID(name), shards[id] == nil || [node.id, node.line.primary].contains(id) else {
                    continue
                }
                shards[id] = shard.text
            }
            if fields["blank"]?.integer == 1, !node.line.slots.isEmpty { hasBlankPrimary = true }
            let known = (fields["losses"]?.elements ?? []).compactMap {
                DataLoss(name: $0[0].bytes ?? [], value: $0[1].bytes ?? [])
            }
            losses += known.filter { !losses.contains($0) }
        }
        losses.sort { ($0.logicalTime, $0.node) < ($1.logicalTime, $1.node) }
    }
}
