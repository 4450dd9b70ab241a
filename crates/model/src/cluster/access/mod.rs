//! Whether clients and peers can connect to the members.

pub mod endpoints;
pub mod firewall;
pub mod handshakes;
pub(super) mod trust;
