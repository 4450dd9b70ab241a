//! The metrics of the backup job, through Debian's node exporter to the alert rules in a Prometheus on node01.

use crate::clients::write;
use crate::members::node;
use crate::site::{Inventory, Site, shell};
use crate::waiting::eventually;
use std::time::Duration;

const FOLDER: &str = "/var/lib/prometheus/node-exporter";

/// Deploys, starts the exporters, and has the members take one backup.
pub fn deploy_with_metrics(site: &Site) {
    let sections = format!("backup: {{ schedule: '2099-*-01', metrics_folder: {FOLDER} }}\n");
    site.write(&Inventory { sections, ..site.inventory(1..=3) });
    site.run("deploy").exits(0);
    let start = "echo 'ARGS=--collector.disable-defaults --collector.textfile' >/etc/default/prometheus-node-exporter
        systemctl start --no-block prometheus-node-exporter etcd-ha-backup";
    (1..=3).for_each(|host| drop(site.lab.read(&node(host), start)));
}

/// An item of `scrape_configs`, with a label that many users have.
pub fn scrape_job(site: &Site) -> String {
    let targets: Vec<_> = (1..=3).map(|host| format!("{}:9100", site.lab.address(host))).collect();
    format!("  - {{ job_name: node, static_configs: [{{ targets: {targets:?}, labels: {{ cluster: other }} }}] }}\n")
}

pub fn assert_alerts(site: &Site) {
    let on = |host, script: &str| site.lab.read(&node(host), script);
    let query = |query: &str| on(1, &format!("promtool query instant http://localhost:9090 '{query}'"));
    on(1, &format!("promtool check metrics <{FOLDER}/etcd-ha-backup.prom"));
    for (name, file) in [("ca", "ca"), ("peer", "node01-peer")] {
        let end = shell(
            &site.path(""),
            &format!("date +%s -d \"$(openssl x509 -noout -enddate -in lab.pki/{file}.pem | cut -d = -f 2)\""),
        );
        let found =
            query(&format!(r#"etcd_ha_certificate_expiry_timestamp_seconds{{member="node01",certificate="{name}"}}"#));
        assert!(found.contains(&format!("=> {} @", end.trim())), "{end}: {found}");
    }
    let sizes: Vec<_> = (1..=3).map(|host| on(host, "stat -c '=> %s @' /var/backups/etcd/*.db || echo none")).collect();
    assert!(sizes.iter().any(|size| query("etcd_ha_backup_size_bytes").contains(size)), "{sizes:?}");

    on(2, "systemctl stop etcd-ha-backup; chmod 777 /var/backups/etcd; ! systemctl start etcd-ha-backup");
    eventually("the failure is reported", Duration::from_secs(60), || {
        query("etcd_ha_backup_job_failed > 0").contains("node02")
    });
    write(site, 1, "/etc/prometheus/cases.yml", include_str!("alerts.yaml"), "prometheus");
    on(1, "promtool test rules /etc/prometheus/cases.yml");

    site.write(&site.inventory(1..=3));
    site.run("deploy").exits(0);
    assert_eq!(on(1, &format!("ls -A {FOLDER}")), "", "old metrics would raise alerts");
}
