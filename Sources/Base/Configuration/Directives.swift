// Declares most directives of redis.conf, by subject; `Directive.all` lists all groups. Directives declared with
// `ignored` have no effect. Most ranges are those of Redis 7.0.

internal import ApusProtocol

private let int32 = 0...Int(Int32.max)
private let uint32 = 0...Int(UInt32.max)
private let ports = 0...65535

extension Directive {
    static let network: [Directive] = [
        Directive("bind", \.binds, .addresses)
            .meaning("The addresses to listen on; `*` and `::*` mean all, and a leading `-` makes one optional."),
        Directive("port", \.port, .integer(ports))
            .meaning("The TCP port for clients; 0 turns it off."),
        Directive("tcp-backlog", \.tcpBacklog, .integer(int32), .immutable)
            .meaning("The number of connections that the kernel queues until the server accepts them."),
        Directive("tcp-keepalive", \.tcpKeepAliveSeconds, .time(in: .seconds))
            .meaning("The seconds of silence after which the kernel probes a connection; 0 means never."),
        Directive("timeout", \.timeoutSeconds, .time(in: .seconds))
            .meaning("The seconds after which an idle client is disconnected; 0 means never."),
        Directive("unixsocket", \.unixSocket, .text(), .immutable)
            .meaning("The path of a Unix socket to listen on."),
        Directive("unixsocketperm", \.unixSocketMode, .fileMode, .immutable)
            .meaning("The permissions of the Unix socket in octal; 0 leaves them to the umask."),
        Directive("protected-mode", \.isProtectedModeOn, .boolean)
            .meaning("Refuses clients from other machines as long as the default user has no password."),
        Directive("bind-source-addr", \.sourceAddress, .text())
            .meaning("The local address of outgoing connections."),
        Directive("socket-mark-id", \.socketMark, .integer(uint32), .immutable)
            .meaning("The mark (SO_MARK) of listening sockets, for routing and firewall rules; 0 means none."),
        Directive("unixsocketgroup", \.unixSocketGroup, .text(), .immutable)
            .meaning("The group that owns the Unix socket."),
        Directive("mptcp", \.listensMultipath, .boolean, .immutable)
            .meaning("Lets clients connect with Multipath TCP."),
        Directive("max-new-connections-per-cycle", \.connectionsPerTurn, .integer(1...1000))
            .meaning("The number of connections that are accepted before other clients are served again."),
        Directive("max-new-tls-connections-per-cycle", \.tlsConnectionsPerTurn, .integer(1...1000))
            .meaning("The number of TLS connections that are accepted before other clients are served again."),
        .ignored("rdma-bind", .text(), ""),
        .ignored("rdma-port", .integer(ports), 0),
        .ignored("rdma-rx-size", .integer(65536...16_777_216), 1_048_576, .immutable),
        .ignored("rdma-completion-vector", .integer(-1...1024), -1, .immutable),
    ]

