//! A Grafana dashboard for the metrics that Prometheus scrapes with the output of `connect prometheus`.

use serde_json::{Value, json};

/// The panels: title, unit (as Grafana names it), legend and query. etcd 3.4 and later have these metrics, and the
/// backup job has those that begin with `etcd_ha`.
const PANELS: [(&str, &str, &str, &str); 16] = [
    ("Members that can be scraped", "none", "{{instance}}", "up{job=~\"etcd-.+\", cluster=\"$cluster\"}"),
    ("Leader", "none", "{{instance}}", "etcd_server_is_leader{cluster=\"$cluster\"}"),
    (
        "Leader changes in an hour",
        "none",
        "{{instance}}",
        "increase(etcd_server_leader_changes_seen_total{cluster=\"$cluster\"}[1h])",
    ),
    (
        "Requests",
        "reqps",
        "{{instance}}",
        "sum by (instance) (rate(grpc_server_started_total{cluster=\"$cluster\", grpc_type=\"unary\"}[$__rate_interval]))",
    ),
    (
        "Syncing the log, 99 % take less",
        "s",
        "{{instance}}",
        "histogram_quantile(0.99, sum by (instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{cluster=\"$cluster\"}[$__rate_interval])))",
    ),
    (
        "Committing to the database, 99 % take less",
        "s",
        "{{instance}}",
        "histogram_quantile(0.99, sum by (instance, le) (rate(etcd_disk_backend_commit_duration_seconds_bucket{cluster=\"$cluster\"}[$__rate_interval])))",
    ),
    (
        "Round trips between members, 99 % take less",
        "s",
        "{{instance}} to {{To}}",
        "histogram_quantile(0.99, sum by (instance, To, le) (rate(etcd_network_peer_round_trip_time_seconds_bucket{cluster=\"$cluster\"}[$__rate_interval])))",
    ),
    (
        "Changes committed",
        "ops",
        "{{instance}}",
        "rate(etcd_server_proposals_committed_total{cluster=\"$cluster\"}[$__rate_interval])",
    ),
    (
        "Changes that wait or failed",
        "none",
        "{{instance}}",
        "etcd_server_proposals_pending{cluster=\"$cluster\"} + increase(etcd_server_proposals_failed_total{cluster=\"$cluster\"}[$__rate_interval])",
    ),
    ("Database", "bytes", "{{instance}}", "etcd_mvcc_db_total_size_in_bytes{cluster=\"$cluster\"}"),
    (
        "Database, share of its quota",
        "percentunit",
        "{{instance}}",
        "etcd_mvcc_db_total_size_in_bytes{cluster=\"$cluster\"} / etcd_server_quota_backend_bytes{cluster=\"$cluster\"}",
    ),
    ("Memory", "bytes", "{{instance}}", "process_resident_memory_bytes{job=~\"etcd-.+\", cluster=\"$cluster\"}"),
    (
        "Age of the newest backup",
        "s",
        "{{target}}",
        "time() - max by (target) (last_over_time(etcd_ha_backup_last_success_timestamp_seconds{etcd_cluster=\"$cluster\"}[15d]))",
    ),
    (
        "Size of the newest backup",
        "bytes",
        "{{target}}",
        "max by (target) (etcd_ha_backup_size_bytes and topk by (target) (1, etcd_ha_backup_last_success_timestamp_seconds{etcd_cluster=\"$cluster\"}))",
    ),
    (
        "Time since the backup job ran",
        "s",
        "{{member}}",
        "time() - etcd_ha_backup_job_last_run_timestamp_seconds{etcd_cluster=\"$cluster\"}",
    ),
    (
        "Time until certificates expire",
        "s",
        "{{member}} {{certificate}}",
        "etcd_ha_certificate_expiry_timestamp_seconds{etcd_cluster=\"$cluster\"} - time()",
    ),
];

/// The size of a panel. Grafana's grid has 24 columns.
const WIDTH: usize = 12;
const HEIGHT: usize = 7;

/// The dashboard, to be imported in Grafana. It lets the user choose the data source and the cluster.
pub fn dashboard() -> String {
    let source = json!({ "type": "prometheus", "uid": "$source" });
    let panels: Vec<Value> = PANELS
        .iter()
        .enumerate()
        .map(|(index, (title, unit, legend, query))| {
            json!({
                "id": index + 1,
                "type": "timeseries",
                "title": title,
                "datasource": source,
                "gridPos": { "x": index % 2 * WIDTH, "y": index / 2 * HEIGHT, "w": WIDTH, "h": HEIGHT },
                "fieldConfig": { "defaults": { "unit": unit, "min": 0 }, "overrides": [] },
                "targets": [{ "refId": "A", "datasource": source, "expr": query, "legendFormat": legend }],
            })
        })
        .collect();
    let dashboard = json!({
        "title": "etcd",
        "uid": "etcd-ha",
        "tags": ["etcd"],
        "schemaVersion": 38,
        "refresh": "30s",
        "time": { "from": "now-6h", "to": "now" },
        "templating": { "list": [
            { "name": "source", "label": "Data source", "type": "datasource", "query": "prometheus" },
            {
                "name": "cluster",
                "label": "Cluster",
                "type": "query",
                "datasource": source,
                "query": "label_values(etcd_server_has_leader, cluster)",
                "refresh": 2,
            },
        ] },
        "panels": panels,
    });
    format!("{dashboard:#}\n")
}
