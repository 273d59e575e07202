// The cluster settings of this node. Comments name the directives of redis.conf in parentheses.

public import ApusProtocol

/// The kind of address that redirections and CLUSTER SLOTS contain.
public enum EndpointType: Sendable {
    case ip, hostname, unknown
}

/// The names and addresses that a node announces in its heartbeats. Empty strings and port 0 are not announced.
public struct NodeAnnouncement: Equatable, Sendable {
    public var hostname = ""
    public var nodename = ""
    public var clientIPv4 = ""
    public var clientIPv6 = ""
    public var clientPort: UInt16 = 0
    public var clientTLSPort: UInt16 = 0
    public var availabilityZone = ""

    public init() {}
}

/// How a node chooses what it gossips about. The packets have the same format, so nodes with different rules work
/// together.
public enum GossipRules: Sendable {
    /// The rules of Redis and Valkey: a random tenth of the nodes, and all suspected ones. This is the baseline for
    /// measurements of `frugal`.
    case classic
    /// Fewer entries, chosen for their use to the receiver, see `GossipSelection`.
    case frugal
}

public struct ClusterConfiguration: Equatable, Sendable {
    /// The ports for clients, 0 if there is none (`port`, `tls-port`).
    public var port: UInt16
    public var tlsPort: UInt16 = 0
    /// 0: the client port + 10000 (`cluster-port`).
    public var busPort: UInt16 = 0
    /// Whether the bus uses TLS (`tls-cluster`).
    public var usesTLS = false
    /// The version of Apus that nodes.conf names; nil leaves it out.
    public var serverVersion: String?

    /// The address or name that other nodes should connect to (`cluster-announce-ip`). It must satisfy
    /// `AnnouncedText.isAddress`. If it is empty, other nodes use the peer address of the socket.
    public var announcedIP = ""
    /// The ports to announce instead of the listening ports; 0 means the listening port (`cluster-announce-port`,
    /// `-tls-port`, `-bus-port`).
    public var announcedPort: UInt16 = 0
    public var announcedTLSPort: UInt16 = 0
    public var announcedBusPort: UInt16 = 0
    /// The other `cluster-announce-…` directives, and `availability-zone`. `AnnouncedText.isName` must be true for each
    /// text.
    public var announcement = NodeAnnouncement()

    public var nodeTimeout: Duration = .seconds(15)
    /// How long a node may be silent before it is sent a PING (`cluster-ping-interval`). Nil means 3/8 of the node
    /// timeout, or half of it with classic gossip.
    public var pingInterval: Duration?
    /// The time for which gossip cannot add a removed node again (`cluster-blacklist-ttl`).
    public var blacklistTime: Duration = .seconds(60)
    public var requiresFullCoverage = true
    public var allowsReadsWhenDown = false
    public var allowsShardPubSubWhenDown = true
    /// `cluster-replica-no-failover`.
    public var hasNoFailover = false
    /// How old a replica's data may be for an election, in node timeouts, plus `replicaPingPeriod`; 0: any age
    /// (`cluster-replica-validity-factor`).
    public var replicaValidityFactor = 10
    /// The number of replicas that have a change before clients learn of it; 0: clients do not wait for replicas
    /// (`replica-write-quorum`).
    public var replicaWriteQuorum = 0
    /// How often a primary sends a PING on the replication stream (`repl-ping-replica-period`).
    public var replicaPingPeriod: Duration = .seconds(10)
    /// `cluster-manual-failover-timeout`.
    public var manualFailoverTimeout: Duration = .seconds(5)
    /// Whether a spare replica moves to a primary without replicas, and a primary that has lost its last slot becomes a
    /// replica of the new owner (`cluster-allow-replica-migration`).
    public var allowsReplicaMigration = true
    /// The number of replicas that must stay with a primary when one moves (`cluster-migration-barrier`).
    public var migrationBarrier = 1
    /// Whether a primary refuses clients when it has been cut off from the majority for so long that a replica may have
    /// replaced it (`cluster-primary-lease`).
    public var needsLease = true
    public var preferredEndpoint: EndpointType = .ip
    /// The nodes to meet when no other node is known, or too few answer (`cluster-seeds`).
    public var seeds: [SeedNode] = []
    /// Whether only nodes with the `cluster-secret` or a trusted certificate can use the bus.
    public var isBusAuthenticated = false
    /// A simulated node can pose as an earlier version.
    public var featureLevel = FeatureLevel.current
    /// Whether the node can hold the 16 databases that a gateway has by default.
    public var hasGatewayDatabases = true
    public var autopilot = AutopilotSettings()
    /// `cluster-voters all`.
    public var allNodesVote = false
    /// Whether the cluster stays one shard, and commands may use several slots (`cluster-allow-cross-slot`).
    public var allowsCrossSlot = false
    /// `cache-databases`.
    public var cacheDatabases: DatabaseMask = []
    /// The name of that shard for Sentinel's clients; empty if they are not served (`cluster-sentinel-name`).
    public var sentinelName = ""

