//! The members' data: its agreement, its size, and its restore.

pub(super) mod backup_search;
pub mod compare;
pub mod kept_disks;
pub mod own_writes;
pub(super) mod reach;
pub mod restore;
pub(super) mod restore_progress;
pub mod space;
pub(super) mod survivor;
pub mod transfer;
pub(super) mod unused_data;
