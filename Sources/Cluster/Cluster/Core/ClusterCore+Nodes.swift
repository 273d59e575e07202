// Answers questions about the known nodes, and adds, changes and removes their records.

extension ClusterCore {
    package var hasOtherMembers: Bool { nodes.indices.contains { $0 != .myself && !nodes[$0].isInHandshake } }
    /// The number of nodes, with this one, and without those in a handshake.
    var memberCount: Int { nodes.indices.count { !nodes[$0].isInHandshake } }
    /// Whether this node may join a cluster without an administrator.
    var isFree: Bool { slots.assignedCount == 0 || !hasOtherMembers }

    /// The members whose reports a round needs, with this node.
    package var workingMembers: [NodeIndex] {
        let absent: NodeFlags =
            isUnformed ? [.failed, .suspected, .handshake, .withoutAddress] : [.failed, .handshake]
        return nodes.indices.filter { nodes[$0].flags.isDisjoint(with: absent) }
    }

    package func node(named text: String) throws(ClusterError) -> NodeIndex {
        guard let id = NodeID(text), let index = nodes.index(of: id) else { throw .unknownNode(text) }
        return index
    }

    package func address(of index: NodeIndex) -> String {
        let (ip, port) = (nodes[index].ip, nodes[index].ports(onTLSBus: configuration.usesTLS).first)
        return IPAddress.isIPv6(ip) ? "[\(ip)]:\(port)" : "\(ip):\(port)"
    }

    /// The time since which the node has been silent although it owes a PONG; nil if it owes none. Any packet ends the
    /// silence, because a long message can delay the PONG.
    func silentSince(_ index: NodeIndex) -> Instant? {
        nodes[index].pingSent.map { max($0, nodes[index].bytesReceived ?? $0) }
    }

    /// When the node was last known to be alive.
    ///
    /// Any packet from the node counts, so after one PING neither side has to ping the other for a while. Only PONGs
    /// count for a node that is marked as dead, and with the classic gossip rules.
    func lastSign(of index: NodeIndex) -> Instant? {
        let isAnswerNeeded = configuration.gossipRules == .classic || nodes[index].isFailed
        return isAnswerNeeded ? nodes[index].pongReceived : nodes[index].lastHeard
    }

    func entry(for index: NodeIndex) -> NodesConfiguration.Entry {
        let node = nodes[index]
        func openSlots(_ slots: [Int: NodeIndex]) -> [NodesConfiguration.OpenSlot] {
            guard index == .myself else { return [] }
            return slots.sorted { $0.key < $1.key }.map { .init(slot: $0.key, peer: nodes[$0.value].id) }
        }
        let times = times(of: index)
        return NodesConfiguration.Entry(
            id: node.id,
            ip: node.ip,
            port: node.port,
            tlsPort: node.tlsPort,
            busPort: node.busPort,
            announcement: node.announcement,
            shard: node.shard,
            flags: node.flags,
            primary: node.replicaOf.map { nodes[$0].id },
            pingSent: times.pingSent,
            pongReceived: times.pongReceived,
            configEpoch: times.configEpoch,
            isConnected: times.isConnected,
            slots: node.slots,
            migrating: openSlots(slots.migrating),
            importing: openSlots(slots.importing)
        )
    }

    func times(of index: NodeIndex) -> NodeTimes {
        let node = nodes[index]
        return NodeTimes(
            pingSent: node.pingSent?.milliseconds ?? 0,
            pongReceived: node.pongReceived?.milliseconds ?? 0,
            configEpoch: node.replicaOf.map { nodes[$0].configEpoch } ?? node.configEpoch,
            isConnected: index == .myself || (node.outbound.map { links[$0].isConnected } ?? false)
        )
    }

    // MARK: Changes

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
        if !slots.unresolved.isEmpty { schedule(.slotMap) }
        log(.verbose, "Gossip has added node \(entry.id) at \(entry.ip):\(entry.port)@\(entry.busPort)")
        schedule(.save)
    }

    /// With frugal gossip, lets the next heartbeats mention a new node.
    mutating func announceNewNode(_ index: NodeIndex) {
        guard configuration.gossipRules == .frugal else { return }
        outbox.gossip.addNew(index, nodeCount: nodes.count)
    }

    /// Ends the removal of a node that has become a member again.
    mutating func readmitFormerMember(_ id: NodeID) {
        guard identity.readmit(id) else { return }
        schedule([.save, .slotMap])
    }

    /// Removes a node with its links and failure reports, and unassigns its slots. Protocols may remember the index of a
    /// member, so only `ClusterState.removeMember` calls this for one.
    mutating func removeNode(_ index: NodeIndex) {
        let node = nodes[index]
        if !node.isInHandshake { record(.removed, index, at: index) }
        setOwner(of: node.slots, to: nil)
        slots.migrating = slots.migrating.filter { $0.value != index }
        slots.importing = slots.importing.filter { $0.value != index }
        for other in nodes.indices {
            nodes[other].failureReports.remove(by: index)
            if nodes[other].replicaOf == index { nodes[other].replicaOf = nil }
        }
        if let primary = node.replicaOf { replicaLeft(primary, except: index) }
        removedNodes.removeMember(index)
        if let link = node.outbound { closeLink(link) }
        if let link = nodes[index].inbound { closeLink(link) }
        nodes.remove(index)
        outbox.gossip.remove(index)
        guard !node.isInHandshake else { return }
        schedule([.save, .healthCheck, .slotMap])
    }

    mutating func becomePrimary(_ index: NodeIndex) {
        guard !nodes[index].isPrimary else { return }
        let former = nodes[index].replicaOf
        nodes[index].replicaOf = nil
        nodes[index].flags.remove(.replica)
        nodes[index].flags.insert(.primary)
        // Its former primary may have voted for a successor of this node, which needs three voters or more.
        if nodes[index].hasMajorityRules, !nodes.roll.namesVoters, nodes.voterCount > 2 {
            nodes[index].leaseTimes.contactedAt = nil
        }
        if let former {
            replicaLeft(former, except: index)
            nodes[index].flags.insert(.attractsReplicas)
        }
        schedule([.save, .healthCheck, .slotMap])
    }

    /// Must be called when `gone` stops being a replica of `primary`. If `gone` was the last replica, `primary` no
    /// longer attracts spare replicas of other primaries.
    mutating func replicaLeft(_ primary: NodeIndex, except gone: NodeIndex) {
        guard !nodes.replicas(of: primary).contains(where: { $0 != gone }) else { return }
        nodes[primary].flags.remove(.attractsReplicas)
    }

    mutating func setShard(_ shard: ShardID, of index: NodeIndex) {
        guard nodes[index].shard != shard else { return }
        nodes[index].shard = shard
        schedule(index == .myself ? [.save, .slotMap] : .save)
    }

    /// Stores the replication offset of a node. CLUSTER SLOTS does not show replicas with offset 0, so a change from or
    /// to 0 also changes that view.
    mutating func noteOffset(_ offset: UInt64, of index: NodeIndex) {
        let former = nodes[index].replicationOffset
        guard offset != former else { return }
        nodes[index].replicationOffset = offset
        outbox.noteNewOffset()
        if offset == 0 || former == 0 { schedule(.view) }
    }
}
