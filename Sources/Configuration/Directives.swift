// Declares most directives of redis.conf, by subject; `Directive.all` lists all groups. Directives declared with
// `ignored` have no effect. Most ranges are those of Redis 7.0.

private let int32 = 0...Int(Int32.max)
private let uint32 = 0...Int(UInt32.max)
private let ports = 0...65535

extension Directive {
    static let network: [Directive] = [
        Directive("bind", \.binds, .addresses),
        Directive("port", \.port, .integer(ports)),
        Directive("tcp-backlog", \.tcpBacklog, .integer(int32), .immutable),
        Directive("tcp-keepalive", \.tcpKeepAliveSeconds, .integer(int32)),
        Directive("timeout", \.timeoutSeconds, .integer(int32)),
        Directive("unixsocket", \.unixSocket, .text(), .immutable),
        Directive("unixsocketperm", \.unixSocketMode, .fileMode, .immutable),
        Directive("protected-mode", \.isProtectedModeOn, .boolean),
        Directive("bind-source-addr", \.sourceAddress, .text()),
        Directive("socket-mark-id", \.socketMark, .integer(uint32), .immutable),
        Directive("unixsocketgroup", \.unixSocketGroup, .text(), .immutable),
        Directive("mptcp", \.listensMultipath, .boolean, .immutable),
        Directive("max-new-connections-per-cycle", \.connectionsPerTurn, .integer(1...1000)),
        Directive("max-new-tls-connections-per-cycle", \.tlsConnectionsPerTurn, .integer(1...1000)),
        .ignored("rdma-bind", .text(), ""),
        .ignored("rdma-port", .integer(ports), 0),
        .ignored("rdma-rx-size", .integer(65536...16_777_216), 1_048_576, .immutable),
        .ignored("rdma-completion-vector", .integer(-1...1024), -1, .immutable),
    ]

    static let process: [Directive] = [
        Directive("compatible-version", \.compatibleVersion, .choice),
        Directive("daemonize", \.daemonizes, .boolean, .immutable),
        Directive("pidfile", \.pidFile, .text(), .immutable),
        Directive("dir", \.directory, .text(), [.protected, .fixedWhileLoading]),
        Directive("loglevel", \.logLevel, .choice),
        Directive("logfile", \.logFile, .text(whenEmpty: .value), .immutable),
        Directive("always-show-logo", \.alwaysShowsLogo, .boolean, .immutable),
        Directive("set-proc-title", \.setsProcessTitle, .boolean, .immutable),
        Directive("proc-title-template", \.processTitleTemplate, .processTitle),
        Directive("shutdown-on-sigint", \.shutdownOnSIGINT, .shutdownOptions),
        Directive("shutdown-on-sigterm", \.shutdownOnSIGTERM, .shutdownOptions),
        Directive("shutdown-timeout", \.shutdownTimeoutSeconds, .integer(int32)),
        Directive("hz", \.hz, .integer(int32, stored: { min(max($0, 1), 500) })),
        Directive("io-threads", \.workerCount, .integer(1...128), aliases: ["shards"], .immutable),
        Directive("supervised", \.supervision, .choice, .immutable),
        .ignored("wakeup-gathering-usec", .integer(0...1000), 30, .hidden),
        .ignored("dynamic-hz", .boolean, true),
        .ignored("io-threads-do-reads", .boolean, false, .immutable),
        .ignored("prefetch-batch-max-size", .integer(0...128), 16),
        .ignored("locale-collate", .text(), ""),
        Directive("syslog-enabled", \.isSyslogOn, .boolean, .immutable),
        Directive("syslog-ident", \.syslogName, .text(whenEmpty: .value), .immutable),
        Directive("syslog-facility", \.syslogFacility, .choice, .immutable),
        Directive("log-format", \.logFormat, .choice),
        Directive("log-timestamp-format", \.logTimeFormat, .choice),
        Directive("hide-user-data-from-log", \.hidesUserDataFromLog, .boolean),
        Directive("crash-log-enabled", \.reportsCrashes, .boolean),
        .ignored("crash-memcheck-enabled", .boolean, true),
        Directive("jemalloc-bg-thread", \.purgesInBackground, .boolean),
        Directive("oom-score-adj", \.oomScoreMode, .oomScoreMode),
        Directive("oom-score-adj-values", \.oomScores, .oomScores),
        Directive("server_cpulist", \.serverProcessors, .text(), aliases: ["server-cpulist"], .immutable),
        Directive("bio_cpulist", \.diskProcessors, .text(), aliases: ["bio-cpulist"], .immutable),
        Directive("aof_rewrite_cpulist", \.rewriteProcessors, .text(), aliases: ["aof-rewrite-cpulist"], .immutable),
        Directive("bgsave_cpulist", \.saveProcessors, .text(), aliases: ["bgsave-cpulist"], .immutable),
        .ignored("ignore-warnings", .text(whenEmpty: .value), ""),
        Directive("availability-zone", \.availabilityZone, .availabilityZone),
        .ignored("extended-redis-compatibility", .boolean, false),
    ]

