//! The steps of a restore and of its undo.

pub(super) mod check_logs;
pub(super) mod check_restore;
pub(super) mod compare_with_copy;
pub(super) mod discard_old_data;
pub(super) mod finish_restore;
pub(super) mod forget_left_out;
pub(super) mod leave_out;
pub(super) mod open_fence;
mod pod_programs;
mod prerequisites;
mod raise_index;
pub(super) mod readmit_left_out;
pub(super) mod restoring;
pub(super) mod restrict_users;
pub(super) mod stage_data;
pub(super) mod start_restored;
pub(super) mod stop_for_swap;
pub(super) mod swap_back;
pub(super) mod swap_data;
mod upload;
pub(super) mod verify_restore;
