// Receives the bytes of a link, decodes the packets, and passes each to the protocols that it concerns.

/// The received packets that this node ignores, for tests (DEBUG DROP-CLUSTER-PACKET-FILTER).
public enum PacketFilter: Equatable, Sendable {
    case all
    /// Packets of one type, given by the number that packets contain.
    case type(UInt16)

    func matches(_ type: BusMessageType) -> Bool { self == .all || self == .type(type.rawValue) }
}

extension ClusterState {
    mutating func receive(_ bytes: [UInt8], on id: LinkID) {
        guard core.links.contains(id) else { return }  // This node has closed the link in the meantime.
        core.outbox.statistics.bytesReceived += UInt64(bytes.count)
        core.links[id].inbox.append(bytes)
        // A packet can cause this node to close the link. Then the remaining packets are ignored.
        while core.links.contains(id) {
            do {
                guard let packet = try core.links[id].inbox.next(upTo: longestPacket(on: id)) else { return }
                receive(packet: packet, on: id)
            } catch {
                core.warn(about: id, error.text)
                return core.closeLink(id)
            }
        }
    }

    /// The greatest length of the next packet on a link.
    ///
    /// Anyone can open a link, and a packet is buffered until it is complete. So packets are limited to the length of a
    /// heartbeat until a member of the cluster has identified itself on the link.
    private func longestPacket(on id: LinkID) -> Int {
        let node = core.links[id].node ?? core.links[id].stranger.flatMap { core.nodes.index(of: $0) }
        if let node, node != .myself, !core.nodes[node].isInHandshake { return .max }
        // Classic gossip mentions a tenth of the nodes and all suspected ones. The limit is generous, because the
        // cluster may be larger than this node knows.
        return BusMessage.longestHeartbeat(max(1000, 2 * core.nodes.count))
    }

    private mutating func receive(packet: ArraySlice<UInt8>, on id: LinkID) {
        do throws(BusDecodingError) {
            let message = try BusMessage(decoding: packet)
            core.outbox.statistics.noteReceived(message.body.type, byteCount: packet.count)
            guard droppedPackets?.matches(message.body.type) != true else {
                if closesLinkOnDrop { core.closeLink(id) }
                return
            }
            defer { if core.links.contains(id) { core.links[id].hasBroughtPacket = true } }
            switch message {
            case .full(let header, let body): receive(body, from: header, on: id)
            case .light(let body): receiveLight(body, on: id)
            }
        } catch {
            core.log(.verbose, "Ignoring a packet on the link \(core.describe(id)): \(error.text)")
        }
    }

    /// Applies a message with the light header. This header does not name the sender, so the link is closed unless it
    /// is known to belong to a member.
    private mutating func receiveLight(_ body: BusBody, on id: LinkID) {
        guard let index = core.links[id].node, !core.nodes[index].isInHandshake else {
            core.warn(about: id, "a light \(body.type.name) came before a full message")
            return core.closeLink(id)
        }
        guard secretChange.checkSecret(of: id, for: index, &core) else { return }
        core.nodes[index].bytesReceived = core.now
        switch body {
        case .publish(let publication): PubSub.receive(publication, sharded: false, &core)
        case .publishShard(let publication): PubSub.receive(publication, sharded: true, &core)
        case .module(let message): receive(message, from: index, on: id)
        default: break
        }
    }

