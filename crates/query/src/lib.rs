//! What the command line does with hosts: [`Hosts`] is its only handle on them, and hands out no connection.

#![recursion_limit = "256"]

pub mod access;
pub mod adopt;
mod backups;
pub mod check;
mod connections;
mod etcdctl;
mod exec;
mod findings;
mod handle;
mod host_clusters;
mod host_keys;
mod logs;
pub mod observe;
pub mod other_data;
mod queries;
pub mod scripts;
pub mod served;
mod start_inputs;
pub mod timeline;
pub mod tunnel;
mod usage;
pub mod users;

pub use backups::BackupCommands;
pub use exec::Status;
pub use handle::Hosts;
pub use host_keys::{HostKeys, Machine, route};
pub use hosts::fleet::FleetOptions;
pub use logs::{LogPrinter, Position};
pub use queries::{ClientRecord, PerHost, RecordOutcome};