    static let process: [Directive] = [
        Directive("compatible-version", \.compatibleVersion, .choice)
            .meaning("The version of Redis that the server reports, and follows where versions differ."),
        Directive("daemonize", \.daemonizes, .boolean, .immutable)
            .meaning("Moves the server into the background at its start."),
        Directive("pidfile", \.pidFile, .text(), .immutable)
            .meaning("The file that holds the process id while the server runs."),
        Directive("dir", \.directory, .text(), [.protected, .fixedWhileLoading])
            .meaning(
                "The folder of the RDB file, the append-only file and nodes.conf; by default the working directory."
            ),
        Directive("loglevel", \.logLevel, .choice)
            .meaning("The least important kind of message that is logged."),
        Directive("logfile", \.logFile, .text(whenEmpty: .value), .immutable)
            .meaning("The file of the log; an empty name means standard output."),
        Directive("always-show-logo", \.alwaysShowsLogo, .boolean, .immutable)
            .meaning("Shows the logo at the start even if the log is not a terminal."),
        Directive("set-proc-title", \.setsProcessTitle, .boolean, .immutable)
            .meaning("Lets the server change the title that `ps` shows."),
        Directive("proc-title-template", \.processTitleTemplate, .processTitle)
            .meaning("The title of the process, with variables such as `{port}` and `{config-file}`."),
        Directive("shutdown-on-sigint", \.shutdownOnSIGINT, .shutdownOptions)
            .meaning("The options of the shutdown after SIGINT: default, save, nosave, now, force, safe or failover."),
        Directive("shutdown-on-sigterm", \.shutdownOnSIGTERM, .shutdownOptions)
            .meaning("The options of the shutdown after SIGTERM: default, save, nosave, now, force, safe or failover."),
        Directive("shutdown-timeout", \.shutdownTimeoutSeconds, .time(in: .seconds))
            .meaning("The seconds for which a shutdown waits for replicas that lag behind."),
        Directive("hz", \.hz, .integer(int32, stored: { min(max($0, 1), 500) }))
            .meaning(
                "How often per second the periodic tasks run, such as expiry; values outside 1 to 500 are clamped."
            ),
        Directive("io-threads", \.workerCount, .integer(1...128), aliases: ["shards"], .immutable)
            .meaning("The number of workers, each of which reads, runs and answers the commands of its clients."),
        Directive("supervised", \.supervision, .choice, .immutable)
            .meaning("The service manager that is told when the server is ready."),
        .ignored("wakeup-gathering-usec", .time(in: .microseconds, 0...1000), 30, .hidden),
        .ignored("dynamic-hz", .boolean, true),
        .ignored("io-threads-do-reads", .boolean, false, .immutable),
        .ignored("prefetch-batch-max-size", .integer(0...128), 16),
        .ignored("locale-collate", .text(), ""),
        Directive("syslog-enabled", \.isSyslogOn, .boolean, .immutable)
            .meaning("Sends the log to syslog, too."),
        Directive("syslog-ident", \.syslogName, .text(whenEmpty: .value), .immutable)
            .meaning("The program name in syslog."),
        Directive("syslog-facility", \.syslogFacility, .choice, .immutable)
            .meaning("The facility in syslog."),
        Directive("log-format", \.logFormat, .choice)
            .meaning("The layout of a line in the log."),
        Directive("log-timestamp-format", \.logTimeFormat, .choice)
            .meaning("The layout of the time in the log."),
        Directive("hide-user-data-from-log", \.hidesUserDataFromLog, .boolean)
            .meaning("Keeps keys and arguments out of the log."),
        Directive("crash-log-enabled", \.reportsCrashes, .boolean)
            .meaning("Writes a report with a stack trace to the log when the server crashes."),
        .ignored("crash-memcheck-enabled", .boolean, true),
        Directive("jemalloc-bg-thread", \.purgesInBackground, .boolean)
            .meaning("Lets a thread of the allocator return free memory to the kernel."),
        Directive("oom-score-adj", \.oomScoreMode, .oomScoreMode)
            .meaning("Whether and how the server adjusts its score for the kernel's out-of-memory killer."),
        Directive("oom-score-adj-values", \.oomScores, .oomScores)
            .meaning("The scores of a primary, a replica and a child process; Apus has no child processes."),
        Directive("server_cpulist", \.serverProcessors, .text(), aliases: ["server-cpulist"], .immutable)
            .meaning("The CPUs that the workers run on, such as `0-7:2,9`."),
        Directive("bio_cpulist", \.diskProcessors, .text(), aliases: ["bio-cpulist"], .immutable)
            .meaning("The CPUs that the thread of the append-only file runs on."),
        Directive("aof_rewrite_cpulist", \.rewriteProcessors, .text(), aliases: ["aof-rewrite-cpulist"], .immutable)
            .meaning("The CPUs that a rewrite of the append-only file runs on."),
        Directive("bgsave_cpulist", \.saveProcessors, .text(), aliases: ["bgsave-cpulist"], .immutable)
            .meaning("The CPUs that a background save runs on."),
        .ignored("ignore-warnings", .text(whenEmpty: .value), ""),
        Directive("availability-zone", \.availabilityZone, .availabilityZone)
            .meaning("The zone of this node, which clients and other nodes can see."),
        .ignored("extended-redis-compatibility", .boolean, false),
    ]

