//! Checks that change nothing.

pub(super) mod check_owner;
pub(super) mod check_peers;
pub(super) mod check_previous;
pub(super) mod compare_members;
pub(super) mod health;
pub(super) mod marked_removed;
pub(super) mod preflight;
pub(super) mod tls_fit;