    static let limits: [Directive] = [
        Directive("maxclients", \.maxClients, .integer(1...Int(UInt32.max))),
        Directive("proto-max-bulk-len", \.protoMaxBulkLength, .memory(1 << 20...Int.max, stored: Longest.size)),
        Directive(
            "client-query-buffer-limit",
            \.clientQueryBufferLimit,
            .memory(1 << 20...Int.max, stored: Longest.size)
        ),
        Directive("client-output-buffer-limit", \.clientOutputBufferLimits, .outputBufferLimits),
        Directive("maxmemory", \.maxMemory, .memory(stored: Longest.size)),
        Directive("maxmemory-policy", \.maxMemoryPolicy, .choice),
        Directive("maxmemory-samples", \.maxMemorySamples, .integer(1...Int(Int32.max))),
        Directive("maxmemory-eviction-tenacity", \.maxMemoryEvictionTenacity, .integer(0...100)),
        Directive("maxmemory-clients", \.maxMemoryClients, .memoryOrPercent),
        Directive("tracking-table-max-keys", \.trackingTableMaxKeys, .integer(0...Int.max)),
        Directive(
            "busy-reply-threshold",
            \.busyReplyThresholdMilliseconds,
            .integer(0...Int.max),
            aliases: ["lua-time-limit"]
        ),
        // The maximum is 1 GiB, because LuaJIT's strings and tables must stay below 2 GB.
        Directive("script-memory-limit", \.scriptMemoryLimit, .memory(1 << 20...1 << 30)),
    ]

    static let keyspace: [Directive] = [
        Directive("databases", \.databases, .integer(1...Int(Int32.max)), .immutable),
        Directive("active-expire-effort", \.activeExpireEffort, .integer(1...10)),
        Directive("disable-thp", \.avoidsHugePages, .boolean, .immutable),
        Directive("activerehashing", \.isActiveRehashingOn, .boolean),
        Directive("lfu-log-factor", \.lfuLogFactor, .integer(int32)),
        Directive("lfu-decay-time", \.lfuDecayMinutes, .integer(int32)),
        Directive("notify-keyspace-events", \.keyspaceEvents, .keyspaceEvents),
        Directive(
            "hash-max-listpack-entries",
            \.hashMaxListpackEntries,
            .integer(0...Int.max),
            aliases: ["hash-max-ziplist-entries"]
        ),
        Directive("hash-max-listpack-value", \.hashMaxListpackValue, .memory(), aliases: ["hash-max-ziplist-value"]),
        Directive(
            "list-max-listpack-size",
            \.listMaxListpackSize,
            .integer(-1 - int32.upperBound...int32.upperBound),
            aliases: ["list-max-ziplist-size"]
        ),
        Directive("list-compress-depth", \.listCompressDepth, .integer(int32)),
        Directive("set-max-intset-entries", \.setMaxIntsetEntries, .integer(0...Int.max)),
        Directive("set-max-listpack-entries", \.setMaxListpackEntries, .integer(0...Int.max)),
        Directive("set-max-listpack-value", \.setMaxListpackValue, .integer(0...Int.max)),
        Directive(
            "zset-max-listpack-entries",
            \.zsetMaxListpackEntries,
            .integer(0...Int.max),
            aliases: ["zset-max-ziplist-entries"]
        ),
        Directive("zset-max-listpack-value", \.zsetMaxListpackValue, .memory(), aliases: ["zset-max-ziplist-value"]),
        Directive("stream-node-max-bytes", \.streamNodeMaxBytes, .memory()),
        Directive("stream-node-max-entries", \.streamNodeMaxEntries, .integer(0...Int.max)),
        Directive("stream-idmp-duration", \.streamIdmpDurationSeconds, .integer(1...86_400)),
        Directive("stream-idmp-maxsize", \.streamIdmpMaxSize, .integer(1...10_000)),
        Directive("hll-sparse-max-bytes", \.hllSparseMaxBytes, .memory()),
        Directive("hash-seed", \.hashSeed, .secret, [.immutable, .sensitive]),
        Directive("lazyfree-lazy-eviction", \.freesEvictedLazily, .boolean),
        Directive("lazyfree-lazy-expire", \.freesExpiredLazily, .boolean),
        Directive("lazyfree-lazy-server-del", \.freesReplacedLazily, .boolean),
        Directive("lazyfree-lazy-user-del", \.freesDeletedLazily, .boolean),
        Directive("lazyfree-lazy-user-flush", \.freesFlushedLazily, .boolean),
        Directive("activedefrag", \.isActiveDefragmentationOn, .boolean),
        Directive(
            "active-defrag-ignore-bytes",
            \.defragmentationIgnoreBytes,
            .memory(1...Int.max, stored: Longest.size)
        ),
        Directive("active-defrag-threshold-lower", \.defragmentationThresholdLower, .integer(0...1000)),
        Directive("active-defrag-threshold-upper", \.defragmentationThresholdUpper, .integer(0...1000)),
        Directive("active-defrag-cycle-min", \.defragmentationCycleMin, .integer(1...99)),
        Directive("active-defrag-cycle-max", \.defragmentationCycleMax, .integer(1...99)),
        Directive("active-defrag-cycle-us", \.defragmentationCycleMicroseconds, .integer(0...100_000)),
        .ignored("active-defrag-max-scan-fields", .integer(1...Int.max), 1000),
        Directive("import-mode", \.isImportModeOn, .boolean),
    ]

