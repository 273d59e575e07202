// Makes packets from the tables, and puts them into the outbox.

extension ClusterCore {
    /// Sends a packet if the link is connected and this node may send.
    package mutating func send(_ packet: [UInt8], of type: BusMessageType, on id: LinkID) {
        // A node that wants to be replaced (see `takesPart`) sends nothing, because any packet proves that it is alive.
        guard takesPart, links[id].isConnected else { return }
        outbox.statistics.noteSent(type, byteCount: packet.count)
        var packet = packet
        if asksForRecollection(on: id) { BusMessage.insert(.asksForRecollection, into: &packet) }
        add(.send(packet, on: id))
    }

    mutating func send(_ body: BusBody, on id: LinkID) {
        send(BusMessage.full(header(), body).encoded(), of: body.type, on: id)
    }

    package mutating func sendLight(_ message: ModuleMessage, on link: LinkID) {
        send(BusMessage.light(.module(message)).encoded(), of: .module, on: link)
    }

    /// Sends one packet to every member that this node has a link to.
    mutating func broadcast(_ body: BusBody, _ traits: MessageTraits = [], _ flags: HandOverFlags = []) {
        let packet = BusMessage.full(header(traits, flags), body).encoded()
        for index in nodes.indices where index != .myself && !nodes[index].isInHandshake {
            if let link = nodes[index].outbound { send(packet, of: body.type, on: link) }
        }
    }

    mutating func sendUpdate(about owner: NodeIndex, to recipient: NodeIndex) {
        guard let link = nodes[recipient].outbound else { return }
        let claim = SlotClaim(
            owner: nodes[owner].id,
            configEpoch: nodes[owner].configEpoch,
            slots: nodes[owner].slots.subtracting(slots.unclaimed)
        )
        send(.update(claim), on: link)
    }

    mutating func send(_ message: HandOverMessage, on link: LinkID) {
        switch message {
        case .terms, .openVotes: sendLight(message.message, on: link)
        default: send(.module(message.message), on: link)
        }
    }

    /// Sends a message on the link to a member, if that is known to understand it.
    mutating func send(_ message: HandOverMessage, to index: NodeIndex) {
        if nodes[index].hasMajorityRules, let link = nodes[index].outbound { send(message, on: link) }
    }

    /// Whether the packets on a link ask for a recollection.
    private func asksForRecollection(on id: LinkID) -> Bool {
        standing.asksMembers && !(links[id].node.map { nodes[$0].hasRecollected } ?? false)
    }

    // MARK: Headers

    /// The header of a packet, which describes this node.
    func header(_ traits: MessageTraits = [], _ flags: HandOverFlags = []) -> BusHeader {
        let primary = nodes[.myself].replicaOf ?? .myself
        let ports = nodes[.myself].ports(onTLSBus: configuration.usesTLS)
        let primaryFailed: NodeFlags = nodes[primary].isFailed ? .primaryFailed : []
        let paused: MessageTraits = standing.pausedOffset == nil ? [] : .paused
        return BusHeader(
            sender: nodes[.myself].id,
            port: ports.first,
            otherPort: ports.second,
            busPort: nodes[.myself].busPort,
            ip: configuration.announcedIP,
            currentEpoch: epochs.current,
            configEpoch: nodes[primary].configEpoch,
            replicationOffset: standing.pausedOffset ?? comparableOffset,
            slots: inheritance(of: primary),
            replicaOf: nodes[.myself].replicaOf.map { nodes[$0].id },
            flags: nodes[.myself].flags.union(primaryFailed),
            seesClusterFailing: health == .fail,
            traits: traits.union(paused),
            handOver: handOverFlags.union(flags),
            membership: membershipMark
        )
    }

    /// The flags for the headers of this node.
    var handOverFlags: HandOverFlags {
        let isCandidate = standing.isRenewing || mayWinElection
        return voterFlags.union(.isCapable).union(isCandidate ? .isCandidate : []).union(
            isYielding && standing.offersRole ? .yields : []
        )
    }

    /// The flags about voters for the headers of this node.
    var voterFlags: HandOverFlags {
        let isLeaving = autopilotRecord.isDraining && myself.slots.isEmpty
        let wantsToVote = configuration.allNodesVote && configuration.isBusAuthenticated && !isLeaving
        return HandOverFlags(wantsToVote ? [.wantsToVote] : []).union(nodes.roll.namesVoters ? .hasRoll : [])
    }

