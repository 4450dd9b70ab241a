//! Code that the crates of `etcd-ha` share.

pub mod error;
pub mod files;
pub mod no_proxy;
pub mod testing;
pub mod timing;
pub mod units;
pub mod words;