    private mutating func receive(_ body: BusBody, from header: BusHeader, on id: LinkID) {
        let sender = Recognition.recognize(header, on: id, &core)
        guard secretChange.checkSecret(of: id, for: sender, &core) else { return }
        if let sender, !Clones.checkRun(header, of: sender, on: id, &core) { return }
        if header.traits.contains(.extensions) { core.links[id].carriesExtensions = true }
        if let sender {
            if !core.links[id].hasFormerSecret { secretChange.noteSecret(of: sender, &core) }
            if core.links[id].direction == .inbound { core.bind(id, to: sender) }
            if case .pong(let heartbeat) = body, let recollection = Recollection(in: heartbeat) {
                receive(recollection, with: heartbeat.gossip, from: sender)
            }
            if let timeout = body.heartbeat?.extensions.lazy.compactMap(\.nodeTimeout).first {
                core.noteNamed(timeout, by: sender)
            }
            guard !Recollections.isDoubtful(header, from: sender, core) else {
                return receiveDoubtful(body, header, from: sender, on: id)
            }
            adopt(header, from: sender)
            // Voters rely on having an epoch together with its slots. A heartbeat applies the claim after its checks.
            if body.heartbeat == nil, core.nodes[sender].hasMajorityRules, adoptRole(of: sender, from: header) {
                adoptSlots(of: sender, from: header)
            }
        } else {
            core.links[id].stranger = header.sender
        }
        switch body {
        case .ping(let heartbeat): receive(heartbeat, as: .ping, from: header, member: sender, on: id)
        case .pong(let heartbeat): receive(heartbeat, as: .pong, from: header, member: sender, on: id)
        case .meet(let heartbeat): receive(heartbeat, as: .meet, from: header, member: sender, on: id)
        case .fail(let failed):
            if sender != nil { failureDetector.receiveFailure(of: failed, from: header.sender, &core) }
        case .update(let claim): if sender != nil { receive(claim) }
        case .publish(let publication): if sender != nil { PubSub.receive(publication, sharded: false, &core) }
        case .publishShard(let publication): if sender != nil { PubSub.receive(publication, sharded: true, &core) }
        case .authRequest: if let sender { voter.receiveVoteRequest(from: sender, header, &failover, &handOver, &core) }
        case .authAck:
            guard let sender else { return }
            handOver.receiveVote(from: sender, header, &core)
            failover.receiveVote(from: sender, header, &core)
        case .manualFailoverStart: if let sender { receiveManualFailoverStart(from: sender) }
        case .module(let message):
            guard let sender else { return }
            if let message = HandOverMessage(message) { return receive(message, from: sender, header, on: id) }
            // Other messages are ignored, because this server has no modules.
            if let readmission = Readmission(message) { _ = core.removedNodes.readmit(readmission.node, at: core.now) }
        }
    }

    /// Handles a packet of a member that may have gone back in time. It is no sign of life, so that a replica replaces a
    /// node that never accepts the recollection.
    private mutating func receiveDoubtful(_ body: BusBody, _ header: BusHeader, from index: NodeIndex, on id: LinkID) {
        switch body {
        case .ping, .meet: Recollections.sendRecollection(of: index, on: id, .withholdsLease, &core)
        case .pong where core.nodes[index].outbound == id:
            receiveAnswer(header, from: index, isMember: false, wasKnown: true, on: id)
        default: break
        }
    }

    /// Applies what a member's header says, for every message with a full header.
    private mutating func adopt(_ header: BusHeader, from index: NodeIndex) {
        // The `ReplicaRoster` depends on these.
        if core.nodes[index].bytesReceived == nil || core.nodes[index].presence.run != header.membership?.run {
            core.schedule(.view)
        }
        // A member whose disk has failed may restart with an older roll than it has shown.
        if let run = core.nodes[index].presence.run, run != header.membership?.run {
            core.nodes[index].reported.rollMessage = nil
        }
        core.nodes[index].bytesReceived = core.now
        core.nodes[index].presence.adopt(header.membership, at: core.now)
        if core.nodes[index].isReplaced { core.schedule(.save) }
        core.nodes[index].succession.occupant = nil
        core.nodes[index].succession.successor = nil
        core.nodes[index].reported.holdsKeys = header.membership?.flags.contains(.holdsKeys)
        core.nodes[index].reported.sharesState = header.membership?.flags.contains(.sharesState) ?? false
        core.noteOffset(header.replicationOffset, of: index)
        failover.eligibility.adopt(header, from: index, at: core.now)
        let reported = header.flags.intersection(.selfReported)
        if core.nodes[index].flags.intersection(.selfReported) != reported {
            core.nodes[index].flags = core.nodes[index].flags.subtracting(.selfReported).union(reported)
            core.schedule(.view)
        }
        if header.flags.contains(.understandsExtensions) || header.traits.contains(.extensions) {
            core.nodes[index].flags.insert(.understandsExtensions)
        }
        adoptEpochs(header, from: index)
        voter.adoptHandOverFlags(header, from: index, &core)
        adoptAbilities(header.membership, of: index)
        if header.traits.contains(.paused), index == core.myself.replicaOf { failover.primaryPaused(header, &core) }
    }

