//! etcd's options: the versions that have them, and their values.
//!
//! etcd does not reject mistakes reliably: it only warns about unknown environment variables, and ignores unknown keys of
//! a configuration file. So etcd-ha checks options before it changes a host, and translates those that etcd renamed.

mod checks;
mod config_file;
mod resolve;
mod started;
mod table;
#[cfg(test)]
mod tests;
mod values;

pub use checks::{ADVISED_QUOTA_BYTES, DEFAULT_ELECTION_MS, DEFAULT_HEARTBEAT_MS, DEFAULT_QUOTA_BYTES};
pub use common::units::bytes as size;
pub use config_file::{GATEWAY_OPTION, match_effect_of_file};
pub use resolve::{Conflict, Resolved, for_stopover, require_passable, resolve};
pub use started::{Options, Started, find_config_file, started};
pub use table::{environment_name, is_known, is_removed, list_option_names, managed, option_name};
