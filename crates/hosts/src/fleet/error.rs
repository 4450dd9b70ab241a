//! Why a task failed.

use crate::host::{HostError, access_after};
use common::error::{ExitStatus, Explain};
use common::words::ValueProblem;
use diagnosis::cause::{Cause, Obstacle};
use diagnosis::refusal::{Refusal, RestoreObstacle};
use diagnosis::why::Why;
use etcd::api::CallError;
use etcd::signature::known;
use etcd::snapshot::SnapshotError;
use model::cluster::Reason;
use model::cluster::bootstrap::BootstrapError;
use model::host::{HostAccess, HostFailure};
use model::inventory::Host;
use pki::PkiError;
use release::ReleaseError;
use semver::Version;
use std::sync::Arc;
use std::time::Duration;
use storage::StorageError;

/// The maximum duration of a start that makes progress, as a multiple of `--health-timeout`.
pub const LONGEST: u32 = 10;

/// Why a task failed. The engine adds the host and the task.
#[derive(Debug, thiserror::Error)]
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
    /// A call to a member failed.
    #[error("member `{member}`")]
    Member {
        member: String,
        #[source]
        source: CallError,
    },
    /// etcd was started, and has exited.
    #[error("etcd does not stay up: {state}{}", quote(.last_message.as_deref()))]
    Crashed { state: String, last_message: Option<String>, unit: String },
    /// The changed member takes another one for removed, which therefore exits.
    #[error("since this member was changed, etcd on `{host}` exits: it is taken for a removed member")]
    TurnsAway { host: String },
    /// Connections that could be opened before a change are refused with it.
    #[error("with this change, {}", .0.join("; "))]
    Handshakes(Vec<String>),
    /// The task completed, but its check still finds these changes.
    #[error("the task completed, but the host still needs: {}", .0.join(", "))]
    DidNotTake(Vec<String>),
    /// `limit` is how long the wait took, including the time that it got for its progress.
    #[error("timed out after {} s: {waited_for}{}", limit.as_secs(), explanation(.why.as_deref()))]
    TimedOut { waited_for: String, limit: Duration, exit: ExitStatus, why: Option<Box<Why>> },
    /// The start makes progress, but takes longer than [`LONGEST`] allows.
    #[error("etcd is still starting after {} s: {waited_for}", limit.as_secs())]
    StartsTooLong { waited_for: String, limit: Duration },
    /// The state of the cluster does not allow the request.
    #[error(transparent)]
    Refused(Box<Refusal>),
    #[error("the member was not changed, because an earlier step failed")]
    Untouched {
        #[source]
        cause: Box<TaskError>,
    },
    /// A command on the controller failed. `how` describes the exit status.
    #[error("`{command}` on the controller {how}{}", quote(.last_message.as_deref()))]
    Command { command: String, how: String, last_message: Option<String> },
    #[error("the change was rolled back, and the member is healthy again")]
    RolledBack {
        #[source]
        cause: Box<TaskError>,
    },
    /// Without a quorum, the members were changed together, and are rolled back together.
    #[error("the change of `{host}` failed, which was made together with this one because there was no quorum")]
    Together { host: String },
    #[error("the change was rolled back, but the member is still not healthy ({after})")]
    RollbackFailed {
        #[source]
        cause: Box<TaskError>,
        after: Box<TaskError>,
    },
    #[error("the change cannot be rolled back: {}", below_cluster_version(version, cluster))]
    NoWayBack {
        #[source]
        cause: Box<TaskError>,
        version: Version,
        cluster: Version,
    },
    #[error("the change was not rolled back, because the cluster needs this member now: {reason}")]
    NotSpared {
        #[source]
        cause: Box<TaskError>,
        reason: String,
    },
    /// The host is on its own with its change. `within` is counted from the change.
    #[error("the connection to the host was lost; it rolls the change back within {} s, unless the member becomes healthy", within.as_secs())]
    OutOfReach {
        #[source]
        cause: Box<TaskError>,
        within: Duration,
    },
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

    /// A problem with the message, the hint and the exit status of another error.
    pub fn explained(error: &dyn Explain) -> Self {
        Self::Problems { problems: vec![common::error::line(error)], hint: error.hint(), exit: error.exit() }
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
            Self::RolledBack { cause } | Self::Untouched { cause } => cause.refusal(),
            _ => None,
        }
    }

    pub fn refusal_mut(&mut self) -> Option<&mut Refusal> {
        match self {
            Self::Refused(refusal) => Some(refusal),
            Self::RolledBack { cause } | Self::Untouched { cause } => cause.refusal_mut(),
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
            Self::Crashed { .. } | Self::StartsTooLong { .. } | Self::TimedOut { exit: ExitStatus::Unhealthy, .. }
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

/// Why the host cannot return to `version`.
fn below_cluster_version(version: &Version, cluster: &Version) -> String {
    Obstacle::BelowClusterVersion { old: version.clone(), cluster: cluster.clone(), can_downgrade: false }.to_string()
}

fn quote(last_message: Option<&str>) -> String {
    let Some(message) = last_message else { return String::new() };
    let cause = known(message).map_or_else(String::new, |known| format!("; cause: {}", known.cause));
    format!("; last message: {message}{cause}")
}

fn explanation(why: Option<&Why>) -> String {
    why.map_or_else(String::new, |why| {
        format!("; `{}` logged: {}; cause: {}", why.said_by, why.told.summary, why.told.signature.cause)
    })
}

impl From<common::error::NewerFormat> for TaskError {
    fn from(newer: common::error::NewerFormat) -> Self {
        Self::Problems { problems: vec![newer.to_string()], hint: None, exit: newer.exit() }
    }
}

impl Explain for TaskError {
    fn hint(&self) -> Option<String> {
        Some(match self {
            Self::Host(error) => return error.hint(),
            Self::Pki(error) => return error.hint(),
            Self::Passphrase(error) => return error.hint(),
            Self::Release(error) => return error.hint(),
            Self::Storage(error) => return error.hint(),
            Self::BadBackup { .. } => "`etcd-ha backup list` shows the other backups".into(),
            Self::Snapshot { source, .. } => return source.hint(),
            Self::Member { source, .. } => source.hint()?.to_owned(),
            Self::RolledBack { cause } | Self::Untouched { cause } => return cause.hint(),
            Self::RollbackFailed { after, cause } => return after.hint().or_else(|| cause.hint()),
            Self::Problems { hint, .. } => return hint.clone(),
            Self::Crashed { last_message, unit, .. } => {
                let known = last_message.as_deref().and_then(known);
                let cure = known.map_or_else(String::new, |known| format!("{}; ", known.next));
                format!("{cure}`journalctl -u {unit} -n 50` on that host shows all messages")
            }
            Self::Handshakes(_) => {
                "check the certificates, the TLS settings and `unit`; `etcd-ha logs` has etcd's reason".to_owned()
            }
            Self::TurnsAway { host } => {
                format!(
                    "the same command with `--dry-run` finds such members, and says how `{host}` joins the cluster again"
                )
            }
            Self::Refused(refusal) => return refusal.hint(),
            Self::TimedOut { why: Some(why), .. } => {
                format!("{}; `etcd-ha explain` checks all members", why.told.signature.next)
            }
            Self::TimedOut { exit: ExitStatus::Unhealthy, .. } => {
                "`etcd-ha explain` checks all members and their journals, and names the cause".into()
            }
            Self::StartsTooLong { .. } => format!(
                "increase `--health-timeout` (a start that makes progress may take {LONGEST} times as long), or check the \
                 host's disk"
            ),
            Self::NoWayBack { cause, .. } => format!(
                "fix the cause and run the same command again; the other members have a quorum{}",
                cause.hint().map(|hint| format!("; {hint}")).unwrap_or_default()
            ),
            Self::NotSpared { .. } => {
                "repair the other members, then run the same command again; if this member does not serve when the \
                 rollback timer expires, its host rolls the change back"
                    .into()
            }
            Self::OutOfReach { .. } => {
                "check the host and the network, then run the same command again: it continues from the member's \
                 state"
                    .into()
            }
            _ => return None,
        })
    }

    fn exit(&self) -> ExitStatus {
        match self {
            Self::Host(error) => error.exit(),
            Self::Pki(error) => error.exit(),
            Self::Passphrase(error) => error.exit(),
            Self::Release(error) => error.exit(),
            Self::Problems { exit, .. } | Self::TimedOut { exit, .. } => *exit,
            Self::Untouched { cause } => cause.exit(),
            // The change itself did not fail: the others could not spare the member any more, or the user stopped the run
            // before the restart.
            Self::RolledBack { cause } => match cause.exit() {
                exit @ (ExitStatus::Refused | ExitStatus::Interrupted) => exit,
                _ => ExitStatus::RolledBack,
            },
            Self::Refused(refusal) => refusal.exit,
            Self::NotSpared { .. } | Self::BadBackup { .. } => ExitStatus::Refused,
            Self::RollbackFailed { .. } | Self::StartsTooLong { .. } => ExitStatus::Unhealthy,
            Self::Interrupted => ExitStatus::Interrupted,
            Self::Storage(error) => error.exit(),
            _ => ExitStatus::Failed,
        }
    }
}
