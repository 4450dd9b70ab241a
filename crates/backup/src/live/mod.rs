//! The running cluster: which one it is, which member to read, and its keys.

pub(crate) mod clock;
pub(crate) mod identity;
pub(crate) mod keys;
pub(crate) mod limits;
pub(crate) mod source;
