//! The values that calls to a member take and return. The crate `rpc` makes the calls.

mod address;
mod answers;
mod error;

pub use address::{FENCE_ADDRESS, Login, MemberAddress, MemberUrl, NoMemberUrl, url_host};
pub use answers::{
    Admission, Alarm, CORRUPT, KeyHash, Listed, NOSPACE, REVISION_OF_NEW_CLUSTER, Report, Status, UNNAMED,
};
pub use error::CallError;
