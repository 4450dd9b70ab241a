//! Collects from the hosts what [`last_inventory`] needs to recognize an older copy of the inventory.

use super::host_log::Note;
use super::last_inventory;
use super::recorder::{RunState, deploys_inventory, locked};
use crate::fleet::{FactsCache, HealthCache, read_past_runs};
use futures::future::join_all;
use model::cluster::Scope;
use model::desired::config;
use model::desired::next_record::digest_of_specs;
use model::host::{RunName, Undo};
use model::inventory::{Host, Inventory, MemberSpec};
use std::sync::Arc;

/// Finds out whether a deploy may revert later changes.
pub(crate) struct RevertCheck {
    inventory: Arc<Inventory>,
    facts_cache: Arc<FactsCache>,
    health_cache: Arc<HealthCache>,
    is_downgrade: bool,
    leaving_host: Option<String>,
    run_state: Arc<RunState>,
}

impl RevertCheck {
    /// Prepares the check of whether the inventory of `scope` is an old copy. Contacts no host yet.
    pub(crate) fn new(
        scope: &Scope,
        facts_cache: &Arc<FactsCache>,
        health_cache: &Arc<HealthCache>,
        run_state: &Arc<RunState>,
    ) -> Self {
        Self {
            run_state: run_state.clone(),
            inventory: scope.inventory.clone(),
            facts_cache: facts_cache.clone(),
            health_cache: health_cache.clone(),
            is_downgrade: scope.downgrade,
            leaving_host: scope.leaving.clone(),
        }
    }

    /// Keeps a member's log that the run has just read, so that the warning needs no second read.
    pub(super) fn remember_log(&self, notes: &[Note]) {
        let own_changes = notes.iter().filter(|note| !note.is_mere_attempt() && !note.is_copy);
        *locked(&self.run_state.last_read_log) = Some(own_changes.cloned().collect());
    }

    /// Returns a warning if `run` deploys an inventory that may be older than the one deployed last.
    pub(super) async fn find_warning(&self, host: &Host, run: &RunName) -> Option<String> {
        if !deploys_inventory(run) {
            return None;
        }
        // One sign of an old inventory is a host that has left the cluster, and is to join again.
        if let Some(warning) = self.check_for_returning_host().await {
            return Some(warning);
        }
        // With a downgrade, the user has asked to go back.
        if self.is_downgrade {
            return None;
        }
        self.check_against_past_deploys(host, run).await
    }

    /// Returns a warning if the log of past runs on `host` suggests that the inventory is older than the one deployed last.
    async fn check_against_past_deploys(&self, host: &Host, run: &RunName) -> Option<String> {
        // The check is only advice, so an unreadable log gives no warning.
        let remembered = locked(&self.run_state.last_read_log).take();
        let past_runs = match remembered {
            Some(past_runs) => past_runs,
            None => read_past_runs(&self.inventory.cluster, self.facts_cache.at(host)).await.ok()?,
        };
        let changed_options = self.list_changed_options(host).await;
        let inventory_digest = last_inventory::digest(&self.inventory);
        let specs_digest = digest_of_specs(&self.inventory);
        let was_deployed =
            past_runs.iter().any(|run| last_inventory::has_used_inventory(run, &inventory_digest, &specs_digest));
        if !self.may_undo_changes(host, was_deployed).await {
            return None;
        }
        last_inventory::describe_possible_revert(
            &past_runs,
            &inventory_digest,
            &specs_digest,
            &run.by,
            &changed_options,
        )
    }

    /// Whether the inventory lacks a member, or changes a key that the last deploy has changed. If the inventory `was_deployed`
    /// before, any key counts. Also true if the host has no record of the deployed keys.
    async fn may_undo_changes(&self, host: &Host, was_deployed: bool) -> bool {
        let Some(facts) = self.facts_cache.last_observed(host).await else { return true };
        let Some(state) = facts.spec_state() else { return true };
        let pending = state.deployed.spec.changes_to(&MemberSpec::of(&self.inventory, host));
        let may_undo_key = match &state.undo {
            _ if was_deployed => !pending.is_empty(),
            Undo::To { previous, .. } => {
                let last_changes = previous.spec.changes_to(&state.deployed.spec);
                last_changes.iter().any(|last| pending.iter().any(|change| change.key == last.key))
            }
            Undo::Nothing => false,
            Undo::Files | Undo::Done { .. } => true,
        };
        may_undo_key || self.list_members_not_in_inventory().await.is_none_or(|names| !names.is_empty())
    }

    /// Returns the names of the etcd options that the inventory would change on `host`. Empty if its present options are unknown.
    async fn list_changed_options(&self, host: &Host) -> Vec<String> {
        let Some(facts) = self.facts_cache.last_observed(host).await else { return Vec::new() };
        let Some(current_config) = &facts.config.environment else { return Vec::new() };
        let desired_config = config::comparable_environment(host, &facts, &self.inventory.version);
        config::option_changes(current_config, &desired_config).into_iter().map(|change| change.name).collect()
    }

    /// Returns a warning if the inventory would add a host that has left the cluster, which suggests an old copy of the inventory.
    async fn check_for_returning_host(&self) -> Option<String> {
        let observed_hosts = self.facts_cache.observed_hosts().await;
        let hosts_without_data = observed_hosts.iter().filter(|(_, facts)| !facts.has_wal());
        let joining_hosts: Vec<&str> = hosts_without_data.map(|(host, _)| host.name.as_str()).collect();
        let is_new_cluster = joining_hosts.len() == observed_hosts.len();
        if joining_hosts.is_empty() || is_new_cluster {
            return None;
        }
        // Missing members are a further sign: an old copy lacks those that have joined since.
        let members_not_in_inventory = self.list_members_not_in_inventory().await?;

        // The hosts' logs of past runs show whether a joining host was a member before. An unreadable log counts as empty.
        let log_reads = observed_hosts.iter().map(async |(host, _)| {
            let past_runs = read_past_runs(&self.inventory.cluster, self.facts_cache.at(host)).await;
            (host.name.as_str(), past_runs.unwrap_or_default())
        });
        let past_runs_by_host = join_all(log_reads).await;
        let inventory_digest = last_inventory::digest(&self.inventory);
        last_inventory::describe_returning_host(
            &joining_hosts,
            &past_runs_by_host,
            &members_not_in_inventory,
            &inventory_digest,
        )
    }

    /// Returns the names of the members that etcd lists but the inventory lacks, and of the host that this run removes, if any.
    /// `None` if the members cannot be asked.
    async fn list_members_not_in_inventory(&self) -> Option<Vec<String>> {
        let health = self.health_cache.get().await.ok()?;
        let mut names: Vec<String> = health.unknown_hosts().into_iter().map(|host| host.name).collect();
        names.extend(self.leaving_host.clone());
        Some(names)
    }
}