    /// The mark for the headers of this node.
    private var membershipMark: MembershipMark? {
        guard !configuration.usesClassicMembership else { return nil }
        var mark = MembershipMark(cluster: identity.cluster, run: standing.run)
        mark.featureLevel = configuration.featureLevel
        if configuration.hasGatewayDatabases { mark.status.insert(.hasGatewayDatabases) }
        if isInStep { mark.status.insert(.isInStep) }
        if standing.isNew { mark.status.insert(.isNew) }
        if isFree { mark.flags.insert(.isFree) }
        if mayHoldKeys { mark.flags.insert(.holdsKeys) }
        if configuration.isBusAuthenticated { mark.flags.insert(.sharesState) }
        return mark
    }

    // MARK: Heartbeats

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

    /// Sends a PING without gossip.
    package mutating func sendShortPing(on link: LinkID) { sendHeartbeat(.ping, on: link, withGossip: false) }

    /// Sends a PING without gossip, unless the member owes an answer already.
    mutating func ping(_ index: NodeIndex) {
        guard nodes[index].pingSent == nil, let link = nodes[index].outbound, links[link].isConnected else { return }
        sendShortPing(on: link)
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
        let timeout = receiver.flatMap { type != .pong && readsTimeouts($0) ? timeoutToName(to: $0) : nil }
        if type != .pong { links[id].unansweredSince.append(UnansweredPing(sent: now, namedTimeout: timeout)) }
        var heartbeat = Heartbeat(gossip: entries)
        let isCapable = receiver.map { nodes[$0].flags.contains(.understandsExtensions) } ?? false
        if isCapable || links[id].carriesExtensions { heartbeat.extensions = extensions(for: receiver) }
        if let timeout { heartbeat.extensions.append(.nodeTimeout(timeout)) }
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
        outbox.heartbeatLimiter.take(packet.count)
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
            case .classic: outbox.gossip.chooseClassic(for: receiver, from: nodes, using: &random)
            case .frugal:
                outbox.gossip.chooseFrugal(
                    for: receiver,
                    from: nodes,
                    nodeTimeout: nodeTimeout,
                    isLimited: outbox.heartbeatLimiter.isExhausted,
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

    /// The extensions that this node announces, in the order of Valkey 9.1, without empty texts.
    private mutating func extensions(for receiver: NodeIndex?) -> [PingExtension] {
        let announcement = configuration.announcement
        var extensions: [PingExtension] = []
        if !announcement.hostname.isEmpty { extensions.append(.hostname(announcement.hostname)) }
        if !announcement.nodename.isEmpty { extensions.append(.nodename(announcement.nodename)) }
        // Redis 8 would adopt the address as its `InternalSecret`. Only Valkey and Apus have the light header.
        let readsIPv4 = receiver.map { nodes[$0].flags.contains(.understandsLightPublish) } ?? false
        if readsIPv4, !announcement.clientIPv4.isEmpty { extensions.append(.clientIPv4(announcement.clientIPv4)) }
        if !announcement.clientIPv6.isEmpty { extensions.append(.clientIPv6(announcement.clientIPv6)) }
        if announcement.clientPort != 0 { extensions.append(.clientPort(announcement.clientPort)) }
        if announcement.clientTLSPort != 0 { extensions.append(.clientTLSPort(announcement.clientTLSPort)) }
        if !announcement.availabilityZone.isEmpty {
            extensions.append(.availabilityZone(announcement.availabilityZone))
        }
        for removed in removedNodes.announcements(at: now) {
            extensions.append(.forgotten(removed.id, secondsLeft: removed.secondsLeft))
        }
        if myself.presence.changeOffset > 0, servesClients(at: now), receiver.flatMap({ nodes[$0].presence.run }) != nil
        {
            extensions.append(.changeOffset(myself.presence.changeOffset))
        }
        if let report = myself.reported.placement,
            receiver.flatMap({ nodes[$0].reported.featureLevel })?.supports(.placement) == true
        {
            extensions.append(report.pingExtension)
        }
        if !configuration.cacheDatabases.isEmpty,
            receiver.flatMap({ nodes[$0].reported.featureLevel })?.supports(.cacheDatabases) == true
        {
            extensions.append(.caches(configuration.cacheDatabases))
        }
        extensions.append(.shard(myself.shard))
        return extensions
    }

    /// The slots of this cluster. A primary that does not tell whether it has keys may have some.
    var slotUse: SlotUse {
        nodes.indices.reduce(into: SlotUse()) { use, index in
            use.assigned.formUnion(nodes[index].slots)
            let holdsKeys = index == .myself ? mayHoldKeys : nodes[index].reported.holdsKeys ?? true
            if holdsKeys { use.withKeys.formUnion(nodes[index].slots) }
        }
    }
}
