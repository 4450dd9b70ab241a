//! `firewall`: opens and closes the members' ports. A member that joins or leaves concerns all hosts, whatever the run is limited to.

mod clients;
mod inspection;

pub use clients::Inspections;
pub(crate) use clients::are_clients_limited;
pub use inspection::Inspection;

use crate::tasks::scripts::{FirewallScript, InspectFirewallScript, SetFirewallScript};
use crate::tasks::{ControllerTask, Decision, Summary};
use common::error::line;
use common::script::ScriptSection;
use etcd::api::Listed;
use futures::future::join_all;
use hosts::fleet::{Fleet, TaskError};
use hosts::host::Script;
use model::cluster::firewall::{active_urls, has_rules, is_managed, other_addresses, urls};
use model::cluster::{Change, Cluster};
use model::host::{HostFacts, HostLayout, OpenPort};
use model::inventory;
use model::inventory::{Host, is_loopback};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::net::IpAddr;

type Rules = BTreeSet<OpenPort>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Firewall {
    #[serde(default)]
    pub close: Option<Close>,
    /// Empty before [`Firewall::informed`].
    #[serde(skip)]
    pub inspections: Inspections,
    /// Whether a port that stays open fails the run. The planner sets it for a deploy that limits the clients.
    #[serde(skip)]
    pub must_close: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Close {
    Unused,
    All,
}

fn staying<'a>(cluster: &Cluster<'a>) -> impl Iterator<Item = &'a Host> {
    cluster.inventory.hosts.iter().filter(|host| Some(host.name.as_str()) != cluster.pass.leaving)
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

/// The rules for the inventory and for the member list, since the inventory may be old or not applied yet.
fn needed(cluster: &Cluster<'_>, host: &Host, facts: &HostFacts) -> Rules {
    let has_left = |member: &Listed| {
        cluster.leaving().is_some_and(|gone| {
            urls(&member.peer_urls).any(|url| url.host() == gone.peer_address() && url.port() == gone.peer_port)
        })
    };
    let listed = cluster.members.iter().flat_map(|members| members.list()).filter(|member| !has_left(member));
    let mut sources = other_addresses(listed.clone(), host);
    let mut peer_ports = vec![host.peer_port];
    for member in listed.filter(|member| member.name == host.name) {
        peer_ports.extend(urls(&member.peer_urls).map(|url| url.port()));
    }
    for other in staying(cluster).filter(|other| other.name != host.name) {
        // A host with several addresses may connect from another one than it listens on.
        let source = || {
            cluster
                .node(other)
                .facts()
                .required()
                .ok()?
                .network
                .sources
                .get(&host.peer_address().parse().ok()?)
                .map(IpAddr::to_string)
        };
        sources.extend(source().into_iter().chain([other.peer_address().to_owned()]));
        sources.extend(other.extra_addresses().map(|address| address.to_string()));
    }
    let of_peers =
        peer_ports.iter().flat_map(|port| sources.iter().filter_map(|source| OpenPort::for_peer(*port, source)));
    of_peers.chain(clients::client_rules(cluster, host, facts, &sources)).collect()
}

impl Firewall {
    /// The task with the rules that the firewalls really have, if it may open ports.
    pub async fn informed(&self, fleet: &Fleet) -> Result<Self, TaskError> {
        if self.close.is_some() || fleet.inventory.firewall != inventory::Firewall::Manage {
            return Ok(self.clone());
        }
        let cluster = fleet.observe(None, self.needs(), None).await?;
        let hosts = cluster.observed().filter(|(_, facts)| facts.firewall.program.is_some());
        let inspections = join_all(hosts.map(|(host, facts)| inspect(fleet, host, facts))).await;
        Ok(Self { inspections: Inspections(inspections.into_iter().collect::<Result<_, _>>()?), ..self.clone() })
    }

    /// Sets the recorded rules for members and networks again. Returns whether any host has such a record.
    pub(crate) async fn set_again(cluster: &Cluster<'_>, fleet: &Fleet) -> Result<bool, TaskError> {
        let hosts = cluster.observed().filter(|(_, facts)| has_rules(cluster, facts));
        let results = join_all(hosts.map(|(host, facts)| {
            let for_all = facts.firewall.open.iter().filter(|rule| rule.source.is_none());
            set(fleet, host, facts, &facts.firewall.open, for_all.cloned().collect())
        }));
        Ok(!results.await.into_iter().collect::<Result<Vec<()>, _>>()?.is_empty())
    }

    /// The rules for everyone that may stay where the firewall has them, but must not be added anywhere.
    fn frozen(&self, cluster: &Cluster<'_>, host: &Host, facts: &HostFacts, rules: &Rules) -> Rules {
        let needed = needed(cluster, host, facts);
        let may_be_added = |rule: &OpenPort| {
            self.close.is_none()
                && needed.contains(rule)
                && self.inspections.overridden_by(rule, cluster, host, facts).is_none()
        };
        rules.iter().filter(|rule| rule.source.is_none() && !may_be_added(rule)).cloned().collect()
    }

    /// The recorded rules that have to be added again.
    fn lost(&self, cluster: &Cluster<'_>, host: &Host, facts: &HostFacts) -> Rules {
        let missing: Rules = self.inspections.0.get(&host.name).into_iter().flat_map(Inspection::missing).collect();
        &missing - &self.frozen(cluster, host, facts, &missing)
    }

