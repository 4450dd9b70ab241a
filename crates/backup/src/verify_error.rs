//! Why the verification of a backup fails.

use super::manifest::DamageKind;
use hosts::fleet::TaskError;

#[derive(Debug)]
pub(super) enum VerifyError {
    Damaged {
        name: String,
        reason: String,
        kind: DamageKind,
    },
    /// The verification did not finish, which says nothing about the backup.
    Unfinished(TaskError),
}

impl From<TaskError> for VerifyError {
    fn from(error: TaskError) -> Self {
        match error {
            TaskError::BadBackup { name, reason } => Self::Damaged { name, reason, kind: DamageKind::Other },
            error => Self::Unfinished(error),
        }
    }
}

impl From<VerifyError> for TaskError {
    fn from(error: VerifyError) -> Self {
        match error {
            VerifyError::Damaged { name, reason, .. } => Self::BadBackup { name, reason },
            VerifyError::Unfinished(error) => error,
        }
    }
}
