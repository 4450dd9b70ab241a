//! Whether clients and peers can connect to the members.

pub mod endpoints;
pub mod firewall;
pub mod former_members;
pub mod handshakes;
pub mod presented;
pub mod safeguards;
pub(super) mod trust;
