//! Reaches the leader, also if the inventory lacks its host or SSH does not reach that host.
//!
//! Two requests need the leader. Followers refuse to move the leadership, and they forward a promotion without the user of the
//! client's certificate. All other changes go through raft, so any voter takes them.

use super::clients::connect;
use crate::fleet::{Fleet, HealthCache, MemberClients, TaskError, change_member_list};
use common::error::{ExitStatus, line};
use etcd::api::{CallError, Listed, MemberAddress, MemberUrl};
use futures::stream::{FuturesUnordered, StreamExt as _};
use model::cluster::gate::RECENT;
use model::cluster::health::ClusterHealth;
use model::inventory::Host;
use rpc::MemberClient;
use std::net::IpAddr;
use tokio::time::Instant;

/// A connection to the leader through the host of any member.
struct Tunnel<'a> {
    through: &'a Host,
    address: MemberAddress,
    leader: MemberClient,
}

/// Makes a change that only the leader can make.
///
/// # Errors
/// There is no leader, the run has lost the lock, or the call failed.
pub async fn call_leader(
    fleet: &Fleet,
    call: impl AsyncFnOnce(MemberClient) -> Result<(), CallError>,
) -> Result<(), TaskError> {
    // The check of the quorum has just asked the members, so their answers are still good.
    let members = fleet.get_health_not_older_than(Instant::now().checked_sub(RECENT)).await?;
    let answering_leader = members.reports().find(|(_, report)| Some(report.status.member) == members.leader());
    if let Some(host) = answering_leader.and_then(|(probe, _)| fleet.inventory.host(&probe.host)) {
        return fleet.change_member(host, call).await;
    }
    // No host of the inventory has answered as the leader, so only etcd's member list tells where the leader is.
    let Some(leader) = listed_leader(&members) else {
        // An election is under way. Any voter takes the request, and waits for the result.
        return change_member_list(fleet, call).await;
    };
    match Box::pin(open_tunnel(&fleet.clients, &members, leader)).await {
        Ok(tunnel) => call_through_tunnel(fleet, tunnel, &leader.name, call).await,
        Err(why_unreachable) => call_follower_instead(fleet, &leader.name, &why_unreachable, call).await,
    }
}

/// Calls the leader while this run holds the lock on the tunnel's host. An error names the leader, and not that host's member.
async fn call_through_tunnel(
    fleet: &Fleet,
    tunnel: Tunnel<'_>,
    leader_name: &str,
    call: impl AsyncFnOnce(MemberClient) -> Result<(), CallError>,
) -> Result<(), TaskError> {
    match fleet.change_member(tunnel.through, async |_own_member| call(tunnel.leader).await).await {
        Err(TaskError::Member { source, .. }) => Err(TaskError::Member { member: leader_name.to_owned(), source }),
        result => result,
    }
}

/// The last resort for a leader that no host reaches. Without authentication, a follower can still forward a promotion.
async fn call_follower_instead(
    fleet: &Fleet,
    leader_name: &str,
    why_unreachable: &str,
    call: impl AsyncFnOnce(MemberClient) -> Result<(), CallError>,
) -> Result<(), TaskError> {
    match change_member_list(fleet, call).await {
        Err(TaskError::Member { source, .. }) if !source.is_temporary() => Err(TaskError::problem(
            ExitStatus::Failed,
            format!(
                "the leader `{leader_name}` cannot be reached ({why_unreachable}), and a follower failed: {source}"
            ),
            "let the other hosts reach the leader's port for clients, or restart etcd on the leader's host so that another \
             member leads; then run the same command again",
        )),
        result => result,
    }
}

/// The URL at which the other hosts reach the leader. `None` if that is unknown.
pub async fn leader_url(clients: &MemberClients, health_cache: &HealthCache) -> Option<String> {
    let members = health_cache.get_health_not_older_than(None).await.ok()?;
    let tunnel = open_tunnel(clients, &members, listed_leader(&members)?).await.ok()?;
    Some(tunnel.address.url())
}

fn listed_leader(members: &ClusterHealth) -> Option<&Listed> {
    members.list().iter().find(|member| Some(member.id) == members.leader())
}

/// Tries the hosts of all members that serve, since a firewall may admit only some. The error says why the last attempt failed.
async fn open_tunnel<'a>(
    clients: &'a MemberClients,
    members: &ClusterHealth,
    leader: &Listed,
) -> Result<Tunnel<'a>, String> {
    let serving = members.members.iter().filter(|member| member.serves());
    let hosts: Vec<&Host> = serving.filter_map(|member| clients.inventory.host(&member.probe.host)).collect();
    let may_serve_tls = clients.inventory.serves_https();
    let mut failure = "no other host has a way to it".to_owned();
    for address in client_addresses(&leader.name, &leader.client_urls, may_serve_tls) {
        let mut attempts: FuturesUnordered<_> =
            hosts.iter().map(|host| connect_through(clients, host, &address, leader)).collect();
        while let Some(attempt) = attempts.next().await {
            match attempt {
                Ok(tunnel) => return Ok(tunnel),
                Err(why) => failure = why,
            }
        }
    }
    Err(failure)
}

async fn connect_through<'a>(
    clients: &MemberClients,
    host: &'a Host,
    address: &MemberAddress,
    leader: &Listed,
) -> Result<Tunnel<'a>, String> {
    let access = clients.credentials.get_even_if_invalid().await.map_err(|error| line(&error))?;
    let connection = clients.connections.get(host).await.map_err(|error| line(&error))?;
    let ways = std::slice::from_ref(address);
    let client = connect(Some(&connection), ways, ways, &access, clients.options.call_limit).await;
    let client = client.map_err(|error| error.to_string())?;
    let report = client.report().await.map_err(|error| error.to_string())?;
    if report.status.member != leader.id {
        return Err("another member answers at its address".to_owned());
    }
    Ok(Tunnel { through: host, address: address.clone(), leader: client })
}

/// Where other hosts may reach a member that advertises these URLs.
fn client_addresses(name: &str, urls: &[String], may_serve_tls: bool) -> Vec<MemberAddress> {
    let mut addresses = Vec::new();
    for url in urls.iter().filter_map(|url| url.parse::<MemberUrl>().ok()) {
        let is_local_ip = url.host().parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback() || ip.is_unspecified());
        if is_local_ip || url.host() == "localhost" {
            continue;
        }
        // A member that serves both protocols advertises HTTP, but sees the certificate's user only with TLS.
        if may_serve_tls && !url.has_tls() {
            addresses.push(MemberAddress::new(name, url.host(), url.port()));
        }
        addresses.push(url.address_of(name));
    }
    addresses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_is_tried_with_tls_first_and_never_at_a_local_address() {
        for (advertised, may_serve_tls, expected) in [
            ("https://a:1", true, "https://a:1"),
            ("http://a:1", true, "https://a:1 http://a:1"),
            ("http://a:1", false, "http://a:1"),
            (
                "https://127.0.0.1:1 https://localhost:1 http://0.0.0.0:1 https://[fd00::1]:1",
                true,
                "https://[fd00::1]:1",
            ),
        ] {
            let urls: Vec<_> = advertised.split(' ').map(str::to_owned).collect();
            let tried: Vec<_> = client_addresses("a", &urls, may_serve_tls).iter().map(MemberAddress::url).collect();
            assert_eq!(tried.join(" "), expected);
        }
    }
}
