//! Finds out to which cluster the hosts belong. All hosts decide this together.

use crate::fleet::{FactsCache, TaskError};
use etcd::identity::ClusterId;
use futures::future::join_all;
use model::cluster::bootstrap::{BootstrapError, Found, membership, membership_of_some};
use model::cluster::restore::Restore;
use model::desired::{Founding, Membership};
use std::sync::Arc;
use tokio::sync::Mutex;

/// The cluster to which the hosts belong, or why this is unclear.
type MembershipOrConflicts = Result<Membership, Vec<BootstrapError>>;

/// Keeps the decision until the facts about a host change.
pub(crate) struct MembershipCache {
    facts_cache: Arc<FactsCache>,
    /// The cluster that the run's restore creates.
    restored_cluster: Option<ClusterId>,
    new_cluster_settings: Founding,
    cached: Mutex<Option<CachedMembership>>,
}

struct CachedMembership {
    facts_epoch: u64,
    membership: MembershipOrConflicts,
}

/// The data directories of the hosts that have facts.
#[derive(Default)]
struct InspectedDataDirs {
    contents: Vec<Found>,
    /// Whether a host cannot be observed any more, so that its earlier facts were used.
    has_outdated_facts: bool,
    /// The error of the first host without any facts.
    unobserved_host_error: Option<TaskError>,
}

impl MembershipCache {
    /// Creates an empty cache. `new_cluster_settings` apply if the hosts turn out to have no cluster yet.
    pub(crate) fn new(
        facts_cache: &Arc<FactsCache>,
        restore: Option<&Restore>,
        new_cluster_settings: &Founding,
    ) -> Self {
        Self {
            facts_cache: facts_cache.clone(),
            restored_cluster: restore.map(|restore| ClusterId(restore.record.cluster_id)),
            new_cluster_settings: new_cluster_settings.clone(),
            cached: Mutex::default(),
        }
    }

    /// Decides from the hosts' data directories whether they belong to an existing cluster, or are to form a new one.
    /// Returns the conflicts if the directories contradict each other. The decision is cached until a host's facts change.
    ///
    /// # Errors
    /// A host cannot be observed, and the others do not suffice to decide.
    pub(crate) async fn get(&self) -> Result<MembershipOrConflicts, TaskError> {
        // During a restore, the hosts have data of two clusters. The restored one counts as the existing cluster.
        if let Some(cluster_id) = self.restored_cluster {
            let existing_cluster: MembershipOrConflicts = Ok(Membership::Standing(cluster_id));
            return Ok(existing_cluster);
        }
        let mut cached = self.cached.lock().await;
        let facts_epoch = self.facts_cache.epoch();
        if let Some(cached) = &*cached
            && cached.facts_epoch == facts_epoch
        {
            return Ok(cached.membership.clone());
        }
        let data_dirs = inspect_data_dirs(&self.facts_cache).await;
        if let Some(error) = data_dirs.unobserved_host_error {
            // Some hosts have no facts. The others suffice if they prove that the cluster exists. That result is not cached.
            let decision_of_observed_hosts = membership_of_some(&data_dirs.contents, self.new_cluster_settings.clone());
            return decision_of_observed_hosts.ok_or(error);
        }
        let membership = membership(&data_dirs.contents, self.new_cluster_settings.clone());
        // Cache only a decision from current facts: a host that cannot be observed now may answer the next time.
        if !data_dirs.has_outdated_facts {
            *cached = Some(CachedMembership { facts_epoch, membership: membership.clone() });
        }
        Ok(membership)
    }
}

/// Finds out what etcd's data directory contains on each host. A host that no longer answers counts with its previous facts.
async fn inspect_data_dirs(facts_cache: &FactsCache) -> InspectedDataDirs {
    let hosts = facts_cache.hosts();
    let observations = join_all(hosts.iter().map(|host| facts_cache.get_current_or_previous(host))).await;
    let mut data_dirs = InspectedDataDirs::default();
    for (host, observation) in hosts.iter().zip(observations) {
        match observation {
            Ok(newest) => {
                let data_dir_contents = Found::on(host, &newest.facts);
                data_dirs.contents.push(data_dir_contents);
                data_dirs.has_outdated_facts |= !newest.is_current;
            }
            Err(error) => {
                data_dirs.unobserved_host_error.get_or_insert(error);
            }
        }
    }
    data_dirs
}
