//! The steps beside the passes, on real hosts. The runner decides which of them are due.

use super::Remote;
use super::backup_job::start_backup_job;
use super::boot_checks::update_boot_checks;
use super::pki_folder::update_pki_folder;
use crate::advice::search::advise;
use crate::engine::unless_stopped;
use crate::planner::evidence::Evidence;
use crate::run::past_service::{record_destruction, record_that_cluster_has_served};
use crate::run::side_steps::SideStep;
use crate::run::site::Site as _;
use backup::catalog::move_backups_of_former_member;
use backup::{Catalog, Workspace};
use diagnosis::Details;
use diagnosis::finding::Finding;
use hosts::fleet::{
    Fleet, PkiRecordScope, TaskError, read_uncompared_members, record_leaving_member, store_first_specs,
    update_pki_records, wait_for_starting_members,
};
use model::cluster::health::Verdict;
use model::cluster::restore::LastRestore;
use model::inventory::{Host, Inventory};
use report::Event;
use std::collections::BTreeSet;

impl Remote<'_> {
    pub(super) async fn carry_out(&mut self, step: &SideStep) -> Result<(), TaskError> {
        let fleet = self.fleet.clone();
        match step {
            SideStep::SaveLog(running) => self.save_log(running).await?,
            SideStep::UpdatePkiFolder => self.finished.folder_changes = Box::pin(update_pki_folder(&fleet)).await?,
            SideStep::RecordService { may_change_pki_folder } => {
                record_that_cluster_has_served(&fleet, *may_change_pki_folder).await?
            }
            SideStep::RecordDestruction => record_destruction(&fleet)?,
            SideStep::RecordClients => {
                update_pki_records(&fleet.inventory, &fleet.facts_cache, PkiRecordScope::Clients).await?;
            }
            SideStep::UpdateBootChecks { only_hosts } => Box::pin(update_boot_checks(&fleet, only_hosts)).await?,
            SideStep::AwaitStartingMembers => {
                wait_for_starting_members(&fleet.facts_cache, &fleet.health_cache, &fleet.reporter).await?;
            }
            SideStep::CheckHealth => self.finished.health = Some(fleet.health_cache.get_health_for_end_of_run().await?),
            SideStep::RecordPki(scope) => {
                update_pki_records(&fleet.inventory, &fleet.facts_cache, *scope).await?;
            }
            SideStep::RecordLeaving(host) => {
                record_leaving_member(&fleet.inventory, &fleet.facts_cache, host).await?;
            }
            SideStep::StoreFirstSpecs { only_hosts, has_deploy_changed_anything } => {
                Box::pin(store_first_specs(&fleet, only_hosts, *has_deploy_changed_anything)).await?;
            }
            SideStep::FindUncompared => {
                self.finished.uncompared = self.find_uncompared_members().await;
                let facts = self.last_facts().await;
                let last_restore = LastRestore::on(facts.iter().map(AsRef::as_ref));
                self.finished.has_low_raft_index = last_restore.is_some_and(|restore| restore.has_low_index);
            }
            SideStep::CompleteSnapshot => self.finished.complete_snapshot = Box::pin(self.complete_snapshot()).await?,
            SideStep::Diagnose(inventory) => self.finished.findings = Box::pin(self.diagnose(inventory)).await,
            SideStep::RecordFailedDeploy(exit) => {
                Box::pin(fleet.recorder.record_failed_attempt(&fleet.facts_cache, *exit)).await?;
            }
            SideStep::CheckBackupTargets { has_changed_job } => {
                Box::pin(warn_of_backup_targets(&fleet, *has_changed_job)).await;
            }
            SideStep::ShareHistory => Box::pin(self.share_history()).await?,
            SideStep::StartBackupJob => Box::pin(start_backup_job(&fleet)).await?,
            SideStep::MoveBackups => {
                self.end_probe().await;
                self.finished.moved_backups = self.unless_stopped(self.move_backups_of_former_members()).await?;
            }
            SideStep::TakeBase => {
                // The backup's time is no part of what `--probe` measures.
                self.end_probe().await;
                Box::pin(self.take_base()).await?;
            }
        }
        Ok(())
    }

    /// Returns the lines for the summary. A host that cannot be reached keeps its backups, and so does one that gets a new member.
    async fn move_backups_of_former_members(&self) -> Result<Vec<String>, TaskError> {
        let last = &self.fleet;
        let stays = |host: &&Host| last.scope.leaving.as_ref() != Some(&host.name);
        let staying_hosts: Vec<&Host> = last.inventory.hosts.iter().filter(stays).collect();
        let workspace = self.workspace(self.tell)?;
        let destination = Catalog::new(last, &workspace);
        let mut settled_addresses: BTreeSet<String> = staying_hosts.iter().map(|host| host.address.clone()).collect();
        let mut lines = Vec::new();
        for fleet in self.fleets() {
            let Some(host) = fleet.scope.leaving.as_ref().and_then(|name| fleet.inventory.host(name)) else { continue };
            let is_reachable = fleet.connections.find_open_connection(host).is_some();
            if is_reachable && settled_addresses.insert(host.address.clone()) {
                let source = Catalog::new(&fleet, &workspace);
                lines.extend(move_backups_of_former_member(&source, host, &destination, &staying_hosts).await?);
            }
        }
        Ok(lines)
    }

    async fn find_uncompared_members(&self) -> Vec<String> {
        match self.fleets().iter().find_map(|fleet| fleet.controller.uncompared.get()) {
            Some(hosts) => hosts.clone(),
            None => Box::pin(read_uncompared_members(&self.fleet)).await,
        }
    }

    /// What `repair` would find, if the cluster is not healthy, and the run has ended on the hosts of the user's inventory.
    async fn diagnose(&mut self, users_inventory: &Inventory) -> Vec<Finding> {
        let fleet = self.fleet.clone();
        if fleet.scope.leaving.is_some() || fleet.inventory.hosts != users_inventory.hosts {
            return Vec::new();
        }
        match fleet.get_health_not_older_than(None).await {
            Ok(health) if health.verdict != Verdict::Healthy && health.reports().next().is_some() => {
                unless_stopped(self.stop.clone(), advise(self, Evidence::default(), &Details::default()))
                    .await
                    .flatten()
                    .unwrap_or_default()
            }
            _ => Vec::new(),
        }
    }
}

async fn warn_of_backup_targets(fleet: &Fleet, has_changed_job: bool) {
    let mut warnings = Vec::new();
    if has_changed_job && let Some(workspace) = Workspace::from_environment(&fleet.inventory.cluster, &drop) {
        warnings = Catalog::new(fleet, &workspace).check_targets_are_readable().await;
    }
    // The backups on a target that cannot be read cannot be counted.
    if warnings.is_empty() {
        // Between two daily prunes, a target always has more backups than `keep` allows.
        const TWO_DAYS: std::time::Duration = std::time::Duration::from_secs(2 * 86_400);
        warnings = backup::retention::check_targets_for_surplus(fleet, TWO_DAYS).await;
    }
    for message in warnings {
        fleet.reporter.emit(Event::Warning { host: None, message });
    }
}
