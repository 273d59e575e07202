// Heartbeats (PING, PONG and MEET): how they are sent, and what this node learns from the gossip in them.

extension ClusterState {
    /// Sends a PING, PONG or MEET with gossip for the node at the other end.
    ///
    /// - Parameter withGossip: false omits the gossip, which is most of a heartbeat in a cluster of 2000 nodes.
    mutating func sendHeartbeat(
        _ type: BusMessageType,
        on id: LinkID,
        withGossip: Bool = true,
        _ flags: HandOverFlags = [],
        mark: MembershipMark.Flags = []
    ) {
        guard takesPart else { return }
        let receiver = links[id].node
        // The time is recorded even if the link is still connecting, so that connecting counts towards the timeout.
        if let receiver, type == .ping, nodes[receiver].pingSent == nil { nodes[receiver].pingSent = now }
        guard links[id].isConnected else { return }
        send(type, with: withGossip ? nextGossip(for: receiver) : [], on: id, to: receiver, flags, mark: mark)
    }

    /// Sends a PING without gossip, unless the member owes an answer already.
    mutating func ping(_ index: NodeIndex) {
        guard nodes[index].pingSent == nil, let link = nodes[index].outbound, links[link].isConnected else { return }
        sendHeartbeat(.ping, on: link, withGossip: false)
    }

    mutating func send(
        _ type: BusMessageType,
        with entries: [GossipEntry],
        on id: LinkID,
        to receiver: NodeIndex?,
        _ flags: HandOverFlags = [],
        mark: MembershipMark.Flags = [],
        adding extra: PingExtension? = nil
    ) {
        if type != .pong { links[id].unansweredSince.append(now) }
        var heartbeat = Heartbeat(gossip: entries)
        let isCapable = receiver.map { nodes[$0].flags.contains(.understandsExtensions) } ?? false
        if isCapable || links[id].carriesExtensions { heartbeat.extensions = extensions(for: receiver) }
        if let extra { heartbeat.extensions.append(extra) }
        var header = header(.extensions, flags)
        header.membership?.flags.formUnion(mark)
        if let receiver, !nodes[receiver].isInHandshake {
            header.membership?.addressee = nodes[receiver].id.prefix
            if nodes[receiver].inbound == nil { header.membership?.flags.insert(.lacksLink) }
        }
        if type == .meet || mark == .refusesMeet, header.membership != nil, slots.assignedCount > 0 {
            heartbeat.extensions.append(slotUse.pingExtension)
        }
        let body: BusBody =
            switch type {
            case .ping: .ping(heartbeat)
            case .meet: .meet(heartbeat)
            default: .pong(heartbeat)
            }
        let packet = BusMessage.full(header, body).encoded()
        heartbeatLimiter.take(packet.count)
        send(packet, of: type, on: id)
    }

    /// Tells the connected members at once that this node has changed, instead of with the next PING.
    mutating func broadcastPong() {
        for index in nodes.indices where index != .myself && !nodes[index].isInHandshake {
            if let link = nodes[index].outbound { sendHeartbeat(.pong, on: link) }
        }
    }

    /// The gossip of the next heartbeat to `receiver`.
    mutating func nextGossip(for receiver: NodeIndex?) -> [GossipEntry] {
        let mentioned =
            switch configuration.gossipRules {
            case .classic: gossip.chooseClassic(for: receiver, from: nodes, using: &random)
            case .frugal:
                gossip.chooseFrugal(
                    for: receiver,
                    from: nodes,
                    nodeTimeout: configuration.nodeTimeout,
                    isLimited: heartbeatLimiter.isExhausted,
                    at: now
                )
            }
        return mentioned.map(gossipEntry(about:))
    }

    func gossipEntry(about index: NodeIndex) -> GossipEntry {
        let ports = nodes[index].ports(onTLSBus: configuration.usesTLS)
        return GossipEntry(
            id: nodes[index].id,
            pingSentSeconds: nodes[index].pingSent?.gossipSeconds ?? 0,
            pongReceivedSeconds: lastSign(of: index)?.gossipSeconds ?? 0,
            ip: nodes[index].ip,
            port: ports.first,
            otherPort: ports.second,
            busPort: nodes[index].busPort,
            flags: nodes[index].flags
        )
    }

