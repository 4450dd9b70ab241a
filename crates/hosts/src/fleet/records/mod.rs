//! What a run records on its hosts.

pub mod copies;
pub mod first_spec;
pub mod git;
pub mod host_log;
mod last_inventory;
pub mod old_copy;
pub mod recorder;
pub mod removed_users;
pub mod revert_check;
pub mod uncompared;
mod without_lock;
