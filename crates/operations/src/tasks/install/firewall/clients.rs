//! Decides who may reach the ports for clients and metrics.

use super::inspection::{Inspection, PortAccess};
use diagnosis::refusal::FirewallObstacle;
use model::cluster::Cluster;
use model::cluster::firewall::{active_urls, is_managed, urls};
use model::host::{HostFacts, OpenPort};
use model::inventory::{ClientCertificates, ClientNetworks, Host, is_loopback};
use report::one_line;
use std::collections::{BTreeMap, BTreeSet};

/// The client ports in the inventory, the member list and the active files.
fn client_ports(cluster: &Cluster<'_>, host: &Host, facts: &HostFacts) -> BTreeSet<u16> {
    let mut ports: BTreeSet<u16> = active_urls(facts, "ETCD_LISTEN_CLIENT_URLS").iter().map(|url| url.port()).collect();
    if !host.is_private() {
        let own = cluster.members.iter().flat_map(|members| members.list()).filter(|member| member.name == host.name);
        ports.extend(own.flat_map(|member| urls(&member.client_urls)).map(|url| url.port()));
        ports.insert(host.client_port);
    }
    ports
}

fn metrics_ports(host: &Host, facts: &HostFacts) -> BTreeSet<u16> {
    let active = active_urls(facts, "ETCD_LISTEN_METRICS_URLS");
    active.iter().map(|url| url.port()).chain(host.metrics.map(|metrics| metrics.port)).collect()
}

/// The networks of the clients. Empty if there is no list. An inventory without the key may be old, so the hosts' records count then.
fn networks(cluster: &Cluster<'_>) -> BTreeSet<String> {
    match &cluster.inventory.client_networks {
        Some(ClientNetworks::All) => BTreeSet::new(),
        Some(ClientNetworks::Only(networks)) => networks.clone(),
        None => {
            let recorded = cluster.observed().flat_map(|(_, facts)| &facts.firewall.open);
            recorded.filter(|rule| rule.is_for_clients()).filter_map(|rule| rule.source.clone()).collect()
        }
    }
}

/// Whether only some networks are to reach the ports for clients and metrics.
pub(crate) fn are_clients_limited(cluster: &Cluster<'_>) -> bool {
    is_managed(cluster) && !networks(cluster).is_empty()
}

/// The rules for clients, without regard to those of the user. The `members` use each other's client ports for scheduled backups.
pub(super) fn client_rules(
    cluster: &Cluster<'_>,
    host: &Host,
    facts: &HostFacts,
    members: &[String],
) -> BTreeSet<OpenPort> {
    let networks = networks(cluster);
    let client_ports = client_ports(cluster, host, facts);
    let mut rules = BTreeSet::new();
    for port in &client_ports | &metrics_ports(host, facts) {
        rules.extend(networks.iter().map(|network| OpenPort { port, source: Some(network.clone()) }));
        if networks.is_empty() {
            rules.insert(OpenPort { port, source: None });
        } else if client_ports.contains(&port) {
            rules.extend(members.iter().filter_map(|member| OpenPort::for_peer(port, member)));
        }
    }
    rules
}

fn needs_no_credentials(cluster: &Cluster<'_>, host: &Host) -> bool {
    // A new cluster has no authentication, whatever the inventory says.
    let has_passwords = cluster.inventory.auth.is_some() && cluster.observed().any(|(_, facts)| facts.has_wal());
    !has_passwords && (host.tls.serves_http() || host.tls.client_certificates == ClientCertificates::Ignore)
}

/// The firewall of each host, by the host's name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Inspections(pub BTreeMap<String, Inspection>);

impl Inspections {
    pub(super) fn access(&self, host: &Host, port: u16) -> PortAccess {
        self.0.get(&host.name).map(|inspection| inspection.access(port)).unwrap_or_default()
    }

    /// Says why the host would serve clients outside of the listed networks, even with all rules of etcd-ha.
    #[must_use]
    pub fn find_obstacle(&self, cluster: &Cluster<'_>, host: &Host, facts: &HostFacts) -> Option<FirewallObstacle> {
        let ports = &client_ports(cluster, host, facts) | &metrics_ports(host, facts);
        if !are_clients_limited(cluster) || ports.is_empty() {
            return None;
        }
        let name = host.name.clone();
        let Some(program) = facts.firewall.program else { return Some(FirewallObstacle::NoFirewall { host: name }) };
        let inspection = self.0.get(&host.name)?;
        if inspection.is_off() {
            return Some(FirewallObstacle::NoFirewall { host: name });
        }
        if inspection.is_off_after_boot() {
            return Some(FirewallObstacle::OffAfterBoot { host: name, program });
        }
        ports.into_iter().find_map(|port| {
            let setting = inspection.access(port).opening?;
            Some(FirewallObstacle::OpenForAll { host: name.clone(), port, setting: one_line(&setting) })
        })
    }

