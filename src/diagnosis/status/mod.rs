//! `etcd-ha status`: one row for each member, and one line for each finding.

pub mod data;
mod summary;
pub mod table;

pub(crate) use summary::backups;
pub use summary::{ClusterStatus, assess, gather};
