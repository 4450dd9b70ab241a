//! Counts the changes of a pass, and drops from the caches what they make outdated.

use crate::fleet::{Fleet, TaskError};
use etcd::api::CallError;
use model::cluster::Outdated;
use model::cluster::gate::LATELY;
use model::host::HostFacts;
use model::inventory::Host;
use rpc::MemberClient;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Fleet {
    /// Whether this run has changed a host.
    pub fn has_changed(&self) -> bool {
        self.has_changed_a_host.load(Ordering::Relaxed)
    }

    /// Counts a part of a task that stays even if the task fails. A script counts before it runs, since it can fail halfway.
    pub fn count_write(&self) {
        self.writes.fetch_add(1, Ordering::Relaxed);
    }

    /// How often [`Self::count_write`] was called.
    pub fn writes(&self) -> u64 {
        self.writes.load(Ordering::Relaxed)
    }

    /// Calls the host's member to make a change. Checks the run's lock on the host first, since etcd does not know about that lock.
    ///
    /// # Errors
    /// The run has lost the lock, or the call failed.
    pub async fn change_member(
        &self,
        host: &Host,
        call: impl AsyncFnOnce(MemberClient) -> Result<(), CallError>,
    ) -> Result<(), TaskError> {
        self.connection(host).await?.check_lock().await?;
        let member = self.member(host).await?;
        let result = call(member).await;
        if result.is_ok() {
            self.count_write();
        }
        // Even a call that failed may have taken effect.
        self.health_cache.forget_answers().await;
        result.map_err(|source| TaskError::Member { member: host.name.clone(), source })
    }

    /// Drops all that a change of the host may have made outdated.
    pub async fn forget(&self, host: &Host) {
        self.update(host, Outdated::ALL, None).await;
    }

    /// Updates the caches after a change of the host. `outdated` says which cached values the change has made invalid.
    /// `new_facts` is the host's state after the change, if the change has reported it.
    pub async fn update(&self, host: &Host, outdated: Outdated, new_facts: Option<Arc<HostFacts>>) {
        self.has_changed_a_host.store(true, Ordering::Relaxed);
        self.health_cache.forget_last_comparison().await;
        if outdated.facts {
            self.facts_cache.replace_after_change(host, new_facts).await;
        }
        if outdated.connection {
            self.clients.disconnect(host).await;
        }
        if outdated.answers {
            self.health_cache.forget_findings_about(host).await;
            self.health_cache.forget_answers().await;
        } else {
            // The change has not affected the members' health, so their recent answers stay valid.
            self.health_cache.forget_answers_older_than(LATELY).await;
        }
    }

    /// Drops only the cached observation of a host.
    pub async fn observe_again(&self, host: &Host) {
        self.facts_cache.mark_outdated(host).await;
    }

    /// Drops the members' answers and the connections to them, so that the next calls use the current certificates.
    pub async fn forget_answers(&self) {
        self.clients.disconnect_all().await;
        self.health_cache.forget_answers().await;
    }

    /// Has the next calls to the members use the files that the PKI folder has now.
    pub async fn forget_certificates(&self) {
        self.controller.forget_pki().await;
        self.credentials.forget_borrowed().await;
        self.forget_answers().await;
    }

    /// Drops the cached facts, health, certificates and connection failures, so that all are fetched again. Open connections
    /// are kept.
    pub async fn refresh(&self) {
        self.health_cache.forget_all_comparisons().await;
        self.connections.forget_failures().await;
        self.controller.forget_certificates_of_hosts().await;
        // Another run may have changed the PKI folder.
        self.controller.forget_pki().await;
        self.credentials.forget_borrowed().await;
        self.facts_cache.mark_all_outdated().await;
        self.health_cache.forget_answers().await;
    }
}
