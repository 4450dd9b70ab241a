//! Real hosts as the site of a run.

mod backup_job;
mod boot_checks;
mod evidence;
mod history;
mod pki_folder;
mod rewinds;
mod side_steps;
mod snapshot;
mod working_copies;

use super::outcome::Outcome;
use super::probe::Probe;
use super::side_steps::SideStep;
use super::site::Site;
use crate::engine::Plan;
use crate::planner::evidence::{Evidence, Need};
use crate::planner::pass::{Pass, Step};
use crate::request::{Intent, Request};
use backup::Notice;
use backup::restore::RestoreSource;
use diagnosis::finding::Finding;
use hosts::fleet::{Fleet, TaskError, list_recorded_clients, reboot_controller_if_requested};
use model::cluster::Scope;
use model::cluster::health::{ClusterHealth, Verdict};
use model::host::HostFacts;
use model::inventory::Inventory;
use release::Arch;
use report::{Activity, Waits};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;

pub struct Remote<'a> {
    fleet: Arc<Fleet>,
    /// The fleets of earlier scopes. They share their hosts' connections and locks with the current one.
    earlier: Vec<Arc<Fleet>>,
    is_locked: bool,
    tell: &'a dyn Fn(Notice),
    stop: watch::Receiver<bool>,
    /// The snapshot of the evidence. A downloaded file lives as long as this.
    opened: Option<RestoreSource>,
    /// The record of tasks, if a client is to write while members change, and has not begun yet.
    activity: Option<Activity>,
    probe: Option<Probe>,
    /// What the steps beside the passes have found so far.
    finished: Finished,
}

/// What the hosts show after a run.
#[derive(Default)]
pub struct Finished {
    /// The health, if the run should have left all members in service.
    pub health: Option<Arc<ClusterHealth>>,
    /// The last snapshot that the run took.
    pub snapshot: Option<PathBuf>,
    /// What the client of `--probe` noticed.
    pub waits: Waits,
    /// The digests of the release archives of the inventory's version.
    pub digests: BTreeMap<Arch, String>,
    /// What is wrong with the cluster, if the run was refused.
    pub findings: Vec<Finding>,
    /// What was done to bring this machine's PKI folder up to date.
    pub folder_changes: Vec<String>,
    /// Where the backups of members that have left are now.
    pub moved_backups: Vec<String>,
    /// Whether any member's backup job runs, and has found nothing that keeps it from working.
    pub has_working_backup_job: bool,
    /// The clients that `connect` has given endpoints.
    pub clients: Vec<pki::Connected>,
    /// After a restore, the hosts whose members have opened without a comparison.
    pub uncompared: Vec<String>,
    /// Whether a restore could not raise the raft index.
    pub has_low_raft_index: bool,
    /// The snapshot that has every write from before a restore. [`Finished::snapshot`] names it, too.
    pub complete_snapshot: Option<PathBuf>,
}

impl<'a> Remote<'a> {
    /// Connects to no host yet. With `activity`, a client writes while members change.
    #[must_use]
    pub fn new(
        fleet: Arc<Fleet>,
        activity: Option<Activity>,
        tell: &'a dyn Fn(Notice),
        stop: watch::Receiver<bool>,
    ) -> Self {
        Self {
            fleet,
            earlier: Vec::new(),
            is_locked: false,
            tell,
            stop,
            opened: None,
            activity,
            probe: None,
            finished: Finished::default(),
        }
    }

    /// Notes the end of the run on the hosts, and releases them.
    pub async fn finish(mut self, outcome: Option<&Outcome>) -> Finished {
        let fleet = self.fleet.clone();
        let fleets = self.fleets();
        if let Some(snapshot) = &self.opened {
            Box::pin(self.delete_working_copy_of(snapshot)).await;
        }
        if outcome.is_some() {
            let clients = list_recorded_clients(&fleet.inventory, &fleet.facts_cache).await;
            self.finished.clients = clients.unwrap_or_default();
        }
        let facts = self.last_facts().await;
        let mut timers = facts.iter().filter_map(|facts| facts.backups.timer.as_ref());
        self.finished.has_working_backup_job = timers.any(|timer| timer.takes_backups() && timer.failure().is_none());
        let is_healthy = self.finished.health.as_ref().is_some_and(|health| health.verdict == Verdict::Healthy);
        reboot_controller_if_requested(&fleet.controller, &fleet.facts_cache, &fleet.reporter, is_healthy).await;
        self.end_probe().await;
        if let Some(outcome) = outcome {
            Box::pin(history::record_end(&fleets, outcome)).await;
        }
        for fleet in &fleets {
            fleet.close().await;
        }
        let snapshot = self.finished.complete_snapshot.clone().or_else(|| self.find_own_snapshot());
        Finished { snapshot, digests: fleet.controller.archive_digests().await, ..self.finished }
    }

