//! Probes whether the hosts reach each other's ports.
//!
//! If no etcd listens yet, systemd's `systemd-socket-activate` listens for a few seconds. The hosts' SSH servers open the
//! connections (`direct-tcpip`), so nothing is installed.

use super::attempts::{PAUSE, connect, state_of_listener, state_of_path_to_member};
use super::credentials::ProbeCredentials;
use super::early::{NetworkPath, take_open_paths};
use super::latency;
use crate::fleet::Fleet;
use crate::host::scripts::ListenScript;
use crate::host::{Connection, Held, HostError};
use common::error::line;
use diagnosis::probes::{BrokenLink, Latency, Port, PortProbe, PortState};
use etcd::api::MemberUrl;
use futures::future::join_all;
use model::desired::addresses::listening_for_peers;
use model::desired::served::{present_options, urls};
use model::host::HostFacts;
use model::inventory::Host;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// How long a running member may refuse connections, since it may be in the middle of a restart.
const RESTART: Duration = Duration::from_secs(5);

/// What is wrong with the network between the members.
#[derive(Debug, Default)]
pub struct LinkFaults {
    /// The hosts whose large packets do not reach the member of another, each with that other host.
    pub narrow: Vec<(String, String)>,
    pub broken: Vec<BrokenLink>,
}

/// Connects from each host with a running member to the peer ports of the others, and returns what fails.
pub async fn find_link_faults(fleet: &Fleet) -> LinkFaults {
    let hosts = find_hosts_with_running_member(fleet).await;
    let measures_latency = false;
    let (mut probes, _) = probe_with_cached_facts(fleet, &hosts, &[Port::Peer], measures_latency).await;
    // The closed port of a member that has just stopped or restarted is no fault of the network.
    let outdated_host_indexes = refresh_facts_behind_closed_ports(fleet, &hosts, &probes).await;
    probes.retain(|probe| !outdated_host_indexes.contains(&probe.to));
    let mut faults = LinkFaults::default();
    for probe in probes.into_iter().filter(|probe| probe.from != probe.to) {
        let from = hosts[probe.from].name.clone();
        let to = hosts[probe.to].name.clone();
        match probe.state {
            PortState::Narrow => faults.narrow.push((from, to)),
            PortState::Closed(reason) => faults.broken.push(BrokenLink { from, to, reason }),
            PortState::Open | PortState::Restarting | PortState::Unknown(_) => {}
        }
    }
    faults
}

/// Leaves out the hosts that cannot be observed. Each of those has a finding of its own, with the reason.
async fn find_hosts_with_running_member(fleet: &Fleet) -> Vec<&Host> {
    let all_hosts = &fleet.inventory.hosts;
    let all_facts = join_all(all_hosts.iter().map(|host| fleet.facts(host))).await;
    let mut running_hosts = Vec::new();
    for (host, facts) in all_hosts.iter().zip(all_facts) {
        if facts.is_ok_and(|facts| facts.unit.runs()) {
            running_hosts.push(host);
        }
    }
    running_hosts
}

/// Probes whether members can listen on their ports, then whether every host reaches those of the others.
pub async fn probe_ports(fleet: &Fleet, hosts: &[&Host], ports: &[Port]) -> Vec<PortProbe> {
    probe_and_measure(fleet, hosts, ports, false).await.0
}

/// Like [`probe_ports`]. With `measure`, also returns the round trip times between the peer ports.
pub async fn probe_and_measure(
    fleet: &Fleet,
    hosts: &[&Host],
    ports: &[Port],
    measure: bool,
) -> (Vec<PortProbe>, Vec<Latency>) {
    let (probes, latencies) = Box::pin(probe_with_cached_facts(fleet, hosts, ports, measure)).await;
    let outdated_host_indexes = refresh_facts_behind_closed_ports(fleet, hosts, &probes).await;
    if outdated_host_indexes.is_empty() {
        return (probes, latencies);
    }
    // The first round has tried the port of a member that was gone, which says nothing about the network.
    // The second round knows which members have stopped, and opens their ports with temporary listeners.
    Box::pin(probe_with_cached_facts(fleet, hosts, ports, measure)).await
}

