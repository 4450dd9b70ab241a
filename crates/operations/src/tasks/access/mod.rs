//! Who may use the cluster.

pub(super) mod apply_users;
