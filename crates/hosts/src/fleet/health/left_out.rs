//! The hosts that a restore left out. Their members may come back, and serve the old cluster.

use crate::fleet::scripts::WriteLeftOutScript;
use crate::fleet::{FactsCache, Fleet, MemberClients, TaskError};
use crate::host::Script;
use etcd::api::Report;
use etcd::identity::ClusterId;
use model::cluster::bootstrap::Found;
use model::cluster::bootstrap::strays::live_cluster;
use model::cluster::left_out::left_out;
use model::host::OtherHost;
use model::inventory::{Host, Inventory};
use std::collections::BTreeSet;

/// Finds rivals: former members that were excluded from a restore, and still answer for another cluster than the restored one.
/// Returns each host with the ID of its cluster.
/// Hosts that do not answer are added to `silent_hosts`, and not asked again.
pub(super) async fn find_rival_members(
    inventory: &Inventory,
    facts_cache: &FactsCache,
    clients: &MemberClients,
    silent_hosts: &mut BTreeSet<OtherHost>,
) -> Vec<(OtherHost, ClusterId)> {
    let observed_hosts = facts_cache.observed_hosts().await;
    let data_dirs: Vec<Found> = observed_hosts.iter().map(|(host, facts)| Found::on(host, facts)).collect();
    let restored_cluster_id = live_cluster(&data_dirs);

    // The restore has stored the list of the excluded hosts on the hosts that took part.
    let excluded_hosts = left_out(inventory, observed_hosts.iter().map(|(_, facts)| facts.as_ref()));
    let answers = ask_unless_silent(clients, excluded_hosts, silent_hosts).await;

    let mut rivals = Vec::new();
    for (host, report) in answers {
        // A member that refuses this machine's credentials gives no report, so its cluster is unknown.
        let Some(report) = report else { continue };
        let reported_cluster_id = report.status.cluster;
        // If the data directories do not tell which cluster is the restored one, every cluster counts as another one.
        if restored_cluster_id != Some(reported_cluster_id) {
            rivals.push((host, reported_cluster_id));
        }
    }
    rivals
}

/// Asks the members on `hosts_to_ask` for their status. Returns those that answer, each with its report unless it denies access.
/// Skips `silent_hosts`, and adds each host that does not answer to that set, since another attempt may wait for a timeout.
async fn ask_unless_silent(
    clients: &MemberClients,
    mut hosts_to_ask: Vec<OtherHost>,
    silent_hosts: &mut BTreeSet<OtherHost>,
) -> Vec<(OtherHost, Option<Report>)> {
    hosts_to_ask.retain(|host| !silent_hosts.contains(host));
    let answers = clients.find_answering_members(&hosts_to_ask).await;
    for host in hosts_to_ask {
        let has_answered = answers.iter().any(|(answering_host, _)| *answering_host == host);
        if !has_answered {
            silent_hosts.insert(host);
        }
    }
    answers
}

/// Stores on `host` which former members were excluded from a restore, in place of any earlier list. Later runs check that
/// those do not serve the old data.
pub async fn write_left_out_hosts(fleet: &Fleet, host: &Host, left_out_hosts: &[OtherHost]) -> Result<(), TaskError> {
    let script = WriteLeftOutScript { config: &host.paths.config, list: &OtherHost::lines(left_out_hosts) }.text();
    let connection = fleet.connection(host).await?;
    fleet.recorder.record_start(host, &connection).await?;
    fleet.count_write();
    connection.run(Script::new("note the hosts that are left out", &script)).await?;
    // The host's cached facts have the old list.
    fleet.forget(host).await;
    Ok(())
}
