//! Changes of a cluster: their kinds, their effects, and the record of the last one.

pub(super) mod after;
pub(super) mod change;
pub(super) mod foreseen;
pub mod last_deploy;
pub(super) mod outdated;