    static let limits: [Directive] = [
        Directive("maxclients", \.maxClients, .integer(1...Int(UInt32.max)))
            .meaning("The greatest number of connected clients. Replicas and administrators get in beyond it."),
        Directive("maxclients-reserved", \.reservedClientCount, .integer(0...Int(UInt32.max)))
            .meaning(
                "The last places of `maxclients`, which only clients from `priority-subnets` get, if that is set."
            ),
        Directive("priority-subnets", \.prioritySubnets, .subnets)
            .meaning("The addresses and subnets, such as `10.0.0.0/8`, that may use `maxclients-reserved`."),
        Directive("proto-max-bulk-len", \.protoMaxBulkLength, .memory(1 << 20...Int.max, stored: Longest.size))
            .meaning("The greatest size of one argument, and of a string value."),
        Directive(
            "client-query-buffer-limit",
            \.clientQueryBufferLimit,
            .memory(1 << 20...Int.max, stored: Longest.size)
        )
        .meaning("The size of unprocessed requests at which a client is disconnected."),
        Directive("client-output-buffer-limit", \.clientOutputBufferLimits, .outputBufferLimits)
            .meaning(
                "For a class of clients: the unsent bytes that disconnect at once, and those that do after some seconds."
            ),
        Directive("maxmemory", \.maxMemory, .memory(stored: Longest.size))
            .meaning("The memory above which keys are evicted or writes are refused; 0 means no limit."),
        Directive("maxmemory-policy", \.maxMemoryPolicy, .choice)
            .meaning("Which keys are evicted at `maxmemory` or `database-maxmemory`; `noeviction` refuses writes."),
        Directive("noeviction-databases", \.protectedDatabases, .databases(in: 0..<1 << 31))
            .meaning("The databases whose keys are never evicted, under any policy."),
        Directive("database-maxmemory", \.databaseLimits, .databaseLimits)
            .meaning("The memory of each named database on each shard, above which it evicts keys or refuses writes."),
        Directive("cache-databases", \.cacheDatabases, .databases(in: 0..<DatabaseMask.sharedBit))
            .meaning(
                "The databases whose writes wait for no replica, and whose commands keep their order on each key."
            ),
        Directive("maxmemory-samples", \.maxMemorySamples, .integer(1...Int(Int32.max)))
            .meaning("The number of keys that are compared for each eviction; more is more exact and slower."),
        Directive("maxmemory-eviction-tenacity", \.maxMemoryEvictionTenacity, .integer(0...100))
            .meaning("How long eviction may delay clients; 100 means until enough memory is free."),
        Directive("maxmemory-scripts", \.maxMemoryScripts, .memoryOrPercent)
            .meaning(
                "The limit for the sources that EVAL keeps, as a size or a percentage of `maxmemory`; 0 means none. It spares the latest script, those of SCRIPT LOAD, and copies from other nodes."
            ),
        Directive("maxmemory-clients", \.maxMemoryClients, .memoryOrPercent)
            .meaning(
                "The memory of all clients, or a percentage of `maxmemory`, above which the largest are disconnected."
            ),
        Directive("query-memory-limit", \.queryMemoryLimit, .memory())
            .meaning(
                "The memory that the queries, cursors and JSON paths of a node may hold together. 0 means a quarter of "
                    + "`maxmemory` and at least 8 MB, or 2 GB without `maxmemory`."
            ),
        Directive("tracking-table-max-keys", \.trackingTableMaxKeys, .integer(0...Int.max))
            .meaning("The number of keys that are remembered for client-side caching; 0 means no limit."),
        Directive(
            "busy-reply-threshold",
            \.busyReplyThresholdMilliseconds,
            .time(in: .milliseconds, 0...Int.max),
            aliases: ["lua-time-limit"]
        )
        .meaning("The milliseconds after which a script can be killed, and waiting clients get the error BUSY."),
        // The maximum is 1 GiB, because LuaJIT's strings and tables must stay below 2 GB.
        Directive("script-memory-limit", \.scriptMemoryLimit, .memory(1 << 20...1 << 30))
            .meaning("The memory that each Lua environment may use."),
        Directive("concurrent-scripts", \.runsScriptsConcurrently, .boolean, .immutable)
            .meaning("Lets commands on other keys run beside a script that declares its keys."),
    ]

