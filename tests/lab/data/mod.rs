//! Backups, and the commands that bring data back.

pub mod alerts;
pub mod backup_order;
pub mod backups;
pub mod buckets;
pub mod compression;
pub mod failed_restore;
pub mod hashes;
pub mod restore;
pub mod restored_logins;
pub mod restored_writes;
pub mod retention;
pub mod rewind;
pub mod schedule;
pub mod snapshots;
pub mod transfers;
pub mod unattended;
pub mod undelete;
