//! Asks hosts and members for their state, their locks and their records of runs.

use super::handle::Hosts;
use crate::check::check;
use crate::served::served;
use common::error::NewerFormat;
use diagnosis::certificates::PortReport;
use diagnosis::check::Report;
use futures::future::join_all;
use hosts::fleet::{
    Fleet, Note, PkiRecordScope, TaskError, list_recorded_clients, list_unrecorded_clients, merge_pki_records,
    read_host_log, update_pki_records,
};
use model::cluster::health::ClusterHealth;
use model::cluster::{LocalPki, Needs};
use model::host::{LockHolder, RecordGap, RunName, find_record_gap};
use model::inventory::Host;
use std::sync::Arc;
use std::time::Duration;
use time::OffsetDateTime;

/// The name of each host, and its answer.
pub type PerHost<T> = Vec<(String, Result<T, TaskError>)>;

/// The result of an attempt to record the client certificates on the hosts.
pub struct ClientRecord {
    pub outcome: RecordOutcome,
    /// If the PKI folder is an old copy: the end of a sentence that says when the members' CA has changed.
    pub old_copy_since: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RecordOutcome {
    Recorded,
    /// All hosts have answered. They are empty, or another tool manages their members.
    NoHostKeepsRecord,
    /// No host with a member has answered, and some host has not answered at all.
    NoMemberReached,
    /// Hosts with members have answered, and the record could not be written for this reason.
    Failed(String),
}

impl Hosts {
    /// Drops what was observed, so that the next query asks again.
    pub async fn refresh(&self) {
        self.fleet.refresh().await;
    }

    /// The members' own answers. Fails if a certificate is missing or has expired.
    pub async fn members(&self) -> Result<Arc<ClusterHealth>, TaskError> {
        self.fleet.get_health_not_older_than(None).await
    }

    /// Tests whether these hosts can run etcd. `disk` is the duration of the disk measurement.
    pub async fn check(&self, hosts: &[&Host], disk: Option<Duration>, progress: impl Fn(&str)) -> Report {
        check(&self.fleet, hosts, disk, progress).await
    }

    /// A note for each backup target that has more backups than the inventory's `keep` allows.
    pub async fn check_backup_targets(&self) -> Vec<String> {
        Box::pin(backup::retention::check_targets_for_surplus(&self.fleet, std::time::Duration::ZERO)).await
    }

    /// The certificates that the members present.
    pub async fn certificates(&self) -> Result<Vec<PortReport>, TaskError> {
        served(&self.fleet, OffsetDateTime::now_utc()).await
    }

    /// Whether the hosts have recorded a client certificate with this name.
    pub async fn know_client(&self, name: &pki::ClientName) -> bool {
        self.observe_briefly().await;
        !merge_pki_records(&self.fleet.inventory, &self.fleet.facts_cache).await.serials_of(name).is_empty()
    }

    /// Whether the hosts have recorded the removal of a member with this name.
    pub async fn know_former_member(&self, name: &str) -> bool {
        self.observe_briefly().await;
        merge_pki_records(&self.fleet.inventory, &self.fleet.facts_cache).await.has_leaving_member(name)
    }

    /// Why the members may accept client certificates that no host has recorded.
    pub async fn find_record_gap(&self, is_dropping_old_ca: bool) -> Option<RecordGap> {
        self.observe_briefly().await;
        let facts = join_all(self.fleet.inventory.hosts.iter().map(|host| self.fleet.last_facts(host))).await;
        let members: Vec<_> = facts.iter().filter_map(Option::as_deref).filter(|facts| facts.has_wal()).collect();
        find_record_gap(&self.fleet.inventory, &members, is_dropping_old_ca)
    }

    /// The clients that `connect` has given endpoints, as far as the PKI folder and the hosts tell without a long wait.
    pub async fn list_clients(&self) -> Vec<pki::Connected> {
        self.observe_briefly().await;
        list_recorded_clients(&self.fleet.inventory, &self.fleet.facts_cache).await.unwrap_or_default()
    }