    static let keyspace: [Directive] = [
        Directive("databases", \.databases, .integer(1...Int(Int32.max)), .immutable)
            .meaning("The number of databases outside cluster mode. A value below 16 also limits the gateway."),
        Directive("active-expire-effort", \.activeExpireEffort, .integer(1...10))
            .meaning("How much CPU is spent on removing expired keys early."),
        Directive("disable-thp", \.avoidsHugePages, .boolean, .immutable)
            .meaning("Turns off transparent huge pages for this process."),
        Directive("activerehashing", \.isActiveRehashingOn, .boolean)
            .meaning("Resizes hash tables in the background, too, so that memory is freed sooner."),
        Directive("lfu-log-factor", \.lfuLogFactor, .integer(int32))
            .meaning("How slowly the access counter of a key grows under an LFU policy."),
        Directive("lfu-decay-time", \.lfuDecayMinutes, .time(in: .minutes))
            .meaning("The minutes after which the access counter of an unused key falls by one; 0 means never."),
        Directive("notify-keyspace-events", \.keyspaceEvents, .keyspaceEvents)
            .meaning("The classes of changes that are published as keyspace events, as letters such as `KEA`."),
        Directive(
            "hash-max-listpack-entries",
            \.hashMaxListpackEntries,
            .integer(0...Int.max),
            aliases: ["hash-max-ziplist-entries"]
        )
        .meaning("The number of fields up to which a hash is stored compactly."),
        Directive("hash-max-listpack-value", \.hashMaxListpackValue, .memory(), aliases: ["hash-max-ziplist-value"])
            .meaning("The size of a field or value up to which a hash is stored compactly."),
        Directive(
            "list-max-listpack-size",
            \.listMaxListpackSize,
            .integer(-1 - int32.upperBound...int32.upperBound),
            aliases: ["list-max-ziplist-size"]
        )
        .meaning("The elements in each node of a list, or -1 to -5 for nodes of 4 to 64 KiB."),
        Directive("list-compress-depth", \.listCompressDepth, .integer(int32))
            .meaning("The number of nodes at each end of a list that are not compressed; 0 compresses none."),
        Directive("set-max-intset-entries", \.setMaxIntsetEntries, .integer(0...Int.max))
            .meaning("The number of members up to which a set of integers is stored as a sorted array."),
        Directive("set-max-listpack-entries", \.setMaxListpackEntries, .integer(0...Int.max))
            .meaning("The number of members up to which a set is stored compactly."),
        Directive("set-max-listpack-value", \.setMaxListpackValue, .integer(0...Int.max))
            .meaning("The bytes of a member up to which a set is stored compactly."),
        Directive(
            "zset-max-listpack-entries",
            \.zsetMaxListpackEntries,
            .integer(0...Int.max),
            aliases: ["zset-max-ziplist-entries"]
        )
        .meaning("The number of members up to which a sorted set is stored compactly."),
        Directive("zset-max-listpack-value", \.zsetMaxListpackValue, .memory(), aliases: ["zset-max-ziplist-value"])
            .meaning("The size of a member up to which a sorted set is stored compactly."),
        Directive("stream-node-max-bytes", \.streamNodeMaxBytes, .memory())
            .meaning("The greatest size of a node of a stream; 0 means no limit."),
        Directive("stream-node-max-entries", \.streamNodeMaxEntries, .integer(0...Int.max))
            .meaning("The greatest number of entries in a node of a stream; 0 means no limit."),
        Directive("stream-idmp-duration", \.streamIdmpDurationSeconds, .time(in: .seconds, 1...86_400))
            .meaning("The seconds for which a stream remembers the ids of an idempotent producer."),
        Directive("stream-idmp-maxsize", \.streamIdmpMaxSize, .integer(1...10_000))
            .meaning("The number of ids that a stream remembers for each idempotent producer."),
        Directive("hll-sparse-max-bytes", \.hllSparseMaxBytes, .memory())
            .meaning("The size up to which a HyperLogLog keeps its sparse form."),
        Directive("hash-seed", \.hashSeed, .secret, [.immutable, .sensitive])
            .meaning(
                "A fixed seed for the hash tables, so that nodes scan keys in the same order; by default a random one."
            ),
        Directive("lazyfree-lazy-eviction", \.freesEvictedLazily, .boolean)
            .meaning("Frees large evicted values in the background."),
        Directive("lazyfree-lazy-expire", \.freesExpiredLazily, .boolean)
            .meaning("Frees large expired values in the background."),
        Directive("lazyfree-lazy-server-del", \.freesReplacedLazily, .boolean)
            .meaning("Frees large values that a command replaces in the background."),
        Directive("lazyfree-lazy-user-del", \.freesDeletedLazily, .boolean)
            .meaning("Lets DEL free large values in the background, as UNLINK does."),
        Directive("lazyfree-lazy-user-flush", \.freesFlushedLazily, .boolean)
            .meaning("Makes ASYNC the default of the commands that flush."),
        Directive("activedefrag", \.isActiveDefragmentationOn, .boolean)
            .meaning("Moves values in the background, so that fragmented memory can be returned."),
        Directive(
            "active-defrag-ignore-bytes",
            \.defragmentationIgnoreBytes,
            .memory(1...Int.max, stored: Longest.size)
        )
        .meaning("The wasted memory below which defragmentation does not start."),
        Directive("active-defrag-threshold-lower", \.defragmentationThresholdLower, .integer(0...1000))
            .meaning("The fragmentation in percent at which defragmentation starts."),
        Directive("active-defrag-threshold-upper", \.defragmentationThresholdUpper, .integer(0...1000))
            .meaning("The fragmentation in percent at which defragmentation reaches its greatest effort."),
        Directive("active-defrag-cycle-min", \.defragmentationCycleMin, .integer(1...99))
            .meaning("The least effort of defragmentation, in percent of a worker's time."),
        Directive("active-defrag-cycle-max", \.defragmentationCycleMax, .integer(1...99))
            .meaning("The greatest effort of defragmentation, in percent of a worker's time."),
        Directive("active-defrag-cycle-us", \.defragmentationCycleMicroseconds, .time(in: .microseconds, 0...100_000))
            .meaning("The microseconds for which one slice of defragmentation may delay clients."),
        .ignored("active-defrag-max-scan-fields", .integer(1...Int.max), 1000),
        Directive("import-mode", \.isImportModeOn, .boolean)
            .meaning("Stops expiry and eviction while a tool copies data into this primary."),
    ]

