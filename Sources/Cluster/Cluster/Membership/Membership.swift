// The handshake of CLUSTER MEET.
//
// CLUSTER MEET adds a node in handshake, with a temporary random id. This node connects and sends MEET. The other node
// adds this one in the same way, answers with PONG, connects back and sends PING. Each node learns the other's id
// from the PONG on the link that it opened.
//
// Redis and Valkey accept every MEET. So a node whose cluster has slots first asks who has the address.

/// Admits new members, and keeps a link to each. Only an administrator joins two clusters, and only by force if that
/// deletes keys.
struct Membership: Sendable {
    private(set) var admissions = Admissions()
    /// Whether this node's address is from nodes.conf and may be outdated. The first PING or MEET from another node
    /// shows the current one.
    private var isOwnAddressOld = false

    /// Opens the missing links, and ends handshakes that take too long. Called at every tick.
    mutating func maintainLinks(_ core: inout ClusterCore) {
        let timeout = core.nodeTimeout
        let halfTimeoutMilliseconds = max(1, Int(timeout.wholeMilliseconds) / 2)
        var reconnections = 10 * (core.nodes.count * 100 / halfTimeoutMilliseconds)
        let recent = core.now - timeout / 20
        core.outbox.gossip.suspectedCount = 0
        for index in core.nodes.indices where index != .myself && !core.nodes[index].flags.contains(.withoutAddress) {
            if core.nodes[index].isSuspected { core.outbox.gossip.suspectedCount += 1 }
            guard !core.nodes[index].isInHandshake || watchHandshake(of: index, &core) else { continue }
            if let link = core.nodes[index].outbound {
                guard !core.nodes[index].isInHandshake else { continue }
                meetAgainIfOneSided(index, on: link, &core)
                if core.nodes[index].pingSent != nil, core.nodes[index].inbound != nil,
                    core.links[link].awaitsRecognition
                {
                    core.links[link].awaitsRecognition = false
                    core.sendHeartbeat(.ping, on: link)
                }
                continue
            }
            // A node without a link in either direction is probably dead, so quick reconnections are limited per tick.
            if core.nodes[index].inbound == nil, let last = core.nodes[index].connectedAt, last > recent {
                guard reconnections > 0 else { continue }
                reconnections -= 1
            }
            core.openLink(to: index)
        }
    }

    func linkConnected(_ id: LinkID, localIP: String, _ secretChange: SecretChange, _ core: inout ClusterCore) {
        guard core.links.contains(id), let index = core.links[id].node else { return }
        guard secretChange.checkSecret(of: id, for: index, &core) else { return }
        core.links[id].isConnected = true
        core.links[id].localIP = localIP
        guard !core.nodes[index].isInHandshake else { return greet(index, on: id, &core) }
        core.sendHeartbeat(core.nodes[index].flags.contains(.meet) ? .meet : .ping, on: id)
    }

    mutating func leaveCluster(_ core: inout ClusterCore) {
        guard !core.configuration.usesClassicMembership else { return }
        let members = core.nodes.indices.filter { $0 != .myself && !core.nodes[$0].isInHandshake }
        core.identity.leave(members: members.map { core.nodes[$0].id })
        admissions = Admissions()
        if !core.shardMembers.isEmpty { core.nodes[.myself].shard = .random(using: &core.random) }
        core.add(.forgetConfirmations)
    }

    mutating func report(_ refusal: MeetRefusal, of node: NodeID, at address: String, _ core: inout ClusterCore) {
        admissions.noteRefusal(of: node, refusal)
        let line = admissions.logLimiter.admit(
            "MEET with node \(node) at \(address) refused: \(refusal.text)",
            at: core.now
        )
        if let line { core.log(.warning, line) }
    }

    /// The fields of CLUSTER INFO.
    func fields(_ core: ClusterCore) -> [(name: String, value: String)] {
        [
            ("cluster_id", core.identity.cluster?.description ?? "none"),
            ("cluster_meet_refusals", "\(admissions.refusalCount)"),
            ("cluster_meet_last_refusal", admissions.lastRefusal.map { "node \($0), \($1.text)" } ?? "none"),
        ]
    }

    // MARK: Handshakes

    /// The maximum number of nodes in handshake at a time. Each MEET from an unknown address can add one, which costs a
    /// connection.
    private static let handshakeLimit = 1024

