//! `etcd-ha check`: whether hosts can run members. Each finding has its threshold and the source of that.

pub mod disk;
mod file_systems;
pub mod finding;
pub mod host;
mod log_space;
pub mod network;
pub mod peer_certificates;
pub mod timing;

pub use finding::{CheckResult, Report, Source, Verdict};
