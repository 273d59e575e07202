// INFO, which describes the node mostly with the sections and field names of Redis and Valkey.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import CApusSystem
internal import Glibc
internal import Synchronization

enum InfoCommand {
    static let all = [info]

    static let info = Command(
        "info",
        "Returns information and statistics about the server.",
        arity: .atLeast(1),
        flags: [.loading, .stale],
        group: .server,
        since: "1.0.0",
        history: ["7.0.0": "Takes several sections."],
        categories: ["dangerous"],
        tips: ["nondeterministic_output", "request_policy:all_shards", "response_policy:special"],
        scope: .everything,
        syntax: "[<section>...]"
    ) { call throws(CommandError) in
        let names = call.arguments.from(1).arrays.map { $0.text.lowercased() }
        let data = InfoReport.Data(
            call,
            withMemory: names.isEmpty || !Set(names).isDisjoint(with: ["all", "everything", "default", "memory"])
        )
        let wantsHistograms = !Set(names).isDisjoint(with: ["all", "everything", "latencystats"])
        let (node, configuration) = (call.node, call.configuration)
        call.askWorkers {
            WorkerReport($0, withHistograms: wantsHistograms)
        } _: { workers, reply in
            let report = InfoReport(node: node, configuration: configuration, data: data, workers: workers)
            reply.verbatim(report.text(of: names))
        }
    }
}

/// Builds the text of INFO from the statistics of the node, its partitions and its workers.
struct InfoReport {
    /// The statistics of all partitions, read while all of them are locked.
    struct Data {
        struct Database {
            var keys = 0
            var volatile = 0
            var volatileHashes = 0
            var averageTTLs: [Int64] = []

            mutating func add(_ index: Int, of keyspace: Keyspace) {
                keys += keyspace.count(in: index)
                volatile += keyspace.volatileCount(in: index)
                volatileHashes += keyspace.volatileHashCount(in: index)
                if keyspace.volatileCount(in: index) > 0 { averageTTLs.append(keyspace.averageTTL(in: index)) }
            }
        }

        /// Nil if the client has not asked for it. The allocator needs some time for its figures.
        let memory: MemoryReport?
        var databases: [Int: Database] = [:]
        var expiredShare = 0.0
        var (expired, expiredFields, evicted, garbage, lazilyFreed) = (0, 0, 0, 0, 0)
        var defragmentation = DefragmentationTally()
        let observers: ObserverCounts

        init(_ call: Call, withMemory: Bool) {
            memory = withMemory ? MemoryReport(call) : nil
            observers = call.executor.observerCounts
            for keyspace in call.keyspaces {
                for index in keyspace.usedDatabases { databases[index, default: Database()].add(index, of: keyspace) }
                expiredShare += keyspace.expiredShare / Double(call.node.core.partitions.count)
                expired += keyspace.expiredCount
                expiredFields += keyspace.expiredFieldCount
                evicted += keyspace.evictedCount
                garbage += keyspace.garbageCount
                lazilyFreed += keyspace.lazilyFreedCount
                defragmentation = defragmentation + keyspace.defragmentationTally
            }
        }
    }

    let node: Node
    let configuration: Configuration
    let data: Data
    let workers: [WorkerReport]
    private let statistics: CommandStatistics.Snapshot
    private let now: Int64

    init(node: Node, configuration: Configuration, data: Data, workers: [WorkerReport]) {
        (self.node, self.configuration, self.data, self.workers) = (node, configuration, data, workers)
        statistics = CommandStatistics.Snapshot(sumOf: workers.map(\.statistics))
        now = Clock.steadyMilliseconds()
    }

    private func sum(_ value: (WorkerReport) -> Int) -> Int { workers.reduce(0) { $0 + value($1) } }
    private func sum(_ value: (WorkerReport) -> Int64) -> Int64 { workers.reduce(0) { $0 + value($1) } }

    private typealias Fields = [(name: String, value: String)]

    private struct Section: Sendable {
        let name: String
        let isDefault: Bool
        let fields: @Sendable (InfoReport) -> Fields
    }

