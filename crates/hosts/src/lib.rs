//! Reaches the hosts: `host` is one connection with its scripts and its lock, `fleet` all hosts of a run, and `probe` measures between them.

#![recursion_limit = "256"]

pub mod fleet;
pub mod host;
pub mod probe;
