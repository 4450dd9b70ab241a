//! Why the change of a member has failed, and what became of its rollback.

use super::TaskError;
use common::error::{ExitStatus, Explain};
use diagnosis::cause::Obstacle;
use diagnosis::why::Why;
use etcd::signature::known;
use semver::Version;
use std::time::Duration;

/// The maximum duration of a start that makes progress, as a multiple of `--health-timeout`.
pub const LONGEST: u32 = 10;

#[derive(Debug, thiserror::Error, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case", prefix = "change.")]
#[allow(missing_docs, reason = "the messages say it")]
pub enum TurnError {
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
    #[error("the member was not changed, because an earlier step failed")]
    Untouched {
        #[source]
        cause: Box<TaskError>,
    },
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
}

/// Why the host cannot return to `version`.
fn below_cluster_version(version: &Version, cluster: &Version) -> String {
    Obstacle::BelowClusterVersion { old: version.clone(), cluster: cluster.clone(), can_downgrade: false }.to_string()
}

pub(super) fn quote(last_message: Option<&str>) -> String {
    let Some(message) = last_message else { return String::new() };
    let cause = known(message).map_or_else(String::new, |known| format!("; cause: {}", known.cause));
    format!("; last message: {message}{cause}")
}

fn explanation(why: Option<&Why>) -> String {
    why.map_or_else(String::new, |why| {
        format!("; `{}` logged: {}; cause: {}", why.said_by, why.told.summary, why.told.signature.cause)
    })
}

impl Explain for TurnError {
    fn kind(&self) -> &'static str {
        self.into()
    }

    fn hint(&self) -> Option<String> {
        Some(match self {
            Self::RolledBack { cause } | Self::Untouched { cause } => return cause.hint(),
            Self::RollbackFailed { after, cause } => return after.hint().or_else(|| cause.hint()),
            Self::Crashed { last_message, unit, .. } => {
                let known = last_message.as_deref().and_then(known);
                let mut cure = known.map_or_else(String::new, |known| format!("{}; ", known.next));
                if known.is_some_and(|known| known.needs_new_member) {
                    cure += "`etcd-ha explain` names the command for that, and ";
                }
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
            Self::TimedOut { exit, .. } => *exit,
            Self::Untouched { cause } => cause.exit(),
            // The change itself did not fail: the others could not spare the member any more, or the user stopped the run
            // before the restart.
            Self::RolledBack { cause } => match cause.exit() {
                exit @ (ExitStatus::Refused | ExitStatus::Interrupted) => exit,
                _ => ExitStatus::RolledBack,
            },
            Self::NotSpared { .. } => ExitStatus::Refused,
            Self::RollbackFailed { .. } | Self::StartsTooLong { .. } => ExitStatus::Unhealthy,
            _ => ExitStatus::Failed,
        }
    }
}
