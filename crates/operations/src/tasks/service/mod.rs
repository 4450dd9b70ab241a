//! A member's process, its leadership and its alarms.

pub(super) mod compact;
pub(super) mod crash;
pub(super) mod defragment;
pub(super) mod disarm_alarm;
pub(super) mod disarm_corrupt;
pub(super) mod hand_over_leadership;
pub(super) mod move_leadership;
pub(super) mod reboot;
pub(super) mod restart;
pub(super) mod revive;
pub(super) mod start;
pub(super) mod start_dependents;
pub(super) mod stop;
pub(super) mod stop_dependents;
pub(super) mod stop_found;
pub(super) mod wait_healthy;
