//! The versions of etcd in a cluster.

pub mod downgrade;
pub mod found_version;
pub(super) mod running;
