// Extensions of heartbeats: what a node announces about itself beyond the header, and which nodes it has removed.

extension ClusterState {
    /// The extensions that this node announces, in the order of Valkey 9.1, without empty texts.
    mutating func extensions(for receiver: NodeIndex?) -> [PingExtension] {
        let announcement = configuration.announcement
        var extensions: [PingExtension] = []
        if !announcement.hostname.isEmpty { extensions.append(.hostname(announcement.hostname)) }
        if !announcement.nodename.isEmpty { extensions.append(.nodename(announcement.nodename)) }
        // Redis 8 would adopt the address as its `InternalSecret`. Only Valkey and Apus have the light header.
        let readsIPv4 = receiver.map { nodes[$0].flags.contains(.understandsLightPublish) } ?? false
        if readsIPv4, !announcement.clientIPv4.isEmpty { extensions.append(.clientIPv4(announcement.clientIPv4)) }
        if !announcement.clientIPv6.isEmpty { extensions.append(.clientIPv6(announcement.clientIPv6)) }
        if announcement.clientPort != 0 { extensions.append(.clientPort(announcement.clientPort)) }
        if announcement.clientTLSPort != 0 { extensions.append(.clientTLSPort(announcement.clientTLSPort)) }
        if !announcement.availabilityZone.isEmpty {
            extensions.append(.availabilityZone(announcement.availabilityZone))
        }
        for removed in removedNodes.announcements(at: now) {
            extensions.append(.forgotten(removed.id, secondsLeft: removed.secondsLeft))
        }
        if myself.presence.changeOffset > 0, servesClients(at: now), receiver.flatMap({ nodes[$0].presence.run }) != nil
        {
            extensions.append(.changeOffset(myself.presence.changeOffset))
        }
        extensions.append(.shard(myself.shard))
        return extensions
    }

    mutating func receive(_ extensions: [PingExtension], from sender: NodeIndex) {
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
            case .unknown: if let offset = item.changeOffset { nodes[sender].presence.changeOffset = offset }
            }
        }
        // A heartbeat has no extensions until its sender knows that this node understands them.
        if !extensions.isEmpty, secret != nodes[sender].internalSecret {
            nodes[sender].internalSecret = secret
            deferred.slotMap = true
        }
        if announcement != nodes[sender].announcement {
            nodes[sender].announcement = announcement
            deferred.save = true
            deferred.slotMap = true
        }
        adopt(shard, of: sender)
        for (id, time) in forgotten { forget(id, for: time) }
    }

    /// Applies the shard id that a node announces. The id of a primary also applies to its replicas. The id that a
    /// replica announces counts only while its primary is not known.
    private mutating func adopt(_ shard: ShardID?, of index: NodeIndex) {
        if let primary = nodes[index].replicaOf { return setShard(nodes[primary].shard, of: index) }
        guard let shard, nodes[index].shard != shard else { return }
        setShard(shard, of: index)
        guard nodes[index].isPrimary else { return }
        for replica in nodes.replicas(of: index) { setShard(shard, of: replica) }
    }

    mutating func setShard(_ shard: ShardID, of index: NodeIndex) {
        guard nodes[index].shard != shard else { return }
        nodes[index].shard = shard
        deferred.save = true
    }

    /// Removes a node that an administrator has removed on another member.
    private mutating func forget(_ id: NodeID, for time: Duration) {
        guard let index = nodes.index(of: id), index != .myself, index != myself.replicaOf,
            !removedNodes.wasReadmitted(id, since: now + time - configuration.blacklistTime, at: now)
        else { return }
        log(.notice, "Removing node \(id), because an administrator has removed it on another node")
        removedNodes.block(id, until: now + time)
        removeNode(index)
    }
}
