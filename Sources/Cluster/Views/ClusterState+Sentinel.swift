// A cluster of one shard as Sentinel would describe it. Each member stands for one Sentinel.

public struct SentinelView: Sendable {
    public struct Member: Sendable {
        public let endpoint: NodeEndpoint
        /// Whether the node is suspected, or is a primary that clients should not use now.
        public internal(set) var isDown: Bool
        /// Whether a majority has found that the node is dead.
        public let isFailed: Bool
        public let mayTakeOver: Bool
        public let replicationOffset: UInt64
        /// The time since the last sign of life.
        public let silence: Duration
    }

    public let primary: Member
    public let replicas: [Member]
    /// All members but this node.
    public let others: [Member]
    public let configEpoch: UInt64
    /// The number of votes that a failover needs, and the number of voters that answer.
    public let quorum: Int
    public let usableVoterCount: Int
    /// Whether enough voters would be left to replace the primary.
    public let canFailOver: Bool
}

extension ClusterState {
    /// Nil while no slot has an owner.
    public func sentinelView(at now: Instant) -> SentinelView? {
        guard let owner = slotOwners.first else { return nil }
        func member(_ index: NodeIndex) -> SentinelView.Member {
            let node = nodes[index]
            return SentinelView.Member(
                endpoint: node.endpoint,
                isDown: node.isFailed || node.isSuspected,
                isFailed: node.isFailed,
                mayTakeOver: !node.flags.contains(.noFailover),
                replicationOffset: index == .myself ? replicationOffset : node.replicationOffset,
                silence: index == .myself ? .zero : max(.zero, now - (node.lastHeard ?? node.createdAt))
            )
        }
        var primary = member(owner)
        // A node that is cut off from the majority may name a primary that the others have replaced.
        if owner == .myself ? !servesClients(at: now) : health == .fail { primary.isDown = true }
        let members = nodes.sorted(
            nodes.indices.filter { nodes[$0].flags.isDisjoint(with: [.handshake, .withoutAddress]) }
        )
        let usable = members.filter { nodes.isVoter($0) && !member($0).isDown }
        return SentinelView(
            primary: primary,
            replicas: members.filter { nodes[$0].replicaOf == owner }.map(member),
            others: members.filter { $0 != .myself }.map(member),
            configEpoch: nodes[owner].configEpoch,
            quorum: nodes.quorum,
            usableVoterCount: usable.count,
            canFailOver: usable.count { $0 != owner } >= nodes.quorum
        )
    }
}

extension NodeEndpoint {
    /// The address in Sentinel's replies and messages. Unlike a redirection, it cannot leave the host out.
    public func sentinelAddress(_ type: EndpointType, for client: ClientView) -> (host: String, port: UInt16) {
        (
            type == .hostname && !announcement.hostname.isEmpty ? announcement.hostname : ip(for: client),
            port(for: client)
        )
    }
}
