//! What is wrong with a cluster. [`diagnose`] turns an [`Observation`] into findings.
//! `status` summarizes those, `explain` prints them, and `repair` applies their fixes.
//!
//! The crate is pure: it has no library for connections, and `clippy.toml` bans the clock, files and the environment.

#![deny(clippy::disallowed_methods)]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests read their examples, and run scripts"))]

mod backups;
pub mod cause;
pub mod certificates;
pub mod check;
pub mod clock;
pub mod clues;
pub mod command;
mod drift;
pub mod explain;
pub mod finding;
pub mod fitness;
pub mod kubeadm;
pub mod logs;
pub mod manual_step;
pub mod observation;
pub mod other_data;
pub mod probes;
pub mod refusal;
pub mod remedy;
pub mod rules;
pub mod slow;
pub mod split;
pub mod status;
pub mod survivors;
pub mod undo;
mod unexamined;
pub mod unusable_data;
pub mod usage;
pub mod why;

#[cfg(test)]
mod tests;

pub use backups::{BackupStatus, Schedule};
pub use drift::{Drift, differs_in_start, drift};
pub use observation::{Details, Observation};
pub use rules::diagnose;
pub use status::{ClusterStatus, MemberState, MemberStatus};
