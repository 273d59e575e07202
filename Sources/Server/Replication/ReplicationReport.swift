// The section about replication in INFO.

internal import ApusConfiguration
internal import ApusEngine
internal import Synchronization

struct ReplicationReport {
    typealias Fields = [(name: String, value: String)]

    private let replication: Replication
    private let now: Int64
    private let configuration: Configuration

    init(_ replication: Replication, now: Int64) {
        (self.replication, self.now, configuration) = (replication, now, replication.storage.configuration.current)
    }

    var fields: Fields {
        let log = replication.storage.changeLog
        let (history, backlog, replicas) = (log.history, log.backlog, replication.replicas)
        let primary = replication.primary
        var fields: Fields = [("role", primary == nil ? "master" : "slave")]
        if let primary { fields += self.fields(of: primary, replication.status) }
        fields.append(("connected_slaves", "\(replicas.count)"))
        if configuration.minReplicasToWrite > 0 {
            let count = replication.countGood(within: configuration.minReplicasMaxLagSeconds, now: now)
            fields.append(("min_slaves_good_slaves", "\(count)"))
        }
        for (index, replica) in replicas.enumerated() {
            let text =
                "ip=\(replica.host),port=\(replica.port),state=\(replica.state),offset=\(replica.offset),"
                + "lag=\(replica.lag(at: now)),type=replica"
            fields.append(("slave\(index)", text))
        }
        let first = backlog.isKept ? backlog.start + 1 : 0
        return fields + [
            ("master_failover_state", replication.failover?.step.rawValue ?? "no-failover"),
            ("master_replid", history.id),
            ("master_replid2", history.previousID ?? String(repeating: "0", count: 40)),
            ("master_repl_offset", "\(log.endOffset)"),
            ("second_repl_offset", history.previousID == nil ? "-1" : "\(history.previousEnd + 1)"),
            ("repl_backlog_active", backlog.isKept ? "1" : "0"), ("repl_backlog_size", "\(backlog.byteCount)"),
            ("repl_backlog_first_byte_offset", "\(first)"),
            ("repl_backlog_histlen", "\(backlog.isKept ? log.endOffset - backlog.start : 0)"),
        ]
    }

    private func fields(of primary: SocketAddress, _ status: PrimaryLinkStatus) -> Fields {
        let intactOffset = status.divergence.intactOffset
        let offset = intactOffset ?? replication.storage.changeLog.endOffset
        let receivedOffset = max(offset, replication.receivedOffset.load(ordering: .relaxed))
        var fields: Fields = [
            ("master_host", primary.host), ("master_port", "\(primary.port)"),
            ("master_link_status", status.phase == .connected ? "up" : "down"),
            ("master_last_io_seconds_ago", status.lastContact.map { "\(max(0, (now - $0) / 1000))" } ?? "-1"),
            ("master_sync_in_progress", status.phase == .sync ? "1" : "0"),
            ("slave_read_repl_offset", "\(receivedOffset)"),
            ("slave_repl_offset", "\(offset)"),
        ]
        if status.phase == .sync {
            let (received, total) = (status.receivedByteCount, status.snapshotByteCount)
            fields += [
                ("master_sync_total_bytes", "\(max(0, total))"), ("master_sync_read_bytes", "\(received)"),
                ("master_sync_left_bytes", total < 0 ? "-1" : "\(total - received)"),
            ]
        }
        if status.phase != .connected {
            let seconds = status.downSince.map { "\(max(0, (now - $0) / 1000))" } ?? "-1"
            fields.append(("master_link_down_since_seconds", seconds))
        }
        return fields + [
            // Sentinel never promotes a replica with the priority 0.
            ("slave_priority", "\(intactOffset == nil ? configuration.replicaPriority : 0)"),
            ("slave_read_only", configuration.isReplicaReadOnly ? "1" : "0"),
            ("replica_announced", configuration.isReplicaAnnounced ? "1" : "0"),
            ("replica_diverged", intactOffset == nil ? "0" : "1"),
        ]
    }
}