    static let observation: [Directive] = [
        Directive(
            "slowlog-log-slower-than",
            \.slowlogLogSlowerThanMicroseconds,
            .time(in: .microseconds, -1...Int.max, stored: Longest.microseconds),
            aliases: ["commandlog-execution-slower-than"]
        )
        .meaning("The microseconds from which a command enters the slow log; -1 turns the log off."),
        Directive(
            "slowlog-max-len",
            \.slowlogMaxLength,
            .integer(0...Int.max),
            aliases: ["commandlog-slow-execution-max-len"]
        )
        .meaning("The number of entries in the slow log."),
        Directive("slowlog-entry-max-argc", \.slowlogArgumentCount, .integer(2...Int(Int32.max)))
            .meaning("The number of arguments that an entry of the slow log or of COMMANDLOG keeps."),
        Directive("slowlog-entry-max-string-len", \.slowlogArgumentByteCount, .integer(1...Int.max))
            .meaning("The bytes of each argument that an entry of the slow log or of COMMANDLOG keeps."),
        Directive(
            "latency-monitor-threshold",
            \.latencyMonitorThresholdMilliseconds,
            .time(in: .milliseconds, 0...Int.max, stored: Longest.milliseconds)
        )
        .meaning("The milliseconds from which LATENCY records an event; 0 turns it off."),
        Directive("latency-tracking", \.isLatencyTrackingOn, .boolean)
            .meaning("Keeps a histogram of the durations of each command."),
        Directive("latency-tracking-info-percentiles", \.latencyPercentiles, .percentiles)
            .meaning("The percentiles that INFO latencystats shows."),
        Directive("commandlog-request-larger-than", \.largeRequestByteCount, .integer(-1...Int.max))
            .meaning("The bytes above which a request enters COMMANDLOG; -1 turns this off."),
        Directive("commandlog-large-request-max-len", \.largeRequestLogLength, .integer(0...Int.max))
            .meaning("The number of large requests that COMMANDLOG keeps."),
        Directive("commandlog-reply-larger-than", \.largeReplyByteCount, .integer(-1...Int.max))
            .meaning("The bytes above which a reply enters COMMANDLOG; -1 turns this off."),
        Directive("commandlog-large-reply-max-len", \.largeReplyLogLength, .integer(0...Int.max))
            .meaning("The number of large replies that COMMANDLOG keeps."),
        Directive("large-key-size", \.largeKeyByteCount, .memory(0...Int.max, stored: Longest.size))
            .meaning("The memory from which a key is a finding, and in MEMORY LARGEKEYS; 0 turns the search off."),
        Directive("hotkeys-top-k", \.hotKeyCount, .integer(0...1000))
            .meaning("The number of most used keys that HOTKEYS shows; 0 turns the sampling off."),
        Directive("hotkeys-sampling-percentage", \.hotKeySamplingPercent, .integer(1...100))
            .meaning("The percentage of accesses that are sampled for HOTKEYS."),
        Directive("hotkeys-window-seconds", \.hotKeyWindowSeconds, .time(in: .seconds, 1...300))
            .meaning("The seconds over which HOTKEYS counts."),
        Directive("watchdog-period", \.watchdogMilliseconds, .time(in: .milliseconds), .hidden)
            .meaning("The milliseconds after which a stalled worker logs its stack; 0 means never."),
    ]

    static let access: [Directive] = [
        Directive("requirepass", \.requirePass, .secret, .sensitive)
            .meaning("The password of the default user."),
        Directive("enable-debug-command", \.debugCommandPermission, .choice, .immutable)
            .meaning("The clients that may call DEBUG: none, all, or those on this machine."),
        Directive("enable-protected-configs", \.protectedConfigsPermission, .choice, .immutable)
            .meaning(
                "The clients that may change `dir` and `dbfilename` with CONFIG SET: none, all, or those on this machine."
            ),
        .ignored("enable-module-command", .word("no", "yes", "local"), "no", .immutable),
        Directive("aclfile", \.usersFile, .text(whenEmpty: .value), .immutable)
            .meaning("The file of users that the start and ACL LOAD read, and ACL SAVE writes."),
        Directive("acllog-max-len", \.denialLogLength, .integer(0...Int.max))
            .meaning("The number of entries in ACL LOG."),
        Directive("acl-pubsub-default", \.defaultChannels, .choice)
            .meaning("Whether a new user may use all channels or none."),
    ]
}
