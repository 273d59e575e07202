// Receives the bytes of a link, decodes the packets and passes each to the function for its type.

/// The received packets that this node ignores, for tests (DEBUG DROP-CLUSTER-PACKET-FILTER).
public enum PacketFilter: Equatable, Sendable {
    case all
    /// Packets of one type, given by the number that packets contain.
    case type(UInt16)

    func matches(_ type: BusMessageType) -> Bool { self == .all || self == .type(type.rawValue) }
}

extension ClusterState {
    mutating func receive(_ bytes: [UInt8], on id: LinkID) {
        guard links.contains(id) else { return }  // This node has closed the link in the meantime.
        statistics.bytesReceived += UInt64(bytes.count)
        links[id].inbox.append(bytes)
        // A packet can cause this node to close the link. Then the remaining packets are ignored.
        while links.contains(id) {
            do {
                guard let packet = try links[id].inbox.next(upTo: longestPacket(on: id)) else { return }
                receive(packet: packet, on: id)
            } catch {
                warn(about: id, error.text)
                return closeLink(id)
            }
        }
    }

    /// The greatest length of the next packet on a link.
    ///
    /// Anyone can open a link, and a packet is buffered until it is complete. So packets are limited to the length of a
    /// heartbeat until a member of the cluster has identified itself on the link.
    private func longestPacket(on id: LinkID) -> Int {
        let node = links[id].node ?? links[id].stranger.flatMap { nodes.index(of: $0) }
        if let node, node != .myself, !nodes[node].isInHandshake { return .max }
        // Classic gossip mentions a tenth of the nodes and all suspected ones. The limit is generous, because the
        // cluster may be larger than this node knows.
        return BusMessage.longestHeartbeat(max(1000, 2 * nodes.count))
    }

    private mutating func receive(packet: ArraySlice<UInt8>, on id: LinkID) {
        do throws(BusDecodingError) {
            let message = try BusMessage(decoding: packet)
            statistics.noteReceived(message.body.type, byteCount: packet.count)
            guard droppedPackets?.matches(message.body.type) != true else {
                if closesLinkOnDrop { closeLink(id) }
                return
            }
            defer { if links.contains(id) { links[id].hasBroughtPacket = true } }
            switch message {
            case .full(let header, let body): receive(body, from: header, on: id)
            case .light(let body): receiveLight(body, on: id)
            }
        } catch {
            log(.verbose, "Ignoring a packet on the link \(describe(id)): \(error.text)")
        }
    }

    /// Applies a message with the light header. This header does not name the sender, so the link is closed unless it
    /// is known to belong to a member.
    private mutating func receiveLight(_ body: BusBody, on id: LinkID) {
        guard let index = links[id].node, !nodes[index].isInHandshake else {
            warn(about: id, "a light \(body.type.name) came before a full message")
            return closeLink(id)
        }
        guard checkSecret(of: id, for: index) else { return }
        nodes[index].bytesReceived = now
        switch body {
        case .publish(let publication): receive(publication, sharded: false)
        case .publishShard(let publication): receive(publication, sharded: true)
        case .module(let message): receive(message, from: index, on: id)
        default: break
        }
    }

