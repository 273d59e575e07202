// Moves a slot key by key, as all servers can. At each moment, every key is on a node to which clients are sent.

internal import ApusCluster
internal import ApusLink

struct KeyMover {
    private let cluster: RemoteCluster
    private let survey: Survey

    private static let keysPerRequest = 200

    init(_ cluster: RemoteCluster, _ survey: Survey) { (self.cluster, self.survey) = (cluster, survey) }

    /// Brings all keys of the slot to its heir, and makes the heir its owner.
    func close(_ open: OpenSlot) throws {
        let (slot, heir) = (open.slot, try node(open.heir))
        let owner = try open.owner.flatMap { $0 == heir.id ? nil : try node($0) }
        if let owner { try mark(slot, "IMPORTING", owner.id, on: heir) }
        for other in try open.marked.filter({ $0 != heir.id && $0 != open.owner }).map(node) {
            try moveKeys(of: slot, from: other, to: heir, replacing: false)
            try cluster.connection(to: other).call("CLUSTER", "SETSLOT", slot, "STABLE")
        }
        if let owner {
            try cluster.connection(to: owner).useGatewayDatabases()
            try mark(slot, "MIGRATING", heir.id, on: owner)
            // Clients use the owner's copy of a key as long as it exists, so that copy wins.
            try moveKeys(of: slot, from: owner, to: heir, replacing: true)
        }
        guard open.owner != heir.id else {
            try cluster.connection(to: heir).call("CLUSTER", "SETSLOT", slot, "STABLE")
            return
        }
        try mark(slot, "NODE", heir.id, on: heir)
        // The others learn the new owner by gossip, too. An owner that has lost its last slot may be a replica by now.
        for other in (owner.map { [$0] } ?? [])
            + survey.owners.filter({ $0.isUp && $0.id != heir.id && $0.id != open.owner })
        {
            _ = try? cluster.connection(to: other).attempt("CLUSTER", "SETSLOT", slot, "NODE", heir.id)
        }
    }

    private func node(_ id: NodeID) throws -> Survey.Node {
        guard let node = survey[id] else { throw AdminError("The node \(id) is no member of the cluster.") }
        return node
    }

    private func mark(_ slot: Int, _ state: String, _ other: NodeID, on node: Survey.Node) throws {
        try cluster.connection(to: node).call("CLUSTER", "SETSLOT", slot, state, other)
    }

    private func moveKeys(of slot: Int, from source: Survey.Node, to target: Survey.Node, replacing: Bool) throws {
        let connection = try cluster.connection(to: source)
        // No key of the slot can be created on the source any more, but one may have been since the survey.
        let databases = Set(try connection.info("keyspace").keyCounts.keys).union([0]).sorted(by: >)
        for database in databases {
            try connection.select(database)
            var head: [any RequestWord] = [
                "MIGRATE", target.ip, target.line.address.port, "", database, connection.timeoutMilliseconds,
            ]
            if replacing { head.append("REPLACE") }
            if let password = cluster.access.password, try cluster.connection(to: target).hasLoggedIn {
                head += ["AUTH2", cluster.access.user ?? "default", password]
            }
            while case let keys = try connection.call("CLUSTER", "GETKEYSINSLOT", slot, Self.keysPerRequest).elements,
                !keys.isEmpty
            {
                try connection.call(Request(head + ["KEYS"] + keys.map { $0.bytes ?? [] }))
            }
        }
    }
}
