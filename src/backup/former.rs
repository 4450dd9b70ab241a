//! Finds the members of the cluster that a restore replaces, so that none of them goes on beside the restored one.

use super::restore::foreign;
use super::session::{Backups, Opened};
use crate::cluster::Cluster;
use crate::cluster::left_out::{host_of, outside};
use crate::cluster::strays::live_cluster;
use crate::desired::sha256;
use crate::fleet::TaskError;
use crate::host::{Former, OtherHost};
use crate::inventory::Host;
use common::error::ExitStatus;
use etcd::client::MemberUrl;

/// The hosts of a backup's members. They get made-up names, and the inventory's client port.
fn hosts_in(cluster: &Cluster<'_>, peer_urls: &[String]) -> Vec<OtherHost> {
    let host = |(number, url): (usize, &String)| {
        let port = cluster.inventory.hosts.first()?.client_port;
        OtherHost::new(&format!("former{number}"), url.parse::<MemberUrl>().ok()?.host(), port)
    };
    (1..).zip(peer_urls).filter_map(host).collect()
}

impl Backups<'_> {
    /// The cluster that a restore of this snapshot replaces.
    ///
    /// # Errors
    /// One of its members answers on a host that takes no part.
    pub(super) async fn former(
        &self,
        cluster: &Cluster<'_>,
        opened: &Opened,
        without: &[Host],
    ) -> Result<Former, TaskError> {
        let (inventory, health) = (cluster.inventory, cluster.members.as_deref());
        let list = health.map(|health| health.list()).unwrap_or_default();
        let mut known: Vec<OtherHost> = without.iter().map(OtherHost::of).collect();
        let mut members: Vec<OtherHost> = list.iter().filter(|member| !member.learner).filter_map(host_of).collect();
        // Without a member list, the inventory may be an old copy, or name only new hosts.
        if list.is_empty() {
            let has_data = |host: &&Host| cluster.facts.get(host.name.as_str()).is_some_and(|facts| facts.has_wal());
            members = inventory.hosts.iter().filter(has_data).chain(without).map(OtherHost::of).collect();
            let ca = sha256(self.fleet.pki().await?.ca_pem());
            if foreign(opened.manifest.as_ref(), &opened.keys.peer_urls, inventory, &ca).is_none() {
                known.extend(
                    cluster
                        .facts
                        .values()
                        .filter(|facts| facts.is_retired())
                        .flat_map(|facts| facts.successors.clone()),
                );
                known.extend(hosts_in(cluster, &opened.keys.peer_urls));
            }
        }
        // A host of the inventory may have had another address.
        let unknown = health.into_iter().flat_map(|health| health.unknown_members()).filter_map(host_of);
        let left_out = outside(inventory, known.into_iter().chain(unknown));
        let is_own = |id| health.is_some_and(|health| health.reports().any(|(_, report)| report.status.member == id));
        let answering = self.fleet.answering(&left_out).await;
        if let Some((host, report)) = answering.into_iter().find(|(_, report)| !is_own(report.status.member)) {
            let listed = report.members.iter().flatten().find(|member| member.id == report.status.member);
            let host = listed.and_then(host_of).unwrap_or(host);
            let problem = format!("the member {host} is not among the hosts, and would go on serving other data");
            let hint = "if this inventory is an old copy, get the current one; otherwise add that host to it, or disable its etcd";
            return Err(TaskError::problem(ExitStatus::Refused, problem, hint));
        }
        let found = cluster.found();
        let cluster_id = live_cluster(&found).or_else(|| found.iter().find_map(|host| host.recorded()));
        let served = health.into_iter().flat_map(|health| &health.members).filter(|member| member.serves());
        let served = served.map(|member| member.probe.host.clone()).collect();
        Ok(Former { cluster_id: cluster_id.map(|id| id.0), members, served, left_out })
    }
}