    /// The last snapshot that a task of this run has taken.
    fn find_own_snapshot(&self) -> Option<PathBuf> {
        self.fleets().iter().find_map(|fleet| fleet.controller.snapshot.get().cloned())
    }

    /// The fleets of all scopes, the newest first. Those in which a member leaves come last, since their inventories are not the user's.
    fn fleets(&self) -> Vec<Arc<Fleet>> {
        let mut fleets: Vec<Arc<Fleet>> = [&self.fleet].into_iter().chain(self.earlier.iter().rev()).cloned().collect();
        fleets.sort_by_key(|fleet| fleet.scope.leaving.is_some());
        fleets
    }

    async fn end_probe(&mut self) {
        if let Some(probe) = self.probe.take() {
            self.finished.waits = probe.end(&self.fleet.reporter).await;
        }
    }

    fn turn_to(&mut self, fleet: Fleet) {
        self.earlier.push(std::mem::replace(&mut self.fleet, Arc::new(fleet)));
    }
}

impl Site for Remote<'_> {
    type World = Fleet;

    fn world(&self) -> &Fleet {
        &self.fleet
    }

    async fn enter(&mut self, scope: &Scope) -> Result<(), TaskError> {
        if *self.fleet.scope == *scope {
            return Ok(());
        }
        let next = self.fleet.continued(scope.clone()).await;
        self.turn_to(next);
        if self.is_locked { self.fleet.connections.lock().await.map_err(TaskError::Host) } else { Ok(()) }
    }

    async fn lock(&mut self) -> Result<(), TaskError> {
        for fleet in self.earlier.iter().chain([&self.fleet]) {
            fleet.refresh().await;
        }
        self.fleet.lock().await?;
        self.is_locked = true;
        Ok(())
    }

    async fn await_end_of_maintenance(&self) -> Result<(), TaskError> {
        self.unless_stopped(backup_job::await_end_of_maintenance(&self.fleet)).await
    }

    async fn inventory(&mut self) -> Result<Arc<Inventory>, TaskError> {
        if let Some(kept) = self.fleet.with_kept_version().await? {
            self.turn_to(kept);
        }
        Ok(self.fleet.inventory.clone())
    }

    async fn find_out(&mut self, need: Need, evidence: &mut Evidence) -> Result<(), TaskError> {
        self.gather(need, evidence).await
    }

    async fn refuse_old_inventory(
        &self,
        request: &Request,
        passes: &[Pass],
        evidence: &Evidence,
    ) -> Result<(), TaskError> {
        Box::pin(history::refuse_old_inventory(&self.fleet, request, passes, evidence)).await
    }

    async fn warning_about(&self, request: &Request, plan: &Plan) -> Option<String> {
        if !matches!(request.intent, Intent::Deploy { .. }) {
            return None;
        }
        self.fleets().first()?.recorder.check_plan_for_revert(&plan.hosts()).await
    }

    async fn last_facts(&self) -> Vec<Arc<HostFacts>> {
        let mut facts = Vec::new();
        for host in &self.fleet.inventory.hosts {
            facts.extend(self.fleet.last_facts(host).await);
        }
        facts
    }

    async fn take_side_step(&mut self, step: &SideStep) -> Result<(), TaskError> {
        self.carry_out(step).await
    }

    fn do_without_silent_hosts(&self) {
        self.fleet.options.silence.set_needed_addresses(BTreeSet::new());
    }

    fn begin_head_start(&self) {
        self.fleet.options.silence.begin_head_start();
    }

    async fn take_passed_over_live_hosts(&self) -> Vec<String> {
        let silence = &self.fleet.options.silence;
        silence.end_head_start().await;
        silence.take_passed_over_live_hosts()
    }

    /// The client would also write to a member that leaves, or is not there yet.
    async fn begin(&mut self, pass: &Pass) {
        self.fleet.recorder.set_changes(super::history::describe_planned_pass(pass));
        match pass.step {
            Step::Leave(_) | Step::Prepare(_) => self.end_probe().await,
            _ => {
                self.probe = self.probe.take().or_else(|| Some(Probe::start(self.fleet.clone(), self.activity.take()?)))
            }
        }
    }
}
