//! Keeps tasks off the hosts that could not be reached when their pass was planned.

use common::error::{ExitStatus, Explain as _, line};
use diagnosis::refusal::{Joint, Refusal, Step};
use hosts::fleet::TaskError;
use model::cluster::gate::{Closed, FirstStep};

/// A host that a pass would change, but that the planner could not observe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnreachedHost {
    pub name: String,
    /// What lets the command succeed if the host is gone permanently.
    pub first_step: Option<FirstStep>,
}

impl UnreachedHost {
    /// Adds the way out to the error with which the connection to the host has failed. The exit status stays the same.
    pub(super) fn add_first_step(&self, connection_error: TaskError) -> TaskError {
        if self.first_step.is_none() || connection_error.is_of_lock() {
            return connection_error;
        }
        let mut refusal = Refusal::of_gate(Closed::HostNeeded(line(&connection_error)), self.first_step.clone());
        if let Some(hint) = connection_error.hint() {
            refusal.steps.insert(0, (Joint::Also, Step::Text(hint)));
        }
        refusal.with_exit(connection_error.exit()).into()
    }

    /// The error if the host answers after all. The planner has not looked for writes that only this host has, so a task that
    /// starts its member or drops its data could lose them.
    pub(super) fn refuse_late_answer(&self) -> TaskError {
        let problem = format!("`{}` answers only now, so its data was not checked when the run was planned", self.name);
        TaskError::problem(ExitStatus::Failed, problem, "run the same command again")
    }
}
