//! The certificates with which probes call running members.

use crate::fleet::{Fleet, load_peer_access};
use diagnosis::probes::Port;
use futures::future::join_all;
use model::desired::served::restricts_peer_names;
use model::inventory::Host;
use rpc::Access;
use std::collections::BTreeMap;

/// A member reads no request of a caller that it refuses, and logs that call as the fault of a peer.
pub(super) struct ProbeCredentials {
    admin: Option<Access>,
    /// Each host's own peer certificate, if the peer ports admit only members.
    peers: Option<BTreeMap<String, Access>>,
}

impl ProbeCredentials {
    pub(super) async fn load(fleet: &Fleet) -> Self {
        let admin = fleet.credentials.get_for_peer_ports().await;
        let observed_hosts = fleet.facts_cache.observed_hosts().await;
        let refuses_admin_as_peer =
            observed_hosts.iter().any(|(_, facts)| facts.unit.runs() && restricts_peer_names(facts));
        if !refuses_admin_as_peer {
            return Self { admin, peers: None };
        }
        let no_staged_generation = None;
        let loads = observed_hosts.iter().map(async |(host, _)| {
            let access = load_peer_access(&fleet.controller, fleet.at(host), no_staged_generation).await?;
            Some((host.name.clone(), access))
        });
        Self { admin, peers: Some(join_all(loads).await.into_iter().flatten().collect()) }
    }

    /// The certificate for a call from this host to a member's port. `None` if there is none that the member would accept.
    pub(super) fn for_call(&self, from: &Host, port: Port) -> Option<&Access> {
        match &self.peers {
            Some(peers) if port == Port::Peer => peers.get(&from.name),
            _ => self.admin.as_ref(),
        }
    }
}