    /// Begins a handshake with the node at this address, and returns its new entry. Returns nil if such a handshake is
    /// running already, or if there are too many handshakes or nodes.
    @discardableResult static func start(
        _ handshake: Handshake,
        ip: String,
        port: UInt16,
        otherPort: UInt16 = 0,
        busPort: UInt16,
        _ core: inout ClusterCore
    ) -> NodeIndex? {
        let handshakes = core.nodes.indices.filter { core.nodes[$0].isInHandshake }
        let isUnderWay = handshakes.contains {
            let node = core.nodes[$0]
            return node.ip == ip && node.busPort == busPort
                && node.ports(onTLSBus: core.configuration.usesTLS).first == port
                && node.handshake?.purpose == handshake.purpose
        }
        guard !isUnderWay, handshakes.count < handshakeLimit else { return nil }
        var node = ClusterNode(
            id: .random(using: &core.random),
            shard: .random(using: &core.random),
            flags: .handshake,
            ip: ip,
            busPort: busPort,
            createdAt: core.now
        )
        node.handshake = handshake
        switch handshake.purpose {
        case .meeting, .joining: node.flags.insert(.meet)
        case .seedProbe, .locating, .answering: break
        }
        node.setPorts(first: port, second: otherPort, onTLSBus: core.configuration.usesTLS)
        return core.nodes.insert(node)
    }

    /// Sends the first packet on a new link to a node in handshake.
    private func greet(_ index: NodeIndex, on id: LinkID, _ core: inout ClusterCore) {
        guard let purpose = core.nodes[index].handshake?.purpose else { return }
        let isProbing =
            switch purpose {
            case .meeting(let isForced): !isForced && core.slots.assignedCount > 0
            case .seedProbe, .locating: true
            case .joining, .answering: false
            }
        core.nodes[index].handshake?.isProbing = isProbing
        core.nodes[index].handshake?.askedAt = core.now
        guard !isProbing else { return Recognition.sendAnonymous(.ping, on: id, &core) }
        core.record(core.nodes[index].flags.contains(.meet) ? .meet : .ping, .myself, at: index)
        switch purpose {
        case .meeting(let isForced): core.sendHeartbeat(.meet, on: id, mark: isForced ? .isForced : [])
        case .joining: core.sendHeartbeat(.meet, on: id, mark: .isAutomatic)
        case .seedProbe, .locating, .answering: core.sendHeartbeat(.ping, on: id)
        }
    }

    /// Applies the answer on the link to a node in handshake.
    ///
    /// - Returns: whether the node has become a member. Otherwise, the entry `index` may have been removed.
    mutating func advanceHandshake(
        of index: NodeIndex,
        with heartbeat: Heartbeat,
        from header: BusHeader,
        on id: LinkID,
        _ core: inout ClusterCore
    ) -> Bool {
        guard let handshake = core.nodes[index].handshake else { return false }
        if let refusal = refusal(in: heartbeat, from: header, to: handshake, core) {
            report(refusal, of: header.sender, at: "\(core.nodes[index].ip):\(header.port)", &core)
        } else if handshake.isProbing {
            core.nodes[index].handshake = Handshake(purpose: handshake.purpose, askedAt: core.now)
            core.record(.meet, .myself, at: index)
            core.sendHeartbeat(.meet, on: id)
            return false
        } else if handshake.expectedNode ?? header.sender == header.sender {
            return completeHandshake(of: index, with: header, on: id, &core)
        }
        core.removeNode(index)
        return false
    }

    private func refusal(in heartbeat: Heartbeat, from header: BusHeader, to handshake: Handshake, _ core: ClusterCore)
        -> MeetRefusal?
    {
        // A node of Apus decides when it gets the MEET, and then tells the slots of its cluster.
        guard handshake.isProbing ? header.membership == nil : header.membership?.flags.contains(.refusesMeet) == true
        else { return nil }
        guard !handshake.isProbing || !Recognition.isOfThisCluster(header, heartbeat, core) else { return nil }
        let endangered = core.slotUse.endangeredSlots(joining: Recognition.slotUse(of: header, heartbeat, core))
        guard handshake.expectedNode == nil, !endangered.isEmpty else {
            return handshake.isProbing ? nil : .byOtherNode
        }
        return .endangersKeys(endangered)
    }

