//! The configuration with which Prometheus scrapes the members.

use super::files::{ClientTest, copies};
use etcd::api::url_host;
use model::desired::addresses::client_url;
use model::inventory::{Host, Inventory};
use pki::ClientName;
use url::Url;

/// The alert rules.
pub const RULES: &str = include_str!("prometheus-rules.yaml");

/// The alert rules, each with a link to its section of the page at `runbook`, which is a copy of `docs/alerts.md`. The URL must have
/// no fragment.
#[must_use]
pub fn rules_with_links(runbook: &Url) -> String {
    // Prometheus would take `{{` for a template. The other two have a meaning in a YAML string.
    let page = runbook.as_str().replace('{', "%7B").replace('\\', "%5C").replace('"', "%22");
    RULES.replace("runbook: \"etcd-ha manual, docs/alerts.md#", &format!("runbook_url: \"{page}#"))
}

const CA: &str = "/etc/prometheus/etcd/ca.pem";
const CERTIFICATE: &str = "/etc/prometheus/etcd/cert.pem";
const KEY: &str = "/etc/prometheus/etcd/key.pem";

/// Quotes a string for YAML, which accepts all JSON strings.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// The URL at which Prometheus scrapes the host's member, without the path.
#[must_use]
pub fn scrape_url(host: &Host) -> String {
    let Some(metrics) = host.metrics else { return client_url(host) };
    let scheme = if metrics.tls { "https" } else { "http" };
    format!("{scheme}://{}:{}", url_host(&host.address), metrics.port)
}

/// An item of `scrape_configs`. Members that serve metrics over HTTP need no certificate.
pub fn scrape_config(inventory: &Inventory, client: Option<&ClientName>) -> String {
    let files = [CA, CERTIFICATE, KEY];
    let comment =
        client.map(|name| copies(inventory, name, "Prometheus, readable by its user", files, ClientTest::Connection));
    comment.unwrap_or_default() + &scrape_job(inventory, client.map(|_| files))
}

/// `files` are the paths of CA, certificate and key, as YAML.
fn scrape_job(inventory: &Inventory, files: Option<[&str; 3]>) -> String {
    let cluster = &inventory.cluster;
    let tls = files.map_or_else(String::new, |[ca, certificate, key]| {
        format!("    tls_config:\n      ca_file: {ca}\n      cert_file: {certificate}\n      key_file: {key}\n")
    });
    let mut text = format!(
        "scrape_configs:\n  - job_name: {}\n    scheme: {}\n{tls}    static_configs:\n",
        quoted(&format!("etcd-{cluster}")),
        if files.is_some() { "https" } else { "http" },
    );
    for host in &inventory.hosts {
        let port = host.metrics.map_or(host.client_port, |metrics| metrics.port);
        let target = quoted(&format!("{}:{port}", url_host(&host.address)));
        text += &format!(
            "      - targets: [{target}]\n        labels: {{ instance: {}, cluster: {} }}\n",
            quoted(&host.name),
            quoted(cluster)
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn scrapes_the_port_for_metrics_if_there_is_one() {
        let name = "prometheus".parse().unwrap();
        for (etcd, client, first) in [
            ("", Some(&name), "192.0.2.1:2379"),
            ("etcd: { client_port: 12379 }\n", Some(&name), "192.0.2.1:12379"),
            ("etcd: { metrics: {} }\n", Some(&name), "192.0.2.1:2381"),
            ("etcd: { metrics: { port: 9, scheme: http } }\n", None, "192.0.2.1:9"),
        ] {
            let text = format!(
                "cluster: prod\n{etcd}hosts:\n  - {{ name: a, address: 192.0.2.1 }}\n  \
                 - {{ name: b, address: \"2001:db8::2\" }}\n  - {{ name: c, address: c.example }}\n"
            );
            let text = scrape_config(&Inventory::parse(Path::new("prod.yaml"), &text, None).unwrap(), client);
            assert_eq!(text.contains("\n    scheme: https\n    tls_config:\n"), client.is_some(), "{text}");
            assert!(text.contains(&format!("- targets: [\"{first}\"]\n")), "{text}");
            assert!(text.contains("- targets: [\"[2001:db8::2]:"), "{text}");
        }
    }
}
