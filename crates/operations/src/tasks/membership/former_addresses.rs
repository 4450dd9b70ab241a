//! `former_addresses`: connects members at the addresses that they had before.
//!
//! If the hosts of a quorum got other addresses at once, their members cannot reach each other, nor learn the new addresses, since
//! that takes a quorum. So the hosts use the former addresses, too, until each member has moved. Only routes change, which a reboot
//! removes.

use crate::tasks::service::start::start;
use crate::tasks::service::wait_healthy::readiness;
use crate::tasks::{Decision, HostTask, TaskContext};
use diagnosis::refusal::ConnectionObstacle;
use hosts::fleet::TaskError;
use hosts::host::{FORMER_ROUTES, Script};
use model::cluster::bootstrap::has_member;
use model::cluster::health::ClusterHealth;
use model::cluster::{Change, HostNode};
use model::desired::addresses::former_address;
use model::host::HostFacts;
use model::inventory::Host;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

/// How long another machine may take to answer at a former address.
const ANSWER_LIMIT: Duration = Duration::from_secs(1);

/// Let members without a quorum meet at the addresses that their hosts had before.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FormerAddresses {}

/// A host whose member is still configured for another address.
#[derive(Debug, Clone, Copy)]
struct Moving {
    former: IpAddr,
    new: IpAddr,
    /// Whether the host has lost the former address.
    lost: bool,
}

impl Moving {
    fn of(host: &Host, facts: &HostFacts) -> Option<Self> {
        let (former, new) = (former_address(facts)?, host.peer_address().parse().ok()?);
        (former != new).then(|| Self { former, new, lost: facts.has_lost_address(former) })
    }
}

/// A route that the host needs. The own former address is a route, too: to the host itself.
struct Route {
    to: IpAddr,
    /// The host's own address for connections there. `None`: its new one.
    from: Option<IpAddr>,
    /// The new address of the host that had the address `to`.
    by: Option<IpAddr>,
}

/// The routes that the host needs, in the order in which they are made. None if the members can meet without them.
///
/// Members accept connections only from an address that the other's certificate names. Until its turn, that is the former one.
fn needed(node: &HostNode<'_>) -> Vec<Route> {
    let cluster = node.cluster;
    let hosts = || cluster.inventory.hosts.iter();
    let moving: BTreeMap<&str, Moving> =
        cluster.observed().filter_map(|(host, facts)| Some((host.name.as_str(), Moving::of(host, facts)?))).collect();
    let begun = cluster.observed().any(|(_, facts)| !facts.network.former_routes.is_empty());
    let has_quorum = cluster.members.as_deref().is_none_or(ClusterHealth::has_quorum);
    let are_needed = if begun {
        // The member has connections from its former address until it restarts in its turn.
        !moving.is_empty() || node.turn.is_some()
    } else {
        !has_quorum && moving.values().any(|moving| moving.lost)
    };
    if !are_needed {
        return Vec::new();
    }
    let own = moving.get(node.host.name.as_str());
    let from = own.map(|own| own.former);
    let lost = own.filter(|own| own.lost).map(|own| own.former);
    let itself = lost.or(own_address(node.facts)).map(|own| Route { to: own, from: Some(own), by: None });
    let others = moving.iter().filter(|(name, _)| **name != node.host.name);
    let former = others.map(|(_, other)| Route { to: other.former, from, by: Some(other.new) });
    let new = hosts().filter(|host| host.name != node.host.name && from.is_some());
    let new = new.filter_map(|host| host.peer_address().parse().ok()).map(|to| Route { to, from, by: Some(to) });
    itself.into_iter().chain(former).chain(new).collect()
}

/// The former address that the host uses at the moment.
fn own_address(facts: &HostFacts) -> Option<IpAddr> {
    facts.network.former_routes.iter().find(|(to, from)| **from == Some(**to)).map(|(own, _)| *own)
}

/// Replaces the present routes by these. Only connections between members use them.
fn script(node: &HostNode<'_>, routes: &[Route]) -> String {
    let id = FORMER_ROUTES;
    let mut text =
        format!("while ip rule del pref {id} 2>/dev/null; do :; done\nip route flush table all proto {id}\n");
    for Route { to, from, by } in routes {
        let from = from.map(|from| format!(" src {from}")).unwrap_or_default();
        text += &match by {
            Some(by) => format!("ip route replace {to} via {by}{from} table {id} proto {id}\n"),
            None => format!("ip route replace local {to} dev lo table local proto {id}\n"),
        };
    }
    let ports: BTreeSet<u16> = node.cluster.inventory.hosts.iter().map(|host| host.peer_port).collect();
    for port in ports.iter().filter(|_| !routes.is_empty()) {
        for end in ["sport", "dport"] {
            text += &format!("ip rule add pref {id} {end} {port} lookup {id}\n");
        }
    }
    text
}

