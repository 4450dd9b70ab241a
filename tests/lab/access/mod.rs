//! How the controller reaches the hosts, becomes root there, and locks them.

pub mod authentication;
pub mod connecting;
pub mod far;
pub mod host_keys;
pub mod lock;
pub mod login;
pub mod privilege;
pub mod round_trips;
