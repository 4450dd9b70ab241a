//! Errors that several subcommands share.

use common::error::{Error, ExitStatus, Explain};
use hosts::fleet::TaskError;
use std::io;
use std::path::Path;

/// The command cannot work as it was given. `hint` is the next step.
pub(super) fn usage(problem: impl Into<String>, hint: impl Into<String>) -> Error {
    TaskError::problem(ExitStatus::Usage, problem, hint).into()
}

/// What could not be done on this machine, and why.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(super) struct IoFailure {
    pub message: String,
    pub source: io::Error,
    pub hint: Option<String>,
    pub exit: ExitStatus,
}

impl IoFailure {
    pub fn new(message: impl Into<String>, source: io::Error) -> Self {
        Self { message: message.into(), source, hint: None, exit: ExitStatus::Failed }
    }

    pub fn writing(path: &Path, source: io::Error) -> Self {
        Self::new(format!("cannot write `{}`", path.display()), source)
    }
}

impl Explain for IoFailure {
    fn hint(&self) -> Option<String> {
        self.hint.clone()
    }

    fn exit(&self) -> ExitStatus {
        self.exit
    }
}

/// The work did not run to its end.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Aborted {
    #[error("cannot start")]
    NotStarted(#[from] io::Error),
    #[error("interrupted")]
    Interrupted,
}

impl Explain for Aborted {
    fn exit(&self) -> ExitStatus {
        match self {
            Self::NotStarted(_) => ExitStatus::Failed,
            Self::Interrupted => ExitStatus::Interrupted,
        }
    }
}
