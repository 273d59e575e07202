// Notices that a machine was replaced: a new, empty member has the address of a silent one.

enum Successors {
    /// Notes a process without files at the address of a member. With an autopilot, it is asked to join, because it may
    /// be the only seed.
    static func noteOccupant(_ header: BusHeader, at index: NodeIndex, _ reentry: Reentry, _ core: inout ClusterCore) {
        guard let mark = header.membership, mark.status.contains(.isNew) else { return }
        core.nodes[index].succession.occupant = header.sender
        core.nodes[index].succession.invitation = nil
        guard !core.isUnformed, mark.flags.contains(.isFree), !mark.flags.contains(.holdsKeys), header.slots.isEmpty
        else { return }
        core.nodes[index].succession.invitation = .init(
            ip: core.nodes[index].ip,
            port: header.port,
            busPort: core.nodes[index].busPort,
            since: core.now
        )
        invite(occupantAt: index, reentry, &core)
    }

    /// Asks the occupant to join, or keeps the invitation for a later tick.
    private static func invite(occupantAt index: NodeIndex, _ reentry: Reentry, _ core: inout ClusterCore) {
        guard let invitation = core.nodes[index].succession.invitation else { return }
        if let id = core.nodes[index].succession.occupant, core.nodes.index(of: id) == nil,
            core.configuration.autopilot.isOn
        {
            guard mayInvite(after: invitation.since, reentry, core) else { return }
            let handshake = Handshake(purpose: .joining(id))
            Membership.start(handshake, ip: invitation.ip, port: invitation.port, busPort: invitation.busPort, &core)
        }
        core.nodes[index].succession.invitation = nil
    }

    /// A new node that a clone invited would take it for the original, so a member must have accepted this process. If
    /// all members were replaced, none can. An original that they have accepted then gets a head start.
    private static func mayInvite(after time: Instant, _ reentry: Reentry, _ core: ClusterCore) -> Bool {
        let members = core.nodes.indices.filter { $0 != .myself && !core.nodes[$0].isInHandshake }
        return members.contains { reentry.hasAcceptedThisRun[$0] }
            || core.now - time >= .seconds(2) && members.allSatisfy { core.nodes[$0].succession.occupant != nil }
    }

    /// Called at every tick.
    static func tick(_ reentry: Reentry, _ core: inout ClusterCore) {
        for index in core.nodes.indices
        where core.nodes[index].pingSent != nil || core.nodes[index].succession.occupant != nil {
            invite(occupantAt: index, reentry, &core)
            guard !core.nodes[index].isReplaced, let successor = occupant(at: index, core) ?? namesake(of: index, core)
            else { continue }
            if !core.nodes[index].flags.contains(.withoutAddress) {
                Addresses.loseAddress(of: index, answeredBy: core.nodes[successor].id, &core)
            }
            core.log(
                .notice,
                "The new node \(core.nodes[successor].id) takes the place of node \(core.nodes[index].id)"
            )
            core.nodes[index].succession.successor = core.nodes[successor].id
            core.schedule(.save)
            if core.myself.isReplica { core.schedule(.election) }
        }
    }

    /// The member that has answered at the address. With another host name, it has only got a reused IP address.
    private static func occupant(at index: NodeIndex, _ core: ClusterCore) -> NodeIndex? {
        guard let other = core.nodes[index].succession.occupant.flatMap(core.nodes.index(of:)),
            !core.nodes[other].isInHandshake
        else { return nil }
        let hostname = core.nodes[index].announcement.hostname
        return hostname.isEmpty || hostname == core.nodes[other].announcement.hostname ? other : nil
    }

    /// The new member with the host name and the ports of a silent one. In Kubernetes, it has another IP address.
    private static func namesake(of index: NodeIndex, _ core: ClusterCore) -> NodeIndex? {
        guard !core.nodes[index].announcement.hostname.isEmpty, let since = core.silentSince(index),
            core.now - since >= .seconds(1)
        else { return nil }
        let old = core.nodes[index]
        let namesakes = core.nodes.indices.filter {
            $0 != index && !core.nodes[$0].isReplaced
                && core.nodes[$0].announcement.hostname == old.announcement.hostname
                && (old.ip.isEmpty || (core.nodes[$0].port, core.nodes[$0].tlsPort) == (old.port, old.tlsPort))
        }
        // Nodes that have run side by side share a name, for example that of a load balancer.
        guard namesakes.count == 1, let other = namesakes.first, core.nodes[other].presence.status.contains(.isNew),
            core.nodes[other].createdAt > old.bytesReceived ?? old.createdAt
        else { return nil }
        return other
    }

    // MARK: On a replica

    /// Finds out whether this replica has all that the members without a say in the write quorum have confirmed earlier.
    /// An election then needs no answer from them. Called at every tick of a replica.
    static func coverFormerWitnesses(_ core: inout ClusterCore) {
        guard core.configuration.replicaWriteQuorum > 0, let primary = core.myself.replicaOf else { return }
        let witnesses = core.witnesses(of: primary)
        for index in core.shardMembers {
            let isFormer =
                core.nodes[index].isReplaced || core.nodes[index].replicaOf == primary && !witnesses.contains(index)
            guard isFormer, core.replication.isSynchronized else {
                core.nodes[index].succession.coverage = nil
                continue
            }
            switch core.nodes[index].succession.coverage {
            // The primary hears of a changed setting at about the same time as this node.
            case nil:
                core.nodes[index].succession.coverage = .asking(
                    after: core.now + .seconds(core.nodes[index].isReplaced ? 0 : 1)
                )
            case .asking(let time): if core.now > time { core.ping(primary) }
            case .needs(let offset):
                if core.replicationOffset >= offset { core.nodes[index].succession.coverage = .complete }
            case .complete: break
            }
        }
    }

    /// Applies the primary's answer to a PING. Only a primary that serves clients is sure to have all changes.
    static func noteOffsetOfPrimary(_ header: BusHeader, pingSent: Instant, _ core: inout ClusterCore) {
        guard core.configuration.replicaWriteQuorum > 0, header.replicaOf == nil, !header.seesClusterFailing else {
            return
        }
        core.replication.noteOffsetOfPrimary(header.replicationOffset, askedAt: pingSent)
        for index in core.shardMembers {
            guard case .asking(let time) = core.nodes[index].succession.coverage, pingSent > time else { continue }
            core.nodes[index].succession.coverage = .needs(offset: header.replicationOffset)
        }
    }
}
