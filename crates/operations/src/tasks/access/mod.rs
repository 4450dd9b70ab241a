//! Who may use the cluster.

pub(super) mod apply_users;
pub(super) mod close_connections;
pub(super) mod mark_connections;
