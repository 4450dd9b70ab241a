# Cases for `promtool test rules`. Their time begins at 0.
rule_files: [etcd.rules.yml]
evaluation_interval: 5m
tests:
  - name: the backup of any member counts for a target, also if that member is down
    interval: 5m
    input_series:
      - { series: 'etcd_ha_backup_due_timestamp_seconds{etcd_cluster="c",member="a",target="s3"}', values: 60+0x40 }
      - { series: 'etcd_ha_backup_due_timestamp_seconds{etcd_cluster="c",member="b",target="s3"}', values: 7200 7200 stale }
      - { series: 'etcd_ha_backup_due_timestamp_seconds{etcd_cluster="c",member="b",target="member"}', values: 7200+300x40 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3h
        exp_samples: [{ labels: '{alertname="etcdBackupOverdue"}', value: 1 }]
      - expr: count by (cluster, etcd_cluster) (ALERTS{alertstate="firing"})
        eval_time: 3h
        exp_samples: [{ labels: '{cluster="c",etcd_cluster="c"}', value: 1 }]
  - name: a slow peer has its name, or else its ID
    interval: 1m
    input_series:
      - { series: 'etcd_server_id{job="etcd-c",cluster="c",instance="b",server_id="b1"}', values: 1+0x40 }
      - { series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd-c",cluster="c",instance="a",To="b1",le="1"}', values: 0+0x40 }
      - { series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd-c",cluster="c",instance="a",To="b1",le="+Inf"}', values: 0+1x40 }
      - { series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd-c",cluster="c",instance="a",To="c1",le="1"}', values: 0+0x40 }
      - { series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="etcd-c",cluster="c",instance="a",To="c1",le="+Inf"}', values: 0+1x40 }
    alert_rule_test:
      - alertname: etcdMemberCommunicationSlow
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: warning, cluster: c, instance: a, To: b1 }
            exp_annotations:
              summary: "etcd cluster c: a round trip from member a to b takes 1s"
              runbook: "etcd-ha manual, docs/alerts.md#etcdmembercommunicationslow"
          - exp_labels: { severity: warning, cluster: c, instance: a, To: c1 }
            exp_annotations:
              summary: "etcd cluster c: a round trip from member a to the member with ID c1 takes 1s"
              runbook: "etcd-ha manual, docs/alerts.md#etcdmembercommunicationslow"
  - name: a job stops, and its file stays
    interval: 5m
    input_series:
      - { series: 'etcd_ha_backup_job_due_timestamp_seconds{etcd_cluster="c",member="a"}', values: 7200+0x40 }
      - { series: 'etcd_ha_backup_job_due_timestamp_seconds{etcd_cluster="c",member="b"}', values: 7200+300x40 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3h
        exp_samples: [{ labels: '{alertname="etcdBackupJobSilent"}', value: 1 }]
  - name: a member leaves, another one fails, and then nobody reports
    interval: 5m
    input_series:
      - { series: 'etcd_ha_backup_job_failed{etcd_cluster="c",member="a"}', values: 0 0 stale }
      - { series: 'etcd_ha_backup_job_failed{etcd_cluster="c",member="b"}', values: 0+0x12 1+0x12 stale }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: [{ labels: '{alertname="etcdBackupJobFailed"}', value: 1 }]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3h
        exp_samples: [{ labels: '{alertname="etcdBackupMetricsMissing"}', value: 1 }]
  - name: a certificate has 30, 20 and 2 days left
    interval: 5m
    input_series:
      - { series: 'etcd_ha_certificate_expiry_timestamp_seconds{etcd_cluster="c",member="a",certificate="peer"}', values: 2592000+0x12 1728000+0x12 172800+0x12 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: [{ labels: '{alertname="etcdCertificateExpiresSoon"}', value: 1 }]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3h
        exp_samples: [{ labels: '{alertname="etcdCertificateExpiresSoon"}', value: 1 }, { labels: '{alertname="etcdCertificateExpires"}', value: 1 }]
  - name: a client's certificate expires, and the client is gone for good
    interval: 5m
    input_series:
      - { series: 'etcd_ha_client_certificate_expiry_timestamp_seconds{etcd_cluster="c",member="a",client="app"}', values: 2592000+0x12 1728000+0x12 -700000+0x12 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: [{ labels: '{alertname="etcdClientCertificateExpires"}', value: 1 }]
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3h
        exp_samples: []
  - name: one log is enough for a rewind
    interval: 5m
    input_series:
      - { series: 'etcd_ha_rewind_log_reaches_backup{etcd_cluster="c",member="a"}', values: 0+0x24 }
      - { series: 'etcd_ha_rewind_log_reaches_backup{etcd_cluster="c",member="b"}', values: 1+0x12 0+0x12 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1h
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: [{ labels: '{alertname="etcdRewindGap"}', value: 1 }]
