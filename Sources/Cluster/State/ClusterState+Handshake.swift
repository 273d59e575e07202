// The handshake of CLUSTER MEET.
//
// CLUSTER MEET adds a node in handshake, with a temporary random id. This node connects and sends MEET. The other node
// adds this one in the same way, answers with PONG, connects back and sends PING. Each node learns the other's id
// from the PONG on the link that it opened.

extension ClusterState {
    /// The maximum number of nodes in handshake at a time. Each MEET from an unknown address can add one, which costs a
    /// connection.
    private static let handshakeLimit = 1024

    /// Begins a handshake with the node at this address, and returns its new entry. Returns nil if such a handshake is
    /// running already, or if there are too many handshakes or nodes.
    mutating func startHandshake(
        ip: String,
        port: UInt16,
        otherPort: UInt16 = 0,
        busPort: UInt16,
        flags: NodeFlags
    ) -> NodeIndex? {
        let handshakes = nodes.indices.filter { nodes[$0].isInHandshake }
        let isUnderWay = handshakes.contains {
            let node = nodes[$0]
            return node.ip == ip && node.busPort == busPort && node.ports(onTLSBus: configuration.usesTLS).first == port
        }
        guard !isUnderWay, handshakes.count < ClusterState.handshakeLimit else { return nil }
        var node = ClusterNode(
            id: .random(using: &random),
            shard: .random(using: &random),
            flags: flags.union(.handshake),
            ip: ip,
            busPort: busPort,
            createdAt: now
        )
        node.setPorts(first: port, second: otherPort, onTLSBus: configuration.usesTLS)
        return nodes.insert(node)
    }

    /// Applies a MEET. From an unknown node, it begins a handshake in the other direction. A member sends MEET if it
    /// has no link from this node. Unless the member is new, this node then closes its old link, so that a new one is
    /// opened.
    mutating func receiveMeet(from header: BusHeader, member: NodeIndex?, on id: LinkID) {
        if let member {
            if now - nodes[member].createdAt > configuration.handshakeTimeout { closeOutboundLink(of: member) }
            return
        }
        guard header.sender != myself.id else { return }
        let stranger = startHandshake(
            ip: header.ip.isEmpty ? links[id].peerIP : header.ip,
            port: header.port,
            otherPort: header.otherPort,
            busPort: header.busPort,
            flags: []
        )
        if let stranger, links[id].direction == .inbound { bind(id, to: stranger) }
    }

    /// Ends a handshake after the other node has answered this node's first packet.
    ///
    /// - Returns: false if the node was known already. The temporary entry `index` is removed in that case.
    mutating func completeHandshake(of index: NodeIndex, with header: BusHeader, on id: LinkID) -> Bool {
        if let known = nodes.index(of: header.sender) {
            if known == .myself {
                log(.verbose, "The handshake with \(nodes[index].ip) has reached this node itself")
            } else {
                log(.verbose, "The handshake with \(nodes[index].ip) has reached node \(header.sender), a member")
                updateAddress(of: known, from: header, on: id)
            }
            removeNode(index)
            return false
        }
        log(.notice, "The handshake with \(nodes[index].ip):\(header.port) has added node \(header.sender)")
        nodes.rename(index, to: header.sender)
        nodes[index].flags.remove(.handshake)
        nodes[index].flags.formUnion(header.flags.intersection([.primary, .replica]))
        // CLUSTER MEET for a removed node means that the administrator wants it back.
        removedNodes.readmit(header.sender)
        adopt(header, from: index)
        announceNewNode(index)
        deferred.durableSave = true
        return true
    }
}
