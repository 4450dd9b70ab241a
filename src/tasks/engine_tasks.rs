//! The tasks that the engine adds to each member's turn.

use super::{HostTaskKind, install::confirm, service::move_leadership, service::start, service::wait_healthy};

impl HostTaskKind {
    /// Moves leadership to another member before this one is taken down.
    pub(crate) fn move_leadership() -> Self {
        Self::MoveLeadership(move_leadership::MoveLeadership)
    }

    /// Starts the member.
    pub(crate) fn start() -> Self {
        Self::Start(start::Start { new: false })
    }

    /// Waits until the member is healthy.
    pub(crate) fn wait_healthy() -> Self {
        Self::WaitHealthy(wait_healthy::WaitHealthy)
    }

    /// Stops the rollback timer. With `always`, even if the member does not run with its last change.
    pub(crate) fn confirm(always: bool) -> Self {
        Self::Confirm(confirm::Confirm { always })
    }
}