    /// - Returns: false if the node was known already. The temporary entry `index` is removed in that case.
    private mutating func completeHandshake(
        of index: NodeIndex,
        with header: BusHeader,
        on id: LinkID,
        _ core: inout ClusterCore
    ) -> Bool {
        admissions.endSilence(header.sender)
        if let known = core.nodes.index(of: header.sender) {
            if known == .myself {
                core.log(.verbose, "The handshake with \(core.nodes[index].ip) has reached this node itself")
            } else {
                core.log(
                    .verbose,
                    "The handshake with \(core.nodes[index].ip) has reached node \(header.sender), a member"
                )
                Addresses.updateAddress(of: known, from: header, on: id, &core)
            }
            core.removeNode(index)
            return false
        }
        core.log(.notice, "The handshake with \(core.nodes[index].ip):\(header.port) has added node \(header.sender)")
        core.nodes.rename(index, to: header.sender)
        core.record(.pong, index, .myself, at: index)
        core.record(.joined, index, at: index)
        core.nodes[index].flags.subtract([.handshake, .meet])
        core.nodes[index].flags.formUnion(header.flags.intersection([.primary, .replica]))
        core.nodes[index].handshake = nil
        if header.membership?.addressee != core.myself.id.prefix {
            core.nodes[index].handshakeRetry = HandshakeRetry(at: core.now)
        }
        Recognition.join(header.membership?.cluster, &core)
        Removals.readmit(header.sender, &core)
        core.announceNewNode(index)
        core.schedule(.durableSave)
        return true
    }

    /// Ends a handshake that takes too long, or tries it again on a new link. Called at every tick.
    ///
    /// - Returns: false if the entry `index` was removed.
    private mutating func watchHandshake(of index: NodeIndex, _ core: inout ClusterCore) -> Bool {
        guard let handshake = core.nodes[index].handshake else { return true }
        guard core.now - core.nodes[index].createdAt <= core.configuration.handshakeTimeout else {
            core.log(.verbose, "No handshake with \(core.nodes[index].ip):\(core.nodes[index].busPort) in time")
            if !handshake.isProbing { admissions.noteTimeout(at: core.now) }
            core.removeNode(index)
            return false
        }
        // Some versions of Valkey accept only one MEET on a link.
        if let asked = handshake.askedAt, core.now - asked >= core.configuration.handshakeTimeout / 4 {
            core.nodes[index].handshake?.askedAt = nil
            core.closeOutboundLink(of: index)
        }
        return true
    }

    /// Repeats the MEET to a new member that answers but opens no link. Called at every tick.
    private func meetAgainIfOneSided(_ index: NodeIndex, on link: LinkID, _ core: inout ClusterCore) {
        guard let retry = core.nodes[index].handshakeRetry else { return }
        let timeout = core.configuration.handshakeTimeout
        // The link of a handshake that has failed does not last this long.
        let isKnownThere = core.nodes[index].inbound.map { core.now - core.links[$0].createdAt > timeout * 2 } ?? false
        guard !isKnownThere, !retry.hasExpired(after: timeout, at: core.now) else {
            return core.nodes[index].handshakeRetry = nil
        }
        // Another node may have the address by now, so the member must have answered on this very link.
        guard core.nodes[index].inbound == nil, core.links[link].answeredPing != nil,
            retry.isDue(after: timeout, at: core.now),
            core.nodes[index].flags.contains(.understandsLightModule)
        else { return }
        core.log(.verbose, "Node \(core.nodes[index].id) answers but opens no link: meeting it again")
        core.nodes[index].handshakeRetry?.waitAgain(from: core.now)
        core.sendHeartbeat(.meet, on: link, mark: .isAutomatic)
    }

    // MARK: Admission

