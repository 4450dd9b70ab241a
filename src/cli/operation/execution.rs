//! One run of a playbook: from the lock on the hosts to the result.

use crate::cli::backup::existing;
use crate::cli::context::Context;
use crate::cli::operation::confirm_plan::Confirmation;
use crate::cli::operation::not_started::NotStarted;
use crate::cli::operation::plan_text;
use crate::cli::operation::probe::Probe;
use crate::cli::operation::result::{exit_status, message, notes_on_new_cluster};
use crate::cli::operation::run_options::{RunOptions, RunSummary};
use common::error::{self, Error, ExitStatus, Explain};
use etcd_ha::cluster::health::{ClusterHealth, Verdict};
use etcd_ha::desired::Request;
use etcd_ha::engine::{Ask, Failure, Passes, Run};
use etcd_ha::fleet::{Depth, Fleet};
use etcd_ha::inventory::Inventory;
use etcd_ha::report::{Activity, Detail, Event, Reporter, Waits};
use release::Arch;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;

/// What the steps of a run share.
pub(crate) struct Execution<'a> {
    pub context: &'a Context,
    pub options: &'a RunOptions<'a>,
    pub inventory: &'a Arc<Inventory>,
    pub reporter: &'a Reporter,
    pub request: &'a Request,
    pub forks: usize,
}

/// A run that came to its end, successful or not.
pub(crate) struct Finished {
    run: Result<Run, NotStarted>,
    /// The health after the run, if it was checked.
    health: Option<Arc<ClusterHealth>>,
    /// The last snapshot that the run took.
    snapshot: Option<PathBuf>,
    /// What the client of `--probe` noticed.
    waits: Waits,
    /// Whether nothing was changed on purpose.
    dry_run: bool,
    digests: BTreeMap<Arch, String>,
}

/// The last event of a run.
pub(crate) struct Conclusion {
    pub exit: ExitStatus,
    pub message: String,
    pub notes: Vec<String>,
}

