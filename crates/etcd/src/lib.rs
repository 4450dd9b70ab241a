//! Everything that etcd-ha knows about etcd: its answers, options, versions, data files and log messages.

pub mod api;
pub mod etcdctl;
pub mod identity;
pub mod journal;
pub mod log;
pub mod metrics;
pub mod options;
pub mod rights;
mod scratch;
pub mod signature;
pub mod snapshot;
pub mod symptom;
pub mod users;
pub mod version;
pub mod wal;
