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
    /// The cause.
    #[source]
    pub source: TaskError,
}

impl Explain for Failure {
    fn hint(&self) -> Option<String> {
        self.source.hint()
    }

    fn exit(&self) -> ExitStatus {
        self.source.exit()
    }
}
