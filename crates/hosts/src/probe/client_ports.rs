//! Probes whether the members' hosts reach the client ports of the members that serve. The controller's own calls go through SSH,
//! so they pass every firewall.

use super::attempts::{PAUSE, answers_large_request, connect};
use crate::fleet::Fleet;
use diagnosis::probes::{BrokenLink, Port, PortState};
use futures::future::join_all;
use model::cluster::Cluster;
use model::desired::served::as_served;
use model::inventory::Host;
use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub struct ClientPortProbes {
    pub closed: Vec<BrokenLink>,
    /// Why probes were not possible.
    pub obstacles: BTreeSet<String>,
}

/// Connects from each observed host to the client port of each other member that serves and is meant for other machines.
pub async fn probe_client_ports(fleet: &Fleet, cluster: &Cluster<'_>) -> ClientPortProbes {
    let mut targets: Vec<Host> = Vec::new();
    for (host, facts) in cluster.observed() {
        let served_host = as_served(host, facts);
        if cluster.node(host).serves() && !served_host.is_private() && !facts.restores.fenced {
            targets.push(served_host);
        }
    }
    let access = fleet.credentials.get_for_peer_ports().await;
    let probe = async |from: &Host, to: &Host| {
        let state = match connect(fleet, from, to, Port::Client, PAUSE).await {
            Ok(stream) => {
                // etcd logs a warning about a connection without a request. The peer port's probe finds a small MTU.
                answers_large_request(stream, to, access.as_ref()).await;
                PortState::Open
            }
            Err(state) => state,
        };
        (from.name.clone(), to.name.clone(), state)
    };
    let mut probes = Vec::new();
    for to in &targets {
        let other_hosts = cluster.observed().filter(|(from, _)| from.name != to.name);
        probes.extend(other_hosts.map(|(from, _)| probe(from, to)));
    }
    let mut result = ClientPortProbes::default();
    if probes.is_empty() && !targets.is_empty() {
        result.obstacles.insert("no other host can probe it".to_owned());
    }
    for (from, to, state) in join_all(probes).await {
        match state {
            PortState::Closed(reason) => result.closed.push(BrokenLink { from, to, reason }),
            PortState::Unknown(reason) => _ = result.obstacles.insert(reason),
            PortState::Open | PortState::Narrow | PortState::Restarting => {}
        }
    }
    result
}