    private mutating func receive(_ body: BusBody, from header: BusHeader, on id: LinkID) {
        let sender = recognize(header, on: id)
        guard checkSecret(of: id, for: sender) else { return }
        if let sender, !checkRun(header, of: sender, on: id) { return }
        if header.traits.contains(.extensions) { links[id].carriesExtensions = true }
        if let sender {
            if !links[id].hasFormerSecret { noteSecret(of: sender) }
            if links[id].direction == .inbound { bind(id, to: sender) }
            if case .pong(let heartbeat) = body, let recollection = Recollection(in: heartbeat) {
                receive(recollection, with: heartbeat.gossip, from: sender)
            }
            guard !isDoubtful(header, from: sender) else { return receiveDoubtful(body, header, from: sender, on: id) }
            adopt(header, from: sender)
            // Voters rely on having an epoch together with its slots. A heartbeat applies the claim after its checks.
            if body.heartbeat == nil, nodes[sender].hasMajorityRules, adoptRole(of: sender, from: header) {
                adoptSlots(of: sender, from: header)
            }
        } else if nodes.index(of: header.sender).map({ nodes[$0].isInHandshake }) ?? true {
            links[id].stranger = header.sender
        }
        switch body {
        case .ping(let heartbeat): receive(heartbeat, as: .ping, from: header, member: sender, on: id)
        case .pong(let heartbeat): receive(heartbeat, as: .pong, from: header, member: sender, on: id)
        case .meet(let heartbeat): receive(heartbeat, as: .meet, from: header, member: sender, on: id)
        case .fail(let failed): if sender != nil { receiveFailure(of: failed, from: header.sender) }
        case .update(let claim): if sender != nil { receive(claim) }
        case .publish(let publication): if sender != nil { receive(publication, sharded: false) }
        case .publishShard(let publication): if sender != nil { receive(publication, sharded: true) }
        case .authRequest: if let sender { receiveVoteRequest(from: sender, header) }
        case .authAck: if let sender { receiveVote(from: sender, header) }
        case .manualFailoverStart: if let sender { receiveManualFailoverStart(from: sender) }
        case .module(let message):
            guard let sender else { return }
            if let message = HandOverMessage(message) { return receive(message, from: sender, header, on: id) }
            // Other messages are ignored, because this server has no modules.
            if let readmission = Readmission(message) { _ = removedNodes.readmit(readmission.node, at: now) }
        }
    }

    /// Handles a packet of a member that may have gone back in time. It is no sign of life, so that a replica replaces a
    /// node that never accepts the recollection.
    private mutating func receiveDoubtful(_ body: BusBody, _ header: BusHeader, from index: NodeIndex, on id: LinkID) {
        switch body {
        case .ping, .meet: sendRecollection(of: index, on: id, .withholdsLease)
        case .pong where nodes[index].outbound == id:
            receiveAnswer(header, from: index, isMember: false, wasKnown: true, on: id)
        default: break
        }
    }

    /// Applies what a member's header says, for every message with a full header.
    mutating func adopt(_ header: BusHeader, from index: NodeIndex) {
        // The `ReplicaRoster` depends on these.
        if nodes[index].bytesReceived == nil || nodes[index].presence.run != header.membership?.run {
            deferred.view = true
        }
        nodes[index].bytesReceived = now
        nodes[index].presence.adopt(header.membership, at: now)
        if nodes[index].isReplaced { deferred.save = true }
        (nodes[index].succession.occupant, nodes[index].succession.successor) = (nil, nil)
        nodes[index].holdsKeys = header.membership?.flags.contains(.holdsKeys)
        nodes[index].sharesState = header.membership?.flags.contains(.sharesState) ?? false
        noteOffset(header.replicationOffset, of: index)
        nodes[index].leastOffsetAsPrimary =
            header.replicaOf == nil ? min(header.replicationOffset, nodes[index].leastOffsetAsPrimary ?? .max) : nil
        if header.flags.contains(.primaryFailed) { nodes[index].primaryFailureReportedAt = now }
        let reported = header.flags.intersection(.selfReported)
        if nodes[index].flags.intersection(.selfReported) != reported {
            nodes[index].flags = nodes[index].flags.subtracting(.selfReported).union(reported)
            deferred.view = true
        }
        if header.flags.contains(.understandsExtensions) || header.traits.contains(.extensions) {
            nodes[index].flags.insert(.understandsExtensions)
        }
        adoptEpochs(header, from: index)
        if !configuration.usesClassicHandOvers { adoptHandOverFlags(header, from: index) }
        if header.traits.contains(.paused), index == myself.replicaOf { primaryPaused(header) }
    }

    /// Stores the replication offset of a node. CLUSTER SLOTS does not show replicas with offset 0, so a change from or
    /// to 0 also changes that view.
    mutating func noteOffset(_ offset: UInt64, of index: NodeIndex) {
        let former = nodes[index].replicationOffset
        guard offset != former else { return }
        nodes[index].replicationOffset = offset
        offsetCount += 1
        if offset == 0 || former == 0 { deferred.view = true }
    }

