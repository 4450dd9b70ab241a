//! What a run records on its hosts.

pub mod first_spec;
pub mod host_log;
mod last_inventory;
pub mod recorder;
pub mod revert_check;
pub mod uncompared;
