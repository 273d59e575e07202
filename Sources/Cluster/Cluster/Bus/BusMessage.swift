// The messages of the cluster bus as values. BusMessage+Decoding and +Encoding convert them from and to bytes.

/// One message of the bus.
public enum BusMessage: Equatable, Sendable {
    /// With the full header, which identifies and describes the sender.
    case full(BusHeader, BusBody)
    /// With the 16-byte header, which does not identify the sender. The sender is the node that the link is bound to.
    case light(BusBody)

    public var body: BusBody {
        switch self {
        case .full(_, let body), .light(let body): body
        }
    }
}

/// The type of a message: its number in packets, and its name in the statistics.
public enum BusMessageType: UInt16, CaseIterable, Sendable {
    case ping, pong, meet, fail, publish, authRequest, authAck, update, manualFailoverStart, module, publishShard

    public var name: String {
        switch self {
        case .ping: "ping"
        case .pong: "pong"
        case .meet: "meet"
        case .fail: "fail"
        case .publish: "publish"
        case .authRequest: "auth-req"
        case .authAck: "auth-ack"
        case .update: "update"
        case .manualFailoverStart: "mfstart"
        case .module: "module"
        case .publishShard: "publishshard"
        }
    }

    /// Whether a message of this type may have the light header.
    var mayBeLight: Bool { self == .publish || self == .publishShard || self == .module }
}

/// The sender's description of itself.
public struct BusHeader: Equatable, Sendable {
    public var sender: NodeID
    /// The port for clients: the TLS port if the bus uses TLS, else the plain one.
    public var port: UInt16
    /// The other port for clients (plain if the bus uses TLS, else TLS), 0 if there is none.
    public var otherPort: UInt16
    public var busPort: UInt16
    /// The announced address or host name. Empty: the receiver uses the address of the socket.
    public var ip: String
    public var currentEpoch: UInt64
    /// The config epoch of the sender, or of its primary if the sender is a replica.
    public var configEpoch: UInt64
    public var replicationOffset: UInt64
    /// The slots of the sender, or of its primary if the sender is a replica.
    public var slots: SlotSet
    /// The sender's primary, nil if the sender is a primary.
    public var replicaOf: NodeID?
    public var flags: NodeFlags
    public var seesClusterFailing: Bool
    public var traits: MessageTraits
    package var handOver: HandOverFlags = []
    /// Nil in the packets of Redis and Valkey.
    var membership: MembershipMark?
}

/// The first byte of the flags that describe a message, not its sender.
public struct MessageTraits: OptionSet, Hashable, Sendable {
    public var rawValue: UInt8

    public init(rawValue: UInt8) { self.rawValue = rawValue }

    /// The sender is a primary and has paused client writes for a manual failover.
    public static let paused = MessageTraits(rawValue: 0x01)
    /// The receiver is asked to vote even if the primary is alive.
    public static let forceAck = MessageTraits(rawValue: 0x02)
    /// The sender understands extensions. A message without this flag has none.
    public static let extensions = MessageTraits(rawValue: 0x04)
}

/// The part of a message after its header.
public enum BusBody: Equatable, Sendable {
    case ping(Heartbeat)
    case pong(Heartbeat)
    case meet(Heartbeat)
    case fail(NodeID)
    case publish(Publication)
    case publishShard(Publication)
    case authRequest
    case authAck
    case update(SlotClaim)
    case manualFailoverStart
    case module(ModuleMessage)

    public var type: BusMessageType {
        switch self {
        case .ping: .ping
        case .pong: .pong
        case .meet: .meet
        case .fail: .fail
        case .publish: .publish
        case .publishShard: .publishShard
        case .authRequest: .authRequest
        case .authAck: .authAck
        case .update: .update
        case .manualFailoverStart: .manualFailoverStart
        case .module: .module
        }
    }
}

/// The body of PING, PONG and MEET: gossip about other nodes, and extensions of the header.
public struct Heartbeat: Equatable, Sendable {
    public var gossip: [GossipEntry]
    public var extensions: [PingExtension]

    public init(gossip: [GossipEntry] = [], extensions: [PingExtension] = []) {
        self.gossip = gossip
        self.extensions = extensions
    }
}

/// The sender's description of another node.
public struct GossipEntry: Equatable, Sendable {
    public var id: NodeID
    /// When the sender sent an unanswered PING to the node, in Unix seconds; 0 if no PING is unanswered.
    public var pingSentSeconds: UInt32
    public var pongReceivedSeconds: UInt32
    /// An address or a host name, empty if there is none.
    public var ip: String
    public var port: UInt16
    public var otherPort: UInt16
    public var busPort: UInt16
    public var flags: NodeFlags
}

/// The body of UPDATE: a node, its config epoch, and the slots that it owns.
public struct SlotClaim: Equatable, Sendable {
    public var owner: NodeID
    public var configEpoch: UInt64
    public var slots: SlotSet
}

/// PUBLISH and PUBLISHSHARD.
public struct Publication: Equatable, Sendable {
    public var channel: [UInt8]
    public var message: [UInt8]

    public init(channel: [UInt8], message: [UInt8]) { (self.channel, self.message) = (channel, message) }
}

/// The body of MODULE: bytes that a module sends to the same module on another node.
public struct ModuleMessage: Equatable, Sendable {
    /// The id of the module. It is little-endian in packets, because Redis and Valkey send the integer as it is in
    /// memory.
    public var module: UInt64
    public var type: UInt8
    public var payload: [UInt8]

    package init(module: UInt64, type: UInt8, payload: [UInt8]) {
        self.module = module
        self.type = type
        self.payload = payload
    }

    /// Encodes a name as a module id: nine characters of six bits each, the first in the highest bits, then ten bits
    /// for the version, which is 0.
    ///
    /// - Source: Redis's documentation of module data types.
    package static func moduleID(_ name: String) -> UInt64 {
        let alphabet = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_")
        return name.reduce(0) { $0 << 6 | UInt64(alphabet.firstIndex(of: $1) ?? 0) } << 10
    }
}

/// One extension of a heartbeat: something about the sender, or a node that the sender has removed.
public enum PingExtension: Equatable, Sendable {
    case hostname(String)
    case nodename(String)
    case forgotten(NodeID, secondsLeft: UInt64)
    case shard(ShardID)
    case clientIPv4(String)
    case clientIPv6(String)
    case clientPort(UInt16)
    case clientTLSPort(UInt16)
    case availabilityZone(String)
    /// An extension of an unknown type, or with content that is not valid for its type in Valkey.
    case unknown(type: UInt16, content: [UInt8])
}