    private mutating func adoptAbilities(_ mark: MembershipMark?, of index: NodeIndex) {
        let (level, lacksDatabases) = (
            mark?.featureLevel ?? .basic, mark?.status.contains(.hasGatewayDatabases) != true
        )
        guard
            core.nodes[index].reported.featureLevel != level
                || core.nodes[index].reported.lacksGatewayDatabases != lacksDatabases
        else { return }
        core.nodes[index].reported.featureLevel = level
        core.nodes[index].reported.lacksGatewayDatabases = lacksDatabases
        core.schedule(.slotMap)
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
        guard core.links.contains(id) else { return }
        var sender = member
        if core.links[id].direction == .outbound, let index = core.links[id].node {
            // During a handshake, the peer does not know yet which node has opened the link.
            let isKnown = !core.nodes[index].isInHandshake
            if case .seedProbe(let rank) = core.nodes[index].handshake?.purpose {
                seeds.noteAnswer(ofSeed: index, rank: rank, with: heartbeat, from: header, on: id, &membership, &core)
                return core.removeNode(index)
            } else if core.nodes[index].handshake?.purpose == .locating {
                if let member { Addresses.noteLocation(of: member, from: header, on: id, &core) }
                return core.removeNode(index)
            } else if core.nodes[index].isInHandshake {
                guard membership.advanceHandshake(of: index, with: heartbeat, from: header, on: id, &core) else {
                    return
                }
                adopt(header, from: index)
                sender = index
            } else if core.nodes[index].id != header.sender {
                Successors.noteOccupant(header, at: index, reentry, &core)
                return Addresses.loseAddress(of: index, answeredBy: header.sender, &core)
            }
            if type == .pong { receiveAnswer(header, from: index, isMember: sender != nil, wasKnown: isKnown, on: id) }
        }
        guard let sender else { return }
        core.nodes[sender].flags.remove(.meet)
        if type == .ping { Addresses.learnAddress(of: sender, from: header, on: id, &core) }
        guard adoptRole(of: sender, from: header) else { return }
        // A link that only this node takes for open would stay, because the member's own PINGs show that it is alive.
        if header.membership?.flags.contains(.lacksLink) == true, let link = core.nodes[sender].outbound, link != id,
            core.now - core.links[link].createdAt > core.configuration.handshakeTimeout
        {
            core.closeLink(link)
        }
        if core.nodes[sender].hasIdentity { failureDetector.repeatFailure(for: sender, on: id, &core) }
        adoptSlots(of: sender, from: header)
        handOver.resolveEpochCollision(with: sender, claiming: header.slots, &core)
        // Without a cluster id, only a link from the sender shows that it has not left for another cluster.
        let isInCluster =
            header.membership != nil || core.nodes[sender].inbound != nil || core.nodes[sender].handshakeRetry != nil
        Gossip.receive(heartbeat.gossip, from: sender, addsNodes: isInCluster, &failureDetector, &core)
        for (id, time) in Gossip.receive(heartbeat.extensions, from: sender, &core) { forget(id, for: time) }
        if core.nodes.contains(sender) { followIfReplacedWithoutSlots(by: sender, from: header) }
    }

    /// Answers a PING or MEET. Unknown nodes get an answer too, because they need this node's id.
    private mutating func answer(
        _ heartbeat: Heartbeat,
        as type: BusMessageType,
        from header: BusHeader,
        member: NodeIndex?,
        on id: LinkID
    ) {
        let verdict =
            type == .meet ? membership.receiveMeet(heartbeat, from: header, member: member, on: id, &core) : []
        guard core.links.contains(id) else { return }
        if member == nil {
            guard !membership.admissions.isSilenced(header.sender, at: core.now) else { return core.closeLink(id) }
            guard !Recognition.isFormerMember(header, core) || type == .meet && header.membership != nil else {
                return Recognition.sendAnonymous(.pong, on: id, &core)
            }
        }
        if verdict != .refusesMeet { membership.learnOwnAddress(from: id, type: type, &core) }
        let flags = Contacts.flags(for: header, from: member, &core)
        guard let member, header.asksForRecollection else {
            return core.sendHeartbeat(.pong, on: id, flags, mark: verdict)
        }
        Recollections.sendRecollection(of: member, on: id, flags, mark: verdict, &core)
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
        if let sent = core.links[id].unansweredSince.first?.sent,
            header.port == core.nodes[index].ports(onTLSBus: core.configuration.usesTLS).first
        {
            core.links[id].answeredPing = sent
        }
        if header.membership?.flags.contains(.refusesMeet) == true { core.nodes[index].handshakeRetry = nil }
        guard isMember else {
            core.links[id].unansweredSince = Array(core.links[id].unansweredSince.dropFirst())
            return core.links[id].awaitsRecognition = true
        }
        if wasKnown, header.membership?.addressee != 0 { core.links[id].hasAnswered = true }
        if header.membership?.addressee == core.myself.id.prefix { reentry.noteRecognition(by: index) }
        if wasKnown { reentry.noteRegard(of: index, in: header, on: id, &core) }
        if let ping = core.nodes[index].pingSent { core.removedNodes.confirm(by: index, pingSent: ping) }
        failureDetector.receivePong(from: index, header, on: id, &core)
    }

