//! Runs the code of `--dry-run` for an advised command, on the observation at hand.

use super::answers::{Gap, Knowledge};
use super::observed_site::ObservedSite;
use super::requests::request_for;
use crate::engine::{Failure, Plan, RaisedBy};
use crate::planner::evidence::{Evidence, Halt};
use crate::planner::guards::adopted::find_restriction;
use crate::planner::next_pass::{Next, Remark, next_pass};
use crate::planner::pass::Pass;
use crate::request::{Intent, Request, TakeOver};
use crate::run::advice_check::Unchecked;
use crate::run::outcome::{NotStarted, Outcome};
use crate::run::passes::{Settings, run_passes};
use crate::run::site::User;
use crate::tasks::ControllerTaskKind;
use common::error::{Error, ExitStatus, Explain as _};
use diagnosis::command::Command;
use futures::FutureExt as _;
use hosts::fleet::TaskError;
use model::cluster::Cluster;
use model::cluster::gate::gate;
use report::Reporter;
use std::time::Duration;
use tokio::sync::watch;

/// A dry run skips all waits, so it never reaches this limit.
const UNUSED_TIMEOUT: Duration = Duration::from_secs(60);

/// How the dry run of an advised command ends.
pub(super) enum DryRun {
    /// It has come to its end, with or without failures.
    Ended(Box<Outcome>),
    NotStarted(TaskError),
    /// It needs more than advice can afford to find out, and has met no refusal until then.
    CutShort,
}

/// Previews a command as `--dry-run` does, without any I/O, and without a check of the advice that the command gives itself.
/// Halts if the caller has to find out more first.
pub(super) fn preview_command(command: &Command, known: Knowledge<'_>) -> Result<DryRun, Halt> {
    let request = match request_for(command, known.cluster.inventory) {
        Err(Halt::Refused(error)) => return Ok(DryRun::NotStarted(error)),
        request => request?,
    };
    let mut site = ObservedSite::new(known, &request);
    let silent_reporter = Reporter::new(Vec::new());
    let (_never_stops, stop) = watch::channel(false);
    let settings = Settings {
        reporter: &silent_reporter,
        health_timeout: UNUSED_TIMEOUT,
        forks: 1,
        ask: None,
        stop,
        gate,
        next_pass: plan_without_implied_takeover,
    };
    let evidence = pass_on_evidence(known.evidence);
    let dry_run = Box::pin(run_passes(&request, &mut site, &AbsentUser, &settings, &Unchecked, evidence));
    // Nothing waits, so one poll completes the run, unless tokio makes it yield to other tasks.
    let result = tokio::task::unconstrained(dry_run).now_or_never();
    debug_assert!(result.is_some(), "the preview of `{command}` has waited");

    match (site.gap.into_inner(), result) {
        (Some(Gap::Ask(need)), _) => Err(Halt::Needs(need)),
        (None, Some(Ok(outcome))) => Ok(DryRun::Ended(Box::new(outcome))),
        (None, Some(Err(NotStarted::Failed(error)))) => Ok(DryRun::NotStarted(error)),
        _ => Ok(DryRun::CutShort),
    }
}

/// Plans as a dry run does, except for a deploy to adopted members without `--take-over`. Its dry run shows the plan of the takeover,
/// but advice is about the real deploy, which is refused.
fn plan_without_implied_takeover(request: &Request, cluster: &Cluster<'_>, evidence: &Evidence) -> Next {
    let is_plain_deploy = matches!(request.intent, Intent::Deploy { .. }) && request.take_over == TakeOver::No;
    if is_plain_deploy && find_restriction(cluster).is_some() {
        let real_request = Request { dry_run: false, ..request.clone() };
        return next_pass(&real_request, cluster, evidence);
    }
    next_pass(request, cluster, evidence)
}

/// Returns what the preview of the next command may reuse: the answers of the hosts, but not the progress of the present run.
fn pass_on_evidence(present: &Evidence) -> Evidence {
    let mut evidence = Evidence { done: Vec::new(), takes_over: Some(false), ..present.clone() };
    // A recovery says how to lift sudo's log. Without it, the advice would only have a restore, which loses more.
    evidence.cluster.withheld_log = None;
    evidence
}

impl DryRun {
    /// Returns why the previewed command would not do its job, or `None` if it would.
    pub(super) fn into_obstacle(self, command: &Command) -> Option<TaskError> {
        let run = match self {
            Self::Ended(outcome) => outcome.run,
            Self::NotStarted(error) => return Some(error),
            Self::CutShort => return None,
        };
        if command.is_repair() {
            return find_refusal_of_repair(run.failures);
        }
        match run.failures.into_iter().next() {
            Some(failure) if only_reports_remaining_faults(&failure) && !run.plan.is_empty() => None,
            Some(failure) => Some(failure.source),
            None => find_endless_wait(&run.plan),
        }
    }
}

/// Returns the error with which a repair refuses to work. A failed fix is none, since the repair goes on with the next. Nor is
/// the exit status for an unhealthy cluster, with which a repair lists the user's choices.
fn find_refusal_of_repair(failures: Vec<Failure>) -> Option<TaskError> {
    let of_planner = failures.into_iter().find(|failure| failure.raised_by == RaisedBy::Planner)?;
    if of_planner.exit() == ExitStatus::Unhealthy {
        return None;
    }
    Some(of_planner.source)
}

/// Whether a run has done its own work, and fails only because the cluster has further faults.
fn only_reports_remaining_faults(failure: &Failure) -> bool {
    let follows_the_changes =
        failure.raised_by == RaisedBy::Planner || failure.task == ControllerTaskKind::health().name();
    follows_the_changes && failure.exit() == ExitStatus::Unhealthy
}

/// Returns an error if the plan waits before it changes a member. The preview has brought about all that comes by itself, so the
/// real command would wait until its time limit.
pub(super) fn find_endless_wait(plan: &Plan) -> Option<TaskError> {
    let blocked = plan.rolling.iter().find(|member| !member.is_open)?;
    let problem = format!("the change of `{}` {}", blocked.host, blocked.gate);
    Some(TaskError::Problems { problems: vec![problem], hint: None, exit: ExitStatus::Refused })
}

/// The user of a preview that is never shown. A dry run asks no question.
struct AbsentUser;

impl User for AbsentUser {
    fn reviews(&self) -> bool {
        false
    }

    async fn confirm(&self, _preview: &Outcome) -> Result<bool, NotStarted> {
        Err(NotStarted::Declined)
    }

    async fn accept(&self, _loss: &str) -> Result<(), NotStarted> {
        Err(NotStarted::Declined)
    }

    fn tell(&self, _remark: &Remark) {}

    fn record(&self, _pass: &Pass) -> Result<(), Error> {
        Ok(())
    }
}
