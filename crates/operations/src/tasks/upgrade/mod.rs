//! Changes of the minor version.

pub(super) mod downgrade;
pub(super) mod take_raft_snapshots;
pub(super) mod version_change;