    private static let sections: [Section] = [
        Section(name: "Server", isDefault: true) { $0.server() },
        Section(name: "TLS", isDefault: false) { $0.node.encryption.certificateFields($0.configuration.tls) },
        Section(name: "Clients", isDefault: true) { $0.clients() },
        Section(name: "Memory", isDefault: true) { $0.memory() },
        Section(name: "Persistence", isDefault: true) { $0.persistence() },
        Section(name: "Stats", isDefault: true) { $0.stats() },
        Section(name: "Replication", isDefault: true) { $0.replication() },
        Section(name: "CPU", isDefault: true) { $0.cpu() },
        Section(name: "Modules", isDefault: true) { _ in [] },
        Section(name: "Commandstats", isDefault: false) { $0.commands() },
        Section(name: "Errorstats", isDefault: true) { $0.errors() },
        Section(name: "Latencystats", isDefault: false) { $0.latencies() },
        Section(name: "Cluster", isDefault: true) { [("cluster_enabled", $0.node.core.isClusterEnabled ? "1" : "0")] },
        Section(name: "Hotkeys", isDefault: false) {
            $0.node.core.hotKeys.report(at: Clock.steadyMilliseconds()).fields
        },
        Section(name: "Keyspace", isDefault: true) { $0.keyspace() },
    ]

    /// Returns the sections that these lowercase names select. `all`, `everything` and `default` select several, and no
    /// name means `default`.
    func text(of names: [String]) -> String {
        let wantsAll = !names.isEmpty && !Set(names).isDisjoint(with: ["all", "everything"])
        let wantsDefault = names.isEmpty || names.contains("default")
        let chosen = Self.sections.filter { section in
            wantsAll || (wantsDefault && section.isDefault) || names.contains(section.name.lowercased())
        }
        return chosen.map { section in
            "# \(section.name)\r\n" + section.fields(self).map { "\($0.name):\($0.value.inOneLine)\r\n" }.joined()
        }.joined(separator: "\r\n")
    }

    // MARK: Sections

    private func server() -> Fields {
        var system = utsname()
        unsafe uname(&system)
        let uptime = (now - node.startedAt) / 1000
        return [
            ("redis_version", configuration.compatibleVersion.text), ("redis_git_sha1", "00000000"),
            ("redis_git_dirty", "0"),
            ("redis_build_id", "0"), ("apus_version", Product.version),
            ("redis_mode", node.core.isClusterEnabled ? "cluster" : "standalone"),
            ("os", "\(text(of: &system.sysname)) \(text(of: &system.release)) \(text(of: &system.machine))"),
            ("arch_bits", "64"),
            ("monotonic_clock", "processor counter, \(Int(node.core.ticks.perMicrosecond)) per us"),
            ("multiplexing_api", "epoll"), ("process_id", "\(getpid())"),
            ("process_supervised", node.host.supervision.rawValue),
            ("run_id", node.runID), ("tcp_port", "\(configuration.shownPort)"),
            ("server_time_usec", "\(Clock.unixMicroseconds())"), ("uptime_in_seconds", "\(uptime)"),
            ("uptime_in_days", "\(uptime / 86_400)"), ("hz", "\(configuration.hz)"),
            ("configured_hz", "\(configuration.hz)"), ("lru_clock", "\((Clock.unixMilliseconds() / 1000) & 0xFF_FFFF)"),
            ("executable", Files.executable()),
            ("config_file", node.configurationPath ?? ""), ("io_threads_active", "\(node.workers.count > 1 ? 1 : 0)"),
            ("shards", "\(node.workers.count)"), ("availability_zone", configuration.availabilityZone),
        ] + shutdownFields + listenerFields
    }

    private var listenerFields: Fields {
        let addresses = configuration.binds.map { ",bind=\($0)" }.joined()
        let listeners = [
            configuration.port > 0 ? "name=tcp\(addresses),port=\(configuration.port)" : nil,
            configuration.unixSocket.isEmpty ? nil : "name=unix,bind=\(configuration.unixSocket)",
            configuration.tls.port > 0 ? "name=tls\(addresses),port=\(configuration.tls.port)" : nil,
        ]
        return listeners.enumerated().compactMap { index, text in text.map { ("listener\(index)", $0) } }
    }

