//! `etcd-ha status`: one row for each member, and one line for each finding.

pub mod comparison;
pub mod data;
mod member;
mod summary;
pub mod table;

pub use member::{MemberState, MemberStatus};
pub use summary::{ClusterStatus, shows_commands};
