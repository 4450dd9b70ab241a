//! Keeps a removal or an upgrade from cutting clients off.

use crate::planner::evidence::{Evidence, Halt, refused};
use crate::planner::next_pass::Remark;
use crate::planner::pass::{Pass, Step};
use crate::planner::planning::Planning;
use crate::request::Intent;
use diagnosis::refusal::ConnectionObstacle;
use etcd::version;
use model::cluster::endpoints::{leads_to, remedy, stale};
use model::cluster::health::{ClusterHealth, MemberHealth};
use model::cluster::offer::ClientConnection;
use model::cluster::{Cluster, Fact};
use model::desired::former::with_former_names;
use model::inventory::Host;
use pki::Connected;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Refuses to remove the last endpoint of a known client, and warns of clients that are connected only to a leaving member.
/// All passes are checked before the first one runs, so that a replacement is not refused after its new member has joined.
pub(crate) fn protect_clients_of_leaving_members(planning: &mut Planning<'_>, passes: &[Pass]) -> Result<(), Halt> {
    let Planning { request, cluster, .. } = *planning;
    if !matches!(request.intent, Intent::Deploy { .. } | Intent::Remove { .. } | Intent::Replace { .. }) {
        return Ok(());
    }
    // Without etcd's member list, it is unknown which members leave.
    let Some(health) = cluster.members.as_deref() else { return Ok(()) };
    let Some(last_pass) = passes.last() else { return Ok(()) };
    let leaving_hosts = find_leaving_members(health, passes);
    if leaving_hosts.is_empty() {
        return Ok(());
    }
    let staying_hosts = find_remaining_endpoints(&request.intent, cluster, health, last_pass);
    if staying_hosts.is_empty() {
        // The removal of the last member is refused later, for its own reason.
        return Ok(());
    }
    let recorded_clients = planning.evidence.ask_for_recorded_clients()?;
    let serving_hosts: Vec<Host> =
        leaving_hosts.iter().filter(|host| has_serving_member(health, host)).cloned().collect();
    for client in recorded_clients.iter().filter(|client| loses_last_endpoint(client, &leaving_hosts, &staying_hosts)) {
        let obstacle = ConnectionObstacle::NoEndpointLeft {
            name: client.name.to_string(),
            endpoints: client.endpoints.clone(),
            remedy: remedy(client, &request.inventory),
            file: client.file(&request.inventory.pki).display().to_string(),
        };
        // A client whose members are all dead has nothing left to lose.
        if has_endpoint_among(client, &serving_hosts) && !request.cuts_off_clients {
            return Err(refused(obstacle));
        }
        planning.remarks.push(Remark::Warning(obstacle.to_string()));
    }
    let keeps_old_endpoint = staying_hosts.iter().any(|host| is_in_member_list(health, host));
    protect_connected_clients(planning, &serving_hosts, keeps_old_endpoint)
}

/// Warns of clients that are connected only to one of the `leaving_hosts`. Refuses if all remaining members are new.
fn protect_connected_clients(
    planning: &mut Planning<'_>,
    leaving_hosts: &[Host],
    keeps_old_endpoint: bool,
) -> Result<(), Halt> {
    if leaving_hosts.is_empty() {
        return Ok(());
    }
    let connections_by_host = planning.evidence.ask_for_client_connections(leaving_hosts)?;
    for (member, addresses) in list_clients_with_one_member(connections_by_host, leaving_hosts) {
        let obstacle = ConnectionObstacle::ConnectedToLeavingMember { addresses, member };
        // A client may know other members than the one that it uses, as Patroni does. But it cannot know a new one.
        if !keeps_old_endpoint && !planning.request.cuts_off_clients {
            return Err(refused(obstacle));
        }
        planning.remarks.push(Remark::Warning(format!("{obstacle}; check that they know another endpoint")));
    }
    Ok(())
}

/// Names the clients that are connected to any member, and those that were given endpoints. `None` if there are none.
pub(crate) fn describe_clients(cluster: &Cluster<'_>, evidence: &Evidence) -> Result<Option<String>, Halt> {
    let mut sentences = Vec::new();
    if cluster.observed().any(|(_, facts)| facts.unit.runs()) {
        let connections = evidence.ask_for_client_connections(&[])?.values().flatten();
        let addresses: BTreeSet<String> = connections.map(|connection| connection.client.to_string()).collect();
        if !addresses.is_empty() {
            sentences.push(format!("Clients are connected from {}.", Vec::from_iter(addresses).join(", ")));
        }
    }
    let recorded_clients = evidence.ask_for_recorded_clients()?;
    let names: BTreeSet<String> = recorded_clients.iter().map(|client| client.name.to_string()).collect();
    if !names.is_empty() {
        sentences.push(format!("These clients were given its endpoints: {}.", Vec::from_iter(names).join(", ")));
    }
    Ok(if sentences.is_empty() { None } else { Some(sentences.join("\n")) })
}

