// Declares the directives of cluster mode.

internal import ApusProtocol

private let int32 = 0...Int(Int32.max)
private let ports = 0...65535

extension Directive {
    static let cluster: [Directive] = [
        Directive("cluster-enabled", \.isClusterEnabled, .boolean, .immutable)
            .meaning("Runs the server as a node of a cluster."),
        Directive("cluster-bus-port-protected-mode", \.requiresAuthenticatedBus, .boolean)
            .meaning("Lets a node of a cluster run only with `tls-cluster` or `cluster-secret`."),
        Directive("cluster-config-file", \.clusterConfigFile, .text(whenEmpty: .value), .immutable)
            .meaning("The file in `dir` in which the node keeps its id and its view of the cluster."),
        Directive(
            "cluster-node-timeout",
            \.clusterNodeTimeoutMilliseconds,
            .time(in: .milliseconds, 0...Int.max, stored: Longest.milliseconds)
        )
        .meaning("The milliseconds of silence after which a node is suspected to have failed."),
        Directive("cluster-port", \.clusterPort, .integer(ports), .immutable)
            .meaning("The port on which nodes talk to each other; 0 means the port for clients plus 10000."),
        Directive("cluster-announce-ip", \.clusterAnnounceIP, .nodeAddress)
            .meaning("The address at which others reach this node, if NAT hides it."),
        Directive("cluster-announce-hostname", \.clusterAnnounceHostname, .hostname)
            .meaning("The host name of this node, for clients."),
        Directive("cluster-announce-port", \.clusterAnnouncePort, .integer(ports))
            .meaning("The port for clients that this node announces; 0 means the one it listens on."),
        Directive("cluster-announce-bus-port", \.clusterAnnounceBusPort, .integer(ports))
            .meaning("The port for nodes that this node announces; 0 means the one it listens on."),
        Directive("cluster-preferred-endpoint-type", \.clusterPreferredEndpointType, .choice)
            .meaning("How redirections and CLUSTER SLOTS name a node."),
        Directive("cluster-require-full-coverage", \.clusterRequiresFullCoverage, .boolean)
            .meaning("Refuses all keys as long as some slot has no working primary."),
        Directive("cluster-allow-reads-when-down", \.clusterAllowsReadsWhenDown, .boolean)
            .meaning("Serves reads of the node's own slots while the cluster is down."),
        Directive("cluster-link-sendbuf-limit", \.clusterLinkSendBufferLimit, .memory(stored: Longest.size))
            .meaning(
                "The unsent bytes at which the link to a node that has stopped reading is closed; 0 means 256 MB."
            ),
        Directive("cluster-blacklist-ttl", \.clusterBlacklistSeconds, .time(in: .seconds, 0...Int(UInt32.max)))
            .meaning("The seconds for which gossip cannot bring back a node after CLUSTER FORGET."),
        Directive("cluster-slot-stats-enabled", \.areSlotStatisticsOn, .boolean)
            .meaning("Counts CPU time and traffic for each slot, which CLUSTER SLOT-STATS shows."),
        Directive("cluster-seeds", \.clusterSeeds, .seeds)
            .meaning("The nodes that this node meets by itself, each as `host:port` or `host:port@bus-port`."),
        Directive("cluster-secret", \.clusterSecret, .secret, .sensitive)
            .meaning("The secret with which members prove themselves to each other."),
        Directive("cluster-secret-file", \.clusterSecretFile, .text(), .reloads)
            .meaning("A file that holds the secret, so that it need not stand in the configuration."),
        Directive("cluster-secret-previous", \.previousClusterSecret, .secret, .sensitive)
            .meaning("A secret that is still accepted while the members change to a new one."),
        Directive("cluster-secret-required", \.requiresClusterSecret, .boolean)
            .meaning("With `no`, a node that has a secret still accepts members that have none yet."),
        Directive("cluster-announce-tls-port", \.clusterAnnounceTLSPort, .integer(ports))
            .meaning("The TLS port that this node announces; 0 means the one it listens on."),
        Directive("cluster-announce-client-port", \.clusterAnnounceClientPort, .integer(ports))
            .meaning("The port that clients are told, if it differs from the one that replicas use."),
        Directive("cluster-announce-client-tls-port", \.clusterAnnounceClientTLSPort, .integer(ports))
            .meaning("The TLS port that clients are told, if it differs from the one that replicas use."),
        Directive("cluster-announce-client-ipv4", \.clusterAnnounceClientIPv4, .address(ipv6: false))
            .meaning("The IPv4 address that clients are told, if it differs from the one that nodes use."),
        Directive("cluster-announce-client-ipv6", \.clusterAnnounceClientIPv6, .address(ipv6: true))
            .meaning("The IPv6 address that clients are told, if it differs from the one that nodes use."),
        Directive("cluster-announce-human-nodename", \.clusterAnnounceNodename, .nodename)
            .meaning("A name for this node in logs."),
        Directive("cluster-allow-pubsubshard-when-down", \.clusterAllowsShardPubSubWhenDown, .boolean)
            .meaning("Serves the shard channels of the node's own slots while the cluster is down."),
        Directive(
            "cluster-replica-no-failover",
            \.clusterReplicaNoFailover,
            .boolean,
            aliases: ["cluster-slave-no-failover"]
        )
        .meaning("Keeps this replica from taking over by itself; CLUSTER FAILOVER still works."),
        Directive(
            "cluster-replica-validity-factor",
            \.clusterReplicaValidityFactor,
            .integer(int32),
            aliases: ["cluster-slave-validity-factor"]
        )
        .meaning("The node timeouts without its primary after which a replica does not take over; 0 means any."),
        Directive(
            "cluster-manual-failover-timeout",
            \.clusterManualFailoverTimeoutMilliseconds,
            .time(in: .milliseconds, 1...int32.upperBound)
        )
        .meaning("The milliseconds after which CLUSTER FAILOVER gives up."),
        Directive("cluster-allow-replica-migration", \.clusterAllowsReplicaMigration, .boolean)
            .meaning(
                "Lets a spare replica move to a primary without one, and a primary without slots become a replica."
            ),
        Directive("cluster-migration-barrier", \.clusterMigrationBarrier, .integer(int32))
            .meaning("The number of replicas that a primary keeps when a spare one moves away."),
        Directive("cluster-voters", \.clusterVoters, .choice)
            .meaning("The nodes that vote. With `all`, one primary with two replicas fails over by itself."),
        Directive("cluster-primary-lease", \.clusterPrimaryLease, .boolean)
            .meaning("Lets a primary accept writes only while a majority has answered it recently."),
        Directive("cluster-heartbeat-bandwidth", \.clusterHeartbeatBandwidth, .memory(stored: Longest.size))
            .meaning("The bytes per second that a node spends on heartbeats; 0 means no limit."),
        .ignored("cluster-config-save-behavior", .word("sync", "best-effort"), "sync"),
        Directive("cluster-databases", \.clusterDatabases, .databaseCount, .immutable)
            .meaning("The number of databases in cluster mode. If it is not set, the gateway has 16."),
        Directive(Directive.placementName, \.singleShardDatabases, .databases(in: Placement.possibleDatabases))
            .meaning("The databases of which each is whole on one shard. In a file, it applies only to a new cluster."),
        Directive("cluster-slot-migration-log-max-len", \.slotMigrationLogLength, .integer(0...Int.max))
            .meaning("The number of finished migrations that CLUSTER GETSLOTMIGRATIONS shows."),
        Directive("slot-migration-bandwidth", \.slotMigrationBytesPerSecond, .memory(0...Int.max))
            .meaning("The bytes per second at which a migration sends its snapshot; 0 means no limit."),
        Directive("slot-migration-max-failover-repl-bytes", \.slotMigrationPauseByteCount, .memoryOrNoLimit)
            .meaning("The unsent changes at which a migration pauses writes to hand over; -1 means at once."),
        Directive("cluster-slot-migration-handoff-max-lag-bytes", \.migrationTasks.pauseByteCount, .memory())
            .meaning("The bytes of changes that a target of Redis may lack when this node pauses writes to hand over."),
        Directive(
            "cluster-slot-migration-write-pause-timeout",
            \.migrationTasks.pauseMilliseconds,
            .time(in: .milliseconds, 0...Int.max, stored: Longest.milliseconds)
        )
        .meaning(
            "The milliseconds for which a migration to or from Redis pauses writes at most. Set it on both nodes."
        ),
        Directive(
            "cluster-slot-migration-sync-buffer-drain-timeout",
            \.migrationTasks.catchUpMilliseconds,
            .time(in: .milliseconds, 0...Int.max, stored: Longest.milliseconds),
            .hidden
        )
        .meaning("The milliseconds in which the target must catch up, in a migration to or from Redis."),
        Directive(
            "cluster-slot-migration-max-archived-tasks",
            \.migrationTasks.logLength,
            .integer(1...int32.upperBound),
            .hidden
        )
        .meaning("The number of finished tasks that CLUSTER MIGRATION STATUS shows."),
        Directive("cluster-trust-internal-secret", \.migrationTasks.trustsInternalSecret, .boolean)
            .meaning("Lets Redis import slots without a password. Anyone who reaches the bus can then read all keys."),
        Directive(
            "cluster-ping-interval",
            \.clusterPingIntervalMilliseconds,
            .time(in: .milliseconds, 0...Int.max, stored: Longest.milliseconds),
            .hidden
        )
        .meaning("The milliseconds of silence after which a node is pinged; 0 means 3/8 of the node timeout."),
        .ignored("cluster-message-gossip-perc", .integer(0...100), 10, .hidden),
    ]
}
