//! A client for one member's client port, reached directly or through an SSH tunnel. TLS is always verified.

mod auth;
mod calls;
mod connection;
mod download;
mod error;
mod guarded;
mod http;
mod member_list;
mod public;
mod report;
mod space;
mod version;
mod writes;

pub use auth::Rights;
pub use calls::{KeyHash, LeaseId};
pub use connection::{Access, FENCE_ADDRESS, Login, MemberAddress, MemberClient, url_host};
pub use download::Download;
pub use error::{CallError, tunnel_error};
pub use guarded::GuardedPut;
pub use member_list::{MemberUrl, NoMemberUrl};
pub use public::UNNAMED;
pub use report::{Alarm, CORRUPT, Listed, NOSPACE, Report, Status};
pub use writes::Writes;
