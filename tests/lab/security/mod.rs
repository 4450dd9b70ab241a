//! Certificates, the rights of clients, and secrets.

pub mod certs;
pub mod copies;
pub mod peer_port;
pub mod declared_rights;
pub mod rights;
pub mod rotation;
pub mod secrets;
pub mod sudo_logs;
pub mod users;