impl Execution<'_> {
    /// Runs the playbook. Locks the hosts first, unless it is a dry run.
    pub async fn run(
        &self,
        fleet: Arc<Fleet>,
        activity: Option<Activity>,
        ask: Option<Box<Ask>>,
        stop: watch::Receiver<bool>,
    ) -> Finished {
        let Self { options, reporter, .. } = self;
        let begun = time::OffsetDateTime::now_utc();
        let passes = |dry| Passes {
            request: self.request,
            playbook: &options.playbook,
            dry,
            forks: self.forks,
            outage: (options.ends.is_some() || options.restore.is_some()) && self.request.limit.is_empty(),
            on_stopover: &*options.on_stopover,
            ask: ask.as_deref(),
            stop: stop.clone(),
        };
        let preview = match options.confirmation {
            Confirmation::Never => None,
            _ if options.rolling.dry_run => None,
            _ => self.preview(&fleet, passes(true), stop.clone()).await,
        };
        let dry_run = options.rolling.dry_run || preview.is_some();
        // The lock is taken after the question, so that an open question blocks no other run.
        let locked = if dry_run { Ok(()) } else { fleet.lock().await };
        let probe = activity.filter(|_| locked.is_ok()).map(|activity| Probe::start(fleet.clone(), activity));
        let (fleet, run) = match (preview, locked) {
            (_, Err(error)) => (fleet, Err(NotStarted::NotLocked(error))),
            (Some(preview), Ok(())) => (fleet, preview),
            (None, Ok(())) => {
                let (fleet, run) = passes(dry_run).run(fleet).await;
                (fleet, run.map_err(NotStarted::Playbook))
            }
        };
        let health = match &run {
            Ok(run) if options.ends.is_none() && run.failures.is_empty() && !dry_run && run.stopped_in.is_none() => {
                fleet.verdict(Depth::Quick).await.ok()
            }
            _ => None,
        };
        if let (true, Some(_), Ok(run)) = (options.rolling.dry_run, &options.upgrade, &run)
            && let Some(message) = fleet.would_undo(&run.plan.hosts()).await
        {
            reporter.emit(Event::Warning { host: None, message });
        }
        if options.upgrade.is_some()
            && run.as_ref().is_ok_and(|run| run.founded)
            && let Some(message) = existing::warning(&fleet, begun).await
        {
            reporter.emit(Event::Warning { host: None, message });
        }
        let waits = match probe {
            Some(probe) => probe.end(reporter).await,
            None => Waits::default(),
        };
        if let Ok(run) = &run {
            let describe =
                |failure: &Failure| (failure.exit(), format!("`{}`: {}", failure.task, error::line(&failure.source)));
            let failure = |host: &str| run.failures.iter().find(|failure| failure.host == host).map(describe);
            fleet.note_end(exit_status(run, options.detailed_exitcode), failure).await;
        }
        fleet.close().await;
        Finished { run, health, snapshot: fleet.snapshot(), waits, dry_run, digests: fleet.archive_digests().await }
    }

    /// Plans the run and, if the plan concerns the user, asks. Returns `None` if the run can begin, and otherwise its result.
    async fn preview(
        &self,
        fleet: &Arc<Fleet>,
        passes: Passes<'_>,
        stop: watch::Receiver<bool>,
    ) -> Option<Result<Run, NotStarted>> {
        let confirmation = &self.options.confirmation;
        let (_, preview) = passes.run(fleet.clone()).await;
        let destroys = matches!(confirmation, Confirmation::Destroy { .. });
        let run = match &preview {
            // What can be reached is destroyed, even if a host is down.
            Ok(run) if destroys || (run.failures.is_empty() && run.stopped_in.is_none()) => run,
            Ok(_) | Err(_) => return Some(preview.map_err(NotStarted::Playbook)),
        };
        if confirmation.concerns(&run.plan) {
            if let Err(error) = confirmation.ask(self.context, run, self.inventory, self.reporter, stop).await {
                return Some(Err(error));
            }
        } else if destroys {
            return Some(preview.map_err(NotStarted::Playbook));
        }
        // The hosts may have changed since they were observed.
        fleet.refresh().await;
        None
    }

    /// The exit status and the last message. `None` is a run that the user interrupted before its end.
    pub fn conclude(&self, finished: Option<&Finished>) -> Conclusion {
        let cluster = &self.inventory.cluster;
        let Some(finished) = finished else {
            let message = format!("{cluster}: interrupted; run the same command again to continue");
            return Conclusion { exit: ExitStatus::Interrupted, message, notes: Vec::new() };
        };
        let run = match &finished.run {
            Ok(run) => run,
            Err(error) => {
                let notes = error.hint().map(|hint| format!("hint: {hint}")).into_iter().collect();
                let message = format!("{cluster}: {}; nothing was changed", error::line(error));
                return Conclusion { exit: error.exit(), message, notes };
            }
        };
        let mut exit = exit_status(run, self.options.detailed_exitcode);
        if finished.dry_run {
            for event in plan_text::passes(&run.versions).into_iter().chain(plan_text::pending(&run.plan)) {
                self.reporter.emit(event);
            }
        }
        let health = finished.health.as_ref().map(|health| (health.healthy(), health.members.len()));
        // A playbook can run on hosts that have no members.
        let health = health.filter(|(healthy, _)| *healthy > 0 || !run.founded);
        let unhealthy = finished.health.as_ref().filter(|health| health.verdict != Verdict::Healthy);
        let problem = unhealthy.and_then(|health| health.problems.last());
        let message = message(run, self.options, finished.dry_run, exit, cluster, health, problem);
        let mut notes = Vec::new();
        if exit == ExitStatus::Done && !finished.dry_run {
            if run.founded && health.is_some() {
                notes = notes_on_new_cluster(self.inventory);
            }
            match (self.options.on_success)(&self.summary(finished, run)) {
                Ok(more) => notes.extend(more),
                Err(error) => {
                    exit = error.exit();
                    notes.push(error.line());
                    notes.extend(error.hint().map(|hint| format!("hint: {hint}")));
                }
            }
        }
        notes.extend(finished.snapshot.as_ref().map(|path| format!("snapshot from before: {}", path.display())));
        Conclusion { exit, message, notes }
    }

    fn summary(&self, finished: &Finished, run: &Run) -> RunSummary {
        let current = |hosts: &[String]| {
            finished.health.as_ref().is_some_and(|health| health.all_run(&self.inventory.version, hosts))
        };
        RunSummary {
            all_current: current(&[]),
            limit_current: !self.request.limit.is_empty() && current(&self.request.limit),
            changes: run.changes,
            digests: finished.digests.clone(),
            waits: finished.waits.clone(),
        }
    }

    /// Prints the plan of a dry run on stdout. In JSON, events have reported it already.
    pub fn print_plan(&self, finished: &Finished) -> Result<(), Error> {
        let Ok(run) = &finished.run else { return Ok(()) };
        if !self.options.rolling.dry_run || !run.failures.is_empty() || run.plan.is_empty() || self.context.is_json() {
            return Ok(());
        }
        let full = self.context.global.detail() >= Detail::Tasks;
        let plan = plan_text::plan(&run.plan, self.inventory, self.context.stdout_style(), full);
        let _quiet = self.reporter.hold();
        Ok(self.context.output.out(&format!("{}{plan}", plan_text::route(&run.versions)))?)
    }
}
