//! What the steps beside the passes do to the simulated site. Each is a call, so a fault of any history can come between two.

mod interruptions;

use crate::controller::Sim;
use crate::copies::{rotation_in_folder, update_folder};
use crate::fault::Fault;
use hosts::fleet::{PkiRecordScope, TaskError};
use model::cluster::last_deploy::unix_millis;
use model::desired::next_record::first_state;
use model::host::SpecRecord;
use operations::SideStep;
use pki::Record;
use semver::Version;
use std::collections::BTreeSet;
use std::sync::Arc;

/// What these steps have left outside of the hosts' files, and what is to happen to one of them.
#[derive(Debug, Clone, Default)]
pub struct SideRecords {
    /// The version of each log that was saved before an upgrade.
    saved_logs: Vec<Version>,
    /// The cluster and its minor version, for each backup from which rewinds can start.
    bases: Vec<(usize, u64)>,
    /// The revocations that the hosts had when the backup job was last started.
    revocations_in_backup: BTreeSet<String>,
    /// When the deploys began that the hosts know to have failed before any change.
    pub failed_deploys: BTreeSet<i64>,
    /// The number of steps that all runs have begun.
    steps_begun: usize,
    /// The number of a step, and what happens instead of that step.
    interruption: Option<(usize, Interruption)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Interruption {
    Kill,
    Failure,
}

impl Sim<'_> {
    pub async fn carry_out_side_step(&self, step: &SideStep) -> Result<(), TaskError> {
        // The simulation has no state folder, no client certificates, no check after a boot and no files of backups, so these steps take no time.
        if matches!(
            step,
            SideStep::RecordService { .. }
                | SideStep::RecordDestruction
                | SideStep::RecordClients
                | SideStep::UpdateBootChecks { .. }
                | SideStep::MoveBackups
        ) {
            return Ok(());
        }
        self.begin_side_step(step).await?;
        match step {
            SideStep::SaveLog(version) => self.site.borrow_mut().side_records.saved_logs.push(version.clone()),
            // In a history of edits, the folder is real, and no run changes a copy of it.
            SideStep::UpdatePkiFolder if self.workplace().is_none() => {
                let sees_revocations = self.sees_revocations();
                update_folder(&mut self.site.borrow_mut(), sees_revocations);
            }
            SideStep::RecordPki(scope) => self.record_pki(*scope).await?,
            SideStep::RecordLeaving(_) => self.record_pki(PkiRecordScope::Clients).await?,
            SideStep::StoreFirstSpecs { only_hosts, has_deploy_changed_anything } => {
                self.store_first_specs(only_hosts, *has_deploy_changed_anything).await?;
            }
            SideStep::RecordFailedDeploy(_) => self.record_failed_deploy(),
            SideStep::TakeBase => self.take_base()?,
            SideStep::StartBackupJob => self.start_backup_job(),
            // These only read, and the simulation prints no summary.
            SideStep::UpdatePkiFolder
            | SideStep::RecordService { .. }
            | SideStep::RecordDestruction
            | SideStep::RecordClients
            | SideStep::UpdateBootChecks { .. }
            | SideStep::MoveBackups
            | SideStep::AwaitStartingMembers
            | SideStep::CheckHealth
            | SideStep::FindUncompared
            | SideStep::CompleteSnapshot
            | SideStep::ShareHistory
            | SideStep::Diagnose(_)
            | SideStep::CheckBackupTargets { .. } => {}
        }
        Ok(())
    }

    async fn begin_side_step(&self, step: &SideStep) -> Result<(), TaskError> {
        {
            let mut site = self.site.borrow_mut();
            site.record(|| match step {
                SideStep::Diagnose(_) => "beside the passes: Diagnose".to_owned(),
                step => format!("beside the passes: {step:?}"),
            });
            let needs_lock = !matches!(step, SideStep::UpdatePkiFolder | SideStep::Diagnose(_));
            if needs_lock && !self.is_locked {
                site.invariants.report(12, format!("a run without the lock takes the step {step:?}"));
            }
            let number = site.side_records.steps_begun;
            site.side_records.steps_begun += 1;
            if site.side_records.interruption == Some((number, Interruption::Failure)) {
                return Err(self.lost(0, "the step fails"));
            }
            if site.side_records.interruption == Some((number, Interruption::Kill)) {
                site.start_fault(Fault::Killed);
            }
        }
        self.call(0).await;
        Ok(())
    }

