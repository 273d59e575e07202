// Tells members from strangers. A known node id is not enough, because a node keeps its id in CLUSTER RESET SOFT, and
// may join another cluster afterwards. docs/internals/membership.md explains the rules.

extension ClusterState {
    /// Nil while this node has neither other members nor slots.
    public var clusterID: ClusterID? { identity.cluster }

    var hasOtherMembers: Bool { nodes.indices.contains { $0 != .myself && !nodes[$0].isInHandshake } }

    /// Whether this node may join a cluster without an administrator.
    var isFree: Bool { slots.assignedCount == 0 || !hasOtherMembers }

    /// The mark for the headers of this node.
    var membershipMark: MembershipMark? {
        guard !configuration.usesClassicMembership else { return nil }
        var mark = MembershipMark(cluster: identity.cluster, run: reentry.run)
        if isInStep { mark.status.insert(.isInStep) }
        if reentry.isNew { mark.status.insert(.isNew) }
        if isFree { mark.flags.insert(.isFree) }
        if mayHoldKeys { mark.flags.insert(.holdsKeys) }
        if configuration.isBusAuthenticated { mark.flags.insert(.sharesState) }
        return mark
    }

    /// Chooses an id when this node gets its first slot or member, unless that member has one.
    mutating func foundClusterIfNeeded() {
        guard identity.cluster == nil, slots.assignedCount > 0 || hasOtherMembers else { return }
        join(ClusterID(at: now, using: &random))
    }

    mutating func join(_ cluster: ClusterID?) {
        guard let cluster, identity.join(cluster) else { return }
        log(.verbose, "The id of the cluster is \(cluster)")
        deferred.save = true
    }

    /// The member that has sent a packet; nil for a stranger.
    ///
    /// Members have different cluster ids for a moment after two clusters were joined. So a known node also counts if
    /// it shows that it takes this node for a member, which a node that has left never does.
    mutating func recognize(_ header: BusHeader, on id: LinkID) -> NodeIndex? {
        guard let index = nodes.index(of: header.sender), index != .myself, !nodes[index].isInHandshake else {
            return nil
        }
        guard let mark = header.membership else { return index }
        if mark.addressee == myself.id.prefix {
            join(mark.cluster)
            nodes[index].handshakeRetry = nil
        } else if mark.cluster != identity.cluster {
            // A reset closes all links. So on this link, another id means that two clusters were joined.
            guard links[id].node == index, links[id].isFromMember else { return nil }
            join(mark.cluster)
        }
        links[id].isFromMember = true
        return index
    }

    /// Whether the sender of a heartbeat, which may be unknown here, belongs to this node's cluster. Redis and Valkey
    /// send no cluster id, but their gossip names the nodes that they know.
    func isOfThisCluster(_ header: BusHeader, _ heartbeat: Heartbeat) -> Bool {
        if let mark = header.membership { return mark.cluster != nil && mark.cluster == identity.cluster }
        return namesKnownNode(header, heartbeat)
    }

    func namesKnownNode(_ header: BusHeader, _ heartbeat: Heartbeat) -> Bool {
        ([header.sender, header.replicaOf ?? header.sender] + heartbeat.gossip.map(\.id)).contains {
            nodes.index(of: $0) != nil
        }
    }

    // MARK: After a reset

    /// Whether the sender is still in the cluster that this node has left.
    func isFormerMember(_ header: BusHeader) -> Bool {
        guard identity.formerMembers.contains(header.sender) else { return false }
        return header.membership.map { $0.cluster == identity.formerCluster && $0.cluster != identity.cluster } ?? true
    }

    /// Sends a heartbeat with a random id, which tells nothing about this node. To a former member, this shows that the
    /// node which it knows at this address is gone.
    mutating func sendAnonymous(_ type: BusMessageType, on id: LinkID) {
        var header = header()
        (header.sender, header.slots, header.replicaOf) = (.random(using: &random), SlotSet(), nil)
        (header.currentEpoch, header.configEpoch, header.replicationOffset) = (0, 0, 0)
        (header.flags, header.traits, header.handOver, header.membership) = ([.myself, .primary], [], [], nil)
        let body: BusBody = type == .ping ? .ping(Heartbeat()) : .pong(Heartbeat())
        send(BusMessage.full(header, body).encoded(), of: body.type, on: id)
    }

    /// Ends the removal of a node that has become a member again.
    mutating func readmitFormerMember(_ id: NodeID) {
        guard identity.readmit(id) else { return }
        (deferred.save, deferred.slotMap) = (true, true)
    }

    // MARK: Keys

    /// Whether this node has keys, or is loading files that may have some.
    private var mayHoldKeys: Bool {
        keyReport.holdsKeys || restartWait?.hasLoadedKeys == true || replication.isLoadingFiles
    }

    /// Tells the members when this primary gets its first key, or has lost its last one. Called at every tick.
    mutating func announceKeys() {
        guard myself.isVotingPrimary, keyReport.takeAnnouncement(at: now) else { return }
        for index in nodes.indices where nodes[index].hasIdentity {
            if let link = nodes[index].outbound { sendHeartbeat(.pong, on: link, withGossip: false) }
        }
    }

    /// The slots of this cluster. A primary that does not tell whether it has keys may have some.
    var slotUse: SlotUse {
        nodes.indices.reduce(into: SlotUse()) { use, index in
            use.assigned.formUnion(nodes[index].slots)
            let holdsKeys = index == .myself ? mayHoldKeys : nodes[index].holdsKeys ?? true
            if holdsKeys { use.withKeys.formUnion(nodes[index].slots) }
        }
    }

    // MARK: Addresses

    /// Whether the member `id` has this address, and has answered a PING there that was sent after `time`. If not, it
    /// is sent a PING.
    ///
    /// - Parameter port: a port for clients.
    public mutating func confirm(_ id: NodeID, host: String, port: Int, after time: Instant, at now: Instant) -> Bool {
        self.now = now
        guard let index = nodes.index(of: id), let link = nodes[index].outbound, nodes[index].ip == host,
            port == Int(nodes[index].port) || port == Int(nodes[index].tlsPort)
        else { return false }
        if let answered = links[link].answeredPing, answered > time { return true }
        if links[link].unansweredSince.isEmpty { sendHeartbeat(.ping, on: link, withGossip: false) }
        return false
    }
}
