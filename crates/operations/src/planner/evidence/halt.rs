//! How the planning ends without a pass.

use super::Need;
use crate::planner::repair::RepairChoices;
use common::error::Explain;
use diagnosis::cause::Obstacle;
use diagnosis::refusal::{RecoveryObstacle, Refusal, RotationObstacle};
use hosts::fleet::TaskError;
use model::cluster::replacement::Refused;
use model::cluster::restore::Unfinished;
use model::cluster::{ExpiredCa, Restriction, health};
use model::inventory::NoSuchHost;
use model::yaml::DocumentError;

/// Why no pass can begin now.
#[derive(Debug)]
pub enum Halt {
    /// The run has to find this out, and ask again.
    Needs(Need),
    Refused(TaskError),
    /// A repair has no fix for what is left. The run checks the commands among the choices, and ends with them.
    LeftToUser(Box<RepairChoices>),
}

impl From<TaskError> for Halt {
    fn from(error: TaskError) -> Self {
        Self::Refused(error)
    }
}

/// Ends the planning with this refusal.
pub(crate) fn refused(refusal: impl Into<Refusal>) -> Halt {
    Halt::Refused(TaskError::refused(refusal))
}

/// Returns the `known` answer. If there is none, halts the planning with `need`: the run then finds it out, and plans again.
pub(crate) fn or_ask<T>(known: Option<T>, need: impl FnOnce() -> Need) -> Result<T, Halt> {
    known.ok_or_else(|| Halt::Needs(need()))
}

/// Lets `?` turn these errors into a [`Halt`].
macro_rules! halt_from {
    ($convert:expr; $($error:ty),+) => {$(
        impl From<$error> for Halt {
            fn from(error: $error) -> Self {
                Self::Refused($convert(error))
            }
        }
    )+};
}

fn typed(error: impl Into<Refusal>) -> TaskError {
    TaskError::from(error.into())
}

fn in_words(error: impl Explain) -> TaskError {
    TaskError::explained(&error)
}

halt_from!(typed; Refusal, Obstacle, RecoveryObstacle, RotationObstacle, Restriction, Unfinished, ExpiredCa, Refused, health::AccessDenial);
halt_from!(in_words; DocumentError, pki::PkiError, NoSuchHost);