    private var shutdownFields: Fields {
        node.shutdown.withLock { $0.map { [("shutdown_in_milliseconds", "\($0.deadline - now)")] } ?? [] }
    }

    private func text<Value>(of field: inout Value) -> String {
        unsafe withUnsafeBytes(of: &field) { bytes in
            unsafe String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
        }
    }

    private func clients() -> Fields {
        [
            ("connected_clients", "\(sum(\.clients.ordinary))"),
            ("cluster_connections", "\(node.cluster?.linkCount ?? 0)"),
            ("maxclients", "\(configuration.maxClients)"),
            ("client_recent_max_input_buffer", "\(workers.map(\.largestInput).max() ?? 0)"),
            ("client_recent_max_output_buffer", "\(workers.map(\.largestOutput).max() ?? 0)"),
            ("blocked_clients", "\(sum(\.clients.blocked))"), ("tracking_clients", "\(sum(\.trackerCount))"),
            ("pubsub_clients", "\(sum(\.clients.subscribers))"),
            ("clients_in_timeout_table", "\(sum(\.deadlineCount))"), ("watching_clients", "\(sum(\.clients.watchers))"),
            ("total_watched_keys", "\(data.observers.watchedKeys)"),
            ("total_blocking_keys", "\(data.observers.awaitedKeys)"),
            ("total_blocking_keys_on_nokey", "\(data.observers.keysAwaitedForDeletion)"),
        ]
    }

    private func memory() -> Fields {
        guard let memory = data.memory else { return [] }
        let limit = configuration.maxMemory
        return [
            ("used_memory", "\(memory.used)"), ("used_memory_human", human(memory.used)),
            ("used_memory_rss", "\(memory.resident)"), ("used_memory_rss_human", human(memory.resident)),
            ("used_memory_peak", "\(memory.peak)"), ("used_memory_peak_human", human(memory.peak)),
            ("used_memory_peak_perc", percent(memory.used, of: memory.peak)),
            ("used_memory_overhead", "\(memory.overhead)"), ("used_memory_startup", "\(memory.startup)"),
            ("used_memory_dataset", "\(memory.dataset)"),
            ("used_memory_dataset_perc", percent(memory.dataset, of: max(1, memory.used - memory.startup))),
            ("allocator_allocated", "\(memory.allocated)"), ("allocator_active", "\(memory.active)"),
            ("allocator_resident", "\(memory.allocatorResident)"),
            ("total_system_memory", "\(memory.system)"), ("total_system_memory_human", human(memory.system)),
            ("maxmemory", "\(limit)"), ("maxmemory_human", human(limit)),
            ("maxmemory_policy", configuration.maxMemoryPolicy.rawValue),
            ("allocator_frag_ratio", ratio(memory.active, memory.allocated)),
            ("allocator_frag_bytes", "\(memory.active - memory.allocated)"),
            ("allocator_rss_ratio", ratio(memory.allocatorResident, memory.active)),
            ("allocator_rss_bytes", "\(memory.allocatorResident - memory.active)"),
            ("rss_overhead_ratio", ratio(memory.resident, memory.allocatorResident)),
            ("rss_overhead_bytes", "\(memory.resident - memory.allocatorResident)"),
            ("mem_fragmentation_ratio", ratio(memory.resident, memory.used)),
            ("mem_fragmentation_bytes", "\(memory.resident - memory.used)"),
            ("mem_not_counted_for_evict", "\(memory.notCountedForEviction)"),
            ("mem_replication_backlog", "\(memory.backlog)"),
            ("mem_total_replication_buffers", "\(memory.backlog + memory.slowReplicas)"),
            ("mem_clients_slaves", "\(memory.slowReplicas)"), ("mem_clients_normal", "\(memory.clients)"),
            ("mem_cluster_links", "\(memory.busLinks)"), ("mem_aof_buffer", "\(memory.unwrittenChanges)"),
            ("mem_allocator", "jemalloc-5.3.0"),
            ("active_defrag_running", "\(workers.map(\.defragmentationEffort).max() ?? 0)"),
            ("lazyfree_pending_objects", "\(data.garbage)"),
            ("lazyfreed_objects", "\(data.lazilyFreed)"),
        ] + scriptMemory()
    }

