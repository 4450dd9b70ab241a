//! The state of hosts and members, for users who examine a cluster. In each module, one function gathers the facts, and
//! pure functions judge them.

mod backups;
pub mod certificates;
pub mod check;
pub mod command;
mod drift;
pub mod explain;
pub mod finding;
pub mod kubeadm;
pub mod logs;
mod member_status;
mod rewind;
pub mod slow;
pub mod status;
pub mod survivors;
pub mod undo;
mod unfinished;
pub mod usage;

#[cfg(test)]
mod tests;

pub use backups::BackupStatus;
pub use drift::{Drift, drift, starts_as_desired};
pub use member_status::{MemberState, MemberStatus};
pub use status::{ClusterStatus, assess, gather};
