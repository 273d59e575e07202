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
                log(.warning, "Closing the link \(describe(id)): \(error.text)")
                return closeLink(id)
            }
        }
    }

    /// The greatest length of the next packet on a link.
    ///
    /// Anyone can open a link, and a packet is buffered until it is complete. So packets are limited to the length of a
    /// heartbeat until a member of the cluster has identified itself on the link.
    private func longestPacket(on id: LinkID) -> Int {
        if let node = links[id].node, !nodes[node].isInHandshake { return .max }
        // Classic gossip mentions a tenth of the nodes and all suspected ones. The limit is generous, because the
        // cluster may be larger than this node knows.
        return BusMessage.longestHeartbeat(max(1000, 2 * nodes.count))
    }

    private mutating func receive(packet: ArraySlice<UInt8>, on id: LinkID) {
        do throws(BusDecodingError) {
            let message = try BusMessage(decoding: packet)
            statistics.noteReceived(message.body.type, byteCount: packet.count)
            guard droppedPackets?.matches(message.body.type) != true else { return }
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
            log(.warning, "Closing the link \(describe(id)): a light \(body.type.name) came before a full message")
            return closeLink(id)
        }
        nodes[index].bytesReceived = now
        switch body {
        case .publish(let publication): receive(publication, sharded: false)
        case .publishShard(let publication): receive(publication, sharded: true)
        case .module(let message): receive(message, from: index, on: id)
        default: break
        }
    }

    private mutating func receive(_ body: BusBody, from header: BusHeader, on id: LinkID) {
        let sender = member(named: header.sender)
        if header.traits.contains(.extensions) { links[id].carriesExtensions = true }
        if let sender {
            if links[id].direction == .inbound { bind(id, to: sender) }
            adopt(header, from: sender)
            // Voters rely on having an epoch together with its slots. A heartbeat applies the claim after its checks.
            if body.heartbeat == nil, nodes[sender].hasMajorityRules, adoptRole(of: sender, from: header) {
                adoptSlots(of: sender, from: header)
            }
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
            guard let sender, let message = HandOverMessage(message) else { return }  // This server has no modules.
            receive(message, from: sender, header, on: id)
        }
    }

    /// The member with this id. Nil for an unknown id, for this node itself, and for nodes in handshake, whose ids are
    /// temporary.
    private func member(named id: NodeID) -> NodeIndex? {
        guard let index = nodes.index(of: id), index != .myself, !nodes[index].isInHandshake else { return nil }
        return index
    }

    /// Applies what a member's header says, for every message with a full header.
    mutating func adopt(_ header: BusHeader, from index: NodeIndex) {
        nodes[index].bytesReceived = now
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
        if type != .pong {
            learnOwnAddress(from: id, type: type)
            if type == .meet { receiveMeet(from: header, member: member, on: id) }
            guard links.contains(id) else { return }  // `receiveMeet` may have closed the link.
            // Unknown nodes get an answer too, because they need this node's id.
            sendHeartbeat(.pong, on: id, leaseFlags(for: header, from: member))
        }
        var sender = member
        if links[id].direction == .outbound, let index = links[id].node {
            // During a handshake, the peer does not know yet which node has opened the link.
            let isKnown = !nodes[index].isInHandshake
            if nodes[index].isInHandshake {
                guard completeHandshake(of: index, with: header, on: id) else { return }
                sender = index
            } else if nodes[index].id != header.sender {
                return loseAddress(of: index, answeredBy: header.sender)
            }
            if type == .pong {
                if isKnown { links[id].hasAnswered = true }
                if let ping = nodes[index].pingSent { removedNodes.confirm(by: index, pingSent: ping) }
                receivePong(from: index, header, on: id)
            }
        }
        guard let sender else { return }
        nodes[sender].flags.remove(.meet)
        if type == .ping { learnAddress(of: sender, from: header, on: id) }
        guard adoptRole(of: sender, from: header) else { return }
        adoptSlots(of: sender, from: header)
        resolveEpochCollision(with: sender, claiming: header.slots)
        receive(heartbeat.gossip, from: sender)
        receive(heartbeat.extensions, from: sender)
        if nodes.contains(sender) { followIfReplacedWithoutSlots(by: sender, from: header) }
    }
}
