// The handshake of CLUSTER MEET.
//
// CLUSTER MEET adds a node in handshake, with a temporary random id. This node connects and sends MEET. The other node
// adds this one in the same way, answers with PONG, connects back and sends PING. Each node learns the other's id
// from the PONG on the link that it opened.
//
// Redis and Valkey accept every MEET. So a node whose cluster has slots first asks who has the address.

extension ClusterState {
    /// The maximum number of nodes in handshake at a time. Each MEET from an unknown address can add one, which costs a
    /// connection.
    private static let handshakeLimit = 1024

    /// Begins a handshake with the node at this address, and returns its new entry. Returns nil if such a handshake is
    /// running already, or if there are too many handshakes or nodes.
    @discardableResult mutating func start(
        _ handshake: Handshake,
        ip: String,
        port: UInt16,
        otherPort: UInt16 = 0,
        busPort: UInt16
    ) -> NodeIndex? {
        let handshakes = nodes.indices.filter { nodes[$0].isInHandshake }
        let isUnderWay = handshakes.contains {
            let node = nodes[$0]
            return node.ip == ip && node.busPort == busPort && node.ports(onTLSBus: configuration.usesTLS).first == port
                && node.handshake?.purpose == handshake.purpose
        }
        guard !isUnderWay, handshakes.count < ClusterState.handshakeLimit else { return nil }
        var node = ClusterNode(
            id: .random(using: &random),
            shard: .random(using: &random),
            flags: .handshake,
            ip: ip,
            busPort: busPort,
            createdAt: now
        )
        node.handshake = handshake
        switch handshake.purpose {
        case .meeting, .joining: node.flags.insert(.meet)
        case .seedProbe, .answering: break
        }
        node.setPorts(first: port, second: otherPort, onTLSBus: configuration.usesTLS)
        return nodes.insert(node)
    }

    /// Sends the first packet on a new link to a node in handshake.
    mutating func greet(_ index: NodeIndex, on id: LinkID) {
        guard let purpose = nodes[index].handshake?.purpose else { return }
        let isProbing =
            switch purpose {
            case .meeting(let isForced):
                !isForced && !configuration.usesClassicMembership && slots.assignedCount > 0
            case .seedProbe: true
            case .joining, .answering: false
            }
        nodes[index].handshake?.isProbing = isProbing
        nodes[index].handshake?.askedAt = now
        guard !isProbing else { return sendAnonymous(.ping, on: id) }
        record(nodes[index].flags.contains(.meet) ? .meet : .ping, .myself, at: index)
        switch purpose {
        case .meeting(let isForced): sendHeartbeat(.meet, on: id, mark: isForced ? .isForced : [])
        case .joining: sendHeartbeat(.meet, on: id, mark: .isAutomatic)
        case .seedProbe, .answering: sendHeartbeat(.ping, on: id)
        }
    }

    /// Applies the answer on the link to a node in handshake.
    ///
    /// - Returns: whether the node has become a member. Otherwise, the entry `index` may have been removed.
    mutating func advanceHandshake(
        of index: NodeIndex,
        with heartbeat: Heartbeat,
        from header: BusHeader,
        on id: LinkID
    ) -> Bool {
        guard let handshake = nodes[index].handshake else { return false }
        if case .seedProbe(let rank) = handshake.purpose {
            noteAnswer(ofSeed: index, rank: rank, with: heartbeat, from: header, on: id)
        } else if let refusal = refusal(in: heartbeat, from: header, to: handshake) {
            report(refusal, of: header.sender, at: "\(nodes[index].ip):\(header.port)")
        } else if handshake.isProbing {
            nodes[index].handshake = Handshake(purpose: handshake.purpose, askedAt: now)
            record(.meet, .myself, at: index)
            sendHeartbeat(.meet, on: id)
            return false
        } else if handshake.expectedNode ?? header.sender == header.sender {
            return completeHandshake(of: index, with: header, on: id)
        }
        removeNode(index)
        return false
    }

