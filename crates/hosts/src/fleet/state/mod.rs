//! `Fleet`, which owns the caches of a pass and collects the state of the cluster.

pub mod hosts;
pub mod kept_version;
pub mod observe;
pub mod survey;
