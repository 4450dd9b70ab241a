//! Snapshots and scheduled backups.

pub(super) mod check_backup_job;
pub(super) mod schedule_backups;
pub(super) mod snapshot;
mod time_marks;
pub(super) mod write_keys;
