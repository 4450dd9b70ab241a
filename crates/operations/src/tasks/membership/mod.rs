//! Changes of the member list.

pub(super) mod add_member;
pub(super) mod former_addresses;
pub(super) mod hold_clients;
pub(super) mod leave_cluster;
pub(super) mod move_member;
pub(super) mod prepare_join;
pub(super) mod promote_member;
pub(super) mod remove_member;
pub(super) mod retire_data;
pub(super) mod return_manifest;
pub mod unretired;
