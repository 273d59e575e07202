// Learns and announces the addresses of nodes.

enum Addresses {
    /// Updates this node's own entry from the configuration.
    static func applyConfiguration(replacing formerAnnouncedIP: String = "", _ core: inout ClusterCore) {
        let former = core.nodes[.myself]
        var myself = former
        if !core.configuration.announcedIP.isEmpty { myself.ip = core.configuration.announcedIP }
        myself.port = core.configuration.publicPort
        myself.tlsPort = core.configuration.publicTLSPort
        myself.busPort = core.configuration.publicBusPort
        myself.announcement = core.configuration.announcement
        myself.flags.formUnion(.capabilities)
        if core.configuration.hasNoFailover {
            myself.flags.insert(.noFailover)
        } else {
            myself.flags.remove(.noFailover)
        }
        core.nodes[.myself] = myself
        let hasMoved =
            (former.ip, former.port, former.tlsPort, former.busPort)
            != (myself.ip, myself.port, myself.tlsPort, myself.busPort)
        if hasMoved || core.configuration.announcedIP != formerAnnouncedIP { announce(&core) }
        if hasMoved || former.announcement != myself.announcement || former.flags != myself.flags {
            core.schedule(.pongBroadcast)
        }
        core.schedule([.save, .slotMap, .healthCheck])
    }

    /// Tells the members the new address of this node. They take it only from a PING.
    private static func announce(_ core: inout ClusterCore) {
        for index in core.nodes.indices where index != .myself && !core.nodes[index].isInHandshake {
            if let link = core.nodes[index].outbound { core.sendShortPing(on: link) }
        }
    }

    /// Learns the current address of a member from a PING on a link that the member opened.
    static func learnAddress(of index: NodeIndex, from header: BusHeader, on id: LinkID, _ core: inout ClusterCore) {
        guard core.links[id].direction == .inbound else { return }
        updateAddress(of: index, from: header, on: id, &core)
    }

    static func updateAddress(of index: NodeIndex, from header: BusHeader, on id: LinkID, _ core: inout ClusterCore) {
        let ip = header.ip.isEmpty ? core.links[id].peerIP : header.ip
        let node = core.nodes[index]
        let ports = node.ports(onTLSBus: core.configuration.usesTLS)
        guard ip != node.ip || header.port != ports.first || header.busPort != node.busPort else {
            guard header.otherPort != ports.second else { return }
            // The bus does not use the other port, so the link to the node can stay.
            core.nodes[index].setPorts(
                first: header.port,
                second: header.otherPort,
                onTLSBus: core.configuration.usesTLS
            )
            core.schedule([.save, .slotMap])
            return
        }
        setAddress(
            of: index,
            ip: ip,
            port: header.port,
            otherPort: header.otherPort,
            busPort: header.busPort,
            &core
        )
    }

    /// Asks who has an address, unless the link to a member tries it anyway. The answer goes to `noteLocation`.
    static func locateMember(ip: String, port: UInt16, busPort: UInt16, _ core: inout ClusterCore) {
        let isTried = core.nodes.indices.contains {
            core.nodes[$0].ip == ip && core.nodes[$0].busPort == busPort && !core.nodes[$0].isInHandshake
        }
        guard !isTried else { return }
        Membership.start(Handshake(purpose: .locating, isProbing: true), ip: ip, port: port, busPort: busPort, &core)
    }

    /// Gives a member the address at which it has answered, unless its link works. A member can have several addresses.
    static func noteLocation(of index: NodeIndex, from header: BusHeader, on id: LinkID, _ core: inout ClusterCore) {
        if let link = core.nodes[index].outbound, core.links[link].hasAnswered { return }
        updateAddress(of: index, from: header, on: id, &core)
    }

    /// Changes the address of a member. The link to the old address is closed, and the next tick opens a new one.
    static func setAddress(
        of index: NodeIndex,
        ip: String,
        port: UInt16,
        otherPort: UInt16,
        busPort: UInt16,
        _ core: inout ClusterCore
    ) {
        core.nodes[index].ip = ip
        core.nodes[index].setPorts(first: port, second: otherPort, onTLSBus: core.configuration.usesTLS)
        core.nodes[index].busPort = busPort
        core.nodes[index].flags.remove(.withoutAddress)
        core.closeOutboundLink(of: index)
        core.nodes[index].connectedAt = nil  // Failed attempts at the old address must not delay the next one.
        core.log(.notice, "The address of node \(core.nodes[index].id) is now \(ip):\(port)@\(busPort)")
        core.schedule([.save, .slotMap])
    }

    /// Removes the address of the node `index` and declares the node dead, because another node answers at that
    /// address.
    static func loseAddress(of index: NodeIndex, answeredBy other: NodeID, _ core: inout ClusterCore) {
        let node = core.nodes[index]
        core.log(
            .warning,
            "Node \(other) answers at \(node.ip):\(node.busPort). The address of node \(node.id) is unknown now"
        )
        core.nodes[index].flags.insert(.withoutAddress)
        core.nodes[index].ip = ""
        core.nodes[index].setPorts(first: 0, second: 0, onTLSBus: core.configuration.usesTLS)
        core.nodes[index].busPort = 0
        core.closeOutboundLink(of: index)
        // A node without an address gets no PING, so the node timeout would never declare it dead.
        if !core.nodes[index].isFailed { FailureDetector.fail(index, &core) }
        core.schedule([.save, .slotMap])
    }

    /// Whether the member `id` has this address, and has answered a PING there that was sent after `time`. If not, it
    /// is sent a PING.
    ///
    /// - Parameter port: a port for clients.
    static func confirm(_ id: NodeID, host: String, port: Int, after time: Instant, _ core: inout ClusterCore) -> Bool {
        guard let index = core.nodes.index(of: id), let link = core.nodes[index].outbound, core.nodes[index].ip == host,
            port == Int(core.nodes[index].port) || port == Int(core.nodes[index].tlsPort)
        else { return false }
        if let answered = core.links[link].answeredPing, answered > time { return true }
        if core.links[link].unansweredSince.isEmpty { core.sendShortPing(on: link) }
        return false
    }
}