/// Refreshes the cached facts of each host whose peer port is closed although those facts show a running member.
///
/// Returns the indexes of the hosts whose facts were outdated: etcd has stopped or restarted there.
async fn refresh_facts_behind_closed_ports(fleet: &Fleet, hosts: &[&Host], probes: &[PortProbe]) -> Vec<usize> {
    let mut outdated_host_indexes = Vec::new();
    for (index, host) in hosts.iter().enumerate() {
        let mut peer_probes = probes.iter().filter(|probe| probe.to == index && probe.port == Port::Peer);
        if !peer_probes.any(|probe| matches!(probe.state, PortState::Closed(_))) {
            continue;
        }
        let Some(before) = fleet.last_facts(host).await.filter(|facts| facts.unit.runs()) else { continue };
        fleet.observe_again(host).await;
        // Without new facts, the cached ones count as current.
        let Ok(now) = fleet.facts(host).await else { continue };
        let has_stopped_or_restarted = now.unit.main_pid != before.unit.main_pid;
        if has_stopped_or_restarted {
            outdated_host_indexes.push(index);
        }
    }
    outdated_host_indexes
}

/// Probes the ports once. The hosts' cached facts decide where a member listens, and where a listener of ours has to.
async fn probe_with_cached_facts(
    fleet: &Fleet,
    hosts: &[&Host],
    ports: &[Port],
    measure: bool,
) -> (Vec<PortProbe>, Vec<Latency>) {
    let listeners = (0..hosts.len()).flat_map(|to| ports.iter().map(move |port| (to, *port)));
    let listeners = listeners.map(|(to, port)| async move {
        let (state, listener) = listen(fleet, hosts[to], port.of(hosts[to])).await;
        (PortProbe { from: to, to, port, state }, listener)
    });
    let listeners = join_all(listeners).await;
    let credentials = &ProbeCredentials::load(fleet).await;
    let open_paths = &take_open_paths(fleet).await;
    let attempts =
        listeners.iter().filter(|(probe, _)| probe.state == PortState::Open).flat_map(|(probe, listener)| {
            let (to, port) = (probe.to, probe.port);
            let echoes = listener.is_some();
            // A listener beside a running member takes a moment.
            let patience = if echoes { PAUSE } else { RESTART };
            (0..hosts.len()).filter(move |from| *from != to).map(move |from| async move {
                if !echoes && open_paths.contains(&NetworkPath::new(hosts[from], hosts[to], port)) {
                    return PortProbe { from, to, port, state: PortState::Open };
                }
                let state = match connect(fleet, hosts[from], hosts[to], port, patience).await {
                    Ok(stream) if echoes => state_of_listener(stream).await,
                    // A member answers no client until it is ready, so a request would only run into its time limit.
                    Ok(_) if port == Port::Client && is_starting(fleet, hosts[to]).await => PortState::Open,
                    Ok(stream) => {
                        state_of_path_to_member(stream, fleet, hosts[from], hosts[to], port, credentials).await
                    }
                    Err(state) => state,
                };
                PortProbe { from, to, port, state }
            })
        });
    let attempts = join_all(attempts).await;
    let open = attempts.iter().filter(|probe| probe.port == Port::Peer && probe.state == PortState::Open);
    let open: Vec<_> = open.map(|probe| (probe.from, probe.to)).collect();
    let latencies = if measure { latency::measure(fleet, hosts, &open).await } else { Vec::new() };
    let (mut probes, listeners): (Vec<_>, Vec<_>) = listeners.into_iter().unzip();
    join_all(listeners.into_iter().flatten().map(Held::end)).await;
    probes.extend(attempts);
    (probes, latencies)
}

async fn is_starting(fleet: &Fleet, host: &Host) -> bool {
    fleet.last_facts(host).await.is_some_and(|facts| facts.unit.comes_up())
}