    static let observation: [Directive] = [
        Directive(
            "slowlog-log-slower-than",
            \.slowlogLogSlowerThanMicroseconds,
            .integer(-1...Int.max, stored: Longest.microseconds),
            aliases: ["commandlog-execution-slower-than"]
        ),
        Directive(
            "slowlog-max-len",
            \.slowlogMaxLength,
            .integer(0...Int.max),
            aliases: ["commandlog-slow-execution-max-len"]
        ),
        Directive(
            "latency-monitor-threshold",
            \.latencyMonitorThresholdMilliseconds,
            .integer(0...Int.max, stored: Longest.milliseconds)
        ),
        Directive("latency-tracking", \.isLatencyTrackingOn, .boolean),
        Directive("latency-tracking-info-percentiles", \.latencyPercentiles, .percentiles),
        Directive("commandlog-request-larger-than", \.largeRequestByteCount, .integer(-1...Int.max)),
        Directive("commandlog-large-request-max-len", \.largeRequestLogLength, .integer(0...Int.max)),
        Directive("commandlog-reply-larger-than", \.largeReplyByteCount, .integer(-1...Int.max)),
        Directive("commandlog-large-reply-max-len", \.largeReplyLogLength, .integer(0...Int.max)),
        Directive("hotkeys-top-k", \.hotKeyCount, .integer(0...1000)),
        Directive("hotkeys-sampling-percentage", \.hotKeySamplingPercent, .integer(1...100)),
        Directive("hotkeys-window-seconds", \.hotKeyWindowSeconds, .integer(1...300)),
        Directive("watchdog-period", \.watchdogMilliseconds, .integer(int32), .hidden),
    ]

