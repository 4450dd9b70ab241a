//! Commands that report on a cluster.

pub mod clues;
pub mod ctl;
pub mod elections;
pub mod explain;
pub mod health;
pub mod logs;
pub mod metrics;
pub mod slowness;
pub mod status;
pub mod unknown;
pub mod usage;
