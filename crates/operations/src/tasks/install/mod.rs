//! A member's files: staging, activation, rollback and deletion.

pub(super) mod activate;
pub(super) mod activate_certificates;
pub(super) mod activate_previous;
pub(super) mod certificates;
pub(super) mod change_pki;
pub(super) mod confirm;
mod copy_release;
pub(super) mod delete_staged;
pub(super) mod fetch_release;
pub(super) mod firewall;
pub(super) mod keep_found;
mod labels;
pub(super) mod prepare_host;
pub(super) mod remove_member_files;
pub(super) mod rollback;
pub(super) mod stage_config;
pub(super) mod stage_release;
