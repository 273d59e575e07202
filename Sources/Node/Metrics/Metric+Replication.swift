// The metrics about the node's primary and its replicas.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage
internal import ApusSystem

extension Metric {
    static let replication = MetricSection("Replication") {
        text("role", "`master` or `slave`. The fields up to `replica_diverged` exist only on a replica.") { $0.role }
        text("master_host", "The host of the primary.") { $0.link?.primary.host }
        text("master_port", "The port of the primary.") { $0.link?.primary.port }
        replicaGauge("master_link_status", "`up` (1) while the primary's changes arrive, or `down` (0).") {
            MetricValue.state($0.isUp ? "up" : "down", isGood: $0.isUp)
        }
        .exported(as: "redis_master_link_up")
        replicaGauge("master_last_io_seconds_ago", in: .seconds, "The time since the primary was heard, or -1.") {
            $0.silentSeconds
        }
        .exported()
        replicaGauge("master_sync_in_progress", "1 during a full synchronization.") { $0.transfer != nil }.exported()
        gauge("slave_read_repl_offset", in: .bytes, "The offset of the received changes.") { $0.link?.receivedOffset }
        replicaGauge("slave_repl_offset", in: .bytes, "The offset of the applied changes.") { $0.offset }.exported()
        gauge("master_sync_total_bytes", in: .bytes, "During a full synchronization, the snapshot's size, or 0.") {
            $0.link?.transfer.map { max(0, $0.total) }
        }
        gauge("master_sync_read_bytes", in: .bytes, "Its received part.") { $0.link?.transfer?.received }
        gauge("master_sync_left_bytes", in: .bytes, "Its missing part, or -1.") {
            $0.link?.transfer.map { $0.total < 0 ? -1 : $0.total - $0.received }
        }
        gauge("master_link_down_since_seconds", in: .seconds, "While the link is down, the time since its loss, or -1.")
        {
            $0.link?.downSeconds
        }
        gauge("slave_priority", "The priority for Sentinel.") { $0.replicaPriority }.exported()
        gauge("slave_read_only", "1 if writes are refused.") {
            $0.link == nil ? nil : $0.configuration.isReplicaReadOnly
        }
        gauge("replica_announced", "1 if Sentinel may name the replica.") {
            $0.link == nil ? nil : $0.configuration.isReplicaAnnounced
        }
        gauge("replica_diverged", "1 if the replica could not apply a change.") { $0.link?.hasDiverged }
            .exported(as: "apus_replica_diverged")

        gauge("connected_slaves", "Connected replicas.") { $0.replicas.count }.exported()
        gauge("min_slaves_good_slaves", "With `min-replicas-to-write`, the replicas that count.") {
            $0.goodReplicaCount
        }
        lines("slave", by: "number", "A replica's address, state, confirmed offset, and seconds since it confirmed.") {
            reading,
            lines in
            for (index, replica) in reading.replicas.enumerated() {
                lines.line(index).with("ip", replica.host).with("port", replica.port).with("state", replica.state)
                    .with("offset", replica.offset).with("lag", replica.lag(at: reading.now)).with("type", "replica")
            }
        }
        text("master_failover_state", "The step of FAILOVER.") {
            $0.node.replication.failover?.step.rawValue ?? "no-failover"
        }
        text("master_replid", "The id of the data's history.") { $0.history.id }
        text("master_replid2", "The id of the history before it.") {
            $0.history.previousID ?? "0000000000000000000000000000000000000000"
        }
        gauge("master_repl_offset", in: .bytes, "The offset of the last change.") { $0.endOffset }.exported()
        gauge("second_repl_offset", in: .bytes, "The offset after the end of the former history, or -1.") {
            $0.history.previousID == nil ? -1 : $0.history.previousEnd + 1
        }
        .exported()
        gauge("repl_backlog_active", "1 if a backlog is kept.") { $0.backlog.isKept }
            .exported(as: "redis_repl_backlog_is_active")
        gauge("repl_backlog_size", in: .bytes, "The capacity of the backlog.") { $0.backlog.byteCount }
            .exported(as: "redis_replication_backlog_bytes")
        gauge("repl_backlog_first_byte_offset", in: .bytes, "The offset at which the backlog begins.") {
            $0.backlog.isKept ? $0.backlog.start + 1 : 0
        }
        .exported()
        gauge("repl_backlog_histlen", in: .bytes, "The changes in the backlog.") { $0.backlogByteCount }
            .exported(as: "redis_repl_backlog_history_bytes")
        text("data_shard", "The id of the shard whose data the node holds. It is empty if they belong to no shard.") {
            $0.dataPosition.shard?.description ?? ""
        }
        text("data_timeline", "The timeline of the archive on which the data end. It is empty if none is known.") {
            $0.dataPosition.timeline == 0 ? "" : $0.dataPosition.timeline.hexText
        }
        gauge("data_offset", in: .bytes, "The offset at which the data end, or 0 if the node keeps no log.") {
            $0.dataPosition.offset
        }

        family("redis_slave_info", by: ["master_host", "master_port", "read_only"], help: "1 on a replica.") {
            reading in
            guard let primary = reading.link?.primary else { return [] }
            let readOnly = reading.configuration.isReplicaReadOnly ? "1" : "0"
            return [MetricSample(primary.host, "\(primary.port)", readOnly, value: 1)]
        }
        perReplica("redis_connected_slave_offset_bytes", in: .bytes, "The offset that a replica has confirmed.") {
            replica,
            _ in replica.offset
        }
        perReplica("redis_connected_slave_lag_seconds", in: .seconds, "The time since a replica's last confirmation.") {
            $0.lag(at: $1.now)
        }
        perReplica("apus_replica_lag_bytes", in: .bytes, "The changes that a replica has not confirmed.") {
            max(0, $1.endOffset - $0.offset)
        }
        series("apus_replica_write_quorum", help: "The directive `replica-write-quorum`, or less after a recovery.") {
            $0.configuration.replicaWriteQuorum
        }
    }

    private static func perReplica(
        _ name: String,
        in unit: Unit,
        _ help: String,
        read: @escaping @Sendable (ReplicaReport, NodeReading) -> Int64
    ) -> Metric {
        family(name, in: unit, by: ["slave_ip", "slave_port", "slave_state"], help: help) { reading in
            // Replicas choose the address that they announce, but a series must not appear twice.
            var seen: Set<[String]> = []
            return reading.replicas.map { MetricSample($0.host, "\($0.port)", $0.state, value: read($0, reading)) }
                .filter { seen.insert($0.labels).inserted }
        }
    }
}

extension NodeReading {
    var role: String { link == nil ? "master" : "slave" }

    /// Sentinel never promotes a replica with the priority 0.
    fileprivate var replicaPriority: Int? { link.map { $0.hasDiverged ? 0 : configuration.replicaPriority } }

    fileprivate var backlogByteCount: Int64 {
        backlog.isKept ? max(0, endOffset - backlog.start) : 0
    }

    fileprivate var goodReplicaCount: Int? {
        guard configuration.minReplicasToWrite > 0 else { return nil }
        return node.replication.countGood(within: configuration.minReplicasMaxLagSeconds, now: now)
    }
}