    private func scriptMemory() -> Fields {
        let (totals, scripts, functions) = (
            node.core.scripts.totals, sum(\.luaBytes.scripts), sum(\.luaBytes.functions)
        )
        let (lua, sources) = (scripts + functions, totals.scriptByteCount + totals.libraryByteCount)
        return [
            ("used_memory_lua", "\(scripts)"), ("used_memory_vm_eval", "\(scripts)"),
            ("used_memory_lua_human", human(scripts)), ("used_memory_scripts_eval", "\(totals.scriptByteCount)"),
            ("number_of_cached_scripts", "\(totals.scriptCount)"), ("number_of_functions", "\(totals.functionCount)"),
            ("number_of_libraries", "\(totals.libraryCount)"), ("used_memory_vm_functions", "\(functions)"),
            ("used_memory_vm_total", "\(lua)"), ("used_memory_vm_total_human", human(lua)),
            ("used_memory_functions", "\(totals.libraryByteCount)"), ("used_memory_scripts", "\(sources)"),
            ("used_memory_scripts_human", human(sources)),
        ]
    }

    private func persistence() -> Fields {
        let (status, now) = (node.storage.saver.status, Clock.steadyMilliseconds())
        let (loading, isLoading, isStaging) = (
            node.storage.loading.withLock { $0 }, node.storage.isLoading, node.storage.isStaging
        )
        let log = node.storage.appendOnlyFile.status.withLock { $0 }
        let isSaving = status.startTime != nil || node.replication.isSendingSnapshot
        // An append-only file that was just switched on is rewritten at the next tick, or after the running save.
        let startsSoon = log.needsFirstBase && now >= log.nextAutomaticRewrite
        var fields: Fields = [
            ("loading", isLoading ? "1" : "0"), ("async_loading", isStaging ? "1" : "0"),
            ("rdb_changes_since_last_save", "\(node.core.changeCount - status.savedChangeCount)"),
            ("rdb_bgsave_in_progress", isSaving ? "1" : "0"),
            ("rdb_last_save_time", "\(status.lastSaveDate)"),
            ("rdb_last_bgsave_status", status.hasFailed ? "err" : "ok"),
            ("rdb_last_bgsave_time_sec", "\(status.lastDuration.map { $0 / 1000 } ?? -1)"),
            ("rdb_current_bgsave_time_sec", "\(status.startTime.map { (now - $0) / 1000 } ?? -1)"),
            ("rdb_saves", "\(status.saveCount)"),
            ("rdb_last_load_keys_expired", "\(loading.keys.expiredCount)"),
            ("rdb_last_load_keys_loaded", "\(loading.keys.keyCount)"),
            ("aof_enabled", log.isOn ? "1" : "0"),
            ("aof_rewrite_in_progress", log.rewriteStart != nil || startsSoon && !isSaving ? "1" : "0"),
            ("aof_rewrite_scheduled", log.isRewriteScheduled || startsSoon && isSaving ? "1" : "0"),
            ("aof_last_rewrite_time_sec", "\(log.lastRewriteDuration.map { $0 / 1000 } ?? -1)"),
            ("aof_current_rewrite_time_sec", "\(log.rewriteStart.map { (now - $0) / 1000 } ?? -1)"),
            ("aof_last_bgrewrite_status", log.hasRewriteFailed ? "err" : "ok"),
            ("aof_rewrites", "\(log.rewriteCount)"), ("aof_last_write_status", log.writeError == nil ? "ok" : "err"),
            ("aof_rewrites_consecutive_failures", "\(log.failureCount)"),
        ]
        fields += snapshots()
        if isLoading || isStaging {
            fields += [
                ("loading_start_time", "\(Clock.unixMilliseconds(ofSteady: loading.startTime) / 1000)"),
                ("loading_total_bytes", "\(loading.totalBytes)"), ("loading_rdb_used_mem", "\(loading.usedMemory)"),
                ("loading_loaded_bytes", "\(loading.loadedBytes)"),
                ("loading_loaded_perc", decimal(loading.percent)),
                ("loading_eta_seconds", "\(loading.secondsLeft(at: now))"),
            ]
        }
        guard log.isOn else { return fields }
        return fields + [
            ("aof_current_size", "\(log.size)"), ("aof_base_size", "\(log.baseSize)"),
            ("aof_pending_rewrite", log.isRewriteScheduled ? "1" : "0"),
            ("aof_buffer_length", "\(node.storage.appendOnlyFile.bufferedByteCount)"),
            ("aof_pending_bio_fsync", log.isSyncing ? "1" : "0"),
            ("aof_delayed_fsync", "\(log.slowSyncCount)"),
        ]
    }

