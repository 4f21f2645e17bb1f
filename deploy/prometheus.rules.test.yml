# Tests of the alert rules: promtool test rules deploy/prometheus.rules.test.yml
# Each check lists all alerts that fire at that time. `a+bxN` is a, followed by N steps of b.
rule_files: [prometheus.rules.yml]
evaluation_interval: 1m
tests:
  - name: a dead node degrades the cluster
    interval: 1m
    input_series:
      - {series: 'up{job="kvd", instance="n3"}', values: 0+0x15}
      - {series: 'kvd_cluster_state{job="kvd", instance="n1", state="degraded"}', values: 1+0x15}
    promql_expr_test:
      - expr: &firing ALERTS{alertstate="firing"}
        eval_time: 11m
        exp_samples:
          - {value: 1, labels: 'ALERTS{alertname="KvdNodeDown", alertstate="firing", job="kvd", instance="n3", severity="warning"}'}
          - {value: 1, labels: 'ALERTS{alertname="KvdDegraded", alertstate="firing", job="kvd", severity="warning"}'}

  - name: a lost quorum makes its cluster unavailable, and a node that is cut off does not
    interval: 1m
    input_series:
      - {series: 'kvd_cluster_state{job="lost", instance="n1", state="unavailable"}', values: 1+0x5}
      - {series: 'kvd_cluster_state{job="cut", instance="n1", state="unavailable"}', values: 1+0x5}
      - {series: 'kvd_cluster_state{job="cut", instance="n2", state="unavailable"}', values: 0+0x5}
      - {series: 'kvd_raft_has_leader{job="cut", instance="n1"}', values: 0+0x5}
      - {series: 'kvd_raft_has_leader{job="cut", instance="n2"}', values: 1+0x5}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {value: 1, labels: 'ALERTS{alertname="KvdUnavailable", alertstate="firing", job="lost", severity="critical"}'}
          - {value: 1, labels: 'ALERTS{alertname="KvdNoLeader", alertstate="firing", job="cut", instance="n1", severity="critical"}'}

  - name: four changes of the leader are too many
    interval: 15s
    input_series:
      - {series: 'kvd_raft_leader_changes_total{instance="n1"}', values: 7+0x70 8 9 10 11+0x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {value: 1, labels: 'ALERTS{alertname="KvdLeaderChanges", alertstate="firing", instance="n1", severity="warning"}'}

  # Each node is away for half a minute, and in the worst case each one leads when it is stopped.
  - name: a rolling upgrade raises no alert
    interval: 15s
    input_series:
      - {series: 'up{job="kvd", instance="n1"}', values: 1+0x70 0 0 1+0x80}
      - {series: 'kvd_raft_has_leader{job="kvd", instance="n1"}', values: 1+0x70 _ _ 0 1+0x80}
      - {series: 'kvd_raft_leader_changes_total{job="kvd", instance="n1"}', values: 7+0x69 8 _ _ 0 0 1 1 1 1 2+0x80}
      - {series: 'kvd_raft_leader_changes_total{job="kvd", instance="n3"}', values: 7+0x69 8+0x4 9+0x3 10 _ _ 0+0x80}
      - {series: 'kvd_cluster_state{job="kvd", instance="n2", state="degraded"}', values: 0+0x70 1+0x12 0+0x70}
      - {series: 'kvd_build_info{job="kvd", instance="n1", version="0.1.0"}', values: 1+0x70}
      - {series: 'kvd_build_info{job="kvd", instance="n1", version="0.1.1"}', values: _x73 1+0x80}
    promql_expr_test:
      - expr: max_over_time(ALERTS{alertstate="firing"}[1h])
        eval_time: 35m
        exp_samples: []

  - name: a disk is slow, and another one is nearly full
    interval: 1m
    input_series:
      - {series: 'kvd_wal_fsync_duration_seconds_bucket{instance="slow", le="0.0512"}', values: 0+90x15}
      - {series: 'kvd_wal_fsync_duration_seconds_bucket{instance="slow", le="0.4096"}', values: 0+100x15}
      - {series: 'kvd_wal_fsync_duration_seconds_bucket{instance="slow", le="+Inf"}', values: 0+100x15}
      - {series: 'kvd_wal_fsync_duration_seconds_bucket{instance="well", le="0.0512"}', values: 0+999x15}
      - {series: 'kvd_wal_fsync_duration_seconds_bucket{instance="well", le="0.4096"}', values: 0+1000x15}
      - {series: 'kvd_wal_fsync_duration_seconds_bucket{instance="well", le="+Inf"}', values: 0+1000x15}
      - {series: 'kvd_disk_free_bytes{instance="full"}', values: 1000000000+0x15}
      - {series: 'kvd_disk_free_bytes{instance="well"}', values: 2000000000+0x15}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {value: 1, labels: 'ALERTS{alertname="KvdSlowDisk", alertstate="firing", instance="slow", severity="warning"}'}
          - {value: 1, labels: 'ALERTS{alertname="KvdDiskFull", alertstate="firing", instance="full", severity="critical"}'}

  - name: the data of one cluster nears its limit
    interval: 1m
    input_series:
      - {series: 'kvd_memory_data_bytes{instance="full"}', values: 90+0x5}
      - {series: 'kvd_memory_data_limit_bytes{instance="full"}', values: 100+0x5}
      - {series: 'kvd_memory_data_bytes{instance="well"}', values: 70+0x5}
      - {series: 'kvd_memory_data_limit_bytes{instance="well"}', values: 100+0x5}
      - {series: 'kvd_store_full{instance="full"}', values: 1+0x5}
      - {series: 'kvd_store_full{instance="well"}', values: 0+0x5}
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {value: 1, labels: 'ALERTS{alertname="KvdMemoryFull", alertstate="firing", instance="full", severity="warning"}'}
          - {value: 1, labels: 'ALERTS{alertname="KvdStoreFull", alertstate="firing", instance="full", severity="critical"}'}

  - name: one node turns clients away, and another one did long ago
    interval: 1m
    input_series:
      - {series: 'kvd_clients_turned_away_total{instance="crowded"}', values: 0+9x5}
      - {series: 'kvd_clients_turned_away_total{instance="well"}', values: 70+0x5}
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {value: 1, labels: 'ALERTS{alertname="KvdClientsTurnedAway", alertstate="firing", instance="crowded", severity="warning"}'}

  - name: one member stays behind, and another one catches up
    interval: 1m
    input_series:
      - {series: 'kvd_peer_behind{peer="n2"}', values: 200000+0x15}
      - {series: 'kvd_peer_behind{peer="n3"}', values: 300000-20000x15}
    promql_expr_test:
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {value: 1, labels: 'ALERTS{alertname="KvdMemberBehind", alertstate="firing", peer="n2", severity="warning"}'}

  # The clock of a test begins at 0.
  - name: a certificate ends in 20 days, and a backup is overdue
    interval: 1m
    input_series:
      - {series: 'kvd_tls_cert_expiry_timestamp_seconds{instance="n1"}', values: 1728000+0x70}
      - {series: 'kvd_tls_cert_expiry_timestamp_seconds{instance="n2"}', values: 31536000+0x70}
      - {series: 'kvd_tls_client_cert_expiry_timestamp_seconds{instance="n1"}', values: 31536000+0x70}
      - {series: 'kvd_tls_client_cert_expiry_timestamp_seconds{instance="n2"}', values: 86400+0x70}
      - {series: 'kvd_backup_interval_seconds{instance="failing"}', values: 600+0x70}
      - {series: 'kvd_backup_last_success_timestamp_seconds{instance="failing"}', values: 60+0x70}
      - {series: 'kvd_backup_interval_seconds{instance="well"}', values: 60+0x70}
      - {series: 'kvd_backup_last_success_timestamp_seconds{instance="well"}', values: 0+60x70}
      - {series: 'kvd_backup_interval_seconds{instance="without"}', values: 0+0x70}
      - {series: 'kvd_backup_last_success_timestamp_seconds{instance="without"}', values: 0+0x70}
    promql_expr_test:
      - expr: *firing
        eval_time: 65m
        exp_samples:
          - {value: 1, labels: 'ALERTS{alertname="KvdCertificateEnds", alertstate="firing", instance="n1", severity="warning"}'}
          - {value: 1, labels: 'ALERTS{alertname="KvdClientCertificateEnds", alertstate="firing", instance="n2", severity="warning"}'}
          - {value: 1, labels: 'ALERTS{alertname="KvdBackupOld", alertstate="firing", instance="failing", severity="warning"}'}

  - name: a cluster that has lost its scheduled backups raises one alert, unless they return soon
    interval: 1m
    input_series:
      - {series: 'kvd_backup_schedule_lost{job="lost", instance="n1"}', values: 1+0x40}
      - {series: 'kvd_backup_schedule_lost{job="lost", instance="n2"}', values: 1+0x40}
      - {series: 'kvd_backup_schedule_lost{job="moved", instance="n1"}', values: 1+0x10 0+0x30}
      - {series: 'kvd_backup_schedule_lost{job="well", instance="n1"}', values: 0+0x40}
    promql_expr_test:
      - expr: *firing
        eval_time: 35m
        exp_samples:
          - {value: 1, labels: 'ALERTS{alertname="KvdBackupScheduleLost", alertstate="firing", job="lost", severity="warning"}'}

  - name: two releases in one job raise an alert, and one release in each of two jobs does not
    interval: 4m
    input_series:
      - {series: 'kvd_build_info{job="mixed", instance="n1", version="0.1.0"}', values: 1+0x400}
      - {series: 'kvd_build_info{job="mixed", instance="n2", version="0.1.1"}', values: 1+0x400}
      - {series: 'kvd_build_info{job="old", instance="n1", version="0.1.0"}', values: 1+0x400}
      - {series: 'kvd_build_info{job="new", instance="n1", version="0.1.1"}', values: 1+0x400}
    promql_expr_test:
      - expr: *firing
        eval_time: 25h
        exp_samples:
          - {value: 1, labels: 'ALERTS{alertname="KvdTwoVersions", alertstate="firing", job="mixed", severity="warning"}'}
