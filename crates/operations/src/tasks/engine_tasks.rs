//! The tasks that the engine adds to each member's turn.

use super::{HostTaskKind, install::confirm, service::move_leadership, service::start, service::wait_healthy};

impl HostTaskKind {
    /// Moves leadership to another member before this one is taken down.
    pub(crate) fn move_leadership() -> Self {
        Self::MoveLeadership(move_leadership::MoveLeadership)
    }

    /// Tells the others the address at which a member listens after its host has rolled a move back.
    pub(crate) fn move_back() -> Self {
        Self::MoveMember(super::membership::move_member::MoveMember { as_active: true })
    }

    /// Starts the member.
    pub(crate) fn start() -> Self {
        Self::Start(start::Start { new: false, skips_boot_check: false })
    }

    /// Stops the units that would stop with the member.
    pub(crate) fn stop_dependents() -> Self {
        Self::StopDependents(super::service::stop_dependents::StopDependents)
    }

    /// Starts the units that stopped with the member.
    pub(crate) fn start_dependents() -> Self {
        Self::StartDependents(super::service::start_dependents::StartDependents)
    }

    /// Waits until the member is healthy.
    pub(crate) fn wait_healthy() -> Self {
        Self::WaitHealthy(wait_healthy::WaitHealthy)
    }

    /// Stops the member before its data is swapped.
    pub(crate) fn stop_for_swap() -> Self {
        Self::StopForSwap(super::restore::stop_for_swap::StopForSwap {})
    }

    /// Returns to the data from before a restore, as it is.
    pub(crate) fn swap_back() -> Self {
        Self::SwapBack(super::restore::swap_back::SwapBack { staged: false })
    }

    /// Stops the rollback timer. With `always`, even if the member does not run with its last change.
    pub(crate) fn confirm(always: bool) -> Self {
        Self::Confirm(confirm::Confirm { always })
    }
}

impl super::ControllerTaskKind {
    /// Lets the hosts that a restore has left out start again.
    pub(crate) fn readmit_left_out() -> Self {
        Self::ReadmitLeftOut(super::restore::readmit_left_out::ReadmitLeftOut {})
    }

    /// The check with which most playbooks end.
    pub(crate) fn health() -> Self {
        Self::Health(super::check::health::Health::default())
    }
}
