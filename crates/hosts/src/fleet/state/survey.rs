//! The state of the cluster for a query, which has to answer whatever fails or hangs.

use crate::fleet::data::examine::examine_crashing_members;
use crate::fleet::{Depth, FactsCache, Fleet, TaskError};
use common::boxed;
use futures::future::join_all;
use model::cluster::{Cluster, Local, Needs};
use model::host::{HostFacts, HostFailure};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use time::OffsetDateTime;

/// As much of a cluster's state as could be found.
pub struct SurveyedCluster<'f> {
    pub cluster: Cluster<'f>,
    /// Why the members were not asked.
    pub members_error: Option<TaskError>,
}

impl Fleet {
    /// Collects the state of the cluster for a read-only command, and never fails. Observes all hosts and asks all members at
    /// once. `limit` is the time limit for a host's facts after the login.
    #[boxed(?Send)]
    pub async fn survey_cluster<'f>(&'f self, depth: Depth, limit: Duration) -> SurveyedCluster<'f> {
        let host_failures = self.observe_hosts_within(limit).await;
        // A member that crashes gives no hash, so its files are checked instead. Any damage goes into its cached facts.
        if depth == Depth::Hashes {
            examine_crashing_members(&self.facts_cache, &self.health_cache).await;
        }
        let health = self.health_cache.compare_data_and_assess_health(depth).await;
        let controller_state = match self.read_controller_state(Needs::default()).await {
            Ok(state) => state,
            // The PKI folder cannot be read, and `health` has the reason.
            Err(_) => self.controller_state_without_files(),
        };
        let mut cluster = Cluster {
            inventory: &self.inventory,
            pass: self.scope.goal(),
            membership: self.membership.find_membership_or_conflicts().await,
            facts: self.facts_cache.current_facts().collect(),
            desired: BTreeMap::new(),
            installed: BTreeMap::new(),
            members: health.as_ref().ok().cloned(),
            agreed_version: None,
            local: Local { begun: OffsetDateTime::now_utc(), ..controller_state },
        };
        cluster.facts.errors = host_failures;
        SurveyedCluster { cluster, members_error: health.err() }
    }

    /// Observes all hosts at once, and returns the failures by host name. Each host has `limit` for its facts after the login.
    async fn observe_hosts_within(&self, limit: Duration) -> BTreeMap<&str, HostFailure> {
        let observing = self.inventory.hosts.iter().map(|host| self.facts_cache.observe_within(host, limit));
        // To save time, the members' health is loaded into its cache meanwhile.
        let (observations, _health) = tokio::join!(join_all(observing), self.health_cache.get());
        give_up_on_failed_hosts(&self.facts_cache, observations).await
    }
}

/// Returns the failed observations by host name. If the host or its connection is at fault, also tells the cache to give up on
/// the host, so that no later step waits for it again. `observations` has one result for each host, in the order of the
/// inventory.
async fn give_up_on_failed_hosts(
    facts_cache: &FactsCache,
    observations: Vec<Result<Arc<HostFacts>, TaskError>>,
) -> BTreeMap<&str, HostFailure> {
    let mut failures = BTreeMap::new();
    for (host, observation) in facts_cache.hosts().iter().zip(observations) {
        let Err(error) = observation else { continue };
        failures.insert(host.name.as_str(), error.host_failure());
        if let TaskError::Host(host_error) = error {
            facts_cache.give_up_on(host, host_error).await;
        }
    }
    failures
}
