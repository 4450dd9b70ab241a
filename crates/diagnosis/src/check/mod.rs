//! `etcd-ha check`: whether hosts can run members. Each finding has its threshold and the source of that.

mod disk;
mod file_systems;
mod finding;
mod host;
mod log_space;
mod network;
mod paths;

pub use finding::{Finding, Report, Source, Verdict};
pub use paths::{PeerPath, Timing};
