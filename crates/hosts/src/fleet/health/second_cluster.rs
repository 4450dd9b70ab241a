//! Finds out whether the inventory's hosts have more than one cluster.

use crate::fleet::{HealthCache, TaskError};
use common::boxed;
use futures::future::join_all;
use model::cluster::bootstrap::split::{Split, add_answering_members};
use model::cluster::bootstrap::{Found, wal_head};
use model::cluster::health::ClusterHealth;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a search for a second cluster waits for the facts of a host, after the login.
const OBSERVATION_LIMIT: Duration = Duration::from_secs(20);

impl HealthCache {
    /// Returns what the data directory of each host contains, so that the caller can see whether there are two clusters.
    /// Empty if all members answer for one cluster: a healthy cluster thus costs no observation.
    #[boxed(?Send)]
    pub async fn look_for_second_cluster(&self) -> Vec<Found> {
        let health = self.get().await.ok();
        if health.as_ref().is_some_and(|health| health.all_answer_for_one_cluster()) {
            return Vec::new();
        }
        let mut data_dirs = self.inspect_data_dirs().await;
        // A member that answers names its cluster even if its host cannot be observed.
        if let Some(health) = &health {
            add_answering_members(&mut data_dirs, &self.inventory, health);
        }
        data_dirs
    }

    /// Returns what etcd's data directory contains on each host. Leaves out the hosts that cannot be observed in time.
    async fn inspect_data_dirs(&self) -> Vec<Found> {
        let hosts = &self.inventory.hosts;
        let observations =
            join_all(hosts.iter().map(|host| self.facts_cache.observe_within(host, OBSERVATION_LIMIT))).await;
        let mut data_dirs = Vec::new();
        for (host, observation) in hosts.iter().zip(observations) {
            if let Ok(facts) = observation {
                data_dirs.push(Found::on(host, &facts));
            }
        }
        data_dirs
    }

    /// Returns the clusters on the hosts if there are several, and only the user can choose between them.
    pub async fn find_split(&self) -> Option<Split> {
        Split::among(&self.look_for_second_cluster().await)
    }

    /// Returns the members' health, without counting strays, which are members with the data of another cluster.
    ///
    /// # Errors
    /// A certificate is missing or has expired.
    pub async fn get_health_without_strays(&self) -> Result<Arc<ClusterHealth>, TaskError> {
        let health = self.get().await?;
        // This call is made for its side effect: it caches the hosts' facts, which `has_several_clusters` reads.
        self.look_for_second_cluster().await;
        if self.has_several_clusters().await { self.reassess_without_strays().await } else { Ok(health) }
    }

    /// Asks the members again, since the cached health may count strays: members that turned out to be in another cluster.
    /// Every new assessment leaves out the strays that are known by then.
    pub(super) async fn reassess_without_strays(&self) -> Result<Arc<ClusterHealth>, TaskError> {
        self.get_health_not_older_than(Some(Instant::now())).await
    }

    /// Returns the members' health, for a command that must not choose between two clusters on the hosts.
    ///
    /// # Errors
    /// Only the user can tell which cluster is right, or a certificate is missing or has expired.
    pub async fn get_health_unless_split(&self) -> Result<Arc<ClusterHealth>, TaskError> {
        let health = self.get_health_without_strays().await?;
        if let Some(split) = self.find_split().await {
            return Err(diagnosis::split::refusal(split).into());
        }
        Ok(health)
    }

    /// Whether the observed hosts have the data of more than one cluster. False during a restore, when that is expected.
    pub(super) async fn has_several_clusters(&self) -> bool {
        if self.scope.restore.is_some() {
            return false;
        }
        let observed_hosts = self.facts_cache.observed_hosts().await;
        let wal_headers = observed_hosts.iter().filter_map(|(_, facts)| wal_head(facts));
        let cluster_ids: BTreeSet<_> = wal_headers.map(|header| header.cluster).collect();
        cluster_ids.len() > 1
    }
}
