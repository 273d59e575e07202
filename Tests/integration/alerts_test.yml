# Unit tests of deploy/alerts.yml for `promtool test rules`. In each test, the node "bad" raises the alert, and the other
# nodes come close to it. Samples are one minute apart.
rule_files: [../../deploy/alerts.yml]
tests:
  - name: ApusDown
    interval: 1m
    input_series:
      - {series: 'up{job="apus", instance="bad"}', values: 0x5}
      - {series: 'up{job="apus", instance="good"}', values: 1 1 1 1 1 0}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusDown", alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="critical"}', value: 1}]

  - name: ApusRestarting
    interval: 1m
    input_series:
      - {series: 'redis_uptime_in_seconds{job="apus", instance="bad"}', values: 60 1 60 1 60 1 60 120}
      - {series: 'redis_uptime_in_seconds{job="apus", instance="good"}', values: 60 1 60+60x5}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusRestarting", alertstate="firing"})
        eval_time: 7m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="warning"}', value: 1}]

  - name: ApusSlowScript
    interval: 1m
    input_series:
      - {series: 'apus_slow_script_running{job="apus", instance="bad"}', values: 0 1 1}
      - {series: 'apus_slow_script_running{job="apus", instance="good"}', values: 1 1 0}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusSlowScript", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="critical"}', value: 1}]

  - name: ApusRefusesCommands
    interval: 1m
    input_series:
      - {series: 'apus_finding{job="apus", instance="bad", kind="out-of-memory", severity="error"}', values: 1x3}
      - {series: 'apus_finding{job="apus", instance="good", kind="failed-save", severity="warning"}', values: 1x3}
    promql_expr_test:
      - expr: count without (alertname, alertstate, kind) (ALERTS{alertname="ApusRefusesCommands", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="critical"}', value: 1}]

  - name: ApusSickNode
    interval: 1m
    input_series:
      - {series: 'apus_finding{job="apus", instance="bad", kind="sick-disk", severity="warning"}', values: 1x2}
      - {series: 'apus_finding{job="apus", instance="good", kind="slow-disk", severity="warning"}', values: 1x2}
    promql_expr_test:
      - expr: count by (job, instance, severity) (ALERTS{alertname="ApusSickNode", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="critical"}', value: 1}]

  - name: ApusSlowCommands
    interval: 1m
    input_series:
      - {series: 'redis_commands_latencies_usec_bucket{job="apus", instance="bad", cmd="get", le="16384"}', values: 0+980x20}
      - {series: 'redis_commands_latencies_usec_count{job="apus", instance="bad", cmd="get"}', values: 0+1000x20}
      - {series: 'redis_commands_latencies_usec_bucket{job="apus", instance="good", cmd="get", le="16384"}', values: 0+995x20}
      - {series: 'redis_commands_latencies_usec_count{job="apus", instance="good", cmd="get"}', values: 0+1000x20}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusSlowCommands", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="warning"}', value: 1}]

  - name: ApusSlowRequests
    interval: 1m
    input_series:
      - {series: 'apus_request_duration_seconds_bucket{job="apus", instance="bad", port="gateway", le="0.131072"}', values: 0+980x9}
      - {series: 'apus_request_duration_seconds_count{job="apus", instance="bad", port="gateway"}', values: 0+1000x9}
      - {series: 'apus_request_duration_seconds_bucket{job="apus", instance="good", port="gateway", le="0.131072"}', values: 0+995x9}
      - {series: 'apus_request_duration_seconds_count{job="apus", instance="good", port="gateway"}', values: 0+1000x9}
    promql_expr_test:
      - expr: count without (alertname, alertstate, port) (ALERTS{alertname="ApusSlowRequests", alertstate="firing"})
        eval_time: 9m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="warning"}', value: 1}]

  - name: ApusCauseOfSlowness
    interval: 1m
    input_series:
      - {series: 'apus_finding{job="apus", instance="bad", kind="slow-replicas", severity="warning"}', values: 1x4}
      - {series: 'apus_finding{job="apus", instance="good", kind="large-key", severity="warning"}', values: 1x4}
    promql_expr_test:
      - expr: count without (alertname, alertstate, kind) (ALERTS{alertname="ApusCauseOfSlowness", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="warning"}', value: 1}]

  - name: ApusLargeKey
    interval: 1m
    input_series:
      - {series: 'apus_finding{job="apus", instance="bad", kind="large-key", severity="warning"}', values: 1x6}
      - {series: 'apus_finding{job="apus", instance="good", kind="slow-reader", severity="warning"}', values: 1x6}
    promql_expr_test:
      - expr: count without (alertname, alertstate, kind) (ALERTS{alertname="ApusLargeKey", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="warning"}', value: 1}]

  - name: ApusSlowReader
    interval: 1m
    input_series:
      - {series: 'apus_finding{job="apus", instance="bad", kind="slow-reader", severity="warning"}', values: 1 stale}
      - {series: 'apus_finding{job="apus", instance="good", kind="large-key", severity="warning"}', values: 1x3}
    promql_expr_test:
      - expr: count without (alertname, alertstate, kind) (ALERTS{alertname="ApusSlowReader", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="warning"}', value: 1}]

  - name: ApusNearClientLimit
    interval: 1m
    input_series:
      - {series: 'redis_connected_clients{job="apus", instance="bad"}', values: 95x6}
      - {series: 'redis_max_clients{job="apus", instance="bad"}', values: 100x6}
      - {series: 'redis_connected_clients{job="apus", instance="good"}', values: 85x6}
      - {series: 'redis_max_clients{job="apus", instance="good"}', values: 100x6}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusNearClientLimit", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="warning"}', value: 1}]

  - name: ApusRejectsConnections
    interval: 1m
    input_series:
      - {series: 'redis_rejected_connections_total{job="apus", instance="bad"}', values: 0 0 0 2 2}
      - {series: 'redis_rejected_connections_total{job="apus", instance="good"}', values: 7x4}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusRejectsConnections", alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="warning"}', value: 1}]

  - name: ApusCertificateExpires
    interval: 1m
    input_series:
      - {series: 'apus_tls_certificate_expiry_seconds{job="apus", instance="bad", role="server"}', values: 1000000x1}
      - {series: 'apus_tls_certificate_expiry_seconds{job="apus", instance="good", role="server"}', values: 1300000x1}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusCertificateExpires", alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{job="apus", instance="bad", role="server", severity="warning"}', value: 1}]

  - name: ApusNearMemoryLimit
    interval: 1m
    input_series:
      - {series: 'redis_memory_used_bytes{job="apus", instance="bad"}', values: 95x6}
      - {series: 'redis_mem_not_counted_for_eviction_bytes{job="apus", instance="bad"}', values: 0x6}
      - {series: 'redis_memory_max_bytes{job="apus", instance="bad"}', values: 100x6}
      - {series: 'redis_instance_info{job="apus", instance="bad", maxmemory_policy="noeviction"}', values: 1x6}
      - {series: 'redis_memory_used_bytes{job="apus", instance="tiered"}', values: 95x6}
      - {series: 'redis_mem_not_counted_for_eviction_bytes{job="apus", instance="tiered"}', values: 0x6}
      - {series: 'redis_memory_max_bytes{job="apus", instance="tiered"}', values: 100x6}
      - {series: 'redis_instance_info{job="apus", instance="tiered", maxmemory_policy="noeviction"}', values: 1x6}
      - {series: 'apus_cold_room_bytes{job="apus", instance="tiered"}', values: 500x6}
      - {series: 'redis_memory_used_bytes{job="apus", instance="cache"}', values: 95x6}
      - {series: 'redis_mem_not_counted_for_eviction_bytes{job="apus", instance="cache"}', values: 0x6}
      - {series: 'redis_memory_max_bytes{job="apus", instance="cache"}', values: 100x6}
      - {series: 'redis_instance_info{job="apus", instance="cache", maxmemory_policy="allkeys-lru"}', values: 1x6}
      - {series: 'redis_memory_used_bytes{job="apus", instance="unlimited"}', values: 95x6}
      - {series: 'redis_mem_not_counted_for_eviction_bytes{job="apus", instance="unlimited"}', values: 0x6}
      - {series: 'redis_memory_max_bytes{job="apus", instance="unlimited"}', values: 0x6}
      - {series: 'redis_instance_info{job="apus", instance="unlimited", maxmemory_policy="noeviction"}', values: 1x6}
      - {series: 'redis_memory_used_bytes{job="apus", instance="backlog"}', values: 95x6}
      - {series: 'redis_mem_not_counted_for_eviction_bytes{job="apus", instance="backlog"}', values: 20x6}
      - {series: 'redis_memory_max_bytes{job="apus", instance="backlog"}', values: 100x6}
      - {series: 'redis_instance_info{job="apus", instance="backlog", maxmemory_policy="noeviction"}', values: 1x6}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusNearMemoryLimit", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="warning"}', value: 1}]

  - name: ApusUnevictableKeys
    interval: 1m
    input_series:
      - {series: 'apus_finding{job="apus", instance="bad", kind="nearly-full", severity="warning"}', values: 1x3}
      - {series: 'apus_db_memory_unevictable_bytes{job="apus", instance="bad", db="db8"}', values: 10x3}
      - {series: 'apus_db_memory_unevictable_bytes{job="apus", instance="bad", db="db11"}', values: 80x3}
      - {series: 'apus_db_memory_unevictable_bytes{job="apus", instance="good", db="db11"}', values: 80x3}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusUnevictableKeys", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{job="apus", instance="bad", db="db11", severity="warning"}', value: 1}]

  - name: ApusDatabaseNearLimit
    interval: 1m
    input_series:
      - {series: 'apus_finding{job="apus", instance="bad", kind="nearly-full-database", severity="warning"}', values: 1x3}
      - {series: 'apus_db_memory_unevictable_bytes{job="apus", instance="bad", db="db8"}', values: 85x3}
      - {series: 'apus_db_memory_max_bytes{job="apus", instance="bad", db="db8"}', values: 100x3}
      - {series: 'apus_db_memory_unevictable_bytes{job="apus", instance="bad", db="db9"}', values: 70x3}
      - {series: 'apus_db_memory_max_bytes{job="apus", instance="bad", db="db9"}', values: 100x3}
      - {series: 'apus_db_memory_unevictable_bytes{job="apus", instance="replica", db="db8"}', values: 85x3}
      - {series: 'apus_db_memory_max_bytes{job="apus", instance="replica", db="db8"}', values: 100x3}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusDatabaseNearLimit", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{job="apus", instance="bad", db="db8", severity="warning"}', value: 1}]

  - name: ApusCannotSave
    interval: 1m
    input_series:
      - {series: 'redis_rdb_last_bgsave_status{job="apus", instance="bad"}', values: 1x2}
      - {series: 'redis_aof_last_write_status{job="apus", instance="bad"}', values: 0x2}
      - {series: 'redis_rdb_last_bgsave_status{job="apus", instance="good"}', values: 0 0 1}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusCannotSave", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="critical"}', value: 1}]

  - name: ApusReplicaDisconnected
    interval: 1m
    input_series:
      - {series: 'redis_master_link_up{job="apus", instance="bad"}', values: 0x6}
      - {series: 'redis_master_link_up{job="apus", instance="good"}', values: 1 1 1 0 0 0 0}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusReplicaDisconnected", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="warning"}', value: 1}]

  - name: ApusReplicaDiverged
    interval: 1m
    input_series:
      - {series: 'apus_replica_diverged{job="apus", instance="bad"}', values: 1x2}
      - {series: 'apus_replica_diverged{job="apus", instance="good"}', values: 0x2}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusReplicaDiverged", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="critical"}', value: 1}]

  - name: ApusReplicaLags
    interval: 1m
    input_series:
      - {series: 'apus_replica_lag_bytes{job="apus", instance="bad", slave_state="online"}', values: 70000000x3}
      - {series: 'redis_connected_slave_lag_seconds{job="apus", instance="good", slave_state="online"}', values: 1x3}
      - {series: 'apus_replica_lag_bytes{job="apus", instance="loading", slave_state="send_bulk"}', values: 70000000x3}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusReplicaLags", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{job="apus", instance="bad", slave_state="online", severity="warning"}', value: 1}]

  - name: ApusRepeatedFullSynchronizations
    interval: 1m
    input_series:
      - {series: 'redis_replica_resyncs_full{job="apus", instance="bad"}', values: 0+1x10}
      - {series: 'redis_replica_resyncs_full{job="apus", instance="good"}', values: 0 2x9}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusRepeatedFullSynchronizations", alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="warning"}', value: 1}]

  - name: ApusQuorumMissing
    interval: 1m
    input_series:
      - {series: 'redis_connected_slaves{job="apus", instance="bad"}', values: 0x2}
      - {series: 'apus_replica_write_quorum{job="apus", instance="bad"}', values: 1x2}
      - {series: 'redis_connected_slaves{job="apus", instance="good"}', values: 1x2}
      - {series: 'apus_replica_write_quorum{job="apus", instance="good"}', values: 1x2}
      - {series: 'redis_connected_slaves{job="apus", instance="replica"}', values: 0x2}
      - {series: 'apus_replica_write_quorum{job="apus", instance="replica"}', values: 1x2}
      - {series: 'redis_slave_info{job="apus", instance="replica"}', values: 1x2}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusQuorumMissing", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="critical"}', value: 1}]

  - name: ApusClusterDown
    interval: 1m
    input_series:
      - {series: 'redis_cluster_state{job="apus", instance="bad"}', values: 1 0 0}
      - {series: 'redis_cluster_state{job="apus", instance="good"}', values: 1 1 0}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusClusterDown", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="critical"}', value: 1}]

  - name: ApusClusterNodeFailed
    interval: 1m
    input_series:
      - {series: 'redis_cluster_nodes_fail{job="apus", instance="first"}', values: 1x6}
      - {series: 'redis_cluster_nodes_fail{job="apus", instance="second"}', values: 1x6}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusClusterNodeFailed", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{job="apus", severity="warning"}', value: 1}]

  - name: ApusShardWithoutReplica
    interval: 1m
    input_series:
      - {series: 'redis_connected_slaves{job="apus", instance="bad"}', values: 0x11}
      - {series: 'apus_cluster_slots_owned{job="apus", instance="bad"}', values: 100x11}
      - {series: 'redis_connected_slaves{job="apus", instance="good"}', values: 1x11}
      - {series: 'apus_cluster_slots_owned{job="apus", instance="good"}', values: 100x11}
      - {series: 'redis_connected_slaves{job="apus", instance="replica"}', values: 0x11}
      - {series: 'apus_cluster_slots_owned{job="apus", instance="replica"}', values: 0x11}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusShardWithoutReplica", alertstate="firing"})
        eval_time: 11m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="warning"}', value: 1}]

  - name: ApusCannotFailOver
    interval: 1m
    input_series:
      - {series: 'apus_finding{job="apus", instance="bad", kind="too-few-voters", severity="warning"}', values: 1x11}
      - {series: 'apus_finding{job="apus", instance="good", kind="no-replica", severity="warning"}', values: 1x11}
    promql_expr_test:
      - expr: count without (alertname, alertstate, kind) (ALERTS{alertname="ApusCannotFailOver", alertstate="firing"})
        eval_time: 11m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="warning"}', value: 1}]

  - name: ApusShardLostData
    interval: 1m
    input_series:
      - {series: 'apus_finding{job="apus", instance="bad", kind="lost-data", severity="error"}', values: 1x1}
      - {series: 'apus_finding{job="apus", instance="good", kind="paused", severity="error"}', values: 1x1}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusShardLostData", alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{job="apus", instance="bad", kind="lost-data", severity="critical"}', value: 1}]

  - name: ApusLostWrites
    interval: 1m
    input_series:
      - {series: 'apus_finding{job="apus", instance="bad", kind="lost-writes", severity="warning"}', values: 1x1}
      - {series: 'apus_finding{job="apus", instance="good", kind="paused", severity="error"}', values: 1x1}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusLostWrites", alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{job="apus", instance="bad", kind="lost-writes", severity="warning"}', value: 1}]

  - name: ApusQuorumLowered
    interval: 1m
    input_series:
      - {series: 'apus_finding{job="apus", instance="bad", kind="lowered-quorum", severity="warning"}', values: 1x11}
      - {series: 'apus_finding{job="apus", instance="good", kind="paused", severity="error"}', values: 1x11}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusQuorumLowered", alertstate="firing"})
        eval_time: 11m
        exp_samples: [{labels: '{job="apus", instance="bad", kind="lowered-quorum", severity="warning"}', value: 1}]

  - name: ApusDifferentSecret
    interval: 1m
    input_series:
      - {series: 'apus_finding{job="apus", instance="bad", kind="different-secret"}', values: 1x3}
      - {series: 'apus_finding{job="apus", instance="good", kind="risky-setting"}', values: 1x3}
    promql_expr_test:
      - expr: count without (alertname, alertstate, kind) (ALERTS{alertname="ApusDifferentSecret", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="critical"}', value: 1}]

  - name: ApusRiskySetting
    interval: 1m
    input_series:
      - {series: 'apus_finding{job="apus", instance="bad", kind="risky-setting"}', values: 1x3}
      - {series: 'apus_finding{job="apus", instance="good", kind="large-key"}', values: 1x3}
    promql_expr_test:
      - expr: count without (alertname, alertstate, kind) (ALERTS{alertname="ApusRiskySetting", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="warning"}', value: 1}]

  - name: ApusSlotMigrationFailed
    interval: 1m
    input_series:
      - {series: 'apus_slot_migrations{job="apus", instance="bad", direction="export", state="failed"}', values: 0 0 1 1}
      - {series: 'apus_slot_migrations{job="apus", instance="good", direction="export", state="failed"}', values: 2x3}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusSlotMigrationFailed", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{job="apus", instance="bad", direction="export", state="failed", severity="warning"}', value: 1}]

  - name: ApusArchiveFailing
    interval: 1m
    input_series:
      - {series: 'apus_archive_status{job="apus", instance="bad"}', values: 0x3}
      - {series: 'apus_archive_status{job="apus", instance="good"}', values: 1 1 1 0}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusArchiveFailing", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="warning"}', value: 1}]

  - name: ApusArchiveGap
    interval: 1m
    input_series:
      - {series: 'apus_archive_gaps_total{job="apus", instance="bad"}', values: 0 0 1 1}
      - {series: 'apus_archive_gaps_total{job="apus", instance="good"}', values: 2x3}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusArchiveGap", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="critical"}', value: 1}]

  - name: ApusStandbyFailing
    interval: 1m
    input_series:
      - {series: 'apus_standby_status{job="apus", instance="bad"}', values: 0x3}
      - {series: 'apus_standby_status{job="apus", instance="good"}', values: 1 1 1 0}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusStandbyFailing", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="warning"}', value: 1}]

  - name: ApusTierErrors
    interval: 1m
    input_series:
      - {series: 'apus_tier_errors_total{job="apus", instance="bad"}', values: 0 0 1 1}
      - {series: 'apus_tier_errors_total{job="apus", instance="good"}', values: 2x3}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusTierErrors", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="critical"}', value: 1}]

  - name: ApusGatewayTimeouts
    interval: 1m
    input_series:
      - {series: 'apus_gateway_timeouts_total{job="apus", instance="bad"}', values: 0 0 1 1}
      - {series: 'apus_gateway_timeouts_total{job="apus", instance="good"}', values: 2x3}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusGatewayTimeouts", alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="critical"}', value: 1}]

  - name: ApusGatewayUnknownOutcomes
    interval: 1m
    input_series:
      - {series: 'apus_gateway_unknown_outcomes_total{job="apus", instance="bad"}', values: 0+1x12}
      - {series: 'apus_gateway_unknown_outcomes_total{job="apus", instance="good"}', values: 0x9 50x2}
    promql_expr_test:
      - expr: count without (alertname, alertstate) (ALERTS{alertname="ApusGatewayUnknownOutcomes", alertstate="firing"})
        eval_time: 12m
        exp_samples: [{labels: '{job="apus", instance="bad", severity="warning"}', value: 1}]

  - name: the names of redis_exporter
    interval: 1m
    input_series:
      - {series: redis_rdb_last_bgsave_duration_seconds, values: 3x1}
      - {series: redis_eviction_exceeded_time_seconds_total, values: 1.5x1}
    promql_expr_test:
      - expr: redis_rdb_last_bgsave_duration_sec + redis_eviction_exceeded_time_ms_total
        eval_time: 1m
        exp_samples: [{labels: '{}', value: 1503}]
