//! Finds out to which cluster the hosts belong. All hosts decide this together.

use crate::fleet::{FactsCache, TaskError};
use etcd::identity::ClusterId;
use futures::future::join_all;
use model::cluster::bootstrap::{BootstrapError, Found, membership, membership_of_some};
use model::desired::{Founding, Membership};
use std::sync::Arc;
use tokio::sync::Mutex;

/// The cluster to which the hosts belong, or why this is unclear.
type MembershipOrConflicts = Result<Membership, Vec<BootstrapError>>;

/// Why the hosts do not tell to which cluster they belong.
enum UnclearMembership {
    /// Their data directories contradict each other.
    Conflicts(Vec<BootstrapError>),
    /// A host cannot be observed, and the others do not suffice to decide.
    UnobservedHost(TaskError),
}

/// Keeps the decision until the facts about a host change.
pub(crate) struct MembershipCache {
    facts_cache: Arc<FactsCache>,
    /// The cluster that the run's restore creates, or that of the kept disks which it takes over.
    given_cluster: Option<ClusterId>,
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
        given_cluster: Option<ClusterId>,
        new_cluster_settings: &Founding,
    ) -> Self {
        Self {
            facts_cache: facts_cache.clone(),
            given_cluster,
            new_cluster_settings: new_cluster_settings.clone(),
            cached: Mutex::default(),
        }
    }

    /// Returns the cluster to which the hosts belong: an existing one, or one that they are to form.
    ///
    /// # Errors
    /// The hosts' data directories contradict each other, or too few hosts can be observed to tell.
    pub(crate) async fn require_membership(&self) -> Result<Membership, TaskError> {
        match self.decide_membership().await {
            Ok(membership) => Ok(membership),
            Err(UnclearMembership::Conflicts(conflicts)) => Err(conflicts.into()),
            Err(UnclearMembership::UnobservedHost(error)) => Err(error),
        }
    }

    /// Returns the cluster to which the hosts belong, or the conflicts between their data directories.
    /// `None` if too few hosts can be observed to tell.
    pub(crate) async fn find_membership_or_conflicts(&self) -> Option<MembershipOrConflicts> {
        match self.decide_membership().await {
            Ok(membership) => Some(Ok(membership)),
            Err(UnclearMembership::Conflicts(conflicts)) => Some(Err(conflicts)),
            Err(UnclearMembership::UnobservedHost(_)) => None,
        }
    }

    /// Decides whether the hosts belong to an existing ("standing") cluster, or are to form a new one.
    async fn decide_membership(&self) -> Result<Membership, UnclearMembership> {
        // During a restore, the hosts have data of two clusters. The restored one counts as the existing cluster.
        if let Some(cluster_id) = self.given_cluster {
            return Ok(Membership::Standing(cluster_id));
        }
        self.decide_from_data_dirs().await
    }

    /// Decides from etcd's data directories to which cluster the hosts belong. The decision is cached until a host's facts
    /// change.
    async fn decide_from_data_dirs(&self) -> Result<Membership, UnclearMembership> {
        let mut cached = self.cached.lock().await;
        let facts_epoch = self.facts_cache.epoch();
        if let Some(cached) = &*cached
            && cached.facts_epoch == facts_epoch
        {
            return cached.membership.clone().map_err(UnclearMembership::Conflicts);
        }
        let data_dirs = inspect_data_dirs(&self.facts_cache).await;
        if let Some(error) = data_dirs.unobserved_host_error {
            return self.decide_despite_unobserved_host(&data_dirs.contents, error);
        }
        let membership = membership(&data_dirs.contents, self.new_cluster_settings.clone());
        // Cache only a decision from current facts: a host that cannot be observed now may answer the next time.
        if !data_dirs.has_outdated_facts {
            *cached = Some(CachedMembership { facts_epoch, membership: membership.clone() });
        }
        membership.map_err(UnclearMembership::Conflicts)
    }

    /// Decides to which cluster the hosts belong, although observing one of them has failed with `host_error`.
    /// The observed hosts suffice only if each has data, and they prove that the cluster exists. That result is not cached.
    fn decide_despite_unobserved_host(
        &self,
        observed_data_dirs: &[Found],
        host_error: TaskError,
    ) -> Result<Membership, UnclearMembership> {
        let Some(decision) = membership_of_some(observed_data_dirs, self.new_cluster_settings.clone()) else {
            return Err(UnclearMembership::UnobservedHost(host_error));
        };
        decision.map_err(UnclearMembership::Conflicts)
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
