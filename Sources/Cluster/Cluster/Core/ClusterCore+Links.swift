// Opens and closes the links (connections) of the cluster bus. This node opens one link to every other node whose
// address it knows, and accepts the links that other nodes open.

extension ClusterCore {
    /// Returns the link on which a member accepts light messages. If there is none yet, asks for the PONG that it lacks.
    package mutating func answeredLink(to index: NodeIndex) -> LinkID? {
        guard let link = nodes[index].outbound else { return nil }
        if links[link].hasAnswered { return link }
        // The link of a handshake needs one more PONG, and gossip can make PINGs unnecessary for a long time.
        ping(index)
        return nil
    }

    /// Adds a connection that another node opened. Later events must contain the returned id.
    mutating func acceptLink(peerIP: String, localIP: String) -> LinkID {
        return links.open(.inbound, node: nil, peerIP: peerIP, localIP: localIP, at: now)
    }

    mutating func openLink(to index: NodeIndex) {
        assert(index != .myself && nodes[index].outbound == nil, "this node opens one link to each other node")
        let node = nodes[index]
        let link = links.open(.outbound, node: index, peerIP: node.ip, localIP: "", at: now)
        nodes[index].outbound = link
        nodes[index].connectedAt = now
        add(.openLink(link, ip: node.ip, port: node.busPort))
    }

    /// Handles a connection that could not be opened, or that the other side has closed.
    mutating func linkClosed(_ id: LinkID) {
        guard links.contains(id) else { return }
        if let index = links[id].node, nodes[index].outbound == id, nodes[index].pingSent == nil, takesPart {
            // This counts as a PING without an answer. Otherwise a node that refuses connections would never be
            // suspected, and the death of a process would be noticed later.
            nodes[index].pingSent = now
        }
        detach(id)
    }

    mutating func linkOverflowed(_ id: LinkID) {
        guard links.contains(id) else { return }
        outbox.statistics.overflowedLinks += 1
        log(.warning, "Closing the link \(describe(id)): its unsent bytes exceed cluster-link-sendbuf-limit")
        closeLink(id)
    }

    /// Closes the links between this node and another one, for tests.
    ///
    /// - Parameter directions: which links to close: the one that this node opened (`outbound`), the one that the other
    ///   node opened (`inbound`), or both.
    mutating func closeLinks(
        of id: NodeID,
        _ directions: [ClusterLink.Direction]
    ) throws(ClusterError) {
        guard let index = nodes.index(of: id) else { throw .unknownNode(id.description) }
        if directions.contains(.outbound), let link = nodes[index].outbound { closeLink(link) }
        if directions.contains(.inbound), let link = nodes[index].inbound { closeLink(link) }
    }

    mutating func closeLink(_ id: LinkID) {
        add(.closeLink(id))
        detach(id)
    }

    /// Closes all inbound links. Called after a period in which this node sent no packets, because its peers still wait
    /// for the answers to their last PINGs. Closing makes the peers reconnect and send new PINGs.
    mutating func closeInboundLinks() {
        for link in links.links where link.direction == .inbound { closeLink(link.id) }
    }

    /// Removes a link whose socket is closed or will be closed.
    private mutating func detach(_ id: LinkID) {
        guard links.contains(id) else { return }
        unbind(id)
        links.remove(id)
    }

    mutating func closeOutboundLink(of index: NodeIndex) {
        if let link = nodes[index].outbound { closeLink(link) }
    }

    /// Records that an inbound link comes from the node `index`. Closes an older inbound link from the same node.
    mutating func bind(_ id: LinkID, to index: NodeIndex) {
        assert(links[id].direction == .inbound && index != .myself)
        guard links[id].node != index else { return }
        unbind(id)
        if let older = nodes[index].inbound { closeLink(older) }
        links[id].node = index
        nodes[index].inbound = id
    }

    private mutating func unbind(_ id: LinkID) {
        guard let index = links[id].node else { return }
        links[id].node = nil
        if nodes[index].outbound == id { nodes[index].outbound = nil }
        if nodes[index].inbound == id {
            nodes[index].inbound = nil
            nodes[index].handshakeRetry?.waitAgain(from: now)
        }
    }

    /// Logs why a link is closed. Anyone can open links, so the number of these lines is limited.
    mutating func warn(about id: LinkID, _ reason: String) {
        let link = describe(id)
        if let line = outbox.linkWarnings.admit("Closing the link \(link): \(reason)", at: now) { log(.warning, line) }
    }

    func describe(_ id: LinkID) -> String {
        let link = links[id]
        let node = link.node.map { nodes[$0].id.description } ?? "an unknown node"
        return link.direction == .outbound ? "to \(node) at \(link.peerIP)" : "from \(node) at \(link.peerIP)"
    }
}