    /// Applies a PING, PONG or MEET, and answers a PING or MEET.
    private mutating func receive(
        _ heartbeat: Heartbeat,
        as type: BusMessageType,
        from header: BusHeader,
        member: NodeIndex?,
        on id: LinkID
    ) {
        if type != .pong { answer(heartbeat, as: type, from: header, member: member, on: id) }
        guard links.contains(id) else { return }
        var sender = member
        if links[id].direction == .outbound, let index = links[id].node {
            // During a handshake, the peer does not know yet which node has opened the link.
            let isKnown = !nodes[index].isInHandshake
            if nodes[index].isInHandshake {
                guard advanceHandshake(of: index, with: heartbeat, from: header, on: id) else { return }
                sender = index
            } else if nodes[index].id != header.sender {
                noteOccupant(header, at: index)
                return loseAddress(of: index, answeredBy: header.sender)
            }
            if type == .pong { receiveAnswer(header, from: index, isMember: sender != nil, wasKnown: isKnown, on: id) }
        }
        guard let sender else { return }
        nodes[sender].flags.remove(.meet)
        if type == .ping { learnAddress(of: sender, from: header, on: id) }
        guard adoptRole(of: sender, from: header) else { return }
        // A link that only this node takes for open would stay, because the member's own PINGs show that it is alive.
        if header.membership?.flags.contains(.lacksLink) == true, let link = nodes[sender].outbound, link != id,
            now - links[link].createdAt > configuration.handshakeTimeout
        {
            closeLink(link)
        }
        if nodes[sender].hasIdentity { repeatFailure(for: sender, on: id) }
        adoptSlots(of: sender, from: header)
        resolveEpochCollision(with: sender, claiming: header.slots)
        // Without a cluster id, only a link from the sender shows that it has not left for another cluster.
        let isInCluster =
            header.membership != nil || nodes[sender].inbound != nil || nodes[sender].handshakeRetry != nil
            || configuration.usesClassicMembership
        receive(heartbeat.gossip, from: sender, addsNodes: isInCluster)
        receive(heartbeat.extensions, from: sender)
        if nodes.contains(sender) { followIfReplacedWithoutSlots(by: sender, from: header) }
    }

    /// Answers a PING or MEET. Unknown nodes get an answer too, because they need this node's id.
    private mutating func answer(
        _ heartbeat: Heartbeat,
        as type: BusMessageType,
        from header: BusHeader,
        member: NodeIndex?,
        on id: LinkID
    ) {
        let verdict = type == .meet ? receiveMeet(heartbeat, from: header, member: member, on: id) : []
        guard links.contains(id) else { return }
        if member == nil {
            guard !admissions.isSilenced(header.sender, at: now) else { return closeLink(id) }
            guard !isFormerMember(header) || type == .meet && header.membership != nil else {
                return sendAnonymous(.pong, on: id)
            }
        }
        if verdict != .refusesMeet { learnOwnAddress(from: id, type: type) }
        let flags = leaseFlags(for: header, from: member)
        guard let member, header.asksForRecollection else { return sendHeartbeat(.pong, on: id, flags, mark: verdict) }
        sendRecollection(of: member, on: id, flags, mark: verdict)
    }

    /// Applies a PONG of the node `index` on the link to it.
    ///
    /// - Parameter isMember: false if the node has answered as one of another cluster.
    private mutating func receiveAnswer(
        _ header: BusHeader,
        from index: NodeIndex,
        isMember: Bool,
        wasKnown: Bool,
        on id: LinkID
    ) {
        if let sent = links[id].unansweredSince.first,
            header.port == nodes[index].ports(onTLSBus: configuration.usesTLS).first
        {
            links[id].answeredPing = sent
        }
        if header.membership?.flags.contains(.refusesMeet) == true { nodes[index].handshakeRetry = nil }
        guard isMember else {
            links[id].unansweredSince = Array(links[id].unansweredSince.dropFirst())
            return links[id].awaitsRecognition = true
        }
        if wasKnown, header.membership?.addressee != 0 { links[id].hasAnswered = true }
        if header.membership?.addressee == myself.id.prefix { nodes[index].hasKnownThisNode = true }
        if wasKnown { noteRegard(of: index, in: header, on: id) }
        if let ping = nodes[index].pingSent { removedNodes.confirm(by: index, pingSent: ping) }
        receivePong(from: index, header, on: id)
    }
}
