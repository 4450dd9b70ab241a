//! How a run ends.

use crate::engine::{Plan, Run};
use crate::planner::evidence::Origin;
use crate::planner::pass::{Pass, Step};
use crate::planner::restore::failure::{FailedRestore, has_stopped_within_outage};
use common::error::{Error, ExitStatus, Explain};
use hosts::fleet::TaskError;
use std::collections::BTreeMap;

/// The result of a run that has begun.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The sum of all passes.
    pub run: Run,
    /// Whether nothing was changed on purpose.
    pub dry: bool,
    /// The passes that began.
    pub passes: Vec<Planned>,
    /// Why the inventory's file lacks the last pass.
    pub not_recorded: Option<Error>,
    /// The copy of a member's data that the next pass needs, and a dry run must not make.
    pub copy: Option<Origin>,
    /// How the outage has ended, if a restore has failed after it stopped a serving cluster.
    pub failed_restore: Option<FailedRestore>,
    /// Whether the run has to end with a base backup, since a rewind cannot replay the log across one of its passes.
    pub needs_base: bool,
    /// Whether a pass has made the members refuse further certificates.
    pub has_added_revocations: bool,
}

#[derive(Debug)]
pub struct Planned {
    pub pass: Pass,
    /// Its changes.
    pub plan: Plan,
    /// Why it has failed, by host or `controller`.
    pub failures: BTreeMap<String, String>,
    /// What the history says about it.
    pub changes: model::history::Changes,
}

impl Planned {
    /// Whether a preview knows the cluster after this pass. A pass that is refused before its first change leaves it as it was.
    pub(crate) fn has_known_result(&self) -> bool {
        let is_refused_at_once = !self.failures.is_empty() && self.plan.is_empty();
        self.pass.step.can_be_foreseen() || (self.pass.step.repairs() && is_refused_at_once)
    }
}

impl Outcome {
    /// Whether a restore has ended within its outage, and has done nothing to end that: after a lost lock, for example.
    #[must_use]
    pub fn leaves_restore_in_outage(&self) -> bool {
        let Some(last) = self.passes.last() else { return false };
        !self.dry && self.failed_restore.is_none() && has_stopped_within_outage(&last.pass, &self.run)
    }

    /// Whether this preview has all steps of the run. It lacks those that depend on new keys, copied data, a repaired member,
    /// or an unknown member list.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        let lacks_member_list = self.passes.iter().any(|planned| planned.pass.lacks_member_list);
        !lacks_member_list && self.copy.is_none() && self.passes.iter().all(Planned::has_known_result)
    }

    /// Whether this preview has failed so that no run follows. A repair does what it can, even if that will not be enough.
    #[must_use]
    pub fn is_final(&self) -> bool {
        let repairs = self.passes.iter().any(|planned| matches!(planned.pass.step, Step::Repair(..)));
        self.run.exit() != ExitStatus::Done && (!repairs || self.run.exit() == ExitStatus::Interrupted)
    }
}

/// Why a run changed nothing.
#[derive(Debug, thiserror::Error)]
pub enum NotStarted {
    #[error("not confirmed")]
    Declined,
    #[error("that is not the cluster's name")]
    OtherName,
    #[error("interrupted")]
    Interrupted,
    /// The hosts cannot be locked, or the playbook does not fit the inventory.
    #[error(transparent)]
    Failed(TaskError),
}

impl Explain for NotStarted {
    fn kind(&self) -> &'static str {
        match self {
            Self::Failed(error) => error.kind(),
            Self::Declined | Self::OtherName => "not-confirmed",
            Self::Interrupted => self.exit().kind(),
        }
    }

    fn exit(&self) -> ExitStatus {
        match self {
            Self::OtherName => ExitStatus::Usage,
            Self::Declined | Self::Interrupted => ExitStatus::Interrupted,
            Self::Failed(error) => error.exit(),
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Failed(error) => error.hint(),
            Self::Declined | Self::OtherName | Self::Interrupted => None,
        }
    }
}