    /// Prepares a write to one host. A fault can come before it.
    async fn reach_for_record(&self, place: usize) -> Result<(), TaskError> {
        self.call(0).await;
        if !self.reached(place) {
            return Err(self.lost(place, "the connection ended"));
        }
        self.site.borrow_mut().clear_facts(place);
        Ok(())
    }

    /// No simulated client is recorded, so the records have only rotations.
    async fn record_pki(&self, scope: PkiRecordScope) -> Result<(), TaskError> {
        let mut records = Vec::new();
        for (place, _) in self.places() {
            if let Some(facts) = &*self.hosts[place].last.borrow() {
                records.push((place, facts.tls.pki_record.clone()));
            }
        }
        let mut complete = Record::agreed_by(&records.iter().map(|(_, record)| record).collect::<Vec<_>>());
        if scope == PkiRecordScope::ClientsAndRotation
            && let Some(rotation) = rotation_in_folder(&self.site.borrow())
        {
            complete = complete.with_rotation(&rotation);
        }
        let mut results = Vec::new();
        for (place, record) in records {
            if complete.lines_beyond(&record).is_empty() {
                continue;
            }
            let reached = self.reach_for_record(place).await;
            if reached.is_ok() {
                let disk = &mut self.site.borrow_mut().machines[place].disk;
                disk.pki_record = disk.pki_record.clone().merged(&complete);
            }
            results.push(reached);
        }
        results.into_iter().collect()
    }

    async fn store_first_specs(&self, only_hosts: &[String], has_changed_anything: bool) -> Result<(), TaskError> {
        for (place, host) in self.places() {
            if !only_hosts.is_empty() && !only_hosts.contains(&host.name) {
                continue;
            }
            let Some(facts) = self.hosts[place].last.borrow().clone() else { continue };
            let Some(state) = first_state(&self.scope.inventory, host, &facts, has_changed_anything) else { continue };
            if state.deployed.generation != self.desired_files(host).await?.generation_on(host, &facts) {
                continue;
            }
            self.reach_for_record(place).await?;
            self.site.borrow_mut().machines[place].disk.specs = Some(Arc::new(SpecRecord::new(vec![state])));
        }
        Ok(())
    }

    /// A deploy that has run a script is in the history of that host, and is judged by the hosts' records of specs.
    fn record_failed_deploy(&self) {
        let mut site = self.site.borrow_mut();
        let has_member = |place: usize| site.is_reached(place) && site.machines[place].disk.data.is_some();
        if site.controller.steps == 0 && self.places().any(|(place, _)| has_member(place)) {
            site.side_records.failed_deploys.insert(unix_millis(self.begun));
            site.ledger.failed_early = true;
        }
    }

    fn start_backup_job(&self) {
        let mut site = self.site.borrow_mut();
        let files = self.places().filter_map(|(place, _)| site.machines[place].disk.files());
        site.side_records.revocations_in_backup = files.flat_map(|files| files.revoked.clone()).collect();
    }

    fn take_base(&self) -> Result<(), TaskError> {
        let mut site = self.site.borrow_mut();
        let mut serving = self.places().filter(|(place, _)| site.is_reached(*place) && site.is_healthy(*place));
        let Some(cluster) = serving.find_map(|(place, _)| site.cluster_of(place)) else {
            return Err(self.lost(0, "no member serves"));
        };
        let minor = site.clusters[cluster].minor;
        site.side_records.bases.push((cluster, minor));
        Ok(())
    }
}
