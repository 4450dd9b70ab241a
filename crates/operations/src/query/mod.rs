//! What the command line does with hosts: [`Hosts`] is its only handle on them, and hands out no connection.

mod backups;
pub mod check;
mod diagnosis;
mod etcdctl;
mod exec;
mod host_clusters;
mod host_keys;
pub(crate) mod hosts;
mod logs;
pub mod observe;
mod queries;
pub mod served;
pub mod timeline;
pub mod tunnel;
mod usage;
pub mod users;

pub use ::hosts::fleet::FleetOptions;
pub use exec::Status;
pub use host_keys::{HostKeys, Machine, route};
pub use hosts::Hosts;
pub use logs::{LogPrinter, Position};
pub use queries::PerHost;
