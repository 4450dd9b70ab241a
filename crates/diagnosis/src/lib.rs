//! What is wrong with a cluster. `observe` gathers an [`Observation`], and the pure [`diagnose`] turns it into findings.
//! `status` summarizes those, `explain` prints them, and `repair` applies their fixes.

mod backups;
pub mod cause;
pub mod certificates;
pub mod check;
pub mod command;
mod drift;
pub mod explain;
pub mod finding;
pub mod fitness;
pub mod kubeadm;
pub mod logs;
pub mod observation;
pub mod probes;
pub mod refusal;
pub mod remedy;
pub mod rules;
pub mod slow;
pub mod status;
pub mod survivors;
pub mod undo;
pub mod unusable_data;
pub mod usage;
pub mod why;

#[cfg(test)]
mod tests;

pub use backups::BackupStatus;
pub use drift::{Drift, drift};
pub use observation::{Details, Observation};
pub use rules::diagnose;
pub use status::{ClusterStatus, MemberState, MemberStatus};
