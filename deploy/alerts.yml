# Rules for Prometheus. They expect a scrape job with the name "apus". docs/operations.md explains how to load them.
groups:
  - name: apus-availability
    rules:
      - alert: ApusDown
        expr: up{job="apus"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes. Check its process and its log."
      - alert: ApusRestarting
        expr: resets(redis_uptime_in_seconds{job="apus"}[30m]) >= 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} restarts again and again. Read its log."
      - alert: ApusSlowScript
        expr: apus_slow_script_running{job="apus"} == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "A script blocks keys of {{ $labels.instance }}. Send SCRIPT KILL or FUNCTION KILL."
      - alert: ApusRefusesCommands
        # The other kinds have alerts of their own.
        expr: apus_finding{job="apus", severity="error", kind!~"cluster-down|slow-script|failing-disk|diverged-replica|lost-data|different-secret"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses or holds back commands ({{ $labels.kind }}). Run apus cluster check."
      - alert: ApusSickNode
        expr: apus_finding{job="apus", kind=~"sick-disk|stalling-process"}
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has a sick disk or stalls ({{ $labels.kind }}). Run apus cluster check."
      - alert: ApusSlowCommands
        # More than 1 % of the calls take over 16 ms. On a quiet node, most calls are those of tools, which do not count.
        expr: >-
          sum without (cmd, le) (rate(redis_commands_latencies_usec_bucket{job="apus", le=~"16384(.0)?", cmd!~"metrics|info|cluster.*"}[5m]))
          / sum without (cmd) (rate(redis_commands_latencies_usec_count{job="apus", cmd!~"metrics|info|cluster.*"}[5m])) < 0.99
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Many commands of {{ $labels.instance }} are slow. Read SLOWLOG GET."
      - alert: ApusSlowRequests
        # More than 1 % of the requests in one kind of database wait over 131 ms for their replies.
        expr: >-
          sum without (le, shard) (rate(apus_request_duration_seconds_bucket{job="apus", port!="forwarded", le="0.131072"}[5m]))
          / sum without (shard) (rate(apus_request_duration_seconds_count{job="apus"}[5m])) < 0.99
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Clients of {{ $labels.instance }} wait long for replies ({{ $labels.port }} port, {{ $labels.database }} database). Run apus cluster check."
      - alert: ApusCauseOfSlowness
        expr: max_over_time(apus_finding{job="apus", kind=~"slow-replicas|slow-disk|slow-requests|contended-keys"}[1m])
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "Requests on {{ $labels.instance }} are slow again and again ({{ $labels.kind }}). Run apus cluster check."
      - alert: ApusLargeKey
        expr: apus_finding{job="apus", kind="large-key"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a large key, such as a growing queue. apus cluster check and MEMORY LARGEKEYS name it."
      - alert: ApusSlowReader
        # The finding ends a minute after the node has closed the subscriber.
        expr: max_over_time(apus_finding{job="apus", kind="slow-reader"}[5m])
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A client of {{ $labels.instance }} does not read its messages or replies. apus cluster check names it."
      - alert: ApusNearClientLimit
        expr: redis_connected_clients{job="apus"} / redis_max_clients > 0.9 or on (job, instance) apus_finding{job="apus", kind="many-clients"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has very many connections. apus cluster check names the program with the most connections."
      - alert: ApusRejectsConnections
        expr: increase(redis_rejected_connections_total{job="apus"}[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses connections. Check maxclients and the limit of open files."
      - alert: ApusCertificateExpires
        expr: apus_tls_certificate_expiry_seconds{job="apus"} - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.role }} certificate of {{ $labels.instance }} expires within 14 days. Renew it."

  - name: apus-data
    rules:
      - alert: ApusNearMemoryLimit
        # A cache that evicts keys is full by design, and so is the memory of a node with cold values.
        expr: >-
          (redis_memory_used_bytes{job="apus"} - redis_mem_not_counted_for_eviction_bytes) / (redis_memory_max_bytes > 0) > 0.9
          and on (job, instance) redis_instance_info{maxmemory_policy="noeviction"}
          unless apus_cold_room_bytes > redis_memory_max_bytes / 10
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} will soon refuse writes. Raise maxmemory, or add a shard."
      - alert: ApusUnevictableKeys
        expr: >-
          topk by (job, instance) (1, apus_db_memory_unevictable_bytes{job="apus"})
          and on (job, instance) apus_finding{kind=~"nearly-full|out-of-memory"}
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Keys that cannot be evicted fill {{ $labels.instance }}, most of all in {{ $labels.db }}. Let its consumers catch up, or raise maxmemory."
      - alert: ApusDatabaseNearLimit
        expr: >-
          apus_db_memory_unevictable_bytes{job="apus"} / apus_db_memory_max_bytes > 0.8
          and on (job, instance) apus_finding{kind=~"nearly-full-database|full-database"}
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.db }} of {{ $labels.instance }} will soon refuse writes. Let its consumers catch up, or raise database-maxmemory."
      - alert: ApusCannotSave
        expr: >-
          redis_rdb_last_bgsave_status{job="apus"} == 0 or redis_aof_last_write_status{job="apus"} == 0
          or redis_aof_last_bgrewrite_status{job="apus"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write its files. Check its disk and its log."

  - name: apus-replication
    rules:
      - alert: ApusReplicaDisconnected
        expr: redis_master_link_up{job="apus"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets no changes from {{ $labels.master_host }}. Read the logs of both."
      - alert: ApusReplicaDiverged
        expr: apus_replica_diverged{job="apus"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} could not apply a change of its primary. Read its log."
      - alert: ApusReplicaLags
        expr: >-
          apus_replica_lag_bytes{job="apus", slave_state="online"} > 64 * 1024 * 1024
          or redis_connected_slave_lag_seconds{job="apus", slave_state="online"} > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The replica {{ $labels.slave_ip }} is far behind {{ $labels.instance }}. Check its load and network."
      - alert: ApusRepeatedFullSynchronizations
        expr: increase(redis_replica_resyncs_full{job="apus"}[1h]) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} sends all its data again and again. Raise repl-backlog-size."
      - alert: ApusQuorumMissing
        expr: >-
          redis_connected_slaves{job="apus"} < apus_replica_write_quorum
          unless on (job, instance) (redis_slave_info or apus_cluster_slots_owned == 0)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has too few replicas to confirm writes. Start or add a replica."

  - name: apus-cluster
    rules:
      - alert: ApusClusterDown
        expr: redis_cluster_state{job="apus"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} sees its cluster as down. Run apus cluster check."
      - alert: ApusClusterNodeFailed
        expr: max without (instance) (redis_cluster_nodes_fail{job="apus"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A node of the cluster has failed. Run apus cluster check."
      - alert: ApusShardWithoutReplica
        expr: redis_connected_slaves{job="apus"} == 0 and apus_cluster_slots_owned > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "No replica can replace {{ $labels.instance }}. Add one with apus cluster add."
      - alert: ApusCannotFailOver
        expr: apus_finding{job="apus", kind=~"too-few-voters|no-electable-replica"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "No election can replace {{ $labels.instance }} ({{ $labels.kind }}). Run apus cluster check."
      - alert: ApusShardLostData
        expr: apus_finding{job="apus", kind="lost-data"}
        labels: {severity: critical}
        annotations:
          summary: "The shard of {{ $labels.instance }} has restarted without its data. Run apus cluster recover."
      - alert: ApusLostWrites
        expr: apus_finding{job="apus", kind="lost-writes"}
        labels: {severity: warning}
        annotations:
          summary: "The shard of {{ $labels.instance }} may have lost acknowledged writes. Run apus cluster check."
      - alert: ApusQuorumLowered
        expr: apus_finding{job="apus", kind="lowered-quorum"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} confirms writes with too few copies since a recovery. Start new nodes."
      - alert: ApusDifferentSecret
        expr: apus_finding{job="apus", kind="different-secret"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} and some members have different cluster secrets. Run apus cluster check."
      - alert: ApusRiskySetting
        expr: apus_finding{job="apus", kind="risky-setting"}
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A setting of {{ $labels.instance }} is probably a mistake that destroys data. Run apus cluster check."
      - alert: ApusSlotMigrationFailed
        expr: delta(apus_slot_migrations{job="apus", direction="export", state="failed"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not move slots. CLUSTER GETSLOTMIGRATIONS gives the reason."
      - alert: ApusArchiveFailing
        expr: apus_archive_status{job="apus"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} finds no recent time that its archive can restore. INFO archive gives the reason."
      - alert: ApusArchiveGap
        expr: increase(apus_archive_gaps_total{job="apus"}[1h]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The archive of {{ $labels.instance }} has a gap. apus archive list shows the times that remain."
      - alert: ApusStandbyFailing
        expr: apus_standby_status{job="apus"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses writes, and does not follow a source. INFO standby gives the reason."
      - alert: ApusTierErrors
        expr: increase(apus_tier_errors_total{job="apus"}[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The disk of the tier of {{ $labels.instance }} is full or failing. The log gives the error."
      - alert: ApusGatewayTimeouts
        expr: increase(apus_gateway_timeouts_total{job="apus"}[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "The gateway of {{ $labels.instance }} reaches no primary for some keys. Run apus cluster check."
      - alert: ApusGatewayUnknownOutcomes
        # One failover leaves a few outcomes unknown, and is over before this alert fires.
        expr: increase(apus_gateway_unknown_outcomes_total{job="apus"}[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The gateway of {{ $labels.instance }} keeps losing replies to writes. Check the network and the logs."

  # redis_exporter abbreviates the units in these names, which promtool rejects. Its dashboards need them.
  - name: apus-names-of-redis-exporter
    rules:
      - {record: redis_rdb_last_bgsave_duration_sec, expr: redis_rdb_last_bgsave_duration_seconds}
      - {record: redis_rdb_current_bgsave_duration_sec, expr: redis_rdb_current_bgsave_duration_seconds}
      - {record: redis_aof_last_rewrite_duration_sec, expr: redis_aof_last_rewrite_duration_seconds}
      - {record: redis_aof_current_rewrite_duration_sec, expr: redis_aof_current_rewrite_duration_seconds}
      - {record: redis_eviction_exceeded_time_ms_total, expr: redis_eviction_exceeded_time_seconds_total * 1000}
      - {record: redis_current_eviction_exceeded_time_ms, expr: redis_current_eviction_exceeded_time_seconds * 1000}