    static let cluster: [Directive] = [
        Directive("cluster-enabled", \.isClusterEnabled, .boolean, .immutable),
        Directive("cluster-config-file", \.clusterConfigFile, .text(whenEmpty: .value), .immutable),
        Directive(
            "cluster-node-timeout",
            \.clusterNodeTimeoutMilliseconds,
            .integer(0...Int.max, stored: Longest.milliseconds)
        ),
        Directive("cluster-port", \.clusterPort, .integer(ports), .immutable),
        Directive("cluster-announce-ip", \.clusterAnnounceIP, .nodeAddress),
        Directive("cluster-announce-hostname", \.clusterAnnounceHostname, .hostname),
        Directive("cluster-announce-port", \.clusterAnnouncePort, .integer(ports)),
        Directive("cluster-announce-bus-port", \.clusterAnnounceBusPort, .integer(ports)),
        Directive("cluster-preferred-endpoint-type", \.clusterPreferredEndpointType, .choice),
        Directive("cluster-require-full-coverage", \.clusterRequiresFullCoverage, .boolean),
        Directive("cluster-allow-reads-when-down", \.clusterAllowsReadsWhenDown, .boolean),
        Directive("cluster-link-sendbuf-limit", \.clusterLinkSendBufferLimit, .memory(stored: Longest.size)),
        Directive("cluster-blacklist-ttl", \.clusterBlacklistSeconds, .integer(0...Int(UInt32.max))),
        Directive("cluster-slot-stats-enabled", \.areSlotStatisticsOn, .boolean),
        Directive("cluster-seeds", \.clusterSeeds, .seeds),
        Directive("cluster-secret", \.clusterSecret, .secret, .sensitive),
        Directive("cluster-secret-file", \.clusterSecretFile, .text(), .reloads),
        Directive("cluster-secret-previous", \.previousClusterSecret, .secret, .sensitive),
        Directive("cluster-secret-required", \.requiresClusterSecret, .boolean),
        Directive("cluster-announce-tls-port", \.clusterAnnounceTLSPort, .integer(ports)),
        Directive("cluster-announce-client-port", \.clusterAnnounceClientPort, .integer(ports)),
        Directive("cluster-announce-client-tls-port", \.clusterAnnounceClientTLSPort, .integer(ports)),
        Directive("cluster-announce-client-ipv4", \.clusterAnnounceClientIPv4, .address(ipv6: false)),
        Directive("cluster-announce-client-ipv6", \.clusterAnnounceClientIPv6, .address(ipv6: true)),
        Directive("cluster-announce-human-nodename", \.clusterAnnounceNodename, .nodename),
        Directive("cluster-allow-pubsubshard-when-down", \.clusterAllowsShardPubSubWhenDown, .boolean),
        Directive(
            "cluster-replica-no-failover",
            \.clusterReplicaNoFailover,
            .boolean,
            aliases: ["cluster-slave-no-failover"]
        ),
        Directive(
            "cluster-replica-validity-factor",
            \.clusterReplicaValidityFactor,
            .integer(int32),
            aliases: ["cluster-slave-validity-factor"]
        ),
        Directive(
            "cluster-manual-failover-timeout",
            \.clusterManualFailoverTimeoutMilliseconds,
            .integer(1...int32.upperBound)
        ),
        Directive("cluster-allow-replica-migration", \.clusterAllowsReplicaMigration, .boolean),
        Directive("cluster-migration-barrier", \.clusterMigrationBarrier, .integer(int32)),
        Directive("cluster-primary-lease", \.clusterPrimaryLease, .boolean),
        Directive("cluster-heartbeat-bandwidth", \.clusterHeartbeatBandwidth, .memory(stored: Longest.size)),
        .ignored("cluster-config-save-behavior", .word("sync", "best-effort"), "sync"),
        Directive("cluster-databases", \.clusterDatabases, .integer(1...1024), .immutable),
        Directive("cluster-slot-migration-log-max-len", \.slotMigrationLogLength, .integer(0...Int.max)),
        Directive("slot-migration-bandwidth", \.slotMigrationBytesPerSecond, .memory(0...Int.max)),
        Directive("slot-migration-max-failover-repl-bytes", \.slotMigrationPauseByteCount, .memoryOrNoLimit),
        Directive(
            "cluster-ping-interval",
            \.clusterPingIntervalMilliseconds,
            .integer(0...Int.max, stored: Longest.milliseconds),
            .hidden
        ),
        .ignored("cluster-message-gossip-perc", .integer(0...100), 10, .hidden),
    ]

    static let access: [Directive] = [
        Directive("requirepass", \.requirePass, .secret, .sensitive),
        Directive("enable-debug-command", \.debugCommandPermission, .choice, .immutable),
        Directive("enable-protected-configs", \.protectedConfigsPermission, .choice, .immutable),
        .ignored("enable-module-command", .word("no", "yes", "local"), "no", .immutable),
        Directive("aclfile", \.usersFile, .text(whenEmpty: .value), .immutable),
        Directive("acllog-max-len", \.denialLogLength, .integer(0...Int.max)),
        Directive("acl-pubsub-default", \.defaultChannels, .choice),
    ]
}
