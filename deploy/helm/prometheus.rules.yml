# Alert rules for Prometheus. Each description says what to do.
# Check changes with: promtool test rules deploy/prometheus.rules.test.yml
groups:
  - name: kvd
    rules:
      - alert: KvdNodeDown
        expr: up{job="kvd"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "kvd on {{ $labels.instance }} does not answer"
          description: "Run `journalctl -u kvd` on that machine: the last line says why the node exited. The cluster serves as long as a majority runs."
      # A node that is cut off finds the cluster unavailable, so all nodes must agree.
      - alert: KvdUnavailable
        expr: min by (job) (kvd_cluster_state{state="unavailable"}) == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The cluster {{ $labels.job }} takes no writes"
          description: "Run `kvctl status`: it names the members that are not well. If a majority is lost for good, follow docs/guides/lost-majority.md."
      - alert: KvdDegraded
        expr: max by (job) (kvd_cluster_state{state="degraded"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The cluster {{ $labels.job }} is degraded"
          description: "Run `kvctl status`: it says why, and how many more failures the cluster survives. Stop no other node meanwhile."
      - alert: KvdNoLeader
        expr: kvd_raft_has_leader == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader"
          description: "Run `kvctl status`. If a majority is down, start it; if it is lost for good, follow docs/guides/lost-majority.md."
      # increase() extrapolates: the three changes of a rolling upgrade come out as a little more.
      - alert: KvdLeaderChanges
        expr: increase(kvd_raft_leader_changes_total[15m]) >= 4
        labels: {severity: warning}
        annotations:
          summary: "The leader changed more than three times in 15 minutes"
          description: "Run `kvctl why leader --since 15m`. It names the cause of each change. An upgrade of five nodes may move the leader four times."
      - alert: KvdSlowDisk
        expr: histogram_quantile(0.99, rate(kvd_wal_fsync_duration_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "One in a hundred writes to the log of {{ $labels.instance }} takes more than 0.1 s"
          description: "Run `kvctl why slow`. Look for other programs that write to the disk, or move the data directory to a faster one."
      - alert: KvdDiskFull
        expr: kvd_disk_free_bytes < 1073741824
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Less than 1 GiB is free on the disk of {{ $labels.instance }}"
          description: "Free space or enlarge the disk. A node without space hands leadership over, and writes are refused when no majority has space."
      - alert: KvdMemoryFull
        expr: kvd_memory_data_bytes > 0.8 * kvd_memory_data_limit_bytes
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The data of {{ $labels.job }} takes more than 80 % of the memory that it may"
          description: "Run `kvctl status`: it names the member with too little memory. Delete keys, or give it more. At the limit, writes that add data are refused."
      - alert: KvdStoreFull
        expr: kvd_store_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} refuses new keys"
          description: "Run `kvctl health`: it names the memory budget or the quota. Delete keys, or raise that limit."
      - alert: KvdClientsTurnedAway
        expr: increase(kvd_clients_turned_away_total[5m]) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} turns clients away"
          description: "Add memory, or raise the limit that their error names."
      - alert: KvdMemberBehind
        expr: kvd_peer_behind > 100000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.peer }} lacks {{ $value }} entries"
          description: "Run `kvctl check`, and `journalctl -u kvd` on that machine. Stop no other node until this one has caught up."
      - alert: KvdCertificateEnds
        expr: kvd_tls_cert_expiry_timestamp_seconds - time() < 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in less than 30 days"
          description: "Run `kvctl cert renew` where ca.key is. The cluster keeps serving."
      - alert: KvdClientCertificateEnds
        expr: (kvd_tls_client_cert_expiry_timestamp_seconds > 0) - time() < 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate of a client of {{ $labels.instance }} expires in less than 30 days"
          description: "Run `kvctl cert list`, and renew or revoke it."
      - alert: KvdBackupOld
        expr: time() - kvd_backup_last_success_timestamp_seconds > 2 * kvd_backup_interval_seconds + 120 and kvd_backup_interval_seconds > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "The last good backup of {{ $labels.instance }} is {{ $value | humanizeDuration }} old"
          description: "Run `kvctl status`: it says why the backup or its hook fails. Backups that wait for the hook are kept, and fill their disk."
      - alert: KvdBackupScheduleLost
        expr: max by (job) (kvd_backup_schedule_lost) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "No member of {{ $labels.job }} takes scheduled backups any more"
          description: "Set `backup.dir` on a member, and reload it. If the backups were ended on purpose, run `kvctl backup forget-schedule`."
      - alert: KvdTwoVersions
        expr: count by (job) (count by (job, version) (kvd_build_info)) > 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "The nodes of {{ $labels.job }} run different releases for more than a day"
          description: "Finish the upgrade: new features start when all members have the new release."
