//! Errors of the displays and the run log.

use super::event::Event;
use std::path::PathBuf;

/// What can go wrong while reporting. None of it ends a run.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    /// The run log cannot be written.
    #[error("cannot write the run log `{path}`")]
    RunLog {
        /// The file or folder at fault.
        path: PathBuf,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// The environment names no folder for state.
    #[error("no run log is kept: neither `XDG_STATE_HOME` nor `HOME` is an absolute path")]
    NoStateFolder,
    /// A standard stream cannot be written.
    #[error("cannot write to {stream}")]
    Stream {
        /// `stdout` or `stderr`.
        stream: &'static str,
        /// Why; never a closed pipe, which is no error.
        #[source]
        source: std::io::Error,
    },
}

impl common::error::Explain for ReportError {}

/// The event that tells the user of `error`.
impl From<ReportError> for Event {
    fn from(error: ReportError) -> Self {
        Self::Warning { host: None, message: common::error::Error::from(error).line() }
    }
}
