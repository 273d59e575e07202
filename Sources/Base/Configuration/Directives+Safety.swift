// Declares the directives of replication and persistence.

private let int32 = 0...Int(Int32.max)
private let ports = 0...65535

extension Directive {
    static let replication: [Directive] = [
        Directive("replicaof", \.primary, .primaryAddress, aliases: ["slaveof"], .immutable)
            .meaning("The host and port of the primary that this server copies, outside cluster mode."),
        Directive("masteruser", \.primaryUser, .secret, aliases: ["primaryuser"], .sensitive)
            .meaning("The user as which a replica logs in to its primary."),
        Directive("masterauth", \.primaryPassword, .secret, aliases: ["primaryauth"], .sensitive)
            .meaning("The password with which a replica logs in to its primary."),
        Directive("replica-announce-ip", \.replicaAnnouncedHost, .text(), aliases: ["slave-announce-ip"])
            .meaning("The address that the primary shows for this replica."),
        Directive("replica-announce-port", \.replicaAnnouncedPort, .integer(ports), aliases: ["slave-announce-port"])
            .meaning("The port that the primary shows for this replica; 0 means the one it listens on."),
        Directive("replica-announced", \.isReplicaAnnounced, .boolean)
            .meaning("Lets Sentinel name this replica to clients."),
        Directive("replica-ignore-disk-write-errors", \.replicaIgnoresDiskErrors, .boolean)
            .meaning("Lets a replica go on applying changes that it cannot write to its disk."),
        Directive("replica-ignore-maxmemory", \.replicaIgnoresMaxMemory, .boolean, aliases: ["slave-ignore-maxmemory"])
            .meaning("Leaves eviction to the primary, so that a replica keeps the same keys."),
        Directive("replica-lazy-flush", \.replicaFlushesLazily, .boolean, aliases: ["slave-lazy-flush"])
            .meaning("Frees the old data of a replica in the background at a full synchronization."),
        Directive("replica-priority", \.replicaPriority, .integer(int32), aliases: ["slave-priority"])
            .meaning("The rank of this replica for Sentinel, which promotes the lowest, and never one with 0."),
        Directive("replica-read-only", \.isReplicaReadOnly, .boolean, aliases: ["slave-read-only"])
            .meaning("Refuses the writes of clients on a replica."),
        Directive(
            "replica-serve-stale-data",
            \.replicaServesStaleData,
            .boolean,
            aliases: ["slave-serve-stale-data"]
        )
        .meaning("Lets a replica answer reads while it has no link to its primary."),
        Directive("replica-write-quorum", \.configuredWriteQuorum, .integer(int32))
            .meaning("The number of replicas that must have a write before its reply, except in `cache-databases`."),
        Directive(
            "replica-write-quorum-timeout",
            \.replicaWriteQuorumMilliseconds,
            .time(in: .milliseconds, 1...int32.upperBound)
        )
        .meaning("The milliseconds for which a reply waits for the write quorum."),
        Directive("min-replicas-to-write", \.minReplicasToWrite, .integer(int32), aliases: ["min-slaves-to-write"])
            .meaning("Refuses writes while fewer replicas than this are connected and current."),
        Directive(
            "min-replicas-max-lag",
            \.minReplicasMaxLagSeconds,
            .time(in: .seconds),
            aliases: ["min-slaves-max-lag"]
        )
        .meaning("The seconds of silence after which a replica does not count for `min-replicas-to-write`."),
        Directive(
            "repl-ping-replica-period",
            \.replicaPingSeconds,
            .time(in: .seconds, 1...int32.upperBound),
            aliases: ["repl-ping-slave-period"]
        )
        .meaning("The seconds between the pings of a primary to its replicas."),
        Directive("repl-timeout", \.replicationTimeoutSeconds, .time(in: .seconds, 1...int32.upperBound))
            .meaning("The seconds of silence after which a replication link is closed."),
        Directive("repl-disable-tcp-nodelay", \.delaysReplicationPackets, .boolean)
            .meaning("Lets the kernel gather the changes for replicas into fewer packets, which delays them."),
        Directive("repl-mptcp", \.replicatesMultipath, .boolean, .immutable)
            .meaning("Connects to the primary with Multipath TCP."),
        Directive("repl-diskless-sync", \.isReplicationDiskless, .boolean)
            .meaning("Sends a snapshot to replicas without writing it to a file first."),
        Directive("repl-diskless-sync-delay", \.disklessDelaySeconds, .time(in: .seconds))
            .meaning("The seconds for which a primary waits for more replicas before it begins a snapshot."),
        Directive("repl-diskless-sync-max-replicas", \.disklessReplicaLimit, .integer(int32))
            .meaning("The number of waiting replicas with which a snapshot begins at once; 0 means no such number."),
        Directive("repl-diskless-load", \.snapshotLoading, .choice, .fixedWhileLoading)
            .meaning("How a replica loads a snapshot; `swapdb` keeps the old data until the new ones are complete."),
        // Redis keeps a backlog of at least 16 KiB.
        Directive("repl-backlog-size", \.backlogByteCount, .memory(1...Int.max, stored: { max($0, 16 << 10) }))
            .meaning("The recent changes that are kept, so that a replica can reconnect without a new snapshot."),
        Directive("repl-backlog-ttl", \.backlogLifetimeSeconds, .time(in: .seconds))
            .meaning("The seconds without replicas after which the backlog is freed; 0 means never."),
        .ignored("dual-channel-replication-enabled", .boolean, false),
        Directive("propagation-error-behavior", \.propagationErrorBehavior, .choice)
            .meaning("Whether the server ends when it cannot apply a change from its primary or from a file."),
    ]

