// Notices that a machine was replaced: a new, empty member has the address of a silent one.

extension ClusterState {
    /// Notes a process without files at the address of a member. With an autopilot, it is asked to join, because it may
    /// be the only seed.
    mutating func noteOccupant(_ header: BusHeader, at index: NodeIndex) {
        guard let mark = header.membership, mark.status.contains(.isNew) else { return }
        nodes[index].succession.occupant = header.sender
        guard configuration.autopilot.isOn, !isUnformed, nodes.index(of: header.sender) == nil,
            mark.flags.contains(.isFree), !mark.flags.contains(.holdsKeys), header.slots.isEmpty
        else { return }
        let handshake = Handshake(purpose: .joining(header.sender))
        start(handshake, ip: nodes[index].ip, port: header.port, busPort: nodes[index].busPort)
    }

    /// Called at every tick.
    mutating func findSuccessors() {
        for index in nodes.indices where nodes[index].pingSent != nil || nodes[index].succession.occupant != nil {
            guard !nodes[index].isReplaced, let successor = occupant(at: index) ?? namesake(of: index) else { continue }
            if !nodes[index].flags.contains(.withoutAddress) { loseAddress(of: index, answeredBy: nodes[successor].id) }
            log(.notice, "The new node \(nodes[successor].id) takes the place of node \(nodes[index].id)")
            nodes[index].succession.successor = nodes[successor].id
            (deferred.save, deferred.election) = (true, myself.isReplica)
        }
    }

    /// The member that has answered at the address. With another host name, it has only got a reused IP address.
    private func occupant(at index: NodeIndex) -> NodeIndex? {
        guard let other = nodes[index].succession.occupant.flatMap(nodes.index(of:)), !nodes[other].isInHandshake
        else { return nil }
        let hostname = nodes[index].announcement.hostname
        return hostname.isEmpty || hostname == nodes[other].announcement.hostname ? other : nil
    }

    /// The new member with the host name and the ports of a silent one. In Kubernetes, it has another IP address.
    private func namesake(of index: NodeIndex) -> NodeIndex? {
        guard !nodes[index].announcement.hostname.isEmpty, let since = silentSince(index), now - since >= .seconds(1)
        else { return nil }
        let old = nodes[index]
        let namesakes = nodes.indices.filter {
            $0 != index && !nodes[$0].isReplaced && nodes[$0].announcement.hostname == old.announcement.hostname
                && (old.ip.isEmpty || (nodes[$0].port, nodes[$0].tlsPort) == (old.port, old.tlsPort))
        }
        // Nodes that have run side by side share a name, for example that of a load balancer.
        guard namesakes.count == 1, let other = namesakes.first, nodes[other].presence.status.contains(.isNew),
            nodes[other].createdAt > old.bytesReceived ?? old.createdAt
        else { return nil }
        return other
    }

    // MARK: On a replica

    /// Finds out whether this replica has all that the members without a say in the write quorum have confirmed earlier.
    /// An election then needs no answer from them. Called at every tick of a replica.
    mutating func coverFormerWitnesses() {
        guard configuration.replicaWriteQuorum > 0, let primary = myself.replicaOf else { return }
        let witnesses = witnesses(of: primary)
        for index in shardMembers {
            let isFormer = nodes[index].isReplaced || nodes[index].replicaOf == primary && !witnesses.contains(index)
            guard isFormer, replication.isSynchronized else {
                nodes[index].succession.coverage = nil
                continue
            }
            switch nodes[index].succession.coverage {
            // The primary hears of a changed setting at about the same time as this node.
            case nil: nodes[index].succession.coverage = .asking(after: now + .seconds(nodes[index].isReplaced ? 0 : 1))
            case .asking(let time): if now > time { ping(primary) }
            case .needs(let offset): if replicationOffset >= offset { nodes[index].succession.coverage = .complete }
            case .complete: break
            }
        }
    }

    /// Applies the primary's answer to a PING. Only a primary that serves clients is sure to have all changes.
    mutating func noteOffsetOfPrimary(_ header: BusHeader, pingSent: Instant) {
        guard configuration.replicaWriteQuorum > 0, header.replicaOf == nil, !header.seesClusterFailing else { return }
        for index in shardMembers {
            guard case .asking(let time) = nodes[index].succession.coverage, pingSent > time else { continue }
            nodes[index].succession.coverage = .needs(offset: header.replicationOffset)
        }
    }
}
