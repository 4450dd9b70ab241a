//! How the user runs a command, and what a preview promises about the run.

use common::error::{ExitStatus, Explain as _};
use diagnosis::remedy::Fix;
use hosts::fleet::{TaskError, TurnError};
use model::cluster::Change;
use operations::{NotStarted, Outcome, Step};
use std::collections::BTreeSet;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Style {
    /// With `--yes`.
    Yes,
    /// The user reads the plan, and answers a question.
    Terminal,
    /// With `--dry-run`, and then with `--yes`.
    DryRunFirst,
}

pub const STYLES: [Style; 3] = [Style::Yes, Style::Terminal, Style::DryRunFirst];

pub type Ended = Result<Outcome, NotStarted>;

pub fn exit_of(ended: &Ended) -> ExitStatus {
    let outcome = match ended {
        Ok(outcome) => outcome,
        Err(error) => return error.exit(),
    };
    // Only a restore's shortfall changes the exit status. An incomplete revocation is checked like a complete one.
    let restore = outcome.passes.last().filter(|planned| planned.pass.scope.restore.is_some());
    match (outcome.run.exit(), restore.and_then(|planned| planned.pass.shortfall.as_ref())) {
        (ExitStatus::Done, Some(shortfall)) => shortfall.exit,
        (exit, _) => exit,
    }
}

/// The changes of members. Their order follows the leader, which may change at any time.
pub fn steps(outcome: &Outcome) -> BTreeSet<String> {
    use Change::{Confirm, DisarmCorrupt, Fetch, Harmless, MoveLeadership, Stage, StartDependents};
    // A simulated alarm ends with its member. That of etcd has to be disarmed.
    let is_step = |change| {
        !matches!(change, Fetch | Harmless | Stage | MoveLeadership | Confirm | DisarmCorrupt | StartDependents)
    };
    let changes = outcome.run.plan.pending.iter().filter(|pending| is_step(pending.change));
    changes.map(|pending| format!("{:?} on {}", pending.change, pending.host)).collect()
}

fn passes(outcome: &Outcome) -> Vec<&Step> {
    let steps = outcome.passes.iter().map(|planned| &planned.pass.step);
    steps.filter(|step| !matches!(step, Step::Repair(Fix::Disarm, _))).collect()
}

fn is_wait(step: &Step) -> bool {
    matches!(step, Step::Repair(Fix::Wait, _))
}

/// How a run differs from the dry run before it, on a cluster that nothing else has changed.
pub fn difference(preview: &Ended, run: &Ended) -> Option<String> {
    let (expected, exit) = (exit_of(preview), exit_of(run));
    let refuses = |exit| matches!(exit, ExitStatus::Refused | ExitStatus::Usage);
    let differs = || Some(format!("the preview ends with {expected:?}, and the run with {exit:?}"));
    if expected != ExitStatus::Done {
        return if exit == ExitStatus::Done { differs() } else { None };
    }
    let (Ok(preview), Ok(run)) = (preview, run) else { return differs() };
    // The preview says where it ends, and what the run would wait for.
    let is_whole = preview.is_whole() && preview.run.plan.rolling.iter().all(|turn| turn.is_open);
    let has_timed_out =
        run.run.failures.iter().any(|failure| matches!(failure.source, TaskError::Turn(TurnError::TimedOut { .. })));
    let announces_refusal = !is_whole || (has_timed_out && !preview.run.plan.waits.is_empty());
    let (planned, taken) = (steps(preview), steps(run));
    let mut expected_passes = passes(preview);
    // A member that was starting during the dry run may be ready when the run begins.
    if !passes(run).into_iter().any(is_wait) && planned == taken {
        expected_passes.retain(|step| !is_wait(step));
    }
    match exit {
        _ if refuses(exit) && !announces_refusal => differs(),
        ExitStatus::Done if !passes(run).starts_with(&expected_passes) => {
            Some(format!("the preview has {:?}, and the run {:?}", passes(preview), passes(run)))
        }
        ExitStatus::Done if is_whole && planned != taken => {
            Some(format!("the preview has {planned:?}, and the run {taken:?}"))
        }
        _ => None,
    }
}
