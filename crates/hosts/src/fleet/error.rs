//! Why a task failed.

mod turn;

use self::turn::quote;
pub use self::turn::{LONGEST, TurnError};
use crate::host::{HostError, access_after};
use common::error::{ExitStatus, Explain};
use common::words::ValueProblem;
use diagnosis::cause::{Cause, Obstacle};
use diagnosis::refusal::{RecoveryObstacle, Refusal, RestoreObstacle, RotationObstacle};
use etcd::api::CallError;
use etcd::snapshot::SnapshotError;
use model::cluster::Reason;
use model::cluster::bootstrap::BootstrapError;
use model::host::{HostAccess, HostFailure};
use model::inventory::Host;
use pki::PkiError;
use release::ReleaseError;
use std::sync::Arc;
use storage::StorageError;

/// Why a task failed. The engine adds the host and the task.
#[derive(Debug, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "task.")]
#[allow(missing_docs, reason = "the messages say it")]
pub enum TaskError {
    #[error(transparent)]
    Host(Arc<HostError>),
    #[error(transparent)]
    Pki(Box<PkiError>),
    /// The CA key's passphrase is not available.
    #[error("{}", .0.line())]
    Passphrase(Arc<common::error::Error>),
    #[error(transparent)]
    Release(Box<ReleaseError>),
    /// A check found problems, one sentence each.
    #[error("{}", problems.join("\n    "))]
    Problems { problems: Vec<String>, hint: Option<String>, exit: ExitStatus },
    /// What another error has said of itself.
    #[error("{message}")]
    Explained { kind: &'static str, message: String, hint: Option<String>, exit: ExitStatus },
    /// A call to a member failed.
    #[error("member `{member}`")]
    Member {
        member: String,
        #[source]
        source: CallError,
    },
    #[error(transparent)]
    Turn(TurnError),
    /// The state of the cluster does not allow the request.
    #[error(transparent)]
    Refused(Box<Refusal>),
    /// A command on the controller failed. `how` describes the exit status.
    #[error("`{command}` on the controller {how}{}", quote(.last_message.as_deref()))]
    Command { command: String, how: String, last_message: Option<String> },
    /// A file of the controller cannot be read.
    #[error("cannot read `{path}`")]
    Local {
        path: String,
        #[source]
        source: std::io::Error,
    },
    /// The facts about a host are missing, and the task needs them.
    #[error("host `{host}` could not be observed")]
    Unobserved { host: String },
    #[error("cannot take a snapshot of member `{member}`")]
    Snapshot {
        member: String,
        #[source]
        source: Box<SnapshotError>,
    },
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("`{name}` cannot be used: {reason}")]
    BadBackup { name: String, reason: String },
    #[error("interrupted")]
    Interrupted,
}

impl TaskError {
    /// A problem that ends the run with `exit`, and the next step.
    pub fn problem(exit: ExitStatus, problem: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::Problems { problems: vec![problem.into()], hint: Some(hint.into()), exit }
    }

    pub fn refused(refusal: impl Into<Refusal>) -> Self {
        refusal.into().into()
    }

    /// An error with the kind, the message, the hint and the exit status of another error.
    pub fn explained(error: &dyn Explain) -> Self {
        Self::Explained {
            kind: error.kind(),
            message: common::error::line(error),
            hint: error.hint(),
            exit: error.exit(),
        }
    }

    /// Problems of the members' data, which a change could make worse.
    pub fn unsound(problems: Vec<String>) -> Self {
        let hint = "stop all writes, keep every data directory as it is, and take a snapshot of each member first: one of \
                    them has older data, or data of another cluster";
        Self::Problems { problems, hint: Some(hint.to_owned()), exit: ExitStatus::Unhealthy }
    }

    /// The restore on the hosts is not the one on which this run has decided.
    #[must_use]
    pub fn overtaken() -> Self {
        Self::refused(RestoreObstacle::Overtaken)
    }

    /// The facts about `host` are missing.
    #[must_use]
    pub fn unobserved(host: &Host) -> Self {
        Self::Unobserved { host: host.name.clone() }
    }

    /// This error as the reason why a host was not observed.
    #[must_use]
    pub fn host_failure(&self) -> HostFailure {
        let access = if let Self::Host(error) = self { access_after(error) } else { HostAccess::Silent };
        HostFailure { access, message: common::error::line(self), hint: self.hint() }
    }

    /// The refusal from which this error has its hint.
    #[must_use]
    pub fn refusal(&self) -> Option<&Refusal> {
        match self {
            Self::Refused(refusal) => Some(refusal),
            Self::Turn(TurnError::RolledBack { cause } | TurnError::Untouched { cause }) => cause.refusal(),
            _ => None,
        }
    }

    pub fn refusal_mut(&mut self) -> Option<&mut Refusal> {
        match self {
            Self::Refused(refusal) => Some(refusal),
            Self::Turn(TurnError::RolledBack { cause } | TurnError::Untouched { cause }) => cause.refusal_mut(),
            _ => None,
        }
    }