    private func snapshots() -> Fields {
        let (progress, waiting) = (node.storage.saveProgress.withLock { $0 }, node.core.snapshotByteCount)
        return [
            ("snapshot_waiting_bytes", "\(waiting)"),
            ("snapshots_given_up", "\(node.storage.givenUpSnapshots.load(ordering: .relaxed))"),
            ("current_cow_peak", "\(max(waiting, progress.peakByteCount))"), ("current_cow_size", "\(waiting)"),
            ("current_cow_size_age", "0"), ("current_fork_perc", decimal(progress.percent)),
            ("current_save_keys_processed", "\(progress.writtenKeyCount)"),
            ("current_save_keys_total", "\(progress.keyCount)"), ("rdb_last_cow_size", "\(progress.lastDumpByteCount)"),
            ("aof_last_cow_size", "\(progress.lastBaseByteCount)"), ("module_fork_in_progress", "0"),
            ("module_fork_last_cow_size", "0"),
        ]
    }

    private func stats() -> Fields {
        func rate(_ rate: (Rates) -> Rate) -> Double { workers.reduce(0) { $0 + rate($1.rates).perSecond } }
        let synchronizations = node.replication.synchronizations
        let channels = node.core.channels.counts
        let (moved, clock) = (data.defragmentation, Clock.monotonicNanoseconds())
        return [
            ("total_connections_received", "\(sum(\.counters.accepted))"),
            ("total_commands_processed", "\(statistics.total)"),
            ("instantaneous_ops_per_sec", "\(Int(rate(\.commands)))"),
            ("total_net_input_bytes", "\(sum(\.counters.receivedBytes))"),
            ("total_net_output_bytes", "\(sum(\.counters.sentBytes))"),
            ("total_net_repl_input_bytes", "\(node.replication.receivedBytes.load(ordering: .relaxed))"),
            ("total_net_repl_output_bytes", "\(node.replication.sentBytes.load(ordering: .relaxed))"),
            ("instantaneous_input_kbps", decimal(rate(\.received) / 1024)),
            ("instantaneous_output_kbps", decimal(rate(\.sent) / 1024)),
            ("instantaneous_input_repl_kbps", decimal(node.replication.rates.received.perSecond / 1024)),
            ("instantaneous_output_repl_kbps", decimal(node.replication.rates.sent.perSecond / 1024)),
            ("rejected_connections", "\(sum(\.counters.refused))"), ("sync_full", "\(synchronizations.full)"),
            ("sync_partial_ok", "\(synchronizations.partial)"),
            ("sync_partial_err", "\(synchronizations.refusedPartial)"), ("expired_keys", "\(data.expired)"),
            ("expired_fields", "\(data.expiredFields)"),
            ("evicted_keys", "\(data.evicted)"),
            ("evicted_clients", "\(sum(\.counters.evicted))"),
            ("evicted_scripts", "\(node.core.scripts.totals.evictionCount)"),
            ("total_eviction_exceeded_time", "\(node.core.memory.totalTimeExceeded(at: clock))"),
            ("current_eviction_exceeded_time", "\(node.core.memory.currentTimeExceeded(at: clock))"),
            ("keyspace_hits", "\(sum(\.hits))"),
            ("keyspace_misses", "\(sum(\.misses))"),
            ("pubsub_channels", "\(channels.channels)"), ("pubsub_patterns", "\(channels.patterns)"),
            ("pubsubshard_channels", "\(channels.shardChannels)"),
            ("latest_fork_usec", "0"), ("total_forks", "0"),
            ("migrate_cached_sockets", "\(node.migrationThread.connectionCount)"),
            ("active_defrag_hits", "\(moved.hits)"),
            ("active_defrag_misses", "\(moved.misses)"), ("active_defrag_key_hits", "\(moved.keyHits)"),
            ("active_defrag_key_misses", "\(moved.keyMisses)"),
            ("total_active_defrag_time", "\((workers.map(\.totalDefragmentation).max() ?? 0) / 1_000_000)"),
            ("current_active_defrag_time", "\((workers.map(\.currentDefragmentation).max() ?? 0) / 1_000_000)"),
            ("maintenance_slice_usec", percentiles(of: LatencyHistogram(sumOf: workers.map(\.maintenanceSlices)))),
            ("tracking_total_keys", "\(node.core.trackingTotals.keyCount)"),
            ("tracking_total_items", "\(node.core.trackingTotals.itemCount)"),
            ("tracking_total_prefixes", "\(node.core.broadcasts.prefixCount)"),
            ("unexpected_error_replies", "\(node.replication.failedChangeCount.load(ordering: .relaxed))"),
            ("total_error_replies", "\(statistics.errorTotal)"),
            ("client_query_buffer_limit_disconnections", "\(sum(\.counters.queryLimitDisconnections))"),
            ("client_output_buffer_limit_disconnections", "\(sum(\.counters.outputLimitDisconnections))"),
            ("acl_access_denied_auth", denials("auth")), ("acl_access_denied_cmd", denials("command")),
            ("acl_access_denied_key", denials("key")), ("acl_access_denied_channel", denials("channel")),
            ("acl_access_denied_tls_cert", denials("tls-cert")), ("acl_access_denied_db", denials("database")),
            ("expired_stale_perc", decimal(data.expiredShare * 100)),
            ("expired_time_cap_reached_count", "\(sum(\.unfinishedExpiryCount))"),
            ("slave_expires_tracked_keys", "\(sum(\.localKeyCount))"),
        ] + eventLoops()
    }

