// A cluster as a client sees it: connections to its nodes, and surveys of them.

package import ApusCluster
internal import ApusLink
internal import ApusProtocol
internal import Synchronization

/// Connects only to the entry node, to nodes that members name, and to those that the operator adds.
///
/// Thread: one task at a time. Its threads may each use the connection to a different node.
package final class RemoteCluster: Sendable {
    package let entry: NodeAddress
    package let access: Access
    private let connections = Mutex<[NodeAddress: Connection]>([:])
    /// The members of the last survey. They stand in for an entry node that has failed since.
    private let lastMembers = Mutex<[Survey.Node]>([])

    /// Set if all connections lead to this gateway, which relays their commands to the `relayTargets`.
    private let gateway: NodeAddress?
    private let relayTargets: Mutex<[NodeAddress: NodeID]>

    package init(entry: NodeAddress, _ access: Access, gateway: (address: NodeAddress, entry: NodeID)? = nil) {
        (self.entry, self.access, self.gateway) = (entry, access, gateway?.address)
        relayTargets = Mutex(gateway.map { [entry: $0.entry] } ?? [:])
    }

    /// The same cluster, with new connections.
    func with(_ access: Access) -> RemoteCluster {
        let relay = gateway.flatMap { address in relayTargets.withLock { $0[entry] }.map { (address, $0) } }
        let other = RemoteCluster(entry: entry, access, gateway: relay)
        other.lastMembers.withLock { $0 = lastMembers.withLock { $0 } }
        other.relayTargets.withLock { $0 = relayTargets.withLock { $0 } }
        return other
    }

    package func connection(to address: NodeAddress) throws -> Connection {
        if let open = connections.withLock({ $0[address] }), open.isOpen { return open }
        let connection = try Connection(to: gateway ?? address, access)
        connection.relayTarget = relayTargets.withLock { $0[address]?.description }
        connections.withLock { $0[address] = connection }
        return connection
    }

    package func connection(to node: Survey.Node) throws -> Connection {
        if let failure = node.failure { throw failure }
        return try connection(to: node.address)
    }

    /// Asks all members. Throws only if no node answers that could name the others.
    package func survey() throws -> Survey {
        let first = try firstNode()
        var found = [first.id: first]
        var lines = first.view
        while case let unknown = Array(
            Dictionary(lines.map { ($0.id, $0) }) { one, _ in one }.values.filter { found[$0.id] == nil }
        ),
            !unknown.isEmpty
        {
            let nodes = try concurrently(unknown, visit).map { try $0.get() }
            for node in nodes { found[node.id] = node }
            // A node that does not know the first one may have joined another cluster.
            lines = nodes.filter { $0.knows(first.id) }.flatMap(\.view)
        }
        let nodes = found.values.sorted { ($0.address, $0.id) < ($1.address, $1.id) }
        lastMembers.withLock { $0 = nodes }
        return Survey(nodes: nodes)
    }

    /// Records that a node has left, so that it is not asked about the cluster any more.
    func noteReset(of id: NodeID) { lastMembers.withLock { $0.removeAll { $0.id == id } } }

    /// Asks one node, which need not be a member.
    package func ask(_ address: NodeAddress) throws -> Survey.Node {
        let requests: [Request] = [["CLUSTER", "NODES"], ["INFO"], ["CLUSTER", "INFO"]]
        let (connection, replies) = try exchange(requests, with: address)
        if InfoFields(replies[1])["cluster_enabled"] == "0" {
            if let node = try connection.nodeOfGateway() {
                throw AdminError(
                    "\(address) is the gateway of a node. Name the node itself, which has the port \(node.address.port)."
                )
            }
            if access.acceptsSingleServer {
                return try Self.singleServer(InfoFields(replies[1]), at: address, ip: connection.ip)
            }
            throw AdminError("\(address) does not run in cluster mode. Start it with `cluster-enabled yes`.")
        }
        for (reply, request) in zip(replies, requests) { _ = try connection.checked(reply, of: request) }
        let view = NodeLine.all(in: replies[0].text).filter { !$0.flags.contains(.handshake) }
        guard let own = view.first(where: { $0.flags.contains(.myself) }) else {
            throw AdminError("\(address) does not list itself in CLUSTER NODES.")
        }
        return Survey.Node(
            line: own,
            address: address,
            view: view,
            info: InfoFields(replies[1]),
            clusterInfo: InfoFields(replies[2]),
            ip: own.address.host.isEmpty ? connection.ip : own.address.host
        )
    }

    private static func singleServer(_ info: InfoFields, at address: NodeAddress, ip: String) throws -> Survey.Node {
        let view = NodeLine.all(
            in:
                "\(String(repeating: "0", count: 40)) \(address.host):\(address.port) myself,master - 0 0 0 connected 0-\(slotCount - 1)"
        )
        guard info["role"] == "master", let line = view.first else {
            throw AdminError("\(address) is a replica. Name its primary.")
        }
        return Survey.Node(
            line: line,
            address: address,
            view: view,
            info: info,
            clusterInfo: InfoFields(.string(Array("cluster_state:ok".utf8))),
            ip: ip
        )
    }

    /// The node may have closed an idle connection, so a connection that was open gets a second attempt.
    private func exchange(_ requests: [Request], with address: NodeAddress) throws -> (Connection, [Reply]) {
        func attempt(_ connection: Connection) throws -> (Connection, [Reply]) {
            connection.timeoutMilliseconds = min(access.timeoutMilliseconds, 5000)
            defer { connection.timeoutMilliseconds = access.timeoutMilliseconds }
            return (connection, try connection.pipeline(requests))
        }
        if let open = connections.withLock({ $0[address] }), !open.isBroken, let result = try? attempt(open) {
            return result
        }
        return try attempt(connection(to: address))
    }

    private func firstNode() throws -> Survey.Node {
        let members = lastMembers.withLock { $0 }
        do {
            let node = try ask(entry)
            // An address is no identity: a stranger may have taken the place of the entry node.
            guard members.isEmpty || members.contains(where: { $0.id == node.id }) else {
                throw AdminError("Another node than before answers at \(entry).")
            }
            return node
        } catch {
            guard let other = members.lazy.filter(\.isUp).map({ self.visit($0.line) }).first(where: \.isUp) else {
                throw error
            }
            return other
        }
    }

    @Sendable private func visit(_ line: NodeLine) -> Survey.Node {
        do {
            guard !line.address.host.isEmpty, line.address.port > 0, !line.flags.contains(.withoutAddress) else {
                throw AdminError("The node \(line.id) has no address.", cause: .connection)
            }
            if gateway != nil, relayTargets.withLock({ $0.updateValue(line.id, forKey: line.address) }) != line.id {
                connections.withLock { $0[line.address] = nil }
            }
            let node = try ask(line.address)
            guard node.id == line.id else {
                throw AdminError("Another node than \(line.id) answers at \(line.address).", cause: .connection)
            }
            return node
        } catch {
            let failure = error as? AdminError ?? AdminError("\(error)")
            return Survey.Node(line: line, address: line.address, failure: failure, ip: line.address.host)
        }
    }
}
