//! The inventory that `etcd-ha init` writes.

mod extra_keys;

pub use extra_keys::{ExtraKey, Section};
use extra_keys::{format_host_keys, insert_shared_keys};
use semver::Version;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// The file with the JSON Schema, in the folder of the inventory. A comment in the inventory refers editors to it.
pub const SCHEMA_FILE: &str = "etcd-ha.schema.json";

/// A host of a new inventory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewHost {
    pub name: String,
    pub address: String,
    /// The keys of its `ssh`.
    pub ssh: BTreeMap<&'static str, String>,
}

/// Returns an inventory with comments. `hosts` are names and addresses.
///
/// The arguments are not checked, so parse the result.
#[must_use]
pub fn starter(cluster: &str, hosts: &[(String, String)], version: &Version) -> String {
    let host = |(name, address): &(String, String)| NewHost {
        name: name.clone(),
        address: address.clone(),
        ssh: BTreeMap::new(),
    };
    starter_for(cluster, &hosts.iter().map(host).collect::<Vec<_>>(), version, false)
}

/// The same for hosts with SSH settings. Those that all hosts share are written once.
#[must_use]
pub fn starter_for(cluster: &str, hosts: &[NewHost], version: &Version, is_production: bool) -> String {
    build_starter(cluster, hosts, version, is_production, &[])
}

/// Returns an inventory with comments, in which `extra_keys` override the defaults. Nothing is checked, so parse the result.
#[must_use]
pub fn build_starter(
    cluster: &str,
    hosts: &[NewHost],
    version: &Version,
    is_production: bool,
    extra_keys: &[ExtraKey],
) -> String {
    // Scripts append these keys to the plain file, and a key must not appear twice.
    let mark = if is_production { "" } else { "# " };
    let mut shared = hosts.first().map(|host| host.ssh.clone()).unwrap_or_default();
    shared.retain(|key, value| *key != "address" && hosts.iter().all(|host| host.ssh.get(key) == Some(value)));
    let lines: String = shared.iter().map(|(key, value)| format!("  {key}: {}\n", scalar(value))).collect();
    let ssh = if shared.is_empty() { "# ssh:\n".to_owned() } else { format!("ssh:\n{lines}") };
    let mut text = format!(
        "# yaml-language-server: $schema={SCHEMA_FILE}
# Editors use this schema to complete and check the file; `etcd-ha schema > {SCHEMA_FILE}` writes it.
# All keys except `cluster` and `hosts` are optional. Comments show defaults and examples.

# Also the name of the cluster's token.
cluster: {}

etcd:
  version: {version}
  # Options of etcd by flag name, checked against the options of this version.
  settings:
    # Milliseconds. The heartbeat interval is about one round trip between members. The election
    # timeout is at least ten round trips and at least five heartbeats.
    heartbeat-interval: 100
    election-timeout: 1000
    # The maximum size of the database. etcd's default is 2GiB, and it recommends 8GiB at most.
    quota-backend-bytes: 8GiB
    # The members keep 24 hours of history, and less if the quota is near.
  # client_port: 2379
  # peer_port: 2380
  # local_plaintext: false        # true: also http://127.0.0.1:2379 on the host itself
  # metrics: {{ port: 2381 }}       # a separate port for metrics

# The source of the binaries. Default: the official release, cached on this machine. Set one of these.
# release:
#   url: https://mirror.example/v{{version}}/etcd-v{{version}}-linux-{{arch}}.tar.gz
#   archive: /srv/mirror/etcd-v{{version}}-linux-{{arch}}.tar.gz

# etcd-ha issues the certificates on this machine and copies each only to its host.
# pki:
#   dir: ./FOLDER                 # default: beside this file, prod.pki for prod.yaml
#   key: ecdsa-p256               # or rsa-2048, rsa-3072, rsa-4096
#   leaf_lifetime: 87600h
#   renew_before: 30d

# By default, the hosts are reached as by `ssh ADDRESS`: with the user, keys and jump hosts of ssh_config.
{ssh}#   user: ops
#   port: 22
#   jump: bastion.example         # [user@]host[:port], or a list
#   become: doas                  # default: sudo, for users other than root
#   identity: ~/.ssh/id_ed25519
#   host_key_checking: strict     # or accept-new, off; default: ask at a terminal

# paths:
#   install: /opt/etcd
#   config: /etc/etcd
#   data: /var/lib/etcd
#   bin: /usr/local/bin

# Every command that restarts, removes or deletes shows its plan and asks first.
{mark}confirm: always

# By default, the members take hourly backups onto their own disks. With a schedule and a target, a backup survives the hosts.
# backup:
#   schedule: hourly              # or never
#   targets: [s3://BUCKET/PREFIX]
#   compress: true
#   keep: {{ daily: 7, monthly: 6 }}   # members never delete at a target: run `etcd-ha backup prune` daily
#   rewind: true                  # point-in-time recovery

# Opens the ports in firewalld or ufw: the peer port for the members, the client port for these networks.
# firewall: manage
# client_networks: [10.0.0.0/24]

# Use an odd number: 3 members tolerate one failure, 5 tolerate two.
# Each host can override ssh, paths and etcd (settings, ports).
hosts:
",
        scalar(cluster)
    );
    text = insert_shared_keys(&text, extra_keys);
    for (index, NewHost { name, address, ssh }) in hosts.iter().enumerate() {
        let host_keys = format_host_keys(extra_keys, index);
        let own = ssh.iter().filter(|(key, _)| !shared.contains_key(*key));
        let own: Vec<String> = own.map(|(key, value)| format!("{key}: {}", scalar(value))).collect();
        let ssh = if own.is_empty() { String::new() } else { format!(", ssh: {{ {} }}", own.join(", ")) };
        let _ = writeln!(text, "  - {{ name: {}, address: {}{ssh}{host_keys} }}", scalar(name), scalar(address));
    }
    if hosts.is_empty() {
        text.push_str("  # - { name: node01, address: 10.0.0.1 }\n");
    }
    text
}

/// A text as a YAML scalar, in double quotes if it needs them.
#[must_use]
pub fn scalar(text: &str) -> String {
    const RESERVED: &[&str] = &["null", "true", "false", "yes", "no", "on", "off", "y", "n"];
    let plain = text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
        && !RESERVED.contains(&text.to_ascii_lowercase().as_str());
    if plain {
        return text.to_owned();
    }
    // YAML accepts the escapes of JSON in double quotes.
    serde_json::Value::from(text).to_string()
}
