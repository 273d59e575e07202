// Recognizes nodes that can never meet, so that the tool need not wait for them.

internal import ApusCluster
internal import ApusLink

struct MeetingWatch {
    private let cluster: RemoteCluster
    /// The number of links that each node had refused for their secret at the last check.
    private var refusals: [NodeID: Int] = [:]

    init(_ cluster: RemoteCluster) { self.cluster = cluster }

    /// Throws if the settings of a pair keep it apart.
    ///
    /// - Parameter pairs: the nodes that are still strangers some seconds after CLUSTER MEET.
    mutating func check(_ pairs: [(Survey.Node, Survey.Node)]) throws {
        let former = refusals
        refusals = [:]
        for (node, other) in pairs {
            let (both, names) = ([node, other], "\(node.address) cannot meet \(other.address)")
            let modes = try both.map { try cluster.connection(to: $0).attempt("CONFIG", "GET", "tls-cluster") }
                .map { $0.elements.last?.text }
            if !modes.contains(nil), modes[0] != modes[1] {
                throw AdminError("\(names), because only \(both[modes[0] == "yes" ? 0 : 1].address) has `tls-cluster`.")
            }
            let guarded = try both.map { try cluster.ask($0.address) }
                .filter { $0.clusterInfo["cluster_secret_enabled"] == "1" }
            for node in guarded { refusals[node.id] = node.clusterInfo.number("cluster_secret_refusals") }
            // Earlier refusals may have had another cause.
            guard let first = guarded.first, guarded.allSatisfy({ refusals[$0.id] ?? 0 > former[$0.id] ?? .max })
            else { continue }
            throw AdminError(
                guarded.count == 1
                    ? "\(names), because only \(first.address) has a `cluster-secret`. Give both the same one."
                    : "\(names), because their `cluster-secret` differs. Give both the same one."
            )
        }
    }
}
