// The general counters: traffic, expiry, eviction, refusals and the event loops.

internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusServer
internal import ApusSystem
internal import Synchronization

extension Metric {
    static let stats = MetricSection("Stats", needs: [.partitions, .statistics]) {
        counter("total_connections_received", "Accepted connections.") { $0.sum(\.counters.accepted) }
            .exported(as: "redis_connections_received_total")
        counter("total_commands_processed", "Commands that have run.") { $0.statistics.total }
            .exported(as: "redis_commands_processed_total")
        gauge("instantaneous_ops_per_sec", "Recent commands per second.") { Int($0.sum(\.commandRate.perSecond)) }
        counter("total_net_input_bytes", in: .bytes, "Received from clients.") { $0.sum(\.counters.receivedBytes) }
            .exported(as: "redis_net_input_bytes_total")
        counter("total_net_output_bytes", in: .bytes, "Sent to clients.") { $0.sum(\.counters.sentBytes) }
            .exported(as: "redis_net_output_bytes_total")
        counter("total_net_repl_input_bytes", in: .bytes, "Received from the primary.") {
            $0.node.replication.receivedBytes.load(ordering: .relaxed)
        }
        .exported(as: "redis_net_repl_input_bytes_total")
        counter("total_net_repl_output_bytes", in: .bytes, "Sent to replicas.") {
            $0.node.replication.sentBytes.load(ordering: .relaxed)
        }
        .exported(as: "redis_net_repl_output_bytes_total")
        gauge("instantaneous_input_kbps", "Recent KiB per second from clients.") {
            $0.sum(\.rates.received.perSecond) / 1024
        }
        gauge("instantaneous_output_kbps", "Recent KiB per second to clients.") {
            $0.sum(\.rates.sent.perSecond) / 1024
        }
        gauge("instantaneous_input_repl_kbps", "Recent KiB per second from the primary.") {
            $0.node.replication.rates.received.perSecond / 1024
        }
        gauge("instantaneous_output_repl_kbps", "Recent KiB per second to replicas.") {
            $0.node.replication.rates.sent.perSecond / 1024
        }
        counter("rejected_connections", "Refused connections.") { $0.sum(\.counters.refused) }
            .exported(as: "redis_rejected_connections_total")
        counter("sync_full", "Full synchronizations of replicas.") { $0.node.replication.synchronizations.full }
            .exported(as: "redis_replica_resyncs_full")
        counter("sync_partial_ok", "Accepted partial synchronizations.") {
            $0.node.replication.synchronizations.partial
        }
        .exported(as: "redis_replica_partial_resync_accepted")
        counter("sync_partial_err", "Refused partial synchronizations.") {
            $0.node.replication.synchronizations.refusedPartial
        }
        .exported(as: "redis_replica_partial_resync_denied")

        counter("expired_keys", "Keys that have expired.") { $0.partitions.expiredCount }
            .exported(as: "redis_expired_keys_total")
        counter("expired_fields", "Hash fields and set members that have expired.") { $0.partitions.expiredFieldCount }
            .exported(as: "redis_expired_subkeys_total")
        counter("expired_subkeys", "The same under the name that Redis uses; only with `compatible-version 8.8`.") {
            $0.followsRedis88 ? $0.partitions.expiredFieldCount : nil
        }
        counter("evicted_keys", "Keys that were evicted at a memory limit.") { $0.partitions.evictedCount }
            .exported(as: "redis_evicted_keys_total")
        gauge("blessed_keys", "Keys that BLESS protects from eviction.") { $0.partitions.blessedCount }
        counter("evicted_clients", "Clients that were closed for their memory.") { $0.sum(\.counters.evicted) }
            .exported(as: "redis_evicted_clients_total")
        counter("evicted_scripts", "Scripts that left the full cache.") { $0.scripts.evictionCount }
            .exported(as: "redis_evicted_scripts_total")
        counter("total_eviction_exceeded_time", in: .milliseconds, "All time above `maxmemory`.") {
            $0.core.memory.totalTimeExceeded(at: Clock.monotonicNanoseconds())
        }
        .exported(as: "redis_eviction_exceeded_time_seconds_total")
        gauge("current_eviction_exceeded_time", in: .milliseconds, "The present time above `maxmemory`.") {
            $0.core.memory.currentTimeExceeded(at: Clock.monotonicNanoseconds())
        }
        .exported(as: "redis_current_eviction_exceeded_time_seconds")
        counter("keyspace_hits", "Reads that found their key.") { $0.sum(\.hits) }
            .exported(as: "redis_keyspace_hits_total")
        counter("keyspace_misses", "Reads that did not find their key.") { $0.sum(\.misses) }
            .exported(as: "redis_keyspace_misses_total")

        gauge("pubsub_channels", "Channels with subscribers.") { $0.channels.channels }.exported()
        gauge("pubsub_patterns", "Patterns with subscribers.") { $0.channels.patterns }.exported()
        gauge("pubsubshard_channels", "Shard channels with subscribers.") { $0.channels.shardChannels }.exported()
        gauge("latest_fork_usec", in: .microseconds, "Always 0, because Apus does not fork.") { _ in 0 }
            .exported(as: "redis_latest_fork_seconds")
        counter("total_forks", "Always 0.") { _ in 0 }
        gauge("migrate_cached_sockets", "Open connections of MIGRATE.") { $0.node.migrationThread.connectionCount }
            .exported(as: "redis_migrate_cached_sockets_total")

        counter("active_defrag_hits", "Blocks that defragmentation moved.") { $0.partitions.defragmentation.hits }
            .exported(as: "redis_defrag_hits")
        counter("active_defrag_misses", "Blocks that defragmentation left.") { $0.partitions.defragmentation.misses }
            .exported(as: "redis_defrag_misses")
        counter("active_defrag_key_hits", "Keys with a moved block.") { $0.partitions.defragmentation.keyHits }
            .exported(as: "redis_defrag_key_hits")
        counter("active_defrag_key_misses", "Keys without a moved block.") { $0.partitions.defragmentation.keyMisses }
            .exported(as: "redis_defrag_key_misses")
        counter("total_active_defrag_time", in: .milliseconds, "The duration of all defragmentation passes.") {
            $0.greatest(\.totalDefragmentation) / 1_000_000
        }
        gauge("current_active_defrag_time", in: .milliseconds, "The duration of the running pass.") {
            $0.greatest(\.currentDefragmentation) / 1_000_000
        }
        lines("maintenance_slice_usec", "Percentiles of the microseconds for which maintenance locks a partition.") {
            $0.writePercentiles(
                of: LatencyDistribution(sumOf: $0.workers.compactMap(\.maintenanceSlices)),
                to: $1.line()
            )
        }

        gauge("tracking_total_keys", "Keys that clients cache.") { $0.core.trackingTotals.keyCount }.exported()
        gauge("tracking_total_items", "Pairs of a cached key and a client.") { $0.core.trackingTotals.itemCount }
            .exported()
        gauge("tracking_total_prefixes", "Prefixes that clients track.") { $0.core.broadcasts.prefixCount }.exported()
        counter("unexpected_error_replies", "Changes of the primary or of a file that have failed.") {
            $0.node.replication.failedChangeCount.load(ordering: .relaxed)
        }
        .exported()
        counter("total_error_replies", "Error replies.") { $0.statistics.errorTotal }.exported()
        counter("client_query_buffer_limit_disconnections", "Clients that were closed for their input.") {
            $0.sum(\.counters.queryLimitDisconnections)
        }
        .exported(as: "redis_client_query_buffer_limit_disconnections_total")
        counter("client_output_buffer_limit_disconnections", "Clients that were closed for their output.") {
            $0.sum(\.counters.outputLimitDisconnections)
        }
        .exported(as: "redis_client_output_buffer_limit_disconnections_total")
        counter("acl_access_denied_auth", "Failed authentications.") { $0.denialCount("auth") }
            .exported(as: "redis_acl_access_denied_auth_total")
        counter("acl_access_denied_cmd", "Refusals of a command.") { $0.denialCount("command") }
            .exported(as: "redis_acl_access_denied_cmd_total")
        counter("acl_access_denied_key", "Refusals of a key.") { $0.denialCount("key") }
            .exported(as: "redis_acl_access_denied_key_total")
        counter("acl_access_denied_channel", "Refusals of a channel.") { $0.denialCount("channel") }
            .exported(as: "redis_acl_access_denied_channel_total")
        counter("acl_access_denied_tls_cert", "Certificates that name no user.") { $0.denialCount("tls-cert") }
            .exported(as: "apus_acl_access_denied_tls_cert_total")
        counter("acl_access_denied_db", "Refusals of a database.") { $0.denialCount("database") }
            .exported(as: "apus_acl_access_denied_db_total")
        gauge("expired_stale_perc", in: .percent, "The estimated share of expired keys among those with an expiry.") {
            $0.partitions.expiredShare * 100
        }
        .exported(as: "redis_expired_stale_percentage")
        counter("expired_time_cap_reached_count", "Slices of expiry that left work.") {
            $0.sum(\.unfinishedExpiryCount)
        }
        .exported(as: "redis_expired_time_cap_reached_total")
        gauge("slave_expires_tracked_keys", "Keys that a writable replica expires itself.") { $0.sum(\.localKeyCount) }
            .exported()

        counter("total_reads_processed", "System calls that have received bytes.") { $0.sum(\.counters.readCount) }
            .exported()
        counter("total_writes_processed", "System calls that have sent bytes.") { $0.sum(\.counters.writeCount) }
            .exported()
        counter("eventloop_cycles", "Turns of all workers.") { $0.sum(\.counters.turnCount) }
            .exported(as: "redis_eventloop_cycles_total")
        counter("eventloop_duration_sum", in: .microseconds, "The time of all turns.") { $0.busyMicroseconds }
            .exported(as: "redis_eventloop_duration_sum_usec_total")
        counter("eventloop_duration_cmd_sum", in: .microseconds, "The time of all commands.") { $0.commandMicroseconds }
            .exported(as: "redis_eventloop_duration_cmd_sum_usec_total")
        gauge("instantaneous_eventloop_cycles_per_sec", "Recent turns per second.") { Int($0.turnsPerSecond) }
        gauge("instantaneous_eventloop_duration_usec", in: .microseconds, "The mean time of recent turns.") {
            $0.recentTurnMicroseconds
        }
        .exported()

        series("redis_slowlog_length", help: "Entries in the slow log.") {
            min($0.sum(\.slowLogCount), CommandLog.Kind.slow.length(in: $0.configuration))
        }
    }
}

extension NodeReading {
    fileprivate var turnsPerSecond: Double { sum(\.rates.turns.perSecond) }
    fileprivate var busyMicroseconds: Int { Int(core.ticks.microseconds(UInt64(clamping: sum(\.counters.busyTicks)))) }

    fileprivate var commandMicroseconds: Int {
        Int(core.ticks.microseconds(statistics.ticks))
    }

    fileprivate var recentTurnMicroseconds: Int {
        Int(sum(\.rates.busyTicks.perSecond) / core.ticks.perMicrosecond / max(1, turnsPerSecond))
    }

    fileprivate func denialCount(_ reason: String) -> Int { Int(denials[reason] ?? 0) }
}
