//! Turns the probes of all ports into the failures, warnings and hint of a deploy.

use super::names::misresolved;
use super::ports::probe_ports;
use crate::fleet::{Fleet, TaskError};
use crate::host::Script;
use crate::host::scripts::IsNameKnownScript;
use common::error::ExitStatus;
use diagnosis::probes::{
    LIMITED_HINT, MISRESOLVED_HINT, NARROW_HINT, Port, PortProbe, PortState, ROUTES_HINT, UNRESOLVED_HINT,
    UnresolvedName, firewall_commands, peer_port_hint,
};
use model::desired::addresses::peer_url;
use model::inventory::{Firewall, Host};
use std::net::IpAddr;

/// Whether all hosts reach each other's peer ports.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Reach {
    /// The connections and listeners that failed, one sentence each.
    pub failures: Vec<String>,
    /// The probes that were not possible, and the client ports that are closed, one sentence each.
    pub warnings: Vec<String>,
    /// What to do about a failure.
    pub hint: Option<String>,
}

impl Reach {
    /// Fails if a host does not reach another one.
    ///
    /// # Errors
    /// With all failures.
    pub fn check(&self) -> Result<(), TaskError> {
        if self.failures.is_empty() {
            return Ok(());
        }
        let (problems, hint) = (self.failures.clone(), self.hint.clone());
        Err(TaskError::Problems { problems, hint, exit: ExitStatus::Failed })
    }
}

/// Probes whether the hosts reach each other's peer ports, which they have to, and client ports.
pub async fn probe_peers(fleet: &Fleet) -> Reach {
    let mut reach = Reach::default();
    let hosts: Vec<&Host> = fleet.inventory.hosts.iter().collect();
    let (probes, names) =
        tokio::join!(probe_ports(fleet, &hosts, &[Port::Peer, Port::Client]), misresolved(fleet, &hosts));
    let (peers, clients): (Vec<_>, Vec<_>) = probes.into_iter().partition(|probe| probe.port == Port::Peer);
    for probe in &peers {
        if let PortState::Unknown(why) = &probe.state {
            reach.warnings.push(why.clone());
        }
        let Some(why) = probe.state.problem() else { continue };
        if probe.from == probe.to {
            reach.failures.push(why.to_owned());
            continue;
        }
        let (from, to) = (hosts[probe.from], hosts[probe.to]);
        if probe.state == PortState::Narrow {
            reach.hint = Some(NARROW_HINT.to_owned());
        } else if !resolves(fleet, from, to.peer_address()).await {
            reach.hint = Some(UNRESOLVED_HINT.to_owned());
            reach.failures.push(format!("host `{}` cannot resolve the name `{}`", from.name, to.peer_address()));
            continue;
        }
        let address = to.peer_address().parse::<IpAddr>().ok();
        let has_it = address.zip(fleet.facts(to).await.ok()).is_none_or(|(own, facts)| facts.has_address(own));
        let elsewhere =
            if has_it { String::new() } else { format!("; `{}` does not have that address itself", to.name) };
        reach.failures.push(format!(
            "host `{}` does not reach `{}` at {}:{}: {why}{elsewhere}",
            from.name,
            to.name,
            to.peer_address(),
            to.peer_port
        ));
    }
    if !names.is_empty() {
        reach.failures.splice(..0, names.into_iter().map(|(_, text)| text));
        reach.hint = Some(MISRESOLVED_HINT.to_owned());
    }
    match peers.iter().find(|probe| probe.state.problem().is_some()) {
        None => {
            for (to, host) in hosts.iter().enumerate() {
                if let Some(warning) = closed_client_port(&hosts, to, &clients, fleet.inventory.firewall)
                    && !keeps_clients_out(fleet, host).await
                {
                    reach.warnings.push(warning);
                }
            }
        }
        Some(_) if fleet.inventory.firewall == Firewall::Manage => {
            let hint = "look for a rule of your own or another firewall that blocks the peer port, or correct `address`; \
                        add an address from which a host connects to its `extra_names`";
            reach.hint.get_or_insert(format!("{hint}; {ROUTES_HINT}"));
        }
        Some(probe) => {
            reach.hint.get_or_insert(peer_port_hint(hosts[probe.to].peer_port));
        }
    }
    reach
}

/// Whether other hosts are not meant to reach the member's client port: it is private, a restore has fenced it, or it is a learner.
async fn keeps_clients_out(fleet: &Fleet, host: &Host) -> bool {
    // Without facts, the port may be closed on purpose, so it gets no warning.
    let Ok(facts) = fleet.facts(host).await else { return true };
    let is_learner = async {
        let members = fleet.get_health_not_older_than(None).await;
        members.is_ok_and(|members| {
            members.list().iter().any(|member| member.learner && member.peer_urls.contains(&peer_url(host)))
        })
    };
    host.is_private() || facts.restores.fenced || (facts.unit.runs() && is_learner.await)
}

/// The warning if another host does not reach this one's client port. The controller would not notice: it goes through SSH.
fn closed_client_port(hosts: &[&Host], to: usize, probes: &[PortProbe], firewall: Firewall) -> Option<String> {
    let is_closed = |probe: &&PortProbe| probe.to == to && probe.from != to && probe.state.problem().is_some();
    let (from, Host { name, client_port, .. }) = (&hosts[probes.iter().find(is_closed)?.from].name, hosts[to]);
    let advice = if firewall == Firewall::Manage {
        format!("To change that, {LIMITED_HINT}")
    } else {
        format!("On `{name}`, run {}", firewall_commands(*client_port))
    };
    Some(format!(
        "host `{from}` does not reach the client port of `{name}`. Clients may not either, and each member takes its own \
         scheduled backups. {advice}"
    ))
}

/// Has each observed host look up the names of the other members. Asks no host if all members have IP addresses.
pub async fn find_unresolved_names(fleet: &Fleet) -> Vec<UnresolvedName> {
    let mut lookups = Vec::new();
    for (host, _) in fleet.facts_cache.observed_hosts().await {
        for member in fleet.inventory.hosts.iter().filter(|member| member.name != host.name) {
            lookups.push(async move {
                let name = member.peer_address();
                let unresolved =
                    UnresolvedName { on: host.name.clone(), member: member.name.clone(), name: name.to_owned() };
                if resolves(fleet, host, name).await { None } else { Some(unresolved) }
            });
        }
    }
    futures::future::join_all(lookups).await.into_iter().flatten().collect()
}

/// Whether the host can resolve a name. An address needs no resolving.
async fn resolves(fleet: &Fleet, host: &Host, name: &str) -> bool {
    if name.parse::<IpAddr>().is_ok() {
        return true;
    }
    // If the host cannot be asked, the name is not blamed, and the caller reports the probe's own failure.
    let Ok(connection) = fleet.connection(host).await else { return true };
    // 2 means that the name is unknown.
    let text = IsNameKnownScript { name: &name }.text();
    let answer = connection.run(Script::read_only("look up a name", &text)).await;
    !answer.is_ok_and(|answer| answer.trim_ascii() == b"2")
}