    private func refusal(in heartbeat: Heartbeat, from header: BusHeader, to handshake: Handshake) -> MeetRefusal? {
        // A node of Apus decides when it gets the MEET, and then tells the slots of its cluster.
        guard handshake.isProbing ? header.membership == nil : header.membership?.flags.contains(.refusesMeet) == true
        else { return nil }
        guard !handshake.isProbing || !isOfThisCluster(header, heartbeat) else { return nil }
        let endangered = slotUse.endangeredSlots(joining: slotUse(of: header, heartbeat))
        guard handshake.expectedNode == nil, !endangered.isEmpty else {
            return handshake.isProbing ? nil : .byOtherNode
        }
        return .endangersKeys(endangered)
    }

    /// - Returns: false if the node was known already. The temporary entry `index` is removed in that case.
    private mutating func completeHandshake(of index: NodeIndex, with header: BusHeader, on id: LinkID) -> Bool {
        admissions.endSilence(header.sender)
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
        record(.pong, index, .myself, at: index)
        record(.joined, index, at: index)
        nodes[index].flags.subtract([.handshake, .meet])
        nodes[index].flags.formUnion(header.flags.intersection([.primary, .replica]))
        nodes[index].handshake = nil
        if header.membership?.addressee != myself.id.prefix { nodes[index].handshakeRetry = HandshakeRetry(at: now) }
        join(header.membership?.cluster)
        readmit(header.sender)
        adopt(header, from: index)
        announceNewNode(index)
        deferred.durableSave = true
        return true
    }

    // MARK: Lost packets

    /// Ends a handshake that takes too long, or tries it again on a new link. Called at every tick.
    ///
    /// - Returns: false if the entry `index` was removed.
    mutating func watchHandshake(of index: NodeIndex) -> Bool {
        guard let handshake = nodes[index].handshake else { return true }
        guard now - nodes[index].createdAt <= configuration.handshakeTimeout else {
            log(.verbose, "No handshake with \(nodes[index].ip):\(nodes[index].busPort) in time")
            if !handshake.isProbing { admissions.noteTimeout(at: now) }
            removeNode(index)
            return false
        }
        // Some versions of Valkey accept only one MEET on a link.
        if let asked = handshake.askedAt, now - asked >= configuration.handshakeTimeout / 4 {
            nodes[index].handshake?.askedAt = nil
            closeOutboundLink(of: index)
        }
        return true
    }

    /// Repeats the MEET to a new member that answers but opens no link. Called at every tick.
    mutating func meetAgainIfOneSided(_ index: NodeIndex, on link: LinkID) {
        guard !configuration.usesClassicMembership else { return meetAgainAsValkeyDoes(index, on: link) }
        guard let retry = nodes[index].handshakeRetry else { return }
        let timeout = configuration.handshakeTimeout
        // The link of a handshake that has failed does not last this long.
        let isKnownThere = nodes[index].inbound.map { now - links[$0].createdAt > timeout * 2 } ?? false
        guard !isKnownThere, !retry.hasExpired(after: timeout, at: now) else {
            return nodes[index].handshakeRetry = nil
        }
        // Another node may have the address by now, so the member must have answered on this very link.
        guard nodes[index].inbound == nil, links[link].answeredPing != nil, retry.isDue(after: timeout, at: now),
            nodes[index].flags.contains(.understandsLightModule)
        else { return }
        log(.verbose, "Node \(nodes[index].id) answers but opens no link: meeting it again")
        nodes[index].handshakeRetry?.waitAgain(from: now)
        sendHeartbeat(.meet, on: link, mark: .isAutomatic)
    }

    /// Begins each link with a MEET while the node opens none, whichever node has its address.
    private mutating func meetAgainAsValkeyDoes(_ index: NodeIndex, on link: LinkID) {
        guard nodes[index].inbound == nil, links[link].isConnected,
            now - links[link].createdAt > configuration.handshakeTimeout / 2
        else { return }
        nodes[index].flags.insert(.meet)
    }
}
