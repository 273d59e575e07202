// A node that starts from an old copy of its folder cannot know that, but the members do. So a restarted node asks each
// what it remembers. A node that has gone back in time takes up its newest claim again, and offers it to its replicas.

enum Recollections {
    // MARK: On a member

    /// Whether a restarted node contradicts the claim that it has made. Its packets then count for nothing, until it has
    /// read this node's recollection. Otherwise its slots would lose their owner, and its replicas their shard.
    static func isDoubtful(_ header: BusHeader, from index: NodeIndex, _ core: ClusterCore) -> Bool {
        guard header.asksForRecollection, core.nodes[index].isVotingPrimary else { return false }
        guard header.replicaOf == nil, header.configEpoch >= core.nodes[index].configEpoch else { return true }
        return header.configEpoch == core.nodes[index].configEpoch
            && !core.inheritance(of: index).subtracting(header.slots).isEmpty
    }

    /// Answers a PING with the recollection of its sender, and with gossip about the replicas that it names.
    static func sendRecollection(
        of index: NodeIndex,
        on id: LinkID,
        _ flags: HandOverFlags,
        mark: MembershipMark.Flags = [],
        _ core: inout ClusterCore
    ) {
        var recollection = Recollection(shard: core.nodes[index].shard)
        if core.configuration.isBusAuthenticated, !core.links[id].hasFormerSecret {
            recollection.digest = core.standing.sharedDigest
        }
        var gossip = core.nextGossip(for: index)
        if core.nodes[index].isVotingPrimary {
            // A replica that only nodes.conf names may have left long ago.
            let replicas = core.nodes.replicas(of: index).filter {
                $0 == .myself || core.nodes[$0].bytesReceived != nil
            }
            .prefix(Recollection.replicaLimit)
            recollection.epoch = core.nodes[index].configEpoch
            recollection.offset = core.nodes[index].presence.changeOffset
            recollection.slots = core.inheritance(of: index)
            recollection.replicas = replicas.map { core.nodes[$0].id }
            let mentioned = gossip.map(\.id) + [core.myself.id]
            gossip += replicas.filter { !mentioned.contains(core.nodes[$0].id) }.map(core.gossipEntry(about:))
        }
        core.send(.pong, with: gossip, on: id, to: index, flags, mark: mark, adding: recollection.pingExtension)
    }

    // MARK: On the restarted node

    /// Asks the members again that have answered without a recollection. Called at every tick.
    static func tick(_ core: inout ClusterCore) {
        guard core.standing.asksMembers, core.tickCount % 3 == 0 else { return }
        for index in core.nodes.indices where awaitsRecollection(of: index, core) { core.ping(index) }
    }

    /// Whether a member could still tell this node that it has gone back in time.
    static func awaitsRecollection(of index: NodeIndex, _ core: ClusterCore) -> Bool {
        core.standing.asksMembers && core.nodes[index].presence.run != nil && !core.nodes[index].hasRecollected
    }

    /// Makes the nodes that a member names replicas of this node, unless they have said otherwise themselves.
    ///
    /// - Returns: those of them that are its replicas now.
    @discardableResult
    static func addReplicas(of recollection: Recollection, with gossip: [GossipEntry], _ core: inout ClusterCore)
        -> [NodeIndex]
    {
        for entry in gossip where recollection.replicas.contains(entry.id) && core.nodes.index(of: entry.id) == nil {
            core.addNode(gossiped: entry)
        }
        let named = recollection.replicas.compactMap(core.nodes.index(of:)).filter { $0 != .myself }
        for index in named where core.nodes[index].bytesReceived == nil && core.nodes[index].slots.isEmpty {
            core.nodes[index].flags = core.nodes[index].flags.subtracting(.primary).union(.replica)
            core.nodes[index].replicaOf = .myself
            core.schedule(.save)
            core.setShard(core.myself.shard, of: index)
        }
        return named.filter { core.nodes[$0].replicaOf == .myself }
    }
}

extension BusHeader {
    var asksForRecollection: Bool { membership?.status.contains(.asksForRecollection) == true }
}