    /// Has the hosts record the folder's client certificates. With `must_wait`, a slow host gets as much time as in any other command.
    pub async fn record_clients(&self, must_wait: bool) -> ClientRecord {
        let Fleet { inventory, facts_cache, .. } = &*self.fleet;
        if must_wait {
            facts_cache.observe_all().await;
        } else {
            self.observe_briefly().await;
        }
        let cluster = self.fleet.read_cached_and_local_state(Needs::default()).await.ok();
        let old_copy_since = cluster.as_ref().and_then(|cluster| cluster.unfit_folder()).map(LocalPki::since);
        let are_all_hosts_observed = facts_cache.current_facts_by_host().len() == inventory.hosts.len();
        let outcome = match update_pki_records(inventory, facts_cache, PkiRecordScope::Clients).await {
            Ok(0) if are_all_hosts_observed => RecordOutcome::NoHostKeepsRecord,
            Ok(0) => RecordOutcome::NoMemberReached,
            Ok(_) => RecordOutcome::Recorded,
            // One host with the record is enough for a revocation.
            Err(_) if must_wait && self.has_any_host_all_clients().await => RecordOutcome::Recorded,
            Err(error) => RecordOutcome::Failed(common::error::line(&error)),
        };
        ClientRecord { outcome, old_copy_since }
    }

    async fn has_any_host_all_clients(&self) -> bool {
        self.fleet.facts_cache.observe_all().await;
        let unrecorded = list_unrecorded_clients(&self.fleet.inventory, &self.fleet.facts_cache).await;
        matches!(unrecorded, Ok(Some(names)) if names.is_empty())
    }

    /// Compares this machine's clock with those of the hosts that answer soon.
    ///
    /// # Errors
    /// All of them contradict it.
    pub async fn require_right_clock(&self) -> Result<(), TaskError> {
        self.observe_briefly().await;
        let facts_by_host = self.fleet.facts_cache.current_facts_by_host();
        diagnosis::clock::require_right_clock(facts_by_host.values().map(AsRef::as_ref)).map_err(TaskError::Refused)
    }

    pub(crate) async fn observe_briefly(&self) {
        observe_briefly(&self.fleet).await;
    }

    /// Enters a change that is complete into the history of the hosts that answer soon. Returns a warning if one refuses that.
    pub async fn record_finished_change(&self, action: &str) -> Option<String> {
        self.observe_briefly().await;
        let error = self.fleet.record_finished_change(action).await.err()?;
        Some(describe_missing_record(&error))
    }

    /// The records of runs, and why some are missing if a newer program wrote them.
    pub async fn history(&self) -> PerHost<(Vec<Note>, Option<NewerFormat>)> {
        let hosts = self.inventory().hosts.iter();
        join_all(hosts.map(|host| async {
            (host.name.clone(), read_host_log(&self.fleet.inventory.cluster, self.fleet.at(host)).await)
        }))
        .await
    }

    pub async fn lock_holders(&self) -> PerHost<Option<LockHolder>> {
        let hosts = self.inventory().hosts.iter();
        join_all(hosts.map(|host| async { (host.name.clone(), self.fleet.connections.lock_holder(host).await) })).await
    }

    /// Takes the lock on a host away from a run. Returns false if that run does not hold it any more.
    pub async fn break_lock(&self, host: &Host, run: &RunName) -> Result<bool, TaskError> {
        self.fleet.connections.break_lock(host, run).await
    }
}

pub(crate) async fn observe_briefly(fleet: &hosts::fleet::Fleet) {
    let observe = |host| tokio::time::timeout(3 * fleet.options.call_limit, fleet.facts(host));
    join_all(fleet.inventory.hosts.iter().map(observe)).await;
}

pub(crate) fn describe_missing_record(error: &TaskError) -> String {
    format!("the history may lack this run: {}", common::error::line(error))
}
