//! Whether the inventory lowers a member's quota below the size of the database.

use super::{Objection, Subject};
use common::text::human_bytes;
use model::cluster::health::ClusterHealth;
use model::cluster::space::{quota_in_file, quota_in_settings, quota_in_use, setting_for};
use model::cluster::{Cluster, HostNode};

/// The size of the largest database in bytes. Members that are down count, too.
fn largest_database(cluster: &Cluster<'_>) -> u64 {
    let of_running = cluster.members.as_deref().map_or(0, ClusterHealth::largest_database);
    let of_stopped = cluster.observed().map(|(_, facts)| facts.data_files.database_size);
    of_stopped.fold(of_running, u64::max)
}

/// The quota with which the member runs, or would start. `None` on a host without a member.
fn own_quota(node: &HostNode<'_>) -> Option<u64> {
    let report = node.member().and_then(|member| member.probe.report.as_ref().ok());
    match node.facts.process_variables() {
        Some(variables) => Some(quota_in_use(report, Some(variables))),
        None => node.facts.config.environment.as_deref().map(quota_in_file),
    }
}

/// The quota with which a new one is compared: the member's own or, for a host that joins, the lowest of the others.
fn present_quota(node: &HostNode<'_>) -> Option<u64> {
    if let Some(quota) = own_quota(node) {
        return Some(quota);
    }
    let others = node.cluster.observed().map(|(host, facts)| HostNode { host, facts, ..*node });
    others.filter_map(|other| own_quota(&other)).min()
}

/// The size of the largest database, if `next_quota` is lower than the member's present one, and that database has reached it.
/// One member with such a quota makes the whole cluster refuse writes.
pub(super) fn database_above_lowered_quota(node: &HostNode<'_>, next_quota: u64) -> Option<u64> {
    let size = largest_database(node.cluster);
    if size < next_quota || next_quota >= present_quota(node)? {
        return None;
    }
    Some(size)
}

/// Why the host must not get the inventory's quota.
pub fn quota_below_database(node: &HostNode<'_>) -> Option<Objection> {
    let quota = quota_in_settings(&node.host.settings);
    let size = database_above_lowered_quota(node, quota)?;
    let message = format!(
        "the inventory lowers its quota to {}, and the database has {} already: no more writes would be accepted",
        human_bytes(quota),
        human_bytes(size)
    );
    let hint = format!(
        "if this is an older copy of the inventory, get the current one; else write `{}` into its `etcd.settings`",
        setting_for(size)
    );
    Some(Objection::failed(Subject::Quota, message).hint(hint))
}
