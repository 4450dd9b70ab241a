//! Tasks for users' playbooks that know nothing of etcd.

pub(super) mod command;
pub(super) mod copy;
pub(super) mod member_unit;
pub(super) mod systemd;
pub(super) mod template;
pub(super) mod wait_for;
