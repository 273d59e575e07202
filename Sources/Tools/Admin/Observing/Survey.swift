// The answers of all nodes of a cluster at one moment.

package import ApusCluster
package import ApusCoordination
internal import ApusProtocol

package struct Survey: Sendable {
    package struct Node: Sendable {
        /// The node's own line; that of another member if the node has not answered.
        package let line: NodeLine
        /// The address at which this program reaches the node.
        package let address: NodeAddress
        /// All lines of the node, without handshakes; none if it has not answered.
        package var view: [NodeLine] = []
        package var info = InfoFields()
        package var clusterInfo = InfoFields()
        /// Why the node has not answered.
        package var failure: AdminError?
        /// The IP address, by which nodes on one machine are recognized.
        package var ip: String

        package var id: NodeID { line.id }
        package var isUp: Bool { failure == nil }
        package var isPrimary: Bool { line.primary == nil }
        package var zone: String { info["availability_zone"] }
        package var offset: Int { info.number(isPrimary ? "master_repl_offset" : "slave_repl_offset") }
        package var isLinked: Bool { info["master_link_status"] == "up" }

        /// A node loses its address when another one answers there.
        var title: String { address.host.isEmpty || address.port == 0 ? "\(id)" : "\(address)" }

        func reports(_ kind: FindingKind) -> Bool {
            clusterInfo["cluster_findings"].split(separator: ",").contains(kind.rawValue[...])
        }

        package func knows(_ other: NodeID) -> Bool { view.contains { $0.id == other } }

        var member: ClusterLayout.Member {
            var member = ClusterLayout.Member(id: id, name: address.description, host: ip)
            (member.zone, member.primary, member.slots) = (zone, line.primary, line.slots)
            (member.isUp, member.offset) = (isUp, Int64(offset))
            return member
        }
    }

    /// Ordered by address.
    package let nodes: [Node]

    package var layout: ClusterLayout { ClusterLayout(nodes.map(\.member)) }
    /// The primaries that own slots.
    package var owners: [Node] { nodes.filter { !$0.line.slots.isEmpty } }
    package var keyCount: Int { owners.reduce(0) { $0 + $1.info.keyCount } }

    /// The nodes that answer, except those that were reset and are not forgotten yet.
    var witnesses: [Node] {
        nodes.filter { $0.isUp && ($0.view.count > 1 || nodes.count == 1 || !$0.line.slots.isEmpty) }
    }

    package var uncoveredSlots: SlotSet { owners.reduce(SlotSet(0..<slotCount)) { $0.subtracting($1.line.slots) } }

    /// The nodes whose view of the slots differs from what the owners say about themselves.
    var dissenters: [Node] {
        let claims = Dictionary(owners.map { ($0.id, $0.line.slots) }) { $1 }
        return witnesses.filter { node in
            claims != Dictionary(node.view.filter { !$0.slots.isEmpty }.map { ($0.id, $0.slots) }) { $1 }
        }
    }

    package subscript(id: NodeID) -> Node? { nodes.first { $0.id == id } }

    package func replicas(of primary: NodeID) -> [Node] { nodes.filter { $0.line.primary == primary } }
    package func name(of id: NodeID) -> String { self[id]?.address.description ?? id.description }

    /// Returns the member that an operator has named by its address, or by at least six digits of its id.
    package func node(named name: String) throws -> Node? {
        let byID = nodes.filter { name.count >= 6 && $0.id.description.hasPrefix(name.lowercased()) }
        let matches = byID.isEmpty ? NodeAddress(name).map(nodes(at:)) ?? [] : byID
        guard matches.count > 1 else { return matches.first }
        throw AdminError(
            "Several nodes are called \(name). Name one by its id: \(matches.map(\.id.description).joined(separator: ", "))."
        )
    }

    package func member(named name: String) throws -> Node {
        guard let node = try node(named: name) else { throw AdminError("\(name) is no member of the cluster.") }
        return node
    }

    /// Throws the failure of the first owner of slots that has not answered.
    package func requireOwners() throws {
        if let failure = owners.compactMap(\.failure).first { throw failure }
    }

    private func nodes(at address: NodeAddress) -> [Node] {
        let hosts = [address.host] + address.resolvedHosts
        return nodes.filter { node in
            node.address.port == address.port
                && [node.address.host, node.ip, node.line.address.host, node.line.hostname].contains(
                    where: hosts.contains
                )
        }
    }
}
