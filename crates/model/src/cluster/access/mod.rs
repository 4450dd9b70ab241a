//! Whether clients and peers can connect to the members.

pub mod certificate_checks;
pub mod endpoints;
pub mod firewall;
pub mod former_members;
pub mod handshakes;
pub(super) mod trust;
