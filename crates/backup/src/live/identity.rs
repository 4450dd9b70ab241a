//! Finds out which cluster the hosts run. Each restore gives the cluster a new ID.

use etcd::identity::ClusterId;
use futures::future::join_all;
use hosts::fleet::{Fleet, main_cluster};
use model::cluster::bootstrap::split::Split;
use model::cluster::bootstrap::strays::{live_cluster, strays};
use model::cluster::health::ClusterHealth;
use model::cluster::restore::LastRestore;
use model::host::Stage;
use std::sync::Arc;
use time::OffsetDateTime;

/// The cluster that the inventory's hosts run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Live {
    pub cluster: u64,
    /// The beginning of the restore that created it.
    pub restored: Option<OffsetDateTime>,
}

/// Finds the cluster that the hosts are meant to run: the one that the last restore created, unless the members have left it;
/// otherwise that of most members. `None` if only the user can tell.
pub(crate) async fn identify_live_cluster(fleet: &Fleet) -> Option<Live> {
    let observing = join_all(fleet.inventory.hosts.iter().map(|host| fleet.facts(host)));
    let (facts, members) = tokio::join!(observing, fleet.health_cache.get());
    // The members may be down. The files on their hosts can still tell the cluster.
    let members = members.ok();
    if let Some(restore) = LastRestore::on(facts.iter().flatten().map(Arc::as_ref)) {
        // The restore has finished, and no rollback of it has begun.
        let is_in_effect = restore.reached(Stage::Verified) && !restore.reached(Stage::Undoing);
        let is_abandoned = members.as_ref().is_some_and(|members| have_all_left(members, restore.record.cluster_id));
        if is_in_effect && !is_abandoned {
            return Some(Live { cluster: restore.record.cluster_id, restored: Some(restore.record.begun) });
        }
    }
    let data_on_hosts = fleet.health_cache.look_for_second_cluster().await;
    // A split is two clusters with an equal claim. A stray is a host that has the data of another cluster than it should.
    let has_second_cluster = Split::among(&data_on_hosts).is_some() || !strays(&data_on_hosts).is_empty();
    let ClusterId(cluster) = if has_second_cluster {
        // The members that answer may be the wrong ones, so the data on the hosts decides.
        live_cluster(&data_on_hosts)?
    } else {
        // The cluster that most members report.
        main_cluster(members.as_ref()?)?
    };
    Some(Live { cluster, restored: None })
}

/// Whether members answer, and none of them belongs to the cluster with this ID.
fn have_all_left(members: &ClusterHealth, cluster_id: u64) -> bool {
    let has_answers = members.reports().next().is_some();
    has_answers && members.reports().all(|(_, report)| report.status.cluster != ClusterId(cluster_id))
}
