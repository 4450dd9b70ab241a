//! Checks that change nothing.

pub(super) mod check_owner;
pub(super) mod check_peers;
pub(super) mod compare_members;
pub mod fitness;
pub(super) mod foreign;
pub(super) mod health;
pub(super) mod marked_removed;
pub(super) mod objection;
pub(super) mod preflight;
pub(super) mod setting_files;
pub(super) mod surroundings;
mod taken_ports;
pub(super) mod tls_fit;
