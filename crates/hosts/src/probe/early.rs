//! Probes the ports of a healthy cluster while a deploy still observes its hosts. Behind a slow link, that saves four round trips.
//!
//! Only successes are kept. For everything else, the usual probe follows, and finds the reason.

use super::attempts::answers_large_request;
use super::credentials::ProbeCredentials;
use crate::fleet::Fleet;
use diagnosis::probes::Port;
use futures::future::join_all;
use model::inventory::{ClientCertificates, Host};
use rpc::Access;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

/// How long a port that does not answer may delay the observation.
const PROBE_LIMIT: Duration = Duration::from_secs(1);

/// How long the results count. A question to the user can come between the observation and the task that needs them.
const MAX_AGE: Duration = Duration::from_secs(2);

/// The way from one host to a port of another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct NetworkPath {
    from_host: String,
    to_host: String,
    port: Port,
}

impl NetworkPath {
    pub(super) fn new(from: &Host, to: &Host, port: Port) -> Self {
        Self { from_host: from.name.clone(), to_host: to.name.clone(), port }
    }
}

/// The paths on which a member has answered a large request.
#[derive(Default)]
pub(crate) struct EarlyProbes(Mutex<Option<OpenPaths>>);

struct OpenPaths {
    paths: Vec<NetworkPath>,
    probed_at: Instant,
}

/// Probes both ports of each member from each other host that is far from this machine, and stores the paths that work.
///
/// Call this only after all members have answered. It probes only if every member demands client certificates, since only then do
/// the answers prove that the members accept ours. etcd would log a rejection on its peer port as the fault of a peer.
pub(crate) async fn probe_ports_early(fleet: &Fleet) {
    let hosts = &fleet.inventory.hosts;
    let is_far = |host: &&Host| {
        let connection = fleet.connections.find_open_connection(host);
        connection.is_some_and(|connection| connection.session().is_far())
    };
    let far_hosts: Vec<&Host> = hosts.iter().filter(is_far).collect();
    if far_hosts.is_empty() || !hosts.iter().all(demands_client_certificates) {
        return;
    }
    // The hosts' options tell which certificate opens their peer ports.
    fleet.facts_cache.observe_all().await;
    let credentials = ProbeCredentials::load(fleet).await;
    let mut probes = Vec::new();
    for from in far_hosts {
        for to in hosts.iter().filter(|to| to.name != from.name) {
            for port in [Port::Peer, Port::Client] {
                probes.push(timeout(
                    PROBE_LIMIT,
                    find_open_path(fleet, from, to, port, credentials.for_call(from, port)),
                ));
            }
        }
    }
    let mut paths = Vec::new();
    for probe in join_all(probes).await {
        // A path that fails here is probed again by `probe_ports`, which reports the reason.
        if let Ok(Some(path)) = probe {
            paths.push(path);
        }
    }
    *fleet.early_probes.0.lock().await = Some(OpenPaths { paths, probed_at: Instant::now() });
}

fn demands_client_certificates(host: &Host) -> bool {
    !host.tls.serves_http() && host.tls.client_certificates != ClientCertificates::Ignore
}

/// Returns the path if a connection from `from` to that port of `to` opens at once, and carries a large request.
async fn find_open_path(
    fleet: &Fleet,
    from: &Host,
    to: &Host,
    port: Port,
    access: Option<&Access>,
) -> Option<NetworkPath> {
    let connection = fleet.connections.find_open_connection(from)?;
    let stream = connection.session().tunnel(port.address_on(to), port.of(to)).await.ok()?;
    if !answers_large_request(stream, to, access).await {
        return None;
    }
    Some(NetworkPath::new(from, to, port))
}

/// Removes and returns the paths that [`probe_ports_early`] has found open. Empty if that was too long ago, or if the run has
/// changed anything since, such as a firewall.
pub(super) async fn take_open_paths(fleet: &Fleet) -> Vec<NetworkPath> {
    let Some(open) = fleet.early_probes.0.lock().await.take() else { return Vec::new() };
    if fleet.has_changed() || open.probed_at.elapsed() > MAX_AGE {
        return Vec::new();
    }
    open.paths
}