    /// Takes over greater epochs from a member's header.
    private mutating func adoptEpochs(_ header: BusHeader, from index: NodeIndex) {
        if header.currentEpoch > core.epochs.current {
            core.epochs.current = header.currentEpoch
            core.schedule(.save)
        }
        // The header of a replica contains the epoch of its primary.
        if header.replicaOf == nil, header.configEpoch > core.nodes[index].configEpoch {
            core.nodes[index].configEpoch = header.configEpoch
            // An open vote for a renewal stays in nodes.conf until this epoch replaces it there.
            if core.nodes[index].hasMajorityRules, core.nodes[index].isPrimary {
                core.schedule(.save)
            } else {
                core.schedule(.durableSave)
            }
            handOver.abandonRenewal(overtakenBy: header.configEpoch, &core)
            failover.abandonElection(overtakenBy: header.configEpoch, &core)
        }
    }

    /// Removes a node that an administrator has removed on another member.
    private mutating func forget(_ id: NodeID, for time: Duration) {
        guard let index = core.nodes.index(of: id), index != .myself, index != core.myself.replicaOf,
            !core.removedNodes.wasReadmitted(
                id,
                since: core.now + time - core.configuration.blacklistTime,
                at: core.now
            )
        else { return }
        core.log(.notice, "Removing node \(id), because another member has removed it")
        removeMember(index, blockingFor: time)
    }

    // MARK: MODULE messages

    /// Passes a light MODULE message to the protocol or service that knows its format.
    private mutating func receive(_ message: ModuleMessage, from sender: NodeIndex, on link: LinkID) {
        if let message = HandOverMessage(message) { return receive(message, from: sender, nil, on: link) }
        if let message = RollMessage(message) {
            return RollExchange.receive(message, from: sender, on: link, &lease, &core)
        }
        if let status = ReplicaStatus(message) { return statusExchange.receive(status, from: sender, on: link) }
        if let fitness = Fitness(message) { return receive(fitness, from: sender, on: link) }
        if let message = InterestMessage(message) { return interest.receive(message, from: sender, on: link, &core) }
        if let query = ContactQuery(message) { return lease.contacts.receive(query, from: sender, on: link, &core) }
        forEachService { $0.receive(message, from: sender, on: link, &$1) }
    }

    /// - Parameter header: nil for a light message.
    private mutating func receive(
        _ message: HandOverMessage,
        from sender: NodeIndex,
        _ header: BusHeader?,
        on link: LinkID
    ) {
        switch (message, header) {
        case (.terms(let terms), _): voter.receive(terms, from: sender)
        case (.openVotes(let votes), _): voter.adopt(votes, &core)
        case (.positionQuestion(let round), _): core.send(.position(core.position, round: round), on: link)
        case (.position(let position, let round), let header?):
            core.survey.add(.init(position: position, primary: header.replicaOf), of: header.sender, in: round)
            if core.myself.isReplica { core.schedule(.election) }
            core.schedule(.handOver)
        case (.offerQuestion(let transfer), _): handOver.answerQuestion(about: transfer, on: link, &core)
        case (.offer(let name, let stands), let header?):
            handOver.noteOffer(name, stands: stands, in: header.configEpoch, &core)
        case (.position, nil), (.offer, nil): break
        }
    }
}
