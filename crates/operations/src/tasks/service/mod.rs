//! A member's process, its leadership and its alarms.

pub(super) mod adopted_unit;
pub(super) mod await_members;
pub(super) mod compact;
pub(super) mod crash;
pub(super) mod defragment;
pub(super) mod disarm_alarm;
pub(super) mod disarm_corrupt;
pub(super) mod force_restart;
pub(super) mod move_leadership;
pub(super) mod pod;
pub(super) mod reboot;
pub(super) mod restart;
pub(super) mod resume;
pub(super) mod save_open_files;
pub(super) mod start;
pub(super) mod start_dependents;
pub(super) mod stop;
pub(super) mod stop_dependents;
pub(super) mod stop_found;
pub(super) mod wait_healthy;