    static let persistence: [Directive] = [
        Directive("save", \.savePoints, .savePoints)
            .meaning(
                "Pairs of seconds and changes after which the RDB file is saved; `\"\"` turns automatic saves off."
            ),
        Directive("dbfilename", \.dumpFileName, .fileName(of: "dbfilename", mayBeEmpty: true), .protected)
            .meaning("The name of the RDB file in `dir`."),
        Directive("snapshot-memory-limit", \.snapshotMemoryLimit, .memory(1 << 20...Int.max, stored: Longest.size))
            .meaning("The memory for values that a snapshot has copied but not yet written."),
        Directive("rdbcompression", \.dumpCompression, .choice)
            .meaning("Compresses long strings in RDB files, with LZF whichever codec is named."),
        Directive("rdbchecksum", \.hasDumpChecksum, .boolean, .immutable)
            .meaning("Ends RDB files with a checksum, and verifies it when they are loaded."),
        Directive("rdb-del-sync-files", \.deletesSyncFiles, .boolean)
            .meaning("Deletes the RDB files of synchronizations if persistence is off."),
        .ignored("rdb-save-incremental-fsync", .boolean, true),
        Directive("rdb-version-check", \.dumpVersionCheck, .choice)
            .meaning("With `relaxed`, a file of a newer RDB version is read as long as all its contents are known."),
        Directive("rdb-min-version", \.leastDumpVersion, .choice, standard: { $0.compatibleVersion.dumpVersion })
            .meaning(
                "The RDB version of files; 12 and 14 are only for Redis, and expiring hash fields raise 10 and 11 to 80. "
                    + "With `compatible-version 8.8`, the default is 14."
            ),
        Directive("rdb-skip-module-data", \.skipsModuleData, .boolean)
            .meaning("Skips the keys and indexes of modules that cannot be loaded, instead of refusing the file."),
        .ignored("sanitize-dump-payload", .word("no", "yes", "clients"), "no"),
        Directive("stop-writes-on-bgsave-error", \.stopsWritesAfterFailedSave, .boolean)
            .meaning("Refuses writes after a failed save, until a save succeeds."),
        Directive("appendonly", \.isAppendOnly, .boolean, .fixedWhileLoading)
            .meaning("Records each change in the append-only file, and loads that file at the start."),
        Directive("appendfilename", \.appendFileName, .fileName(of: "appendfilename"), .immutable)
            .meaning("The beginning of the names of the append-only file's parts."),
        Directive("appenddirname", \.appendFolderName, .fileName(of: "appenddirname", as: "dirname"), .immutable)
            .meaning("The folder in `dir` that holds the parts of the append-only file."),
        Directive("appendfsync", \.appendSync, .choice)
            .meaning(
                "When the append-only file is synced: each second, before each reply, or when the kernel chooses."
            ),
        Directive("no-appendfsync-on-rewrite", \.skipsSyncDuringRewrite, .boolean)
            .meaning("Skips the syncs of the append-only file during a snapshot, at the risk of losing more."),
        Directive("auto-aof-rewrite-percentage", \.rewriteGrowthPercent, .integer(int32))
            .meaning("The growth of the append-only file that starts a rewrite; 0 means never."),
        Directive("auto-aof-rewrite-min-size", \.rewriteMinimumSize, .memory())
            .meaning("The size below which the append-only file is not rewritten by itself."),
        Directive("aof-load-truncated", \.loadsTruncatedLog, .boolean)
            .meaning("Cuts off an incomplete end of the append-only file at the start, instead of refusing the file."),
        Directive("aof-use-rdb-preamble", \.hasRDBBase, .boolean)
            .meaning(
                "Writes the base of the append-only file as an RDB file, which is smaller and faster than commands."
            ),
        Directive("aof-timestamp-enabled", \.appendsTimestamps, .boolean)
            .meaning("Writes the time into the append-only file, so that it can be cut back to a moment."),
        .ignored("aof-rewrite-incremental-fsync", .boolean, true),
        Directive("aof-disable-auto-gc", \.keepsLogHistory, .boolean)
            .meaning("Keeps the parts of the append-only file that a rewrite has replaced."),
    ]
}