    /// The rules that the host has afterwards. Closing follows the host's record, also if the inventory no longer manages the firewall.
    fn desired(&self, cluster: &Cluster<'_>, host: &Host, facts: &HostFacts) -> Rules {
        let (open, leaving) = (&facts.firewall.open, cluster.leaving());
        match self.close {
            None if is_managed(cluster) => {
                let mut rules = open | &needed(cluster, host, facts);
                rules.retain(|rule| {
                    self.inspections.overridden_by(rule, cluster, host, facts).is_none()
                        || self.inspections.access(host, rule.port).is_opened_by_us
                });
                rules
            }
            None => open.clone(),
            Some(close) if close == Close::All || leaving == Some(host) || open.is_empty() => Rules::new(),
            Some(_) => {
                // A host that was not observed may connect from any of the addresses. So may the hosts that `restore --undo` brings back.
                let knows_all = is_managed(cluster)
                    && (facts.restores.left_out.is_empty() || !facts.restores.has_data)
                    && staying(cluster).all(|host| cluster.node(host).is_observed())
                    && cluster
                        .members
                        .as_ref()
                        .is_some_and(|members| members.has_quorum() && members.unknown_hosts().is_empty());
                let is_of_leaving = |rule: &OpenPort| {
                    leaving.and_then(|gone| OpenPort::for_peer(rule.port, gone.peer_address())).as_ref() == Some(rule)
                };
                let needed = needed(cluster, host, facts);
                let may_close = |rule: &OpenPort| {
                    if !rule.is_for_clients() {
                        return knows_all || is_of_leaving(rule);
                    }
                    // A removal has not opened the port for the networks that replace this rule. A list from the records may be stale.
                    let is_replaced = is_managed(cluster) && needed.iter().any(|other| other.port == rule.port);
                    if is_replaced {
                        leaving.is_none() && cluster.inventory.client_networks.is_some()
                    } else {
                        knows_all
                    }
                };
                open.iter().filter(|rule| needed.contains(rule) || !may_close(rule)).cloned().collect()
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
                let is_current = || {
                    facts.firewall.is_current
                        && addresses(host, facts).is_subset(&facts.firewall.addresses)
                        && self.lost(cluster, host, facts).is_empty()
                };
                *rules != facts.firewall.open || (verifies && !is_current() && !rules.is_empty())
            })
            .collect()
    }
}

impl ControllerTask for Firewall {
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        let summary = |(host, facts, rules): (&Host, &HostFacts, Rules)| {
            let named = |rule: &OpenPort| format!("{} for {}", rule.port, rule.source.as_deref().unwrap_or("all"));
            let open = &facts.firewall.open;
            let changed = if self.close.is_some() { open - &rules } else { &rules - open };
            let ports: Vec<String> = changed.iter().map(named).collect();
            let lost: Vec<String> = self.lost(cluster, host, facts).iter().map(named).collect();
            let again = if lost.is_empty() { String::new() } else { format!("; set port {} again", lost.join(", ")) };
            let place = format!("{} on `{}`", facts.firewall.program.unwrap_or_default(), host.name);
            Summary::new(match self.close {
                _ if ports.is_empty() => {
                    format!("{place}: check the rules, since the firewall or an address has changed{again}")
                }
                None => format!("{place}: open port {}{again}", ports.join(", ")),
                Some(_) => format!("{place}: close port {}", ports.join(", ")),
            })
        };
        Ok(Decision::all(Change::Harmless, self.changes(cluster).into_iter().map(summary).collect::<Vec<_>>()))
    }

    fn verify(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        if self.close.is_some() {
            return Ok(Decision::Nothing);
        }
        let mut applied = self.clone();
        applied.inspections.0.values_mut().for_each(Inspection::forget_missing);
        applied.check(cluster)
    }

    fn warnings(&self, cluster: &Cluster<'_>) -> Vec<String> {
        if self.close.is_some() || !is_managed(cluster) {
            return Vec::new();
        }
        self.inspections.client_warnings(cluster)
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let changes = self.changes(cluster);
        let scripts = changes
            .iter()
            .map(|(host, facts, rules)| set(fleet, host, facts, rules, self.frozen(cluster, host, facts, rules)));
        for result in join_all(scripts).await {
            match result {
                // An open port must not hold up the rest of a removal.
                Err(error) if self.close.is_some() && !self.must_close && !error.is_of_lock() => {
                    fleet.warn("controller", format!("a port stays open: {}", line(&error)))
                }
                result => result?,
            }
        }
        Ok(())
    }
}

fn script(
    host: &Host,
    facts: &HostFacts,
    rules: &Rules,
    frozen: &Rules,
    body: ScriptSection<FirewallScript<'static>>,
) -> String {
    let words = |rules: &Rules| rules.iter().map(|rule| format!("{rule} ")).collect::<String>();
    let layout = HostLayout::of(host);
    let script = FirewallScript {
        program: &facts.firewall.program.unwrap_or_default(),
        unit: &layout.unit,
        record: &layout.firewall_record(),
        addresses: &Vec::from_iter(addresses(host, facts)).join(" "),
        rules: &words(rules),
        frozen: &words(frozen),
    };
    script.followed_by(body)
}

async fn inspect(fleet: &Fleet, host: &Host, facts: &HostFacts) -> Result<(String, Inspection), TaskError> {
    let text = script(host, facts, &facts.firewall.open, &Rules::new(), InspectFirewallScript.section());
    let answer = fleet.connection(host).await?.run(Script::read_only("read the firewall's rules", &text)).await?;
    Ok((host.name.clone(), Inspection(String::from_utf8_lossy(&answer).into_owned())))
}

async fn set(fleet: &Fleet, host: &Host, facts: &HostFacts, rules: &Rules, frozen: Rules) -> Result<(), TaskError> {
    let text = script(host, facts, rules, &frozen, SetFirewallScript.section());
    let connection = fleet.connection(host).await?;
    fleet.recorder.record_start(host, &connection).await?;
    fleet.count_write();
    connection.run(Script::new("change the firewall", &text)).await?;
    fleet.forget(host).await;
    Ok(())
}