    /// When the node was last known to be alive.
    ///
    /// Any packet from the node counts, so after one PING neither side has to ping the other for a while. Only PONGs
    /// count for a node that is marked as dead, and with the classic gossip rules.
    func lastSign(of index: NodeIndex) -> Instant? {
        let isAnswerNeeded = configuration.gossipRules == .classic || nodes[index].isFailed
        return isAnswerNeeded ? nodes[index].pongReceived : nodes[index].lastHeard
    }

    /// Applies what a member says about other nodes.
    mutating func receive(_ gossip: [GossipEntry], from sender: NodeIndex, addsNodes: Bool) {
        for entry in gossip {
            guard let index = nodes.index(of: entry.id) else {
                removedNodes.noteMention(of: entry.id, by: sender, at: now)
                if addsNodes { addNode(gossiped: entry) }
                continue
            }
            guard index != .myself, !nodes[index].isInHandshake else { continue }
            let isFailing = !entry.flags.isDisjoint(with: [.failed, .suspected])
            if nodes.isVoter(sender), index != sender { note(isFailing: isFailing, index, reportedBy: sender) }
            if !isFailing {
                adoptPongTime(of: index, from: entry, toldBy: sender)
                adoptAddress(of: index, from: entry)
            }
        }
    }

    /// Adds a node that a member knows. It needs no handshake, because the gossip contains its id.
    mutating func addNode(gossiped entry: GossipEntry) {
        guard !entry.flags.contains(.withoutAddress), !entry.ip.isEmpty, entry.busPort != 0,
            !removedNodes.isBlocked(entry.id, at: now)
        else { return }
        var node = ClusterNode(
            id: entry.id,
            shard: .random(using: &random),
            // `suspected` is dropped, because it is only the sender's view. This node has not tried to reach the new
            // node. A MEET would join whichever node has the address.
            flags: entry.flags.subtracting([.myself, .handshake, .suspected, .meet]),
            ip: entry.ip,
            busPort: entry.busPort,
            createdAt: now
        )
        node.setPorts(first: entry.port, second: entry.otherPort, onTLSBus: configuration.usesTLS)
        guard let index = nodes.insert(node) else { return }
        readmitFormerMember(entry.id)
        record(.joined, index, at: index)
        announceNewNode(index)
        if !slots.unresolved.isEmpty { deferred.slotMap = true }
        log(.verbose, "Gossip has added node \(entry.id) at \(entry.ip):\(entry.port)@\(entry.busPort)")
        deferred.save = true
    }

    /// With frugal gossip, lets the next heartbeats mention a new node.
    mutating func announceNewNode(_ index: NodeIndex) {
        guard configuration.gossipRules == .frugal else { return }
        gossip.addNew(index, nodeCount: nodes.count)
    }

    /// Adopts the time at which another member has heard from a node, if it is later than the known one. This node can
    /// then wait longer before its next PING to that node.
    private mutating func adoptPongTime(of index: NodeIndex, from entry: GossipEntry, toldBy sender: NodeIndex) {
        let pong = Instant(gossipSeconds: entry.pongReceivedSeconds)
        guard nodes[index].pingSent == nil, nodes[index].failureReports.isEmpty,
            nodes[index].flags.isDisjoint(with: [.failed, .suspected, .withoutAddress]),
            pong <= now + .milliseconds(500)
        else { return }
        if let known = nodes[index].pongReceived, known >= pong { return }
        nodes[index].pongReceived = pong
        nodes[index].heardThrough = sender
    }

    /// Adopts the address at which another member reaches a node, if this node cannot reach it.
    private mutating func adoptAddress(of index: NodeIndex, from entry: GossipEntry) {
        guard nodes[index].isFailed || nodes[index].isSuspected, !entry.flags.contains(.withoutAddress),
            !entry.ip.isEmpty,
            entry.busPort != 0
        else { return }
        let port = nodes[index].ports(onTLSBus: configuration.usesTLS).first
        guard entry.ip != nodes[index].ip || entry.port != port || entry.busPort != nodes[index].busPort else { return }
        setAddress(of: index, ip: entry.ip, port: entry.port, otherPort: entry.otherPort, busPort: entry.busPort)
    }
}
