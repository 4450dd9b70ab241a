//! What is wrong with one member.

use etcd::api::{CallError, NOSPACE, Report};
use etcd::identity::{ClusterId, MemberId};

/// Why a member is not healthy.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HealthIssue {
    /// The member did not answer.
    #[error("{0}")]
    Unreachable(CallError),
    #[error("no leader")]
    NoLeader,
    /// The member raised this alarm.
    #[error("alarm {0}")]
    Alarm(String),
    #[error("learner, which has no vote yet")]
    Learner,
    /// The member answers, but failed a call that a healthy member serves.
    #[error("{0}")]
    Call(CallError),
    #[error("its data differs from the majority's")]
    Diverged,
    #[error("{}", CallError::Stray(*.0))]
    Stray(ClusterId),
    #[error("{}", CallError::Misplaced(*.0))]
    Misplaced(MemberId),
}

impl HealthIssue {
    /// Why the member with this report is not healthy. `None` if it is.
    #[must_use]
    pub fn of(report: &Report) -> Option<Self> {
        let status = &report.status;
        let own = report.alarms.iter().flatten().filter(|alarm| alarm.member == status.member);
        let (full, other): (Vec<_>, Vec<_>) = own.partition(|alarm| alarm.kind == NOSPACE);
        if let Some(alarm) = other.first() {
            return Some(HealthIssue::Alarm(alarm.kind.clone()));
        }
        if status.leader.is_none() {
            return Some(HealthIssue::NoLeader);
        }
        if status.learner {
            return Some(HealthIssue::Learner);
        }
        match (&report.read, &report.alarms) {
            (Err(error), _) | (Ok(()), Err(error)) => Some(HealthIssue::Call(error.clone())),
            // A full database is the last check, so it means that everything else is fine.
            (Ok(()), Ok(_)) => full.first().map(|alarm| HealthIssue::Alarm(alarm.kind.clone())),
        }
    }

    /// The call that failed, if the member did not report the issue itself.
    #[must_use]
    pub fn error(&self) -> Option<&CallError> {
        if let Self::Unreachable(error) | Self::Call(error) = self { Some(error) } else { None }
    }

    /// Whether only a new member can take its place.
    #[must_use]
    pub fn is_wrong_data(&self) -> bool {
        matches!(self, Self::Diverged | Self::Stray(_) | Self::Misplaced(_))
    }

    /// Whether only the database is full. The member votes, serves reads, and can be restarted.
    #[must_use]
    pub fn is_full(&self) -> bool {
        matches!(self, Self::Alarm(kind) if kind == NOSPACE)
    }
}
