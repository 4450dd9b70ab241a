//! A client for one member's client port, reached directly or through an SSH tunnel. TLS is always verified.

mod auth;
mod calls;
mod connection;
mod download;
mod error;
pub mod follower;
mod guarded;
pub mod handshake;
mod history;
mod http;
mod member_list;
mod public;
mod ranges;
mod report;
mod space;
mod version;
mod writes;

pub use auth::Rights;
pub use calls::LeaseId;
pub use connection::{Access, MemberClient};
pub use download::Download;
pub use error::tunnel_error;
pub use guarded::GuardedPut;
pub use writes::{Unwritten, Writes};