    /// Applies a MEET. From a stranger, it begins a handshake in the other direction, unless it is refused. A member
    /// sends MEET if it has no link from this node. Unless the member is new, this node then closes its old link, so
    /// that a new one is opened.
    ///
    /// - Returns: the flags for the answer. There is none if the link was closed.
    mutating func receiveMeet(
        _ heartbeat: Heartbeat,
        from header: BusHeader,
        member: NodeIndex?,
        on id: LinkID,
        _ core: inout ClusterCore
    ) -> MembershipMark.Flags {
        if let member {
            if core.now - core.nodes[member].createdAt > core.configuration.handshakeTimeout {
                core.closeOutboundLink(of: member)
            }
            return .acceptsMeet
        }
        guard header.sender != core.myself.id else { return .acceptsMeet }
        let ip = header.ip.isEmpty ? core.links[id].peerIP : header.ip
        // Redis and Valkey begin a link with the MEET of an administrator, and repeat it on a link that is in use.
        let isAutomatic = header.membership?.flags.contains(.isAutomatic) ?? core.links[id].hasBroughtPacket
        if let refusal = refusal(of: heartbeat, from: header, isAutomatic: isAutomatic, core) {
            report(refusal, of: header.sender, at: "\(ip):\(header.port)", &core)
            if header.membership == nil, !isAutomatic {
                admissions.silence(header.sender, until: core.now + core.configuration.handshakeTimeout * 2)
                core.closeLink(id)
            }
            return .refusesMeet
        }
        admissions.endSilence(header.sender)
        core.readmitFormerMember(header.sender)
        let handshake = Handshake(purpose: .answering(header.sender))
        let stranger = Self.start(
            handshake,
            ip: ip,
            port: header.port,
            otherPort: header.otherPort,
            busPort: header.busPort,
            &core
        )
        if let stranger, core.links[id].direction == .inbound { core.bind(id, to: stranger) }
        return .acceptsMeet
    }

    private func refusal(of heartbeat: Heartbeat, from header: BusHeader, isAutomatic: Bool, _ core: ClusterCore)
        -> MeetRefusal?
    {
        guard !core.configuration.usesClassicMembership, header.membership?.flags.contains(.isForced) != true else {
            return nil
        }
        if isAutomatic, Recognition.wasRemoved(header, core) || core.autopilotRecord.hasLeft && !core.hasOtherMembers {
            return .wasRemoved
        }
        let isExpected = admissions.expectsRepeatedMeet(after: core.configuration.handshakeTimeout, at: core.now)
        // Valkey repeats its MEET for ever, also to the members of a cluster that has forgotten it.
        if isAutomatic, header.membership == nil, core.hasOtherMembers, !isExpected { return .wasRemoved }
        let own = core.slotUse
        var other = Recognition.slotUse(of: header, heartbeat, core)
        if Recognition.isOfThisCluster(header, heartbeat, core) {
            // The parts of a cluster that CLUSTER FORGET has split keep its id, and may have taken each other's slots.
            guard !isAutomatic, !Recognition.namesKnownNode(header, heartbeat, core) else { return nil }
            other = SlotUse(assigned: header.slots, withKeys: other.withKeys.intersection(header.slots))
        } else if isAutomatic, !isExpected {
            let isEitherFree = core.isFree || header.membership?.flags.contains(.isFree) == true
            return isEitherFree && !own.assigned.overlaps(other.assigned) ? nil : .otherCluster
        }
        let endangered = own.endangeredSlots(joining: other)
        return endangered.isEmpty ? nil : .endangersKeys(endangered)
    }

    // MARK: The address of this node

    /// Lets the next PING or MEET from another node correct this node's address.
    mutating func distrustOwnAddress() { isOwnAddressOld = true }

    /// Learns this node's own address from a connection that another node opened, unless the configuration sets one.
    mutating func learnOwnAddress(from id: LinkID, type: BusMessageType, _ core: inout ClusterCore) {
        guard core.configuration.announcedIP.isEmpty else { return }
        let localIP = core.links[id].localIP
        guard !localIP.isEmpty, type == .meet || core.myself.ip.isEmpty || isOwnAddressOld else { return }
        isOwnAddressOld = false
        guard localIP != core.myself.ip else { return }
        core.nodes[.myself].ip = localIP
        core.log(.notice, "This node's address is \(localIP)")
        core.schedule([.save, .slotMap])
    }

    /// `client` with the address to which it has connected, if this node has slots, and no other node has told it its
    /// address.
    func view(_ client: ClientView, connectedTo localIP: String, _ core: ClusterCore) -> ClientView {
        guard core.configuration.announcedIP.isEmpty, core.myself.isVotingPrimary,
            core.myself.ip.isEmpty || isOwnAddressOld && !core.hasOtherMembers
        else { return client }
        var client = client
        client.localIP = localIP
        return client
    }
}
