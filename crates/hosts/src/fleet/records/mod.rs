//! What a run records on its hosts.

pub mod first_spec;
pub mod host_log;
pub mod last_inventory;
pub mod notes;
