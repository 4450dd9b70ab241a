//! The inventory, the observed cluster, the desired files and the gate.
//!
//! The crate is pure: it has no library for connections, and `clippy.toml` bans the clock, files and the environment.

#![deny(clippy::disallowed_methods)]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests read their examples, and run scripts"))]

pub mod cluster;
pub mod desired;
pub mod history;
pub mod host;
pub mod inventory;
pub mod kubernetes;
pub mod scripts;
pub mod users;
pub mod yaml;
