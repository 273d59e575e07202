// The record that the local node (“this node”) keeps about one node of the cluster (“the node”).
//
// It has the facts that the core or several protocols use. A protocol keeps its own facts in a `PerMember` table.

/// The position of a node in `NodeTable`. It stays the same as long as the node is known.
public struct NodeIndex: Hashable, Comparable, Sendable {
    public let rawValue: UInt16

    /// This node has the first position.
    public static let myself = NodeIndex(rawValue: 0)

    public static func < (left: NodeIndex, right: NodeIndex) -> Bool { left.rawValue < right.rawValue }
}

/// A known node: this one, a member of the cluster, or a node in handshake, which has a temporary random id.
public struct ClusterNode: Sendable {
    public internal(set) var id: NodeID
    public internal(set) var shard: ShardID
    public package(set) var flags: NodeFlags
    public internal(set) var ip: String
    public internal(set) var port: UInt16
    public internal(set) var tlsPort: UInt16
    public internal(set) var busPort: UInt16
    public internal(set) var announcement = NodeAnnouncement()

    public package(set) var configEpoch: UInt64 = 0
    /// The slots that the node owns. Always empty for a replica.
    public internal(set) var slots = SlotSet()
    /// The primary of a replica, nil if it is not known here.
    public internal(set) var replicaOf: NodeIndex?
    public internal(set) var replicationOffset: UInt64 = 0

    package let createdAt: Instant
    /// Since when this node has waited for a PONG; nil if it does not wait. A broken outbound link starts the wait too.
    package internal(set) var pingSent: Instant?
    var pongReceived: Instant?
    /// When the last packet came from the node. Any packet counts as a sign of life, because a long message can delay a
    /// PONG for longer than the node timeout.
    package internal(set) var bytesReceived: Instant?
    /// The node whose gossip has reported the last PONG, nil if this node received the PONG itself.
    var heardThrough: NodeIndex?
    package internal(set) var failedAt: Instant?
    var failureReports = FailureReports()

    /// The link that this node opened to the other one, even while the link is being opened.
    package internal(set) var outbound: LinkID?
    /// The link that the other node opened to this one.
    package internal(set) var inbound: LinkID?
    var connectedAt: Instant?
    /// Nil unless the node is in handshake.
    var handshake: Handshake?
    var handshakeRetry: HandshakeRetry?

    package internal(set) var reported = SelfReport()
    var leaseTimes = LeaseTimes()
    var presence = Presence()
    package internal(set) var succession = Succession()
    /// Whether the node has sent its `Recollection`.
    var hasRecollected = false

    init(
        id: NodeID,
        shard: ShardID,
        flags: NodeFlags,
        ip: String,
        port: UInt16 = 0,
        tlsPort: UInt16 = 0,
        busPort: UInt16,
        createdAt: Instant
    ) {
        (self.id, self.shard, self.flags) = (id, shard, flags)
        (self.ip, self.port, self.tlsPort, self.busPort) = (ip, port, tlsPort, busPort)
        self.createdAt = createdAt
    }

    /// Frees the record's slots, announcement and failure reports. Called when the node is removed from the table.
    mutating func forget() {
        slots = SlotSet()
        announcement = NodeAnnouncement()
        failureReports = FailureReports()
    }

    public var isPrimary: Bool { flags.contains(.primary) }
    public var isReplica: Bool { flags.contains(.replica) }
    public var isFailed: Bool { flags.contains(.failed) }
    public var isSuspected: Bool { flags.contains(.suspected) }
    public var isInHandshake: Bool { flags.contains(.handshake) }
    /// Whether a new, empty member has taken the node's place.
    package var isReplaced: Bool { succession.successor != nil }

    /// Whether the node is known to follow the rules of docs/internals/membership.md.
    var hasIdentity: Bool { reported.holdsKeys != nil }
    /// Whether the node is known to follow the rules of docs/internals/hand-over.md.
    package var hasMajorityRules: Bool { reported.handOverFlags?.contains(.isCapable) == true }
    /// Whether the node is known to lack these rules, as Redis and Valkey do.
    package var lacksMajorityRules: Bool { reported.handOverFlags == [] }
    /// Whether the node has offered its role in its present epoch, because it may have lost changes.
    package var yields: Bool { reported.handOverFlags?.contains(.yields) == true && reported.yieldEpoch == configEpoch }
    /// Whether the node offers to be on the `VoterRoll`; nil before its first packet.
    var wantsToVote: Bool? { reported.handOverFlags?.contains(.wantsToVote) }
    /// Whether the node is a primary with slots. These are the voters, unless a `VoterRoll` names others.
    public var isVotingPrimary: Bool { isPrimary && !slots.isEmpty }

    /// When a message of the recorded node last reached this node, or another node that reported it in gossip.
    package var lastHeard: Instant? {
        guard let pongReceived, let bytesReceived else { return pongReceived ?? bytesReceived }
        return max(pongReceived, bytesReceived)
    }

    /// The ports for clients in the order of headers and gossip: first TLS if the bus uses TLS, else first plain.
    func ports(onTLSBus: Bool) -> (first: UInt16, second: UInt16) {
        onTLSBus ? (tlsPort, port) : (port, tlsPort)
    }

    mutating func setPorts(first: UInt16, second: UInt16, onTLSBus: Bool) {
        (port, tlsPort) = onTLSBus ? (second, first) : (first, second)
    }

    /// The addresses and ports for clients.
    public var endpoint: NodeEndpoint {
        NodeEndpoint(
            id: id,
            ip: ip,
            port: port,
            tlsPort: tlsPort,
            announcement: announcement,
            isMyself: flags.contains(.myself)
        )
    }
}
