# Alerts for the etcd cluster {CLUSTER}, for a file that `rule_files` in prometheus.yml names. They are made for its
# {MEMBERS} members: print them anew when that changes.
groups:
  - name: "etcd-{CLUSTER}"
    rules:
      - alert: etcdMembersDown
        expr: '{MEMBERS} - (sum(up{job="etcd-{CLUSTER}"}) or vector(0)) > 0'
        for: 10m
        labels: { severity: critical, cluster: "{CLUSTER}" }
        annotations: { summary: "etcd cluster {CLUSTER}: {{ $value }} of {MEMBERS} members cannot be scraped" }
      - alert: etcdInsufficientMembers
        expr: '(sum(up{job="etcd-{CLUSTER}"}) or vector(0)) < {QUORUM}'
        for: 3m
        labels: { severity: critical, cluster: "{CLUSTER}" }
        annotations: { summary: "etcd cluster {CLUSTER}: only {{ $value }} of {MEMBERS} members can be scraped, and {QUORUM} are a quorum" }
      - alert: etcdNoLeader
        expr: 'etcd_server_has_leader{job="etcd-{CLUSTER}"} == 0'
        for: 1m
        labels: { severity: critical, cluster: "{CLUSTER}" }
        annotations: { summary: "etcd cluster {CLUSTER}: member {{ $labels.instance }} has no leader" }
      - alert: etcdHighNumberOfLeaderChanges
        expr: 'max(increase(etcd_server_leader_changes_seen_total{job="etcd-{CLUSTER}"}[15m])) >= 4'
        for: 5m
        labels: { severity: warning, cluster: "{CLUSTER}" }
        annotations: { summary: "etcd cluster {CLUSTER}: about {{ $value | humanize }} leader changes in 15 minutes; look at disks, network and load" }
      - alert: etcdMemberCommunicationSlow
        expr: 'histogram_quantile(0.99, sum by (instance, To, le) (rate(etcd_network_peer_round_trip_time_seconds_bucket{job="etcd-{CLUSTER}"}[5m]))) > 0.15'
        for: 10m
        labels: { severity: warning, cluster: "{CLUSTER}" }
        annotations: { summary: "etcd cluster {CLUSTER}: member {{ $labels.instance }} takes {{ $value | humanizeDuration }} to {{ $labels.To }} and back" }
      - alert: etcdHighNumberOfFailedProposals
        expr: 'max(increase(etcd_server_proposals_failed_total{job="etcd-{CLUSTER}"}[15m])) > 5'
        for: 15m
        labels: { severity: warning, cluster: "{CLUSTER}" }
        annotations: { summary: "etcd cluster {CLUSTER}: {{ $value | humanize }} proposals failed in 15 minutes" }
      - alert: etcdHighFsyncDurations
        expr: 'histogram_quantile(0.99, sum by (instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd-{CLUSTER}"}[5m]))) > 0.5'
        for: 10m
        labels: { severity: warning, cluster: "{CLUSTER}" }
        annotations: { summary: "etcd cluster {CLUSTER}: the disk of member {{ $labels.instance }} takes {{ $value | humanizeDuration }} to sync the log" }
      - alert: etcdHighCommitDurations
        expr: 'histogram_quantile(0.99, sum by (instance, le) (rate(etcd_disk_backend_commit_duration_seconds_bucket{job="etcd-{CLUSTER}"}[5m]))) > 0.25'
        for: 10m
        labels: { severity: warning, cluster: "{CLUSTER}" }
        annotations: { summary: "etcd cluster {CLUSTER}: the disk of member {{ $labels.instance }} takes {{ $value | humanizeDuration }} to commit" }
      - alert: etcdDatabaseQuotaLowSpace
        expr: '100 * etcd_mvcc_db_total_size_in_bytes{job="etcd-{CLUSTER}"} / etcd_server_quota_backend_bytes{job="etcd-{CLUSTER}"} > 90'
        for: 10m
        labels: { severity: critical, cluster: "{CLUSTER}" }
        annotations: { summary: "etcd cluster {CLUSTER}: the database of member {{ $labels.instance }} fills {{ $value | humanize }} % of its quota" }
      - alert: etcdExcessiveDatabaseGrowth
        expr: 'predict_linear(etcd_mvcc_db_total_size_in_bytes{job="etcd-{CLUSTER}"}[4h], 14400) > etcd_server_quota_backend_bytes{job="etcd-{CLUSTER}"}'
        for: 10m
        labels: { severity: warning, cluster: "{CLUSTER}" }
        annotations: { summary: "etcd cluster {CLUSTER}: the database of member {{ $labels.instance }} will have filled its quota in four hours" }
      - alert: etcdDatabaseHighFragmentationRatio
        expr: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd-{CLUSTER}"} / etcd_mvcc_db_total_size_in_bytes{job="etcd-{CLUSTER}"} < 0.5 and etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd-{CLUSTER}"} > 104857600'
        for: 10m
        labels: { severity: warning, cluster: "{CLUSTER}" }
        annotations: { summary: "etcd cluster {CLUSTER}: less than half of the database of member {{ $labels.instance }} is in use: defragment it" }
