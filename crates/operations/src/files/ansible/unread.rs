//! Names the variables of an Ansible inventory that may matter for etcd or for SSH, but that the import does not read.

use common::words::quoted;
use std::collections::BTreeSet;

/// The `ansible_*` variables that the import reads, or that mean nothing without Ansible. `ansible_ssh_user` counts as `user`.
const HANDLED: &str = "host user port private_key_file password pass become become_method become_password become_pass sudo_pass \
                       host_key_checking connection args common_args extra_args group_priority python_interpreter pipelining";

/// Returns a note that lists the unread variables among `names`. `None` if there are none.
pub(super) fn describe_unread_variables(names: &BTreeSet<String>) -> Option<String> {
    let unread: Vec<String> = names.iter().filter(|name| is_unread(name)).map(|name| quoted(name)).collect();
    if unread.is_empty() {
        return None;
    }
    Some(format!("left out (etcd-ha does not read them): {}", unread.join(", ")))
}

/// Whether an Ansible variable is about the connection or about etcd, and no other part of the import carries it over or names it.
fn is_unread(name: &str) -> bool {
    if let Some(suffix) = name.strip_prefix("ansible_") {
        let setting = suffix.trim_start_matches("ssh_");
        return !HANDLED.split_whitespace().any(|handled| handled == setting);
    }
    let has_own_report = name.starts_with("etcd_");
    !has_own_report && name.to_ascii_lowercase().contains("etcd")
}