/// Why routes cannot help, if so.
fn obstacle(node: &HostNode<'_>, routes: &[Route]) -> Option<String> {
    let hosts = || node.cluster.inventory.hosts.iter();
    let has = |host: &Host, address: IpAddr| host.peer_address().parse().is_ok_and(|own: IpAddr| own == address);
    let addresses = routes.iter().filter(|route| route.by != Some(route.to)).map(|route| route.to);
    for address in addresses {
        if let Some(other) = hosts().find(|host| has(host, address)) {
            return Some(format!("the members know only former addresses, and `{}` has {address} now", other.name));
        }
        if address.is_ipv6() {
            return Some("the members know only former addresses, which are IPv6 addresses".to_owned());
        }
    }
    let routed =
        |host: &&Host| host.name != node.host.name && node.facts.network.routed.iter().any(|routed| has(host, *routed));
    let other = hosts().find(routed)?;
    Some(format!("the members know only former addresses, and it reaches `{}` through a router", other.name))
}

/// Whether another machine in the network uses the address. If none does, the host finds that out after 3 seconds.
async fn is_taken(context: &TaskContext<'_>, address: IpAddr) -> bool {
    let address = address.to_string();
    match tokio::time::timeout(ANSWER_LIMIT, context.connection.session().reach(&address, 22)).await {
        Ok(Ok(_)) => true,
        Ok(Err(error)) => error.is_tunnel_refused(),
        Err(_) => false,
    }
}

impl FormerAddresses {
    /// The routes that the host has after this task: each destination, and the source address for calls to it.
    #[must_use]
    pub fn list_routes(&self, node: &HostNode<'_>) -> BTreeMap<IpAddr, Option<IpAddr>> {
        needed(node).into_iter().map(|route| (route.to, route.from)).collect()
    }
}

impl HostTask for FormerAddresses {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let (routes, present) = (needed(node), &node.facts.network.former_routes);
        let own = Moving::of(node.host, node.facts).map(|moving| moving.former);
        // Routes to members that have moved meanwhile do no harm, unless they lead from the wrong address.
        if routes.is_empty() == present.is_empty()
            && routes.iter().all(|route| present.contains_key(&route.to))
            && present.iter().all(|(to, from)| *from == own || *from == Some(*to))
        {
            return Ok(Decision::Nothing);
        }
        if routes.is_empty() {
            return Ok(Decision::one(Change::Harmless, "remove the routes to former addresses"));
        }
        if let Some(problem) = obstacle(node, &routes) {
            return Err(TaskError::refused(ConnectionObstacle::CannotRoute { why: problem }));
        }
        let text = match own {
            Some(own) => format!("use {own}, too, until the others know {}", node.host.peer_address()),
            None => "connect to members at their former addresses until all know the new ones".to_owned(),
        };
        Ok(Decision::one(Change::Harmless, text))
    }

    fn verify(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        let waits = !node.facts.network.former_routes.is_empty() && has_member(node.facts);
        if waits { readiness(node) } else { Ok(Decision::Nothing) }
    }

    fn comes_up_later(&self) -> bool {
        true
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let routes = needed(node);
        let own = routes.iter().find(|route| route.by.is_none()).map(|route| route.to);
        // If another network has it now, that machine cannot notice the routes.
        let near =
            own.filter(|own| node.facts.network.sources.contains_key(own) && !node.facts.network.routed.contains(own));
        if let Some(own) = near.filter(|_| node.facts.network.former_routes.is_empty())
            && is_taken(context, own).await
        {
            return Err(TaskError::refused(ConnectionObstacle::FormerAddressTaken { own: own.to_string() }));
        }
        context.run(Script::new("set routes to former addresses", &script(node, &routes))).await?;
        if node.turn.is_none() && !routes.is_empty() && has_member(node.facts) && !node.facts.unit.ready() {
            start(node, context).await?;
        }
        Ok(())
    }
}
