//! Real hosts as the site of a run.

mod evidence;
mod pki_folder;
mod rewinds;

use super::outcome::{Outcome, Planned};
use super::probe::Probe;
use super::site::Site;
use crate::advice::search::advise;
use crate::engine::{Failure, Plan, unless_stopped};
use crate::planner::evidence::{Evidence, Need};
use crate::planner::pass::{Pass, Scope, Step};
use crate::request::{Intent, Request};
use backup::{Catalog, Notice, Opened, Workspace};
use common::error::{ExitStatus, Explain as _, line};
use diagnosis::Details;
use diagnosis::finding::Finding;
use hosts::fleet::{
    Fleet, FleetOptions, PkiRecordScope, TaskError, list_recorded_clients, read_uncompared_members,
    reboot_controller_if_requested, store_first_specs, update_pki_records,
};
use model::cluster::health::{ClusterHealth, Verdict};
use model::cluster::restore::Action;
use model::inventory::Inventory;
use release::Arch;
use report::{Activity, Event, Waits};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;

pub struct Remote<'a> {
    fleet: Arc<Fleet>,
    /// The fleets of earlier scopes. They share their hosts' connections and locks with the current one.
    earlier: Vec<Arc<Fleet>>,
    is_locked: bool,
    /// Whether a pass has begun after which the log continues no earlier backup.
    needs_base: bool,
    tell: &'a dyn Fn(Notice),
    stop: watch::Receiver<bool>,
    /// The snapshot of the evidence. A downloaded file lives as long as this.
    opened: Option<Opened>,
    /// The record of tasks, if a client is to write while members change, and has not begun yet.
    activity: Option<Activity>,
    probe: Option<Probe>,
    waits: Waits,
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
    /// The clients that `connect` has given endpoints.
    pub clients: Vec<pki::Connected>,
    /// After a restore, the hosts whose members have opened without a comparison with the backup.
    pub uncompared: Vec<String>,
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
            needs_base: false,
            tell,
            stop,
            opened: None,
            activity,
            probe: None,
            waits: Waits::default(),
        }
    }

    /// Checks the cluster's health, notes the end of the run on the hosts, and releases them.
    pub async fn finish(mut self, request: &Request, outcome: Option<&Outcome>) -> Finished {
        let fleet = self.fleet.clone();
        let fleets = self.fleets();
        let mut finished = Finished::default();
        if let Some(outcome @ Outcome { run, dry, .. }) = outcome {
            if !request.dry_run && run.exit() == ExitStatus::Done {
                finished.folder_changes = Box::pin(pki_folder::update_folder_after(&fleet, outcome)).await;
            }
            finished.clients = list_recorded_clients(&fleet.inventory, &fleet.facts_cache).await.unwrap_or_default();
            if request.intent.ends_in_service() && !dry && run.exit() == ExitStatus::Done {
                finished.health = fleet.health_cache.get_health_for_end_of_run().await.ok();
            }
            if self.is_locked && request.intent.ends_in_service() && run.exit() == ExitStatus::Done {
                let scope = if run.founded { PkiRecordScope::ClientsOfNewCluster } else { PkiRecordScope::Clients };
                self.record_pki(scope).await;
                if matches!(&request.intent, Intent::Deploy { playbook, .. } if playbook.stages_config())
                    && let Err(error) = Box::pin(store_first_specs(&fleet, &request.limit, run.changes > 0)).await
                {
                    fleet.warn(
                        "controller",
                        format!("not all hosts have recorded their deployed settings: {}", line(&error)),
                    );
                }
            }
            let restores =
                |planned: &Planned| matches!(planned.pass.step, Step::Restore { action: Action::Restore, .. });
            if !dry && run.exit() == ExitStatus::Done && outcome.passes.last().is_some_and(restores) {
                finished.uncompared = match fleets.iter().find_map(|fleet| fleet.controller.uncompared.get()) {
                    Some(hosts) => hosts.clone(),
                    None => Box::pin(read_uncompared_members(&fleet)).await,
                };
            }
            if run.exit() == ExitStatus::Refused {
                finished.findings = self.findings(request).await;
            }
            if matches!(request.intent, Intent::Deploy { .. }) {
                if self.is_locked && run.exit() != ExitStatus::Done {
                    Box::pin(fleet.recorder.record_failed_attempt(&fleet.facts_cache, run.exit())).await;
                }
                let has_job =
                    fleet.inventory.backup.schedule.is_some() && run.changes > 0 && run.exit() == ExitStatus::Done;
                let unreadable = match Workspace::from_environment(&fleet.inventory.cluster, &drop) {
                    Some(workspace) if has_job && !dry => {
                        Catalog::new(&fleet, &workspace).check_targets_are_readable().await
                    }
                    _ => Vec::new(),
                };
                let mut surplus = Vec::new();
                if !dry && run.exit() == ExitStatus::Done && unreadable.is_empty() {
                    surplus = Box::pin(backup::retention::check_targets_for_surplus(&fleet)).await;
                }
                for message in unreadable.into_iter().chain(surplus) {
                    fleet.reporter.emit(Event::Warning { host: None, message });
                }
            }
        }
        let is_healthy = finished.health.as_ref().is_some_and(|health| health.verdict == Verdict::Healthy);
        reboot_controller_if_requested(&fleet.controller, &fleet.connections, &fleet.reporter, is_healthy).await;
        self.end_probe().await;
        if finished.health.is_some() {
            Box::pin(self.leave_base()).await;
        }
        for fleet in fleets.iter().filter(|_| outcome.is_some()) {
            let failures = || outcome.iter().flat_map(|outcome| &outcome.run.failures);
            let describe =
                |failure: &Failure| (failure.exit(), format!("`{}`: {}", failure.task, line(&failure.source)));
            let exit = outcome.map_or(ExitStatus::Failed, |outcome| outcome.run.exit());
            fleet.recorder.record_end(exit, |host| failures().find(|failure| failure.host == host).map(describe)).await;
        }
        for fleet in &fleets {
            fleet.close().await;
        }
        let snapshot = fleets.iter().find_map(|fleet| fleet.controller.snapshot.get().cloned());
        Finished { snapshot, waits: self.waits.clone(), digests: fleet.controller.archive_digests().await, ..finished }
    }

    /// The fleets of all scopes, the newest first. Those in which a member leaves come last, since their inventories are not the user's.
    fn fleets(&self) -> Vec<Arc<Fleet>> {
        let mut fleets: Vec<Arc<Fleet>> = [&self.fleet].into_iter().chain(self.earlier.iter().rev()).cloned().collect();
        fleets.sort_by_key(|fleet| fleet.options.leaving.is_some());
        fleets
    }

    /// What `repair` would find, if the cluster is not healthy. The errors of a restore have their own way out.
    async fn findings(&mut self, request: &Request) -> Vec<Finding> {
        let fleet = self.fleet.clone();
        let is_users = fleet.options.leaving.is_none() && fleet.inventory.hosts == request.inventory.hosts;
        if !is_users
            || matches!(
                request.intent,
                Intent::Certificates { .. }
                    | Intent::PutBack(_)
                    | Intent::Repair
                    | Intent::Restore { .. }
                    | Intent::Destroy { .. }
            )
        {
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

    /// A later run adds what this one could not record.
    async fn record_pki(&self, scope: PkiRecordScope) {
        if let Err(error) =
            update_pki_records(&self.fleet.inventory, &self.fleet.connections, &self.fleet.facts_cache, scope).await
        {
            self.fleet.warn("controller", format!("not all hosts have recorded the certificates: {}", line(&error)));
        }
    }

    async fn end_probe(&mut self) {
        if let Some(probe) = self.probe.take() {
            self.waits = probe.end(&self.fleet.reporter).await;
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
        let Fleet { inventory, options, .. } = &*self.fleet;
        if *inventory == scope.inventory && options.leaving == scope.leaving && options.restore == scope.restore {
            return Ok(());
        }
        let options =
            FleetOptions { leaving: scope.leaving.clone(), restore: scope.restore.clone(), ..options.clone() };
        let next = self.fleet.continued(scope.inventory.clone(), options).await;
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

    async fn inventory(&mut self) -> Result<Arc<Inventory>, TaskError> {
        if let Some(kept) = self.fleet.with_kept_version().await? {
            self.turn_to(kept);
        }
        Ok(self.fleet.inventory.clone())
    }

    async fn find_out(&mut self, need: Need, evidence: &mut Evidence) -> Result<(), TaskError> {
        self.gather(need, evidence).await
    }

    async fn warning_about(&self, request: &Request, plan: &Plan) -> Option<String> {
        if !matches!(request.intent, Intent::Deploy { .. }) {
            return None;
        }
        self.fleets().first()?.recorder.check_plan_for_revert(&plan.hosts()).await
    }

    /// The client would also write to a member that leaves, or is not there yet.
    async fn begin(&mut self, pass: &Pass) {
        if self.is_locked {
            Box::pin(self.keep_past(pass)).await;
        }
        if pass.step == Step::Certificates {
            self.record_pki(PkiRecordScope::ClientsAndRotation).await;
        }
        match pass.step {
            Step::Leave(_) | Step::Prepare(_) => self.end_probe().await,
            _ => {
                self.probe = self.probe.take().or_else(|| Some(Probe::start(self.fleet.clone(), self.activity.take()?)))
            }
        }
    }
}
