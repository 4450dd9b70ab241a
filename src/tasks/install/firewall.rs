//! `firewall`: opens and closes the members' ports. A member that joins or leaves concerns all hosts, whatever the run is limited to.

use crate::cluster::{Change, Cluster};
use crate::desired::config::options_in;
use crate::fleet::{Fleet, TaskError};
use crate::host::{HostFacts, HostLayout, OpenPort, Script, with_parameters};
use crate::inventory::{self, Host, is_loopback};
use crate::tasks::{ControllerTask, Decision, Summary};
use common::error::line;
use etcd::client::{Listed, MemberUrl};
use futures::future::join_all;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::net::IpAddr;

type Rules = BTreeSet<OpenPort>;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Firewall {
    #[serde(default)]
    pub close: Option<Close>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Close {
    Unused,
    All,
}

fn is_managed(cluster: &Cluster<'_>) -> bool {
    cluster.inventory.firewall == inventory::Firewall::Manage
}

fn urls(texts: &[String]) -> impl Iterator<Item = MemberUrl> {
    texts.iter().filter_map(|text| text.parse().ok())
}

fn staying<'a>(cluster: &Cluster<'a>) -> impl Iterator<Item = &'a Host> {
    cluster.inventory.hosts.iter().filter(|host| Some(host.name.as_str()) != cluster.local.leaving)
}

/// The URLs in an option of the host's active files, if other hosts can reach them. After a rollback, the inventory has others.
fn active_urls(facts: &HostFacts, option: &str) -> Vec<MemberUrl> {
    let options = options_in(facts.environment.as_deref().unwrap_or_default());
    let list = options.iter().find_map(|line| line.strip_prefix(option)?.strip_prefix('=')).unwrap_or_default();
    list.split(',').filter_map(|text| text.parse::<MemberUrl>().ok()).filter(|url| !is_loopback(url.host())).collect()
}

/// The addresses at which other machines reach the member, also the one from which it is about to move.
fn addresses(host: &Host, facts: &HostFacts) -> BTreeSet<String> {
    let active = active_urls(facts, "ETCD_INITIAL_ADVERTISE_PEER_URLS");
    let active = active.iter().filter_map(|url| OpenPort::for_peer(url.port(), url.host())?.source);
    let own = [host.address.clone(), host.peer_address().to_owned()];
    let further = host.listen.iter().copied().chain(host.extra_addresses()).filter(|address| !address.is_unspecified());
    further
        .map(|address| address.to_string())
        .chain(own)
        .chain(active)
        .filter(|address| !is_loopback(address))
        .collect()
}

/// The addresses of other hosts in these entries of the member list.
fn other_addresses<'a>(listed: impl Iterator<Item = &'a Listed>, host: &Host) -> Vec<String> {
    let others = listed.filter(|member| member.name != host.name).flat_map(|member| urls(&member.peer_urls));
    others.map(|url| url.host().to_owned()).filter(|address| address != host.peer_address()).collect()
}

/// The rules for the inventory and for the member list, since the inventory may be old or not applied yet.
fn needed(cluster: &Cluster<'_>, host: &Host, facts: &HostFacts) -> Rules {
    let has_left = |member: &Listed| {
        cluster.leaving().is_some_and(|gone| {
            urls(&member.peer_urls).any(|url| url.host() == gone.peer_address() && url.port() == gone.peer_port)
        })
    };
    let listed = cluster.members.iter().flat_map(|members| members.list()).filter(|member| !has_left(member));
    let mut sources = other_addresses(listed.clone(), host);
    let (mut peer_ports, mut client_ports) = (vec![host.peer_port], vec![host.client_port]);
    for member in listed.filter(|member| member.name == host.name) {
        peer_ports.extend(urls(&member.peer_urls).map(|url| url.port()));
        client_ports.extend(urls(&member.client_urls).map(|url| url.port()));
    }
    for other in staying(cluster).filter(|other| other.name != host.name) {
        // A host with several addresses may connect from another one than it listens on.
        let source = || {
            cluster
                .node(other)
                .facts()
                .required()
                .ok()?
                .sources
                .get(&host.peer_address().parse().ok()?)
                .map(IpAddr::to_string)
        };
        sources.extend(source().into_iter().chain([other.peer_address().to_owned()]));
        sources.extend(other.extra_addresses().map(|address| address.to_string()));
    }
    let public =
        client_ports.into_iter().filter(|_| !host.is_private()).chain(host.metrics.map(|metrics| metrics.port));
    let active = ["ETCD_LISTEN_CLIENT_URLS", "ETCD_LISTEN_METRICS_URLS"].map(|option| active_urls(facts, option));
    let public = public.chain(active.iter().flatten().map(MemberUrl::port));
    let of_peers =
        peer_ports.iter().flat_map(|port| sources.iter().filter_map(|source| OpenPort::for_peer(*port, source)));
    of_peers.chain(public.map(|port| OpenPort { port, source: None })).collect()
}

impl Firewall {
    /// Whether the host has missed the join of a member. Rules that only the inventory asks for are left to `deploy`.
    pub(crate) fn keeps_member_out(cluster: &Cluster<'_>, host: &Host, facts: &HostFacts) -> bool {
        let others = other_addresses(cluster.members.iter().flat_map(|members| members.list()), host);
        let mut rules = others.iter().filter_map(|address| OpenPort::for_peer(host.peer_port, address));
        Self::has_rules(cluster, facts)
            && rules.any(|rule| facts.firewall.open.iter().all(|open| open.source != rule.source))
    }

