//! Finds out which cluster the hosts run. Each restore gives the cluster a new ID.

use etcd::identity::ClusterId;
use futures::future::join_all;
use hosts::fleet::{FactsCache, HealthCache, find_cluster_with_most_answers};
use model::cluster::bootstrap::split::Split;
use model::cluster::bootstrap::strays::{live_cluster, strays};
use model::cluster::health::ClusterHealth;
use model::cluster::restore::LastRestore;
use model::host::Stage;
use model::inventory::Inventory;
use std::sync::Arc;
use time::OffsetDateTime;

/// The cluster that the inventory's hosts run.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Live {
    pub cluster: u64,
    /// The beginning of the restore that created it.
    pub restored: Option<OffsetDateTime>,
}

/// Finds the ID of the cluster that the hosts are meant to run. Each restore creates a new ID, so the last restore decides if it
/// is still in effect. `None` if only the user can tell.
pub(crate) async fn identify_live_cluster(
    inventory: &Inventory,
    facts_cache: &FactsCache,
    health_cache: &HealthCache,
) -> Option<Live> {
    let observing = join_all(inventory.hosts.iter().map(|host| facts_cache.get_or_observe(host)));
    let (facts, members) = tokio::join!(observing, health_cache.get());
    // The members may be down. The files on their hosts can still tell the cluster.
    let members = members.ok();
    if let Some(restore) = LastRestore::on(facts.iter().flatten().map(Arc::as_ref))
        && is_in_effect(&restore, members.as_deref())
    {
        return Some(Live { cluster: restore.record.cluster_id, restored: Some(restore.record.begun) });
    }
    let ClusterId(cluster) = find_prevailing_cluster(health_cache, members.as_deref()).await?;
    Some(Live { cluster, restored: None })
}

/// Whether a restore has finished, and the cluster that it created is still in use. `members` is `None` if asking them failed.
fn is_in_effect(restore: &LastRestore<'_>, members: Option<&ClusterHealth>) -> bool {
    let has_rollback_begun = restore.reached(Stage::Undoing);
    let is_abandoned = members.is_some_and(|members| have_all_left(members, restore.record.cluster_id));
    if has_rollback_begun || is_abandoned {
        return false;
    }
    restore.reached(Stage::Verified)
}

/// Returns the cluster that most `members` report. If the hosts have data of several clusters, the members that answer may be the
/// wrong ones, so the data directories decide instead. `None` if no cluster prevails.
async fn find_prevailing_cluster(health_cache: &HealthCache, members: Option<&ClusterHealth>) -> Option<ClusterId> {
    let data_dirs = health_cache.look_for_second_cluster().await;
    // A split is two clusters with an equal claim. A stray is a host that has the data of another cluster than it should.
    let has_several_clusters = Split::among(&data_dirs).is_some() || !strays(&data_dirs).is_empty();
    if has_several_clusters { live_cluster(&data_dirs) } else { find_cluster_with_most_answers(members?) }
}

/// Whether members answer, and none of them belongs to the cluster with this ID.
fn have_all_left(members: &ClusterHealth, cluster_id: u64) -> bool {
    let has_answers = members.reports().next().is_some();
    has_answers && members.reports().all(|(_, report)| report.status.cluster != ClusterId(cluster_id))
}