    /// The user's setting, with its host, that this rule would override. All members serve the same keys, so a limit that is effective
    /// on another host counts, too. So does one for the port from which the member moves.
    pub(super) fn overridden_by(
        &self,
        rule: &OpenPort,
        cluster: &Cluster<'_>,
        host: &Host,
        facts: &HostFacts,
    ) -> Option<String> {
        if rule.source.is_some() || cluster.inventory.client_networks == Some(ClientNetworks::All) {
            return None;
        }
        let is_for_metrics = metrics_ports(host, facts).contains(&rule.port);
        for (other, facts) in [(host, facts)].into_iter().chain(cluster.observed()) {
            for port in if is_for_metrics { metrics_ports(other, facts) } else { client_ports(cluster, other, facts) } {
                let access = self.access(other, port);
                let is_effective = !access.is_opened_by_us && !access.is_opened_by_user;
                if let Some(limit) = access.limit
                    && (is_effective || other.name == host.name)
                {
                    return Some(format!("your setting on `{}` ({limit})", other.name));
                }
            }
        }
        None
    }

    pub(super) fn client_warnings(&self, cluster: &Cluster<'_>) -> Vec<String> {
        let networks = Vec::from_iter(networks(cluster));
        let mut warnings = Vec::new();
        if cluster.inventory.client_networks.is_none() && !networks.is_empty() {
            warnings.push(format!(
                "the inventory has no `client_networks`, so clients stay limited to {}; `client_networks: all` admits everyone",
                networks.join(", ")
            ));
        }
        let mut unprotected = Vec::new();
        for (host, facts) in cluster.observed() {
            let name = &host.name;
            if networks.is_empty() {
                for zone in self.0.get(name).into_iter().flat_map(Inspection::shared_boot_zones) {
                    warnings.push(format!(
                        "after a reboot, etcd on `{name}` is in the zone `{zone}`, so its rules also apply to the other interfaces \
                         there; make the present zone permanent, or set `client_networks`"
                    ));
                }
            }
            let has_firewall = facts.firewall.program.is_some();
            // A deploy has refused this, but a rescue goes on.
            if let Some(obstacle) = self.find_obstacle(cluster, host, facts) {
                warnings.push(obstacle.to_string());
            } else if !has_firewall {
                warnings.push(format!(
                    "`firewall: manage` does nothing on `{name}`, where neither firewalld nor ufw is on"
                ));
            }
            for port in &client_ports(cluster, host, facts) | &metrics_ports(host, facts) {
                let access = self.access(host, port);
                if let Some(zone) = &access.opened_blocklist
                    && networks.is_empty()
                {
                    warnings.push(format!(
                        "an earlier run has opened port {port} in your blocking zone `{zone}` on `{name}`; delete that rich rule, \
                         or set `client_networks`"
                    ));
                }
                if access.is_refused && cluster.inventory.client_networks.is_some() {
                    warnings.push(format!(
                        "your rule on `{name}` refuses port {port}, which overrides later rules for `client_networks`"
                    ));
                }
                let mut is_open = access.is_opened_by_user || !has_firewall;
                if networks.is_empty() && !is_open {
                    let limit = self.overridden_by(&OpenPort { port, source: None }, cluster, host, facts);
                    is_open = limit.is_none() || access.is_opened_by_us;
                    let state =
                        if is_open { "stays open for all, which overrides" } else { "is not opened, to respect" };
                    warnings.extend(limit.map(|limit| {
                        format!("port {port} on `{name}` {state} {limit}; list the clients in `client_networks`")
                    }));
                }
                if is_open
                    && port == host.client_port
                    && !is_loopback(&host.address)
                    && needs_no_credentials(cluster, host)
                {
                    unprotected.push(format!("`{name}`"));
                }
            }
        }
        if !unprotected.is_empty() {
            // Existing data may have authentication on, although the inventory has no password.
            let has_data = cluster.observed().any(|(_, facts)| facts.has_wal());
            let caveat = if has_data { ", unless etcd's authentication is on" } else { "" };
            warnings.push(format!(
                "the client port is open for all on {}, and clients need no credentials: anyone who reaches it can read and write \
                 all keys{caveat}; see `client_networks`, `tls` and `auth`",
                unprotected.join(", ")
            ));
        }
        warnings
    }
}