/// Makes sure that something listens on a port of `host`, if possible: the member, or a listener that lives until it is
/// dropped.
async fn listen(fleet: &Fleet, host: &Host, port: u16) -> (PortState, Option<Held>) {
    let name = &host.name;
    let unknown = |why| (PortState::Unknown(why), None);
    let (facts, connection) = match (fleet.facts(host).await, fleet.connection(host).await) {
        (Ok(facts), Ok(connection)) => (facts, connection),
        (Err(error), _) | (_, Err(error)) => return unknown(line(&error)),
    };
    let is_for_peers = port == host.peer_port;
    let address = if is_for_peers { listen_address(host, &facts) } else { client_listen_address(host, &facts) };
    let moves = facts.unit.ready() && listens_elsewhere(&facts, address, port);
    match &facts.unit {
        // The member does not use the new address or port yet.
        _ if moves => {}
        unit if unit.ready() => return (PortState::Open, None),
        unit if unit.is_stopping() => return (PortState::Restarting, None),
        // It waits for the others.
        unit if unit.runs() && !unit.keeps_crashing() && facts.network.listening.contains(&port) => {
            return (PortState::Open, None);
        }
        // Another listener would take the port from the member.
        unit if !unit.stopped() => return (PortState::Restarting, None),
        _ if facts.network.listening.contains(&port) => {
            return unknown(format!("something else listens on port {port} of host `{name}`"));
        }
        _ => {}
    }
    match start_listener(&connection, address, port).await {
        Ok((held, answer)) => match answer.split_once(' ') {
            Some(("listening", _)) => (PortState::Open, Some(held)),
            Some(("failed", why)) => {
                // The member may have been started in the meantime.
                fleet.observe_again(host).await;
                if fleet.facts(host).await.is_ok_and(|facts| !facts.unit.stopped()) {
                    return (PortState::Restarting, None);
                }
                let (address, why) = (&host.address, why.trim());
                (PortState::Closed(format!("host `{name}` cannot listen on {address}:{port}: {why}")), None)
            }
            _ => unknown(format!("host `{name}` lacks `systemd-socket-activate`, which is needed to probe its ports")),
        },
        Err(error) => unknown(error.to_string()),
    }
}

/// The address of the host on which its peers reach the member after its next start. `None`: all of them.
pub fn listen_address(host: &Host, facts: &HostFacts) -> Option<IpAddr> {
    let own = host.peer_address().parse().ok().filter(|address| facts.has_address(*address));
    listening_for_peers(host, facts).into_iter().next().filter(|address| !address.is_unspecified()).or(own)
}

/// The address on which the member will listen for clients.
fn client_listen_address(host: &Host, facts: &HostFacts) -> Option<IpAddr> {
    listen_address(&Host { peer_address: None, ..host.clone() }, facts)
}

/// Whether the member does not listen on this port yet: at this address or, without one, at any.
fn listens_elsewhere(facts: &HostFacts, address: Option<IpAddr>, port: u16) -> bool {
    let options = present_options(facts).unwrap_or_default();
    let listeners = [urls(&options, "listen-peer-urls"), urls(&options, "listen-client-urls")].concat();
    let is_there = |url: &MemberUrl| {
        let own = url.host().parse().unwrap_or(IpAddr::from([127, 0, 0, 1]));
        url.port() == port && (own.is_unspecified() || address.is_none_or(|address| address == own))
    };
    !facts.restores.fenced && !listeners.is_empty() && !listeners.iter().any(is_there)
}

/// A port on an address, or on all of them, as systemd writes it.
pub fn socket(address: Option<IpAddr>, port: u16) -> String {
    address.map_or(port.to_string(), |address| SocketAddr::new(address, port).to_string())
}

/// Listens on an address, or on all of them.
async fn start_listener(
    connection: &Connection,
    address: Option<IpAddr>,
    port: u16,
) -> Result<(Held, String), HostError> {
    let address = socket(address, port);
    let text = ListenScript { address: &address, port: &port }.text();
    connection.hold(&format!("listen on port {port} for a moment"), &text).await
}
