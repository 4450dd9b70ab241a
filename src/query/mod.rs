//! What the command line does with hosts: [`Hosts`] is its only handle on them, and hands out no connection.

mod backups;
mod diagnosis;
mod etcdctl;
mod exec;
mod host_keys;
mod hosts;
mod logs;
mod queries;
mod usage;

pub use crate::fleet::FleetOptions;
pub use exec::Status;
pub use host_keys::{HostKeys, Machine, route};
pub use hosts::Hosts;
pub use logs::{LogPrinter, Position};
pub use queries::PerHost;