    /// The rules for which nodes heartbeats mention, and how often heartbeats are sent.
    public var gossipRules = GossipRules.frugal
    /// The heartbeat bytes per second above which heartbeats that are not urgent wait, 0: no limit
    /// (`cluster-heartbeat-bandwidth`).
    public var heartbeatBytesPerSecond = 0

    /// Whether this node has no identity, like Valkey: it names no cluster, accepts every MEET, and does not remember the
    /// cluster that it has left. Only the simulator uses this, to show the faults of these rules.
    package var usesClassicMembership = false

    public init(port: UInt16) { self.port = port }

    /// The same configuration with numbers that the state machine can add and multiply without overflow.
    ///
    /// CONFIG SET accepts times of up to 2^63 - 1 ms. This function limits them to 35 years, which is practically
    /// unlimited and can be multiplied by a million in 64 bits.
    func bounded() -> ClusterConfiguration {
        let longest = Duration.milliseconds(1 << 40)
        func bounded(_ time: Duration) -> Duration { min(max(time, .zero), longest) }
        var configuration = self
        configuration.nodeTimeout = bounded(nodeTimeout)
        configuration.pingInterval = pingInterval.map(bounded)
        configuration.blacklistTime = bounded(blacklistTime)
        configuration.replicaPingPeriod = bounded(replicaPingPeriod)
        configuration.manualFailoverTimeout = bounded(manualFailoverTimeout)
        configuration.replicaValidityFactor = min(max(replicaValidityFactor, 0), 1 << 20)
        configuration.heartbeatBytesPerSecond = min(max(heartbeatBytesPerSecond, 0), 1 << 40)
        // The autopilot alone places replicas.
        if autopilot.isOn { configuration.allowsReplicaMigration = false }
        return configuration
    }

    /// How long a handshake may take. A new member that opens no link to this node for this long gets another MEET.
    package var handshakeTimeout: Duration { max(nodeTimeout, .seconds(1)) }

    /// The ports that this node announces to other nodes and clients.
    var publicPort: UInt16 { announcedPort != 0 ? announcedPort : port }
    var publicTLSPort: UInt16 { announcedTLSPort != 0 ? announcedTLSPort : tlsPort }
    var publicBusPort: UInt16 { announcedBusPort != 0 ? announcedBusPort : listeningBusPort }

    /// The port that the bus listens on.
    public var listeningBusPort: UInt16 {
        if busPort != 0 { return busPort }
        return ClusterConfiguration.defaultBusPort(for: usesTLS ? tlsPort : port) ?? 0
    }

    /// The bus port of a node that does not announce one: its client port + 10000. Nil if that is greater than 65535.
    public static func defaultBusPort(for port: UInt16) -> UInt16? {
        let (busPort, overflows) = port.addingReportingOverflow(10000)
        return overflows ? nil : busPort
    }
}
