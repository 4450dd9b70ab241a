//! A client for one member's client port, reached directly or through an SSH tunnel. TLS is always verified.

mod auth;
mod calls;
mod connection;
mod download;
mod error;
pub mod follower;
pub mod handshake;
mod http;
mod keys;
mod member_list;
pub mod peer;
mod report;
mod space;
mod writes;

pub use calls::LeaseId;
pub use connection::{Access, MemberClient};
pub use download::Download;
pub use error::tunnel_error;
pub use keys::GuardedPut;
pub use writes::{Unwritten, Writes};