    /// The sums over all workers.
    private func eventLoops() -> Fields {
        let ticks = node.core.ticks
        let busyTime = workers.reduce(0) { $0 + ticks.microseconds(UInt64(clamping: $1.counters.busyTicks)) }
        let commandTime = statistics.counts.reduce(0) { $0 + ticks.microseconds($1.ticks) }
        let turnRate = workers.reduce(0) { $0 + $1.rates.turns.perSecond }
        let busyShare = workers.reduce(0) { $0 + $1.rates.busyTicks.perSecond / ticks.perMicrosecond }
        return [
            ("total_reads_processed", "\(sum(\.counters.readCount))"),
            ("total_writes_processed", "\(sum(\.counters.writeCount))"),
            ("eventloop_cycles", "\(sum(\.counters.turnCount))"), ("eventloop_duration_sum", "\(Int(busyTime))"),
            ("eventloop_duration_cmd_sum", "\(Int(commandTime))"),
            ("instantaneous_eventloop_cycles_per_sec", "\(Int(turnRate))"),
            ("instantaneous_eventloop_duration_usec", "\(Int(busyShare / max(1, turnRate)))"),
        ]
    }

    private func denials(_ reason: String) -> String { "\(node.core.denials.withLock { $0.counts[reason] ?? 0 })" }

    private func replication() -> Fields { ReplicationReport(node.replication, now: now).fields }

