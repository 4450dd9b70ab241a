//! Failures of tasks.

use common::error::{ExitStatus, Explain};
use hosts::fleet::TaskError;

/// A task failed on a host.
#[derive(Debug, thiserror::Error)]
#[error("host `{host}`, task `{task}`")]
pub struct Failure {
    /// The host, or `controller`.
    pub host: String,
    /// The task's name in playbooks.
    pub task: String,
    /// The part of the program that has failed.
    pub raised_by: RaisedBy,
    /// The cause.
    #[source]
    pub source: TaskError,
}

/// The part of the program that a [`Failure`] comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RaisedBy {
    /// The engine, while it ran a playbook.
    Engine,
    /// The planner, which could not begin another pass.
    Planner,
}

impl Explain for Failure {
    fn kind(&self) -> &'static str {
        self.source.kind()
    }

    fn hint(&self) -> Option<String> {
        self.source.hint()
    }

    fn exit(&self) -> ExitStatus {
        self.source.exit()
    }
}
