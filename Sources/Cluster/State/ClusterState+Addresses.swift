// How this node learns its own address and those of the members, and what it does when one has changed.

extension ClusterState {
    /// Removes the address of the node `index` and declares the node dead, because another node answers at that
    /// address.
    mutating func loseAddress(of index: NodeIndex, answeredBy other: NodeID) {
        let node = nodes[index]
        log(
            .warning,
            "Node \(other) answers at \(node.ip):\(node.busPort). The address of node \(node.id) is unknown now"
        )
        nodes[index].flags.insert(.withoutAddress)
        nodes[index].ip = ""
        nodes[index].setPorts(first: 0, second: 0, onTLSBus: configuration.usesTLS)
        nodes[index].busPort = 0
        closeOutboundLink(of: index)
        // A node without an address gets no PING, so the node timeout would never declare it dead.
        if !nodes[index].isFailed { fail(index) }
        deferred.save = true
        deferred.slotMap = true
    }

    /// Learns this node's own address from a connection that another node opened, unless the configuration sets one.
    mutating func learnOwnAddress(from id: LinkID, type: BusMessageType) {
        guard configuration.announcedIP.isEmpty else { return }
        let localIP = links[id].localIP
        guard !localIP.isEmpty, type == .meet || myself.ip.isEmpty || isOwnAddressOld else { return }
        isOwnAddressOld = false
        guard localIP != myself.ip else { return }
        nodes[.myself].ip = localIP
        log(.notice, "This node's address is \(localIP)")
        deferred.save = true
        deferred.slotMap = true
    }

    /// Tells the members the new address of this node. They take it only from a PING.
    mutating func announceAddress() {
        for index in nodes.indices where index != .myself && !nodes[index].isInHandshake {
            if let link = nodes[index].outbound { sendHeartbeat(.ping, on: link, withGossip: false) }
        }
    }

    /// `client` with the address to which it has connected, if this node has slots, and no other node has told it its
    /// address.
    public func view(_ client: ClientView, connectedTo localIP: String) -> ClientView {
        guard configuration.announcedIP.isEmpty, myself.isVotingPrimary,
            myself.ip.isEmpty || isOwnAddressOld && !hasOtherMembers
        else {
            return client
        }
        var client = client
        client.localIP = localIP
        return client
    }

    /// Learns the current address of a member from a PING on a link that the member opened.
    mutating func learnAddress(of index: NodeIndex, from header: BusHeader, on id: LinkID) {
        guard links[id].direction == .inbound else { return }
        updateAddress(of: index, from: header, on: id)
    }

    mutating func updateAddress(of index: NodeIndex, from header: BusHeader, on id: LinkID) {
        let ip = header.ip.isEmpty ? links[id].peerIP : header.ip
        let node = nodes[index]
        let ports = node.ports(onTLSBus: configuration.usesTLS)
        guard ip != node.ip || header.port != ports.first || header.busPort != node.busPort else {
            guard header.otherPort != ports.second else { return }
            // The bus does not use the other port, so the link to the node can stay.
            nodes[index].setPorts(first: header.port, second: header.otherPort, onTLSBus: configuration.usesTLS)
            deferred.save = true
            deferred.slotMap = true
            return
        }
        setAddress(
            of: index,
            ip: ip,
            port: header.port,
            otherPort: header.otherPort,
            busPort: header.busPort
        )
    }

    /// Changes the address of a member. The link to the old address is closed, and the next tick opens a new one.
    mutating func setAddress(of index: NodeIndex, ip: String, port: UInt16, otherPort: UInt16, busPort: UInt16) {
        nodes[index].ip = ip
        nodes[index].setPorts(first: port, second: otherPort, onTLSBus: configuration.usesTLS)
        nodes[index].busPort = busPort
        nodes[index].flags.remove(.withoutAddress)
        closeOutboundLink(of: index)
        log(.notice, "The address of node \(nodes[index].id) is now \(ip):\(port)@\(busPort)")
        deferred.save = true
        deferred.slotMap = true
    }
}