    private func cpu() -> Fields {
        let times = [
            ("", ProcessorTime(of: .process)), ("_children", ProcessorTime(of: .children)),
            ("_main_thread", workers[0].processorTime),
        ]
        return times.flatMap { suffix, time in
            [
                ("used_cpu_sys" + suffix, decimal(time.systemSeconds, 6)),
                ("used_cpu_user" + suffix, decimal(time.userSeconds, 6)),
            ]
        }
    }

    private func commands() -> Fields {
        node.core.table.all.compactMap { command in
            let counts = statistics.counts[command.index]
            guard counts.calls > 0 || counts.refused > 0 || counts.failed > 0 else { return nil }
            let time = node.core.ticks.microseconds(counts.ticks)
            let mean = counts.calls > 0 ? time / Double(counts.calls) : 0
            return (
                "cmdstat_\(command.name)",
                "calls=\(counts.calls),usec=\(Int64(time)),usec_per_call=\(decimal(mean)),"
                    + "rejected_calls=\(counts.refused),failed_calls=\(counts.failed)"
            )
        }
    }

    private func errors() -> Fields {
        // A script chooses the name of its error.
        func harmless(_ name: String) -> String {
            name.utf8.map { $0 < 32 || "#:".utf8.contains($0) ? UInt8(ascii: "_") : $0 }.text
        }
        return Dictionary(statistics.errors.map { (harmless($0.key), $0.value) }, uniquingKeysWith: +)
            .sorted { $0.key < $1.key }.map { ("errorstat_\($0.key)", "count=\($0.value)") }
    }

    private func latencies() -> Fields {
        node.core.table.all.compactMap { command in
            let histograms = workers.map { $0.histograms.isEmpty ? nil : $0.histograms[command.index] }
            guard let histogram = LatencyHistogram(sumOf: histograms) else { return nil }
            return ("latency_percentiles_usec_\(command.name)", percentiles(of: histogram))
        }
    }

    /// Returns the `latency-tracking-info-percentiles` in microseconds.
    private func percentiles(of histogram: LatencyHistogram?) -> String {
        configuration.latencyPercentiles.map { percent in
            let time = (histogram?.percentile(percent) ?? 0) / node.core.ticks.perMicrosecond
            return "p\(trimmed(percent))=\(decimal(time, 3))"
        }.joined(separator: ",")
    }

    private func keyspace() -> Fields {
        data.databases.filter { $0.value.keys > 0 }.sorted { $0.key < $1.key }.map { index, database in
            let ages = database.averageTTLs.filter { $0 > 0 }
            let mean = ages.isEmpty ? 0 : ages.reduce(0) { $0 + $1 / Int64(ages.count) }
            return (
                "db\(index)",
                "keys=\(database.keys),expires=\(database.volatile),avg_ttl=\(mean),"
                    + "keys_with_volatile_items=\(database.volatileHashes)"
            )
        }
    }

    // MARK: Numbers

    private func percent(_ part: Int, of whole: Int) -> String {
        decimal(Double(part) * 100 / Double(max(1, whole))) + "%"
    }
    private func ratio(_ part: Int, _ whole: Int) -> String { decimal(Double(part) / Double(max(1, whole))) }
    private func trimmed(_ number: Double) -> String {
        number == number.rounded() ? "\(Int(number))" : "\(number)"
    }
}

/// Returns `number` with `places` decimal places, or "0" if it is not finite or its magnitude is 10^12 or more.
func decimal(_ number: Double, _ places: Int = 2) -> String {
    var scale = 1
    for _ in 0..<places { scale *= 10 }
    guard number.isFinite, abs(number) < 1e12 else { return "0" }
    let scaled = Int((abs(number) * Double(scale)).rounded())
    return "\(number < 0 ? "-" : "")\(scaled / scale).\(padded(scaled % scale, places))"
}

/// Returns a number of bytes in a readable form, such as `1.50M`.
func human(_ byteCount: Int) -> String {
    let units = ["K", "M", "G", "T", "P"]
    guard byteCount >= 1024 else { return "\(byteCount)B" }
    var (number, unit) = (Double(byteCount) / 1024, 0)
    while number >= 1024, unit < units.count - 1 {
        number /= 1024
        unit += 1
    }
    return decimal(number) + units[unit]
}
