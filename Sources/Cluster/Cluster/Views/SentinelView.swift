// A cluster of one shard as Sentinel would describe it. Each member stands for one Sentinel.

public struct SentinelView: Sendable {
    public struct Member: Sendable {
        public let endpoint: NodeEndpoint
        /// For how long the node has been suspected, or has been a primary that clients should not use; nil if it is not.
        public internal(set) var downTime: Duration?
        /// The time since a majority has found that the node is dead; nil if it has not.
        public let failureTime: Duration?
        /// Whether this node has no link to it. This shows the end of a process before the node timeout does.
        public let isDisconnected: Bool
        /// The time since the last sign of life.
        public let silence: Duration

        public var isDown: Bool { downTime != nil }
        var answers: Bool { !isDown && !isDisconnected }
    }

    public struct Replica: Sendable {
        public let member: Member
        /// False for a former primary that has not been heard since it was replaced.
        public let followsPrimary: Bool
        /// For how long it has not got the changes of the primary; nil while it gets them.
        public let linkDownTime: Duration?
        public let replicationOffset: UInt64
        public let mayTakeOver: Bool
        public let isAnnounced: Bool
    }

    /// The reason why no replica would take over if the primary died now.
    public enum Obstacle: Sendable {
        case tooFewVoters, noCandidate, missingChanges
    }

    public let primary: Member
    public let replicas: [Replica]
    /// All members but this node.
    public let others: [Member]
    public let configEpoch: UInt64
    /// The number of votes that a failover needs, and the number of voters that answer.
    public let quorum: Int
    public let usableVoterCount: Int
    public let obstacle: Obstacle?
}

extension SentinelView {
    /// Nil while no slot has an owner.
    static func current(at now: Instant, _ exchange: StatusExchange, _ core: ClusterCore) -> SentinelView? {
        guard let owner = core.slotOwners.first else { return nil }
        var primary = member(owner, at: now, core)
        // A node that is cut off from the majority may name a primary that the others have replaced.
        if owner == .myself ? !core.servesClients(at: now) : core.health == .fail {
            primary.downTime = primary.downTime ?? .zero
        }
        let members = core.nodes.sorted(
            core.nodes.indices.filter { core.nodes[$0].flags.isDisjoint(with: [.handshake, .withoutAddress]) }
        )
        let usable = members.filter { core.nodes.isVoter($0) && member($0, at: now, core).answers }
        // As for Sentinel, a former primary is a replica, even before it knows that.
        let replicas = core.nodes.sorted(
            core.nodes.indices.filter { index in
                let node = core.nodes[index]
                return index != owner && !node.isInHandshake
                    && (node.replicaOf == owner || node.shard == core.nodes[owner].shard)
            }
        )
        let hasVotes = usable.count { $0 != owner } >= core.nodes.quorum
        return SentinelView(
            primary: primary,
            replicas: replicas.filter(members.contains).map { replica($0, of: owner, at: now, exchange, core) },
            others: members.filter { $0 != .myself }.map { member($0, at: now, core) },
            configEpoch: core.nodes[owner].configEpoch,
            quorum: core.nodes.quorum,
            usableVoterCount: usable.count,
            obstacle: hasVotes ? obstacle(among: replicas, toReplacing: owner, at: now, exchange, core) : .tooFewVoters
        )
    }

    private static func member(_ index: NodeIndex, at now: Instant, _ core: ClusterCore) -> SentinelView.Member {
        let node = core.nodes[index]
        let silence = index == .myself ? .zero : max(.zero, now - (node.lastHeard ?? node.createdAt))
        return SentinelView.Member(
            endpoint: node.endpoint,
            downTime: node.isFailed || node.isSuspected ? max(.zero, silence - core.nodeTimeout) : nil,
            failureTime: node.isFailed ? max(.zero, now - (node.failedAt ?? now)) : nil,
            isDisconnected: index != .myself && node.outbound.map { core.links[$0].isConnected } != true,
            silence: silence
        )
    }

    private static func replica(
        _ index: NodeIndex,
        of primary: NodeIndex,
        at now: Instant,
        _ exchange: StatusExchange,
        _ core: ClusterCore
    ) -> SentinelView.Replica {
        let (node, member) = (core.nodes[index], member(index, at: now, core))
        let status = member.answers ? exchange.status(of: index, following: primary, core) : nil
        return SentinelView.Replica(
            member: member,
            followsPrimary: node.replicaOf == primary,
            linkDownTime: status.map { $0.linkDownMilliseconds.map { .milliseconds($0) } } ?? member.silence,
            replicationOffset: status?.position.offset ?? node.replicationOffset,
            mayTakeOver: !node.flags.contains(.noFailover),
            isAnnounced: exchange.isAnnounced(index)
        )
    }

    /// Applies the rules of an election (`Eligibility`) to what the replicas have told.
    private static func obstacle(
        among replicas: [NodeIndex],
        toReplacing primary: NodeIndex,
        at now: Instant,
        _ exchange: StatusExchange,
        _ core: ClusterCore
    ) -> SentinelView.Obstacle? {
        let statuses = replicas.map {
            member($0, at: now, core).answers ? exchange.status(of: $0, following: primary, core) : nil
        }
        let candidates = statuses.enumerated().compactMap { place, status in
            status.flatMap { $0.mayStand ? (place: place, status: $0) : nil }
        }
        guard !candidates.isEmpty else { return .noCandidate }
        let hasWinner = candidates.contains { place, own in
            let doubts = statuses.indices.count { $0 != place && statuses[$0]?.mayHaveMore(than: own) ?? true }
            return own.writeQuorum == 0 || own.position.standing == .intact && doubts < own.writeQuorum
        }
        return hasWinner ? nil : .missingChanges
    }
}

extension ReplicaStatus {
    /// Whether this replica may have confirmed a change that `other` will not get. The two have reported at different
    /// times, so their offsets decide only if both have stopped.
    fileprivate func mayHaveMore(than other: ReplicaStatus) -> Bool {
        position.mayLackConfirmedChanges || !other.isLinkUp && (isLinkUp || position.isAhead(of: other.position))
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