    pub(crate) fn has_rules(cluster: &Cluster<'_>, facts: &HostFacts) -> bool {
        is_managed(cluster) && facts.firewall.program.is_some() && !facts.firewall.open.is_empty()
    }

    /// The rules that the host has afterwards. Closing follows the host's record, also if the inventory no longer manages the firewall.
    fn desired(&self, cluster: &Cluster<'_>, host: &Host, facts: &HostFacts) -> Rules {
        let (open, leaving) = (&facts.firewall.open, cluster.leaving());
        match self.close {
            None if is_managed(cluster) => open | &needed(cluster, host, facts),
            None => open.clone(),
            Some(close) if close == Close::All || leaving == Some(host) || open.is_empty() => Rules::new(),
            Some(_) => {
                // A host that was not observed may connect from any of the addresses. So may the hosts that `restore --undo` brings back.
                let knows_all = is_managed(cluster)
                    && (facts.left_out.is_empty() || !facts.restore_data)
                    && staying(cluster).all(|host| cluster.node(host).is_observed())
                    && cluster
                        .members
                        .as_ref()
                        .is_some_and(|members| members.has_quorum() && members.unknown_hosts().is_empty());
                let is_of_leaving = |rule: &OpenPort| {
                    leaving.and_then(|gone| OpenPort::for_peer(rule.port, gone.peer_address())).as_ref() == Some(rule)
                };
                let needed = needed(cluster, host, facts);
                open.iter()
                    .filter(|rule| needed.contains(rule) || !(knows_all || is_of_leaving(rule)))
                    .cloned()
                    .collect()
            }
        }
    }

    /// The hosts to change, each with its new rules.
    #[must_use]
    pub fn changes<'c>(&self, cluster: &'c Cluster<'_>) -> Vec<(&'c Host, &'c HostFacts, Rules)> {
        let all = cluster.observed().filter(|(_, facts)| facts.firewall.program.is_some());
        let verifies = self.close.is_none() && is_managed(cluster);
        all.map(|(host, facts)| (host, facts, self.desired(cluster, host, facts)))
            .filter(|(host, facts, rules)| {
                let is_current =
                    || facts.firewall.is_current && addresses(host, facts).is_subset(&facts.firewall.addresses);
                *rules != facts.firewall.open || (verifies && !is_current() && !rules.is_empty())
            })
            .collect()
    }
}

impl ControllerTask for Firewall {
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        let summary = |(host, facts, rules): (&Host, &HostFacts, Rules)| {
            let named = |rule: &OpenPort| format!("{} for {}", rule.port, rule.source.as_deref().unwrap_or("all"));
            let ports: Vec<String> = rules.symmetric_difference(&facts.firewall.open).map(named).collect();
            let place = format!("{} on `{}`", facts.firewall.program.unwrap_or_default(), host.name);
            Summary::new(match self.close {
                _ if ports.is_empty() => {
                    format!("{place}: check the rules, since the firewall or an address has changed")
                }
                None => format!("{place}: open port {}", ports.join(", ")),
                Some(_) => format!("{place}: close port {}", ports.join(", ")),
            })
        };
        Ok(Decision::all(Change::Harmless, self.changes(cluster).into_iter().map(summary).collect::<Vec<_>>()))
    }

    fn verify(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        if self.close.is_some() { Ok(Decision::Nothing) } else { self.check(cluster) }
    }

    fn warnings(&self, cluster: &Cluster<'_>) -> Vec<String> {
        let without = cluster
            .observed()
            .filter(|(_, facts)| self.close.is_none() && is_managed(cluster) && facts.firewall.program.is_none());
        without
            .map(|(host, _)| {
                format!("`firewall: manage` does nothing on `{}`, where neither firewalld nor ufw is on", host.name)
            })
            .collect()
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let changes = self.changes(cluster);
        for result in join_all(changes.iter().map(|(host, facts, rules)| set(fleet, host, facts, rules))).await {
            match result {
                // An open port must not hold up the rest of a removal.
                Err(error) if self.close.is_some() && !error.is_of_lock() => {
                    fleet.warn("controller", format!("a port stays open: {}", line(&error)))
                }
                result => result?,
            }
        }
        Ok(())
    }
}

async fn set(fleet: &Fleet, host: &Host, facts: &HostFacts, rules: &Rules) -> Result<(), TaskError> {
    let layout = HostLayout::of(host);
    let text = with_parameters(
        &[
            ("PROGRAM", &facts.firewall.program.unwrap_or_default()),
            ("UNIT", &layout.unit),
            ("RECORD", &layout.firewall_record()),
            ("ADDRESSES", &Vec::from_iter(addresses(host, facts)).join(" ")),
            ("RULES", &rules.iter().map(|rule| format!("{rule} ")).collect::<String>()),
        ],
        include_str!("firewall.sh"),
    );
    let connection = fleet.connection(host).await?;
    fleet.note_begin(host, &connection).await?;
    connection.run(Script::new("change the firewall", &text)).await?;
    fleet.forget(host).await;
    Ok(())
}