    /// Whether the gate has refused a change.
    pub fn is_of_gate(&self) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.change.is_some())
    }

    /// Whether a member did not become healthy.
    pub fn is_unhealthy(&self) -> bool {
        matches!(
            self,
            Self::Turn(
                TurnError::Crashed { .. }
                    | TurnError::StartsTooLong { .. }
                    | TurnError::TimedOut { exit: ExitStatus::Unhealthy, .. }
            )
        )
    }

    /// Whether the connection broke, so that a change on the host may be incomplete.
    pub fn is_connection_lost(&self) -> bool {
        matches!(self, Self::Host(error) if error.is_connection_lost())
    }

    /// Whether a host has withheld secrets, because sudo would log them.
    pub fn is_output_logged(&self) -> bool {
        matches!(self, Self::Host(error) if matches!(**error, HostError::OutputLogged { .. }))
    }

    /// Whether a host or a server is gone, and may be back soon.
    pub fn is_out_of_reach(&self) -> bool {
        match self {
            Self::Storage(error) => error.is_temporary(),
            Self::Host(error) => match &**error {
                HostError::Ssh { source, .. } => source.is_out_of_reach(),
                // A host that shuts down ends the script.
                error => matches!(error, HostError::Garbled { .. }),
            },
            _ => false,
        }
    }

    /// Whether a call to a member has failed, but may have taken effect.
    pub fn has_unknown_outcome(&self) -> bool {
        matches!(self, Self::Member { source, .. } if source.has_unknown_outcome())
    }

    /// Whether etcd refuses a change of the member list for a reason that passes.
    pub fn is_refused_for_now(&self) -> bool {
        matches!(self, Self::Member { source, .. } if source.is_temporary())
    }

    /// Whether the run must stop, since it does not hold the lock.
    pub fn is_of_lock(&self) -> bool {
        matches!(self, Self::Host(error) if error.is_of_lock())
    }
}

impl From<Reason> for TaskError {
    fn from(reason: Reason) -> Self {
        match reason {
            Reason::Unobserved { host, .. } => Self::Unobserved { host },
            reason => Self::Problems { problems: vec![reason.to_string()], hint: None, exit: ExitStatus::Failed },
        }
    }
}

impl From<HostError> for TaskError {
    fn from(error: HostError) -> Self {
        Self::Host(Arc::new(error))
    }
}

impl From<PkiError> for TaskError {
    fn from(error: PkiError) -> Self {
        Self::Pki(Box::new(error))
    }
}

impl From<ReleaseError> for TaskError {
    fn from(error: ReleaseError) -> Self {
        Self::Release(Box::new(error))
    }
}

impl From<Refusal> for TaskError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(Box::new(refusal))
    }
}

impl From<Obstacle> for TaskError {
    fn from(obstacle: Obstacle) -> Self {
        Refusal::from(obstacle).into()
    }
}

impl From<RecoveryObstacle> for TaskError {
    fn from(obstacle: RecoveryObstacle) -> Self {
        Self::refused(obstacle)
    }
}

impl From<RotationObstacle> for TaskError {
    fn from(obstacle: RotationObstacle) -> Self {
        Self::refused(obstacle)
    }
}

impl From<Vec<BootstrapError>> for TaskError {
    fn from(errors: Vec<BootstrapError>) -> Self {
        let steps = errors.first().map(|first| Refusal::from(first.clone()).steps).unwrap_or_default();
        let causes = errors.into_iter().map(|error| Cause::DataDir(error.into())).collect();
        Refusal { steps, ..Refusal::of_all(causes) }.into()
    }
}

impl From<ValueProblem> for TaskError {
    fn from(finding: ValueProblem) -> Self {
        Self::refused(finding)
    }
}

/// Runs `work` on a thread where it may block.
///
/// # Errors
/// The program is shutting down.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, TaskError> {
    tokio::task::spawn_blocking(work).await.map_err(|_| TaskError::Interrupted)
}

impl From<common::error::NewerFormat> for TaskError {
    fn from(newer: common::error::NewerFormat) -> Self {
        Self::Problems { problems: vec![newer.to_string()], hint: None, exit: newer.exit() }
    }
}

impl Explain for TaskError {
    fn kind(&self) -> &'static str {
        match self {
            Self::Host(error) => error.kind(),
            Self::Pki(error) => error.kind(),
            Self::Passphrase(error) => error.kind(),
            Self::Release(error) => error.kind(),
            Self::Storage(error) => error.kind(),
            Self::Turn(error) => error.kind(),
            Self::Refused(refusal) => refusal.kind(),
            Self::Explained { kind, .. } => kind,
            Self::Problems { .. } | Self::Interrupted => self.exit().kind(),
            other => other.into(),
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            Self::Host(error) => error.hint(),
            Self::Pki(error) => error.hint(),
            Self::Passphrase(error) => error.hint(),
            Self::Release(error) => error.hint(),
            Self::Storage(error) => error.hint(),
            Self::Turn(error) => error.hint(),
            Self::BadBackup { .. } => Some("`etcd-ha backup list` shows the other backups".into()),
            Self::Snapshot { source, .. } => source.hint(),
            Self::Member { source, .. } => Some(source.hint()?.to_owned()),
            Self::Problems { hint, .. } | Self::Explained { hint, .. } => hint.clone(),
            Self::Refused(refusal) => refusal.hint(),
            _ => None,
        }
    }

    fn exit(&self) -> ExitStatus {
        match self {
            Self::Host(error) => error.exit(),
            Self::Pki(error) => error.exit(),
            Self::Passphrase(error) => error.exit(),
            Self::Release(error) => error.exit(),
            Self::Problems { exit, .. } | Self::Explained { exit, .. } => *exit,
            Self::Turn(error) => error.exit(),
            Self::Refused(refusal) => refusal.exit,
            Self::BadBackup { .. } => ExitStatus::Refused,
            Self::Interrupted => ExitStatus::Interrupted,
            Self::Storage(error) => error.exit(),
            _ => ExitStatus::Failed,
        }
    }
}
