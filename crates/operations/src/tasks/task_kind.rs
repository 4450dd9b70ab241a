//! A task of either kind.

use super::{ControllerTaskKind, HostTaskKind};

/// A task.
#[derive(Debug, Clone, PartialEq)]
pub enum TaskKind {
    /// It runs on the hosts of its play.
    Host(HostTaskKind),
    /// It runs once, on the controller.
    Controller(ControllerTaskKind),
}

impl TaskKind {
    /// The task's name.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Host(task) => task.name(),
            Self::Controller(task) => task.name(),
        }
    }

    /// The names of all tasks.
    pub fn names() -> impl Iterator<Item = &'static str> {
        HostTaskKind::ABOUT.iter().chain(ControllerTaskKind::ABOUT).map(|(name, _)| *name)
    }
}
