// Applies what a heartbeat tells: gossip about other nodes, and the extensions in which its sender describes itself.

enum Gossip {
    /// Applies what a member says about other nodes.
    static func receive(
        _ gossip: [GossipEntry],
        from sender: NodeIndex,
        addsNodes: Bool,
        _ failureDetector: inout FailureDetector,
        _ core: inout ClusterCore
    ) {
        for entry in gossip {
            guard let index = core.nodes.index(of: entry.id) else {
                core.removedNodes.noteMention(of: entry.id, by: sender, at: core.now)
                if addsNodes { core.addNode(gossiped: entry) }
                continue
            }
            guard index != .myself, !core.nodes[index].isInHandshake else { continue }
            let isFailing = !entry.flags.isDisjoint(with: [.failed, .suspected])
            if core.nodes.isVoter(sender), index != sender {
                failureDetector.note(isFailing: isFailing, index, reportedBy: sender, &core)
            }
            if !isFailing {
                adoptPongTime(of: index, from: entry, toldBy: sender, &core)
                adoptAddress(of: index, from: entry, &core)
            }
        }
    }

    /// Adopts the time at which another member has heard from a node, if it is later than the known one. This node can
    /// then wait longer before its next PING to that node.
    private static func adoptPongTime(
        of index: NodeIndex,
        from entry: GossipEntry,
        toldBy sender: NodeIndex,
        _ core: inout ClusterCore
    ) {
        let pong = Instant(gossipSeconds: entry.pongReceivedSeconds)
        guard core.nodes[index].pingSent == nil, core.nodes[index].failureReports.isEmpty,
            core.nodes[index].flags.isDisjoint(with: [.failed, .suspected, .withoutAddress]),
            pong <= core.now + .milliseconds(500)
        else { return }
        if let known = core.nodes[index].pongReceived, known >= pong { return }
        core.nodes[index].pongReceived = pong
        core.nodes[index].heardThrough = sender
    }

    /// Adopts the address at which another member reaches a node, if this node cannot reach it.
    ///
    /// A node that was silent since the start has probably moved. Members that waited for the node timeout then would
    /// declare each other dead. But the sender may know only an old address, too, so the node must answer there first.
    private static func adoptAddress(of index: NodeIndex, from entry: GossipEntry, _ core: inout ClusterCore) {
        let isLost = core.nodes[index].isFailed || core.nodes[index].isSuspected
        guard isLost || core.nodes[index].bytesReceived == nil, !entry.flags.contains(.withoutAddress),
            !entry.ip.isEmpty, entry.busPort != 0
        else { return }
        let port = core.nodes[index].ports(onTLSBus: core.configuration.usesTLS).first
        guard entry.ip != core.nodes[index].ip || entry.port != port || entry.busPort != core.nodes[index].busPort
        else { return }
        guard isLost else {
            return Addresses.locateMember(ip: entry.ip, port: entry.port, busPort: entry.busPort, &core)
        }
        Addresses.setAddress(
            of: index,
            ip: entry.ip,
            port: entry.port,
            otherPort: entry.otherPort,
            busPort: entry.busPort,
            &core
        )
    }

    // MARK: Extensions

    /// Applies what a member announces about itself. Returns the nodes that it has removed, and for how long.
    static func receive(_ extensions: [PingExtension], from sender: NodeIndex, _ core: inout ClusterCore) -> [(
        NodeID, Duration
    )] {
        var announcement = NodeAnnouncement()  // A missing extension means that the value is empty now.
        var shard: ShardID?
        var secret: InternalSecret?
        var forgotten: [(NodeID, Duration)] = []
        for item in extensions {
            switch item {
            case .hostname(let text): announcement.hostname = text
            case .nodename(let text): announcement.nodename = text
            case .clientIPv4(let text): announcement.clientIPv4 = text
            case .clientIPv6(let text): announcement.clientIPv6 = text
            case .clientPort(let port): announcement.clientPort = port
            case .clientTLSPort(let port): announcement.clientTLSPort = port
            case .availabilityZone(let text): announcement.availabilityZone = text
            case .shard(let name): shard = name
            case .forgotten(let id, let secondsLeft):
                forgotten.append((id, .seconds(Int64(clamping: min(secondsLeft, UInt64(UInt32.max))))))
            case .unknown(BusLayout.Extension.internalSecret, let content): secret = InternalSecret(content)
            case .unknown: if let offset = item.changeOffset { core.nodes[sender].presence.changeOffset = offset }
            }
        }
        core.notePlacement(in: extensions, of: sender)
        core.noteCaches(in: extensions, of: sender)
        // A heartbeat has no extensions until its sender knows that this node understands them.
        if !extensions.isEmpty, secret != core.nodes[sender].reported.internalSecret {
            core.nodes[sender].reported.internalSecret = secret
            core.schedule(.slotMap)
        }
        if announcement != core.nodes[sender].announcement {
            core.nodes[sender].announcement = announcement
            core.schedule([.save, .slotMap])
        }
        adopt(shard, of: sender, &core)
        return forgotten
    }

    /// Applies the shard id that a node announces. The id of a primary also applies to its replicas. The id that a
    /// replica announces counts only while its primary is not known.
    private static func adopt(_ shard: ShardID?, of index: NodeIndex, _ core: inout ClusterCore) {
        if let primary = core.nodes[index].replicaOf { return core.setShard(core.nodes[primary].shard, of: index) }
        guard let shard, core.nodes[index].shard != shard else { return }
        core.setShard(shard, of: index)
        guard core.nodes[index].isPrimary else { return }
        for replica in core.nodes.replicas(of: index) { core.setShard(shard, of: replica) }
    }
}
