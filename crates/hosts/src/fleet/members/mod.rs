//! Calls to the members.

pub mod client_addresses;
pub mod clients;
pub mod endpoints;
pub mod handshakes;
pub mod leader;
pub mod member_list;
pub mod peer_hash;
pub(super) mod relayed;
mod status;
mod still_starting;