/// Returns the hosts that leave the cluster in these passes, and that are still in etcd's member list.
fn find_leaving_members(health: &ClusterHealth, passes: &[Pass]) -> Vec<Host> {
    let mut leaving_hosts = Vec::new();
    for pass in passes {
        let Step::Leave(name) = &pass.step else { continue };
        let Some(host) = pass.scope.inventory.host(name) else { continue };
        if is_in_member_list(health, host) {
            leaving_hosts.push(host.clone());
        }
    }
    leaving_hosts
}

/// Whether etcd's member list has the host, by its name or by a client URL.
fn is_in_member_list(health: &ClusterHealth, host: &Host) -> bool {
    health
        .list()
        .iter()
        .any(|member| member.name == host.name || member.client_urls.iter().any(|url| leads_to(url, host)))
}

/// Whether the host's member serves clients, even if the inventory lacks the host.
fn has_serving_member(health: &ClusterHealth, host: &Host) -> bool {
    health.member(&host.name).is_some_and(MemberHealth::serves)
        || health.unknown_hosts().iter().any(|other| other.name == host.name && other.serves)
}

/// Returns the hosts that clients can use after `last_pass`, each also with the former names at which clients still reach it.
fn find_remaining_endpoints(
    intent: &Intent,
    cluster: &Cluster<'_>,
    health: &ClusterHealth,
    last_pass: &Pass,
) -> Vec<Host> {
    let mut staying_hosts = last_pass.scope.staying();
    if matches!(intent, Intent::Remove { .. }) {
        // `remove` adds no member, so a host that waits for a deploy is no endpoint.
        staying_hosts.retain(|host| is_in_member_list(health, host));
    }
    for host in &mut staying_hosts {
        if let Fact::Known(facts) = cluster.facts.of(&host.name) {
            *host = with_former_names(host, facts);
        }
    }
    staying_hosts
}

/// Whether the client has an endpoint on a leaving host, and none on a staying host.
fn loses_last_endpoint(client: &Connected, leaving_hosts: &[Host], staying_hosts: &[Host]) -> bool {
    has_endpoint_among(client, leaving_hosts) && !has_endpoint_among(client, staying_hosts)
}

/// Whether at least one of the client's endpoints leads to one of these hosts.
fn has_endpoint_among(client: &Connected, hosts: &[Host]) -> bool {
    let endpoints_elsewhere = stale(client, hosts);
    endpoints_elsewhere.len() < client.endpoints.len()
}

/// Lists each leaving member that has remote clients which no staying member has, with the addresses of those clients.
fn list_clients_with_one_member(
    connections_by_host: &BTreeMap<String, BTreeSet<ClientConnection>>,
    leaving_hosts: &[Host],
) -> Vec<(String, String)> {
    let clients_of_staying_hosts = list_clients_of_staying_hosts(connections_by_host, leaving_hosts);
    let mut members = Vec::new();
    for Host { name, .. } in leaving_hosts {
        let Some(connections) = connections_by_host.get(name) else { continue };
        let remote_connections = connections.iter().filter(|connection| !connection.is_local());
        let clients: BTreeSet<IpAddr> = remote_connections.map(|connection| connection.client).collect();
        let clients_only_here: Vec<String> =
            clients.difference(&clients_of_staying_hosts).map(ToString::to_string).collect();
        if !clients_only_here.is_empty() {
            members.push((name.clone(), clients_only_here.join(", ")));
        }
    }
    members
}

/// Returns the addresses of the clients that are connected to any host other than `leaving_hosts`.
fn list_clients_of_staying_hosts(
    connections_by_host: &BTreeMap<String, BTreeSet<ClientConnection>>,
    leaving_hosts: &[Host],
) -> BTreeSet<IpAddr> {
    let mut clients = BTreeSet::new();
    for (host_name, connections) in connections_by_host {
        let is_leaving = leaving_hosts.iter().any(|host| host.name == *host_name);
        if !is_leaving {
            clients.extend(connections.iter().map(|connection| connection.client));
        }
    }
    clients
}

/// Warns if a deploy upgrades a cluster with a Patroni client to an etcd with which older releases of Patroni can fail.
pub(crate) fn warn_of_patroni_before_upgrade(planning: &mut Planning<'_>) -> Result<(), Halt> {
    let request = planning.request;
    if !matches!(request.intent, Intent::Deploy { .. }) {
        return Ok(());
    }
    let mut warnings = BTreeSet::new();
    for running_version in planning.cluster.answering() {
        warnings.extend(version::list_patroni_upgrade_warnings(&running_version, &request.inventory.version));
    }
    if warnings.is_empty() {
        return Ok(());
    }
    if planning.evidence.ask_for_recorded_clients()?.iter().any(|client| client.kind == "patroni") {
        planning.remarks.extend(warnings.into_iter().map(Remark::Warning));
    }
    Ok(())
}
