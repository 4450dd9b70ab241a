//! Decides whether a pass may begin before the wait for silent hosts is over.

use super::side_steps::SideStep;
use crate::planner::pass::Pass;
use model::host::HostFacts;
use std::sync::Arc;

/// Whether the beginning of `pass` does no harm if a host that seems silent is alive. `side_steps` come before the pass.
pub(super) fn may_begin_during_wait(pass: &Pass, side_steps: &[SideStep], hosts: &[Arc<HostFacts>]) -> bool {
    // Side steps write records that stay.
    if !side_steps.is_empty() {
        return false;
    }
    // The inventory is edited after the last play, so one play has to finish the wait.
    if pass.edit.is_some() && pass.playbook.plays().iter().all(|play| play.only_prepares()) {
        return false;
    }
    // Staging would begin a takeover.
    if hosts.iter().any(|facts| facts.supervisor().forbids_changes_to_files()) {
        return false;
    }
    // Staged data would take the place of the restore that `--continue` and `--undo` work on.
    let has_earlier_restore = hosts.iter().any(|facts| facts.restores.last.is_some());
    !(pass.scope.restore.is_some() && has_earlier_restore)
}
