# Alert rules for etcd clusters that Prometheus scrapes with the output of `etcd-ha connect prometheus`. Add this file
# to `rule_files` in prometheus.yml. The first group has the names of etcd's own collection (contrib/mixin in etcd's sources), so that routes
# and runbooks for those apply.
groups:
  - name: etcd
    rules:
      - alert: etcdMembersDown
        expr: 'count by (cluster) (up{job=~"etcd-.+"} == 0) > 0'
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "etcd cluster {{ $labels.cluster }}: {{ $value }} members cannot be scraped"
          runbook: "etcd-ha manual, docs/alerts.md#etcdmembersdown"
      - alert: etcdInsufficientMembers
        expr: 'sum by (cluster) (up{job=~"etcd-.+"}) <= count by (cluster) (up{job=~"etcd-.+"}) / 2'
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: "etcd cluster {{ $labels.cluster }}: only {{ $value }} members can be scraped, which is no quorum"
          runbook: "etcd-ha manual, docs/alerts.md#etcdinsufficientmembers"
      - alert: etcdNoLeader
        expr: 'etcd_server_has_leader{job=~"etcd-.+"} == 0'
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "etcd cluster {{ $labels.cluster }}: member {{ $labels.instance }} has no leader"
          runbook: "etcd-ha manual, docs/alerts.md#etcdnoleader"
      - alert: etcdHighNumberOfLeaderChanges
        expr: 'max by (cluster) (increase(etcd_server_leader_changes_seen_total{job=~"etcd-.+"}[15m])) >= 4'
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "etcd cluster {{ $labels.cluster }}: about {{ $value | humanize }} leader changes in 15 minutes; check disks, network and load"
          runbook: "etcd-ha manual, docs/alerts.md#etcdhighnumberofleaderchanges"
      - alert: etcdMemberCommunicationSlow
        expr: 'histogram_quantile(0.99, sum by (cluster, instance, To, le) (rate(etcd_network_peer_round_trip_time_seconds_bucket{job=~"etcd-.+"}[5m]))) > 0.15'
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "etcd cluster {{ $labels.cluster }}: a round trip from member {{ $labels.instance }} to {{ with printf `etcd_server_id{cluster='%s',server_id='%s'}` $labels.cluster $labels.To | query }}{{ . | first | label `instance` }}{{ else }}the member with ID {{ $labels.To }}{{ end }} takes {{ $value | humanizeDuration }}"
          runbook: "etcd-ha manual, docs/alerts.md#etcdmembercommunicationslow"
      - alert: etcdHighNumberOfFailedProposals
        expr: 'max by (cluster) (increase(etcd_server_proposals_failed_total{job=~"etcd-.+"}[15m])) > 5'
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "etcd cluster {{ $labels.cluster }}: {{ $value | humanize }} proposals failed in 15 minutes"
          runbook: "etcd-ha manual, docs/alerts.md#etcdhighnumberoffailedproposals"
      - alert: etcdHighFsyncDurations
        expr: 'histogram_quantile(0.99, sum by (cluster, instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~"etcd-.+"}[5m]))) > 0.5'
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "etcd cluster {{ $labels.cluster }}: the disk of member {{ $labels.instance }} takes {{ $value | humanizeDuration }} to sync the log"
          runbook: "etcd-ha manual, docs/alerts.md#etcdhighfsyncdurations"
      - alert: etcdHighCommitDurations
        expr: 'histogram_quantile(0.99, sum by (cluster, instance, le) (rate(etcd_disk_backend_commit_duration_seconds_bucket{job=~"etcd-.+"}[5m]))) > 0.25'
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "etcd cluster {{ $labels.cluster }}: the disk of member {{ $labels.instance }} takes {{ $value | humanizeDuration }} to commit"
          runbook: "etcd-ha manual, docs/alerts.md#etcdhighcommitdurations"
      - alert: etcdDatabaseQuotaLowSpace
        expr: '100 * etcd_mvcc_db_total_size_in_bytes{job=~"etcd-.+"} / etcd_server_quota_backend_bytes{job=~"etcd-.+"} > 90'
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "etcd cluster {{ $labels.cluster }}: the database of member {{ $labels.instance }} fills {{ $value | humanize }} % of its quota"
          runbook: "etcd-ha manual, docs/alerts.md#etcddatabasequotalowspace"
      - alert: etcdExcessiveDatabaseGrowth
        expr: 'predict_linear(etcd_mvcc_db_total_size_in_bytes{job=~"etcd-.+"}[4h], 14400) > etcd_server_quota_backend_bytes{job=~"etcd-.+"}'
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "etcd cluster {{ $labels.cluster }}: the database of member {{ $labels.instance }} will have filled its quota in four hours"
          runbook: "etcd-ha manual, docs/alerts.md#etcdexcessivedatabasegrowth"
      - alert: etcdDatabaseHighFragmentationRatio
        expr: 'etcd_mvcc_db_total_size_in_use_in_bytes{job=~"etcd-.+"} / etcd_mvcc_db_total_size_in_bytes{job=~"etcd-.+"} < 0.5 and etcd_mvcc_db_total_size_in_use_in_bytes{job=~"etcd-.+"} > 104857600'
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "etcd cluster {{ $labels.cluster }}: less than half of the database of member {{ $labels.instance }} is in use; defragment it"
          runbook: "etcd-ha manual, docs/alerts.md#etcddatabasehighfragmentationratio"
  # These need `backup.metrics_folder` in the inventory, and node_exporter on the members. Their alerts have the label
  # `cluster`, too, so that one route fits both groups.
  - name: etcd-ha
    rules:
      - alert: etcdBackupOverdue
        # The member that took the last backup may be down.
        expr: 'max by (etcd_cluster, target) (last_over_time(etcd_ha_backup_due_timestamp_seconds[15d])) < time() and on (etcd_cluster, target) etcd_ha_backup_due_timestamp_seconds'
        for: 15m
        labels: { severity: critical, cluster: "{{ $labels.etcd_cluster }}" }
        annotations:
          summary: "etcd cluster {{ $labels.etcd_cluster }}: two backups in a row have not reached the target {{ $labels.target }}; run `etcd-ha status`"
          runbook: "etcd-ha manual, docs/alerts.md#etcdbackupoverdue"
      - alert: etcdBackupJobFailed
        expr: 'max by (etcd_cluster, member) (etcd_ha_backup_job_failed) > 0'
        for: 15m
        labels: { severity: warning, cluster: "{{ $labels.etcd_cluster }}" }
        annotations:
          summary: "etcd cluster {{ $labels.etcd_cluster }}: the backup job of member {{ $labels.member }} failed; run `etcd-ha status`"
          runbook: "etcd-ha manual, docs/alerts.md#etcdbackupjobfailed"
      - alert: etcdBackupJobSilent
        expr: 'max by (etcd_cluster, member) (etcd_ha_backup_job_due_timestamp_seconds) < time()'
        for: 15m
        labels: { severity: warning, cluster: "{{ $labels.etcd_cluster }}" }
        annotations:
          summary: "etcd cluster {{ $labels.etcd_cluster }}: the backup job of member {{ $labels.member }} has not reported for two rounds; check its timer"
          runbook: "etcd-ha manual, docs/alerts.md#etcdbackupjobsilent"
      - alert: etcdBackupMetricsMissing
        expr: 'count by (etcd_cluster) (count_over_time(etcd_ha_backup_job_failed[7d])) unless count by (etcd_cluster) (etcd_ha_backup_job_failed)'
        for: 15m
        labels: { severity: warning, cluster: "{{ $labels.etcd_cluster }}" }
        annotations:
          summary: "etcd cluster {{ $labels.etcd_cluster }}: no member reports its backups any more; check node_exporter"
          runbook: "etcd-ha manual, docs/alerts.md#etcdbackupmetricsmissing"
      - alert: etcdRewindGap
        expr: 'max by (etcd_cluster) (etcd_ha_rewind_log_reaches_backup) == 0'
        for: 15m
        labels: { severity: warning, cluster: "{{ $labels.etcd_cluster }}" }
        annotations:
          summary: "etcd cluster {{ $labels.etcd_cluster }}: the log no longer reaches from one backup to the next; take backups more often, or raise `max-wals`"
          runbook: "etcd-ha manual, docs/alerts.md#etcdrewindgap"
      - alert: etcdCertificateExpiresSoon
        expr: 'min by (etcd_cluster, certificate) (etcd_ha_certificate_expiry_timestamp_seconds) - time() < 21 * 86400'
        for: 15m
        labels: { severity: warning, cluster: "{{ $labels.etcd_cluster }}" }
        annotations:
          summary: "etcd cluster {{ $labels.etcd_cluster }}: a {{ $labels.certificate }} certificate has less than 21 days left; run `etcd-ha certs verify`"
          runbook: "etcd-ha manual, docs/alerts.md#etcdcertificateexpiressoon"
      - alert: etcdCertificateExpires
        expr: 'min by (etcd_cluster, certificate) (etcd_ha_certificate_expiry_timestamp_seconds) - time() < 3 * 86400'
        for: 15m
        labels: { severity: critical, cluster: "{{ $labels.etcd_cluster }}" }
        annotations:
          summary: "etcd cluster {{ $labels.etcd_cluster }}: a {{ $labels.certificate }} certificate has less than 3 days left; run `etcd-ha certs verify`"
          runbook: "etcd-ha manual, docs/alerts.md#etcdcertificateexpires"
      - alert: etcdClientCertificateExpires
        # A client that is gone stops alerting a week after its certificate has expired.
        expr: 'max by (etcd_cluster, client) (etcd_ha_client_certificate_expiry_timestamp_seconds) - time() > -7 * 86400 < 21 * 86400'
        for: 15m
        labels: { severity: warning, cluster: "{{ $labels.etcd_cluster }}" }
        annotations:
          summary: "etcd cluster {{ $labels.etcd_cluster }}: the certificate of the client {{ $labels.client }} has less than 21 days left; `etcd-ha certs show` lists all clients"
          runbook: "etcd-ha manual, docs/alerts.md#etcdclientcertificateexpires"
