// Decides whether a MEET is accepted. Only an administrator joins two clusters, and only by force if that deletes keys.

import ApusProtocol

extension ClusterState {
    /// Applies a MEET. From a stranger, it begins a handshake in the other direction, unless it is refused. A member
    /// sends MEET if it has no link from this node. Unless the member is new, this node then closes its old link, so
    /// that a new one is opened.
    ///
    /// - Returns: the flags for the answer. There is none if the link was closed.
    mutating func receiveMeet(
        _ heartbeat: Heartbeat,
        from header: BusHeader,
        member: NodeIndex?,
        on id: LinkID
    ) -> MembershipMark.Flags {
        if let member {
            if now - nodes[member].createdAt > configuration.handshakeTimeout { closeOutboundLink(of: member) }
            return .acceptsMeet
        }
        guard header.sender != myself.id else { return .acceptsMeet }
        let ip = header.ip.isEmpty ? links[id].peerIP : header.ip
        // Redis and Valkey begin a link with the MEET of an administrator, and repeat it on a link that is in use.
        let isAutomatic = header.membership?.flags.contains(.isAutomatic) ?? links[id].hasBroughtPacket
        if let refusal = refusal(of: heartbeat, from: header, isAutomatic: isAutomatic) {
            report(refusal, of: header.sender, at: "\(ip):\(header.port)")
            if header.membership == nil, !isAutomatic {
                admissions.silence(header.sender, until: now + configuration.handshakeTimeout * 2)
                closeLink(id)
            }
            return .refusesMeet
        }
        admissions.endSilence(header.sender)
        readmitFormerMember(header.sender)
        let handshake = Handshake(purpose: .answering(header.sender))
        let stranger = start(handshake, ip: ip, port: header.port, otherPort: header.otherPort, busPort: header.busPort)
        if let stranger, links[id].direction == .inbound { bind(id, to: stranger) }
        return .acceptsMeet
    }

    private func refusal(of heartbeat: Heartbeat, from header: BusHeader, isAutomatic: Bool) -> MeetRefusal? {
        guard !configuration.usesClassicMembership, header.membership?.flags.contains(.isForced) != true else {
            return nil
        }
        if isAutomatic, wasRemoved(header) || autopilot.record.hasLeft && !hasOtherMembers { return .wasRemoved }
        let isExpected = admissions.expectsRepeatedMeet(after: configuration.handshakeTimeout, at: now)
        // Valkey repeats its MEET for ever, also to the members of a cluster that has forgotten it.
        if isAutomatic, header.membership == nil, hasOtherMembers, !isExpected { return .wasRemoved }
        let own = slotUse
        var other = slotUse(of: header, heartbeat)
        if isOfThisCluster(header, heartbeat) {
            // The parts of a cluster that CLUSTER FORGET has split keep its id, and may have taken each other's slots.
            guard !isAutomatic, !namesKnownNode(header, heartbeat) else { return nil }
            other = SlotUse(assigned: header.slots, withKeys: other.withKeys.intersection(header.slots))
        } else if isAutomatic, !isExpected {
            let isEitherFree = isFree || header.membership?.flags.contains(.isFree) == true
            return isEitherFree && !own.assigned.overlaps(other.assigned) ? nil : .otherCluster
        }
        let endangered = own.endangeredSlots(joining: other)
        return endangered.isEmpty ? nil : .endangersKeys(endangered)
    }

    /// Whether an administrator has separated the sender from this node.
    func wasRemoved(_ header: BusHeader) -> Bool {
        removedNodes.isBlocked(header.sender, at: now) || isFormerMember(header)
    }

    /// The slots of a stranger's cluster. Without the extension of Apus, only its own are known, and whether its
    /// cluster is up. Such a cluster has all slots, if it is configured like this one. It may have keys.
    func slotUse(of header: BusHeader, _ heartbeat: Heartbeat) -> SlotUse {
        if let use = SlotUse(in: heartbeat) { return use }
        let isComplete = !header.seesClusterFailing && (configuration.requiresFullCoverage || header.slots.isEmpty)
        return SlotUse(assigned: isComplete ? SlotSet(0..<slotCount) : header.slots, withKeys: header.slots)
    }

    mutating func report(_ refusal: MeetRefusal, of node: NodeID, at address: String) {
        admissions.noteRefusal(of: node, refusal)
        let line = admissions.logLimiter.admit("MEET with node \(node) at \(address) refused: \(refusal.text)", at: now)
        if let line { log(.warning, line) }
    }

    /// The fields of CLUSTER INFO.
    var membershipFields: [(name: String, value: String)] {
        [
            ("cluster_id", identity.cluster?.description ?? "none"),
            ("cluster_meet_refusals", "\(admissions.refusalCount)"),
            ("cluster_meet_last_refusal", admissions.lastRefusal.map { "node \($0), \($1.text)" } ?? "none"),
        ]
    }
}
