// Declares the directives of replication and persistence.

private let int32 = 0...Int(Int32.max)
private let ports = 0...65535

extension Directive {
    static let replication: [Directive] = [
        Directive("replicaof", \.primary, .primaryAddress, aliases: ["slaveof"], .immutable),
        Directive("masteruser", \.primaryUser, .secret, aliases: ["primaryuser"], .sensitive),
        Directive("masterauth", \.primaryPassword, .secret, aliases: ["primaryauth"], .sensitive),
        Directive("replica-announce-ip", \.replicaAnnouncedHost, .text(), aliases: ["slave-announce-ip"]),
        Directive("replica-announce-port", \.replicaAnnouncedPort, .integer(ports), aliases: ["slave-announce-port"]),
        Directive("replica-announced", \.isReplicaAnnounced, .boolean),
        Directive("replica-ignore-disk-write-errors", \.replicaIgnoresDiskErrors, .boolean),
        Directive("replica-ignore-maxmemory", \.replicaIgnoresMaxMemory, .boolean, aliases: ["slave-ignore-maxmemory"]),
        Directive("replica-lazy-flush", \.replicaFlushesLazily, .boolean, aliases: ["slave-lazy-flush"]),
        Directive("replica-priority", \.replicaPriority, .integer(int32), aliases: ["slave-priority"]),
        Directive("replica-read-only", \.isReplicaReadOnly, .boolean, aliases: ["slave-read-only"]),
        Directive(
            "replica-serve-stale-data",
            \.replicaServesStaleData,
            .boolean,
            aliases: ["slave-serve-stale-data"]
        ),
        Directive("replica-write-quorum", \.replicaWriteQuorum, .integer(int32)),
        Directive("replica-write-quorum-timeout", \.replicaWriteQuorumMilliseconds, .integer(1...int32.upperBound)),
        Directive("min-replicas-to-write", \.minReplicasToWrite, .integer(int32), aliases: ["min-slaves-to-write"]),
        Directive("min-replicas-max-lag", \.minReplicasMaxLagSeconds, .integer(int32), aliases: ["min-slaves-max-lag"]),
        Directive(
            "repl-ping-replica-period",
            \.replicaPingSeconds,
            .integer(1...int32.upperBound),
            aliases: ["repl-ping-slave-period"]
        ),
        Directive("repl-timeout", \.replicationTimeoutSeconds, .integer(1...int32.upperBound)),
        Directive("repl-disable-tcp-nodelay", \.delaysReplicationPackets, .boolean),
        Directive("repl-mptcp", \.replicatesMultipath, .boolean, .immutable),
        Directive("repl-diskless-sync", \.isReplicationDiskless, .boolean),
        Directive("repl-diskless-sync-delay", \.disklessDelaySeconds, .integer(int32)),
        Directive("repl-diskless-sync-max-replicas", \.disklessReplicaLimit, .integer(int32)),
        Directive("repl-diskless-load", \.snapshotLoading, .choice, .fixedWhileLoading),
        // Redis keeps a backlog of at least 16 KiB.
        Directive("repl-backlog-size", \.backlogByteCount, .memory(1...Int.max, stored: { max($0, 16 << 10) })),
        Directive("repl-backlog-ttl", \.backlogLifetimeSeconds, .integer(int32)),
        .ignored("dual-channel-replication-enabled", .boolean, false),
        Directive("propagation-error-behavior", \.propagationErrorBehavior, .choice),
    ]

    static let persistence: [Directive] = [
        Directive("save", \.savePoints, .savePoints),
        Directive("dbfilename", \.dumpFileName, .fileName(of: "dbfilename", mayBeEmpty: true), .protected),
        Directive("snapshot-memory-limit", \.snapshotMemoryLimit, .memory(1 << 20...Int.max, stored: Longest.size)),
        Directive("rdbcompression", \.compressesDumps, .boolean),
        Directive("rdbchecksum", \.hasDumpChecksum, .boolean, .immutable),
        Directive("rdb-del-sync-files", \.deletesSyncFiles, .boolean),
        .ignored("rdb-save-incremental-fsync", .boolean, true),
        Directive("rdb-version-check", \.dumpVersionCheck, .choice),
        Directive("rdb-min-version", \.leastDumpVersion, .choice),
        Directive("rdb-skip-module-data", \.skipsModuleData, .boolean),
        .ignored("sanitize-dump-payload", .word("no", "yes", "clients"), "no"),
        Directive("stop-writes-on-bgsave-error", \.stopsWritesAfterFailedSave, .boolean),
        Directive("appendonly", \.isAppendOnly, .boolean, .fixedWhileLoading),
        Directive("appendfilename", \.appendFileName, .fileName(of: "appendfilename"), .immutable),
        Directive("appenddirname", \.appendFolderName, .fileName(of: "appenddirname", as: "dirname"), .immutable),
        Directive("appendfsync", \.appendSync, .choice),
        Directive("no-appendfsync-on-rewrite", \.skipsSyncDuringRewrite, .boolean),
        Directive("auto-aof-rewrite-percentage", \.rewriteGrowthPercent, .integer(int32)),
        Directive("auto-aof-rewrite-min-size", \.rewriteMinimumSize, .memory()),
        Directive("aof-load-truncated", \.loadsTruncatedLog, .boolean),
        Directive("aof-use-rdb-preamble", \.hasRDBBase, .boolean),
        Directive("aof-timestamp-enabled", \.appendsTimestamps, .boolean),
        .ignored("aof-rewrite-incremental-fsync", .boolean, true),
        Directive("aof-disable-auto-gc", \.keepsLogHistory, .boolean),
    ]
}
