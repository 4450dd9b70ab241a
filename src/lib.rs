//! `etcd-ha` sets up, changes and rescues etcd clusters on plain Linux machines over SSH.
//!
//! The binary has the command line; everything else is here. A run observes the hosts, decides and acts. The controller
//! keeps no state but the inventory and the certificates. CONTRIBUTING.md describes the folders.

#![recursion_limit = "256"]

pub mod clients;

/// Another name of [`query`] and [`adopt`].
pub mod tools {
    pub use operations::adopt;
}

pub use diagnosis;
pub use hosts::{fleet, probe};
pub use model::{cluster, desired, inventory};
pub use report;

/// The facts about a host, and the connection to it.
pub mod host {
    pub use hosts::host::*;
    pub use model::host::*;
}
pub use backup;
pub use backup::kubernetes;
pub use operations;
pub use operations::{adopt, engine, files, playbook, query, tasks};
