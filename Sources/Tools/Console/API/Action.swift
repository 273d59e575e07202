// The changes of a cluster that the console offers. The planner of `apus cluster` turns each into steps.

internal import ApusAdmin
internal import ApusCluster

/// In JSON: `{"failOver": {"node": "…"}}`. A node is named by its id.
enum Action: Decodable {
    case meet(address: String, asReplica: Bool)
    case failOver(node: String)
    case rebalance(by: String)
    case remove(node: String)
    case deleteKeys(pattern: String, database: Int)

    func change(as visitor: Visitor) throws -> Change {
        let members = visitor.members
        let cluster = visitor.cluster(timeoutMilliseconds: 30_000, including: members)
        func member(_ id: String) throws(HTTPError) -> String {
            guard members.contains(where: { $0.id.description == id }) else {
                throw HTTPError(.notFound, "That node is no member of this cluster.")
            }
            return id
        }
        switch self {
        case .failOver(let node): return try cluster.promoting(member(node))
        case .remove(let node): return try cluster.removing([member(node)], wholeShards: false)
        case .deleteKeys(let pattern, let database):
            // No page follows the progress of a plan.
            return try cluster.deleting(matching: pattern, in: database, ConsoleJob())
        case .rebalance(let name):
            guard let measure = SlotMeasure(rawValue: name) else {
                throw HTTPError(.badRequest, "There is no such measure.")
            }
            return try cluster.rebalancing(by: measure, seconds: 3)
        case .meet(let text, let asReplica):
            guard let given = NodeAddress(text), let ip = IPAddress.canonical(given.host) else {
                throw HTTPError(
                    .badRequest,
                    "Give the node's IP address and its port for clients, such as 10.0.0.7:6379."
                )
            }
            let address = NodeAddress(host: ip, port: given.port)
            if members.contains(where: { $0.address == address }) {
                return try cluster.adding([address], asReplicas: asReplica, of: nil)
            }
            return Self.meeting(address, asReplica: asReplica, cluster, visitor)
        }
    }

    /// `apus cluster add` would log in to the newcomer first. The console sends a password only to members, so it lets
    /// the bus make a member of the newcomer, and plans the rest afterwards.
    private static func meeting(_ address: NodeAddress, asReplica: Bool, _ cluster: RemoteCluster, _ visitor: Visitor)
        -> Change
    {
        let first = "Let \(address) meet the other nodes."
        let plan = [first] + (asReplica ? ["Make it a replica of the primary that needs one most."] : [])
        var change = Change(plan: plan) { reporter in
            reporter.note(first)
            try cluster.connection(to: cluster.entry).call("CLUSTER", "MEET", address.host, address.port)
            guard poll(forSeconds: 15, { visitor.members.contains { $0.address == address } }) else {
                throw AdminError(
                    "\(address) has not joined. It must run in cluster mode, with its bus 10000 ports higher and the "
                        + "same cluster-secret. The log of \(cluster.entry) tells more."
                )
            }
            try cluster.adding([address], asReplicas: asReplica, of: nil).run(reporter)
        }
        if !asReplica { change.remarks = ["A new primary has no slots until you rebalance the cluster."] }
        return change
    }
}
