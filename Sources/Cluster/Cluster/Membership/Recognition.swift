// Tells members from strangers. A known node id is not enough, because a node keeps its id in CLUSTER RESET SOFT, and
// may join another cluster afterwards. docs/internals/membership.md explains the rules.

internal import ApusProtocol

enum Recognition {
    /// Chooses an id when this node gets its first slot or member, unless that member has one.
    static func foundClusterIfNeeded(_ core: inout ClusterCore) {
        guard core.identity.cluster == nil, core.slots.assignedCount > 0 || core.hasOtherMembers else { return }
        join(ClusterID(at: core.now, using: &core.random), &core)
    }

    static func join(_ cluster: ClusterID?, _ core: inout ClusterCore) {
        guard let cluster, core.identity.join(cluster) else { return }
        core.log(.verbose, "The id of the cluster is \(cluster)")
        core.schedule(.save)
    }

    /// The member that has sent a packet; nil for a stranger.
    ///
    /// Members have different cluster ids for a moment after two clusters were joined. So a known node also counts if
    /// it shows that it takes this node for a member, which a node that has left never does.
    static func recognize(_ header: BusHeader, on id: LinkID, _ core: inout ClusterCore) -> NodeIndex? {
        guard let index = core.nodes.index(of: header.sender), index != .myself, !core.nodes[index].isInHandshake else {
            return nil
        }
        guard let mark = header.membership else { return index }
        if mark.addressee == core.myself.id.prefix {
            join(mark.cluster, &core)
            core.nodes[index].handshakeRetry = nil
        } else if mark.cluster != core.identity.cluster {
            // A reset closes all links. So on this link, another id means that two clusters were joined.
            guard core.links[id].node == index, core.links[id].isFromMember else { return nil }
            join(mark.cluster, &core)
        }
        core.links[id].isFromMember = true
        return index
    }

    /// Whether the sender of a heartbeat, which may be unknown here, belongs to this node's cluster. Redis and Valkey
    /// send no cluster id, but their gossip names the nodes that they know.
    static func isOfThisCluster(_ header: BusHeader, _ heartbeat: Heartbeat, _ core: ClusterCore) -> Bool {
        if let mark = header.membership { return mark.cluster != nil && mark.cluster == core.identity.cluster }
        return namesKnownNode(header, heartbeat, core)
    }

    static func namesKnownNode(_ header: BusHeader, _ heartbeat: Heartbeat, _ core: ClusterCore) -> Bool {
        ([header.sender, header.replicaOf ?? header.sender] + heartbeat.gossip.map(\.id)).contains {
            core.nodes.index(of: $0) != nil
        }
    }

    /// Whether the sender is still in the cluster that this node has left.
    static func isFormerMember(_ header: BusHeader, _ core: ClusterCore) -> Bool {
        guard core.identity.formerMembers.contains(header.sender) else { return false }
        return header.membership.map {
            $0.cluster == core.identity.formerCluster && $0.cluster != core.identity.cluster
        } ?? true
    }

    /// Sends a heartbeat with a random id, which tells nothing about this node. To a former member, this shows that the
    /// node which it knows at this address is gone.
    static func sendAnonymous(_ type: BusMessageType, on id: LinkID, _ core: inout ClusterCore) {
        var header = core.header()
        header.sender = .random(using: &core.random)
        header.slots = SlotSet()
        header.replicaOf = nil
        (header.currentEpoch, header.configEpoch, header.replicationOffset) = (0, 0, 0)
        (header.flags, header.traits, header.handOver, header.membership) = ([.myself, .primary], [], [], nil)
        let body: BusBody = type == .ping ? .ping(Heartbeat()) : .pong(Heartbeat())
        core.send(BusMessage.full(header, body).encoded(), of: body.type, on: id)
    }

    /// Tells the members when this primary gets its first key, or has lost its last one. Called at every tick.
    static func announceKeys(_ core: inout ClusterCore) {
        guard core.myself.isVotingPrimary, core.keyReport.takeAnnouncement(at: core.now) else { return }
        for index in core.nodes.indices where core.nodes[index].hasIdentity {
            if let link = core.nodes[index].outbound { core.sendHeartbeat(.pong, on: link, withGossip: false) }
        }
    }

    /// Whether an administrator has separated the sender from this node.
    static func wasRemoved(_ header: BusHeader, _ core: ClusterCore) -> Bool {
        core.removedNodes.isBlocked(header.sender, at: core.now) || isFormerMember(header, core)
    }

    /// The slots of a stranger's cluster. Without the extension of Apus, only its own are known, and whether its
    /// cluster is up. Such a cluster has all slots, if it is configured like this one. It may have keys.
    static func slotUse(of header: BusHeader, _ heartbeat: Heartbeat, _ core: ClusterCore) -> SlotUse {
        if let use = SlotUse(in: heartbeat) { return use }
        let isComplete = !header.seesClusterFailing && (core.configuration.requiresFullCoverage || header.slots.isEmpty)
        return SlotUse(assigned: isComplete ? SlotSet(0..<slotCount) : header.slots, withKeys: header.slots)
    }
}
