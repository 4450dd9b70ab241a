//! Certificates, the rights of clients, and secrets.

pub mod certs;
pub mod client_networks;
pub mod copies;
pub mod declared_rights;
pub mod ended_access;
pub mod peer_port;
pub mod restored_revocations;
pub mod rights;
pub mod rotation;
pub mod secrets;
pub mod sudo_logs;
pub mod users;
pub mod work_tree;
