//! Which members may have writes that the others lack.

use crate::planner::evidence::{Evidence, Halt};
use diagnosis::unusable_data::member_with_unusable_data;
use diagnosis::why::crash_cause;
use etcd::identity::ClusterId;
use etcd::wal::{LogRelation, Wal};
use model::cluster::bootstrap::split::Split;
use model::cluster::bootstrap::strays::{live_cluster, strays};
use model::cluster::bootstrap::wal_head;
use model::cluster::health::{ClusterHealth, MemberHealth, quorum};
use model::cluster::own_writes::{OwnWrites, Suspect, Suspicion};
use model::cluster::{Cluster, HostNode, MemberState};
use model::host::{HostFacts, Installation};
use model::inventory::Host;
use std::collections::BTreeMap;

/// Whether a restore has replaced the host's cluster without the host.
pub(crate) fn is_left_out(cluster: &Cluster<'_>, host: &Host) -> bool {
    let is_member = cluster.node(host).listed().is_known_and(|id| id.is_some());
    !is_member
        && cluster.observed().flat_map(|(_, facts)| &facts.restores.left_out).any(|other| other.address == host.address)
}

/// Returns why the host's data may have writes that the other members lack, so that it has to be compared before it is dropped.
/// `None` if no comparison is called for.
pub(crate) fn find_reason_to_compare_data(cluster: &Cluster<'_>, host: &Host) -> Option<Suspicion> {
    if cluster.inventory.host(&host.name).is_none() {
        return Some(choose_suspicion_outside_inventory(cluster, host));
    }
    // A host without facts could not be observed, so its data cannot be read for a comparison.
    let facts = cluster.node(host).facts().required().ok()?;
    if !facts.may_have_database() {
        return None;
    }
    let node = HostNode { cluster, host, facts, turn: None, probe: None };
    // A member that serves clients has the cluster's data, unless the members disagree on whose data is right.
    if serves_undisputed_data(&node) {
        return None;
    }
    // The host was set up for this cluster, but now has data of another one, or a restore has left it out.
    if has_parted_from_cluster(cluster, host) {
        return Some(Suspicion::Differs);
    }
    // No command touches the data of an unrelated cluster.
    if has_log_of_other_cluster(cluster, host) {
        return None;
    }
    choose_suspicion_of_member(&node)
}

/// Returns why the data of a host that the inventory lacks has to be compared with the members' data.
fn choose_suspicion_outside_inventory(cluster: &Cluster<'_>, host: &Host) -> Suspicion {
    if is_left_out(cluster, host) {
        return Suspicion::Differs;
    }
    // Another tool's unit may have started members without their data, which can then outvote this host.
    if host.adopted.is_some() {
        return Suspicion::MayBeOutvoted;
    }
    Suspicion::NotHashed
}

/// Whether the host's member serves clients, in a cluster where it is clear whose data is right.
fn serves_undisputed_data(node: &HostNode<'_>) -> bool {
    let serves_clients = node.member().is_some_and(MemberHealth::serves);
    serves_clients && !is_data_disputed(node.cluster)
}

/// Whether the members contradict each other so that only the user can say whose data is right.
fn is_data_disputed(cluster: &Cluster<'_>) -> bool {
    let has_undecided_conflict = cluster.members.as_ref().is_some_and(|health| health.undecided().is_some());
    let are_separate_clusters = Split::of(cluster).is_some();
    has_undecided_conflict || are_separate_clusters
}

/// Whether the host was set up for this cluster, but now has data of another one, or was left out of a restore.
fn has_parted_from_cluster(cluster: &Cluster<'_>, host: &Host) -> bool {
    let host_states = cluster.found();
    let own_hosts_with_foreign_data = strays(&host_states);
    own_hosts_with_foreign_data.contains_key(&host.name) || is_left_out(cluster, host)
}

/// Whether the host's raft log is known to have another cluster ID than the one that prevails among the hosts.
pub(super) fn has_log_of_other_cluster(cluster: &Cluster<'_>, host: &Host) -> bool {
    let Some(id_in_log) = read_cluster_id_in_log(cluster, host) else { return false };
    let host_states = cluster.found();
    live_cluster(&host_states).is_some_and(|prevailing_id| prevailing_id != id_in_log)
}

/// Returns the cluster ID at the start of the host's raft log. `None` if the host was not observed, or has no readable log.
fn read_cluster_id_in_log(cluster: &Cluster<'_>, host: &Host) -> Option<ClusterId> {
    let facts = cluster.node(host).facts().required().ok()?;
    Some(wal_head(facts)?.cluster)
}

/// Returns why a member's data has to be compared with the others'. `None` for a joining member whose data raises no doubt.
fn choose_suspicion_of_member(node: &HostNode<'_>) -> Option<Suspicion> {
    if is_data_disputed(node.cluster) || member_with_unusable_data(node).is_some() {
        return Some(Suspicion::Differs);
    }
    let has_remains_of_former_member = node.has_rest();
    if has_remains_of_former_member {
        return Some(Suspicion::Differs);
    }
    match node.member_state() {
        MemberState::Removed(_) | MemberState::Lost { .. } => Some(Suspicion::Differs),
        MemberState::New | MemberState::Added(_) | MemberState::Learner(_) => None,
        // Members that start without their data can form a quorum that lacks this member's writes.
        MemberState::Voter(_) | MemberState::Unknown if may_start_empty(node.cluster) => Some(Suspicion::MayBeOutvoted),
        MemberState::Voter(_) | MemberState::Unknown => Some(Suspicion::NotHashed),
    }
}

/// Whether a member has a unit that starts etcd without its data.
fn may_start_empty(cluster: &Cluster<'_>) -> bool {
    let lacks_our_check =
        |facts: &HostFacts| !facts.supervisor().starts_by_our_unit() || facts.installation() == Installation::Layout1;
    cluster.observed().any(|(_, facts)| lacks_our_check(facts))
}

/// Whether a member with data keeps crashing for an unknown reason. etcd panics in several ways when it meets another history.
fn has_unexplained_crash(cluster: &Cluster<'_>) -> bool {
    cluster.observed().any(|(_, facts)| facts.has_data() && facts.unit.fails_to_start() && crash_cause(facts).is_none())
}

/// Lists the hosts whose data could replace that of `host`. A comparison with them shows which writes `host` would lose.
fn list_hosts_to_compare_with<'c>(
    cluster: &Cluster<'c>,
    evidence: &Evidence,
    host: &Host,
) -> Result<Vec<&'c Host>, Halt> {
    let Some(health) = cluster.members.as_deref() else { return Ok(Vec::new()) };
    if let Some(separate_clusters) = Split::of(cluster) {
        return Ok(choose_one_host_per_other_cluster(cluster, health, &separate_clusters, host));
    }
    let mut other_hosts: Vec<&Host> = cluster.observed().map(|(other, _)| other).collect();
    other_hosts.retain(|other| other.name != host.name);

    let has_undecided_conflict = health.undecided().is_some();
    if has_undecided_conflict {
        // Members with different histories may serve no read, so any answer counts.
        other_hosts.retain(|other| has_answered(health, other));
        return Ok(other_hosts);
    }
    if health.proves_quorum() {
        // The serving members agree, so one of them is enough.
        return Ok(Vec::from_iter(choose_serving_host(health, &other_hosts)));
    }
    // Members that start without their data, or with old data, can begin a second history, which the raft logs show.
    if may_start_empty(cluster) || has_unexplained_crash(cluster) {
        let logs = evidence.ask_for_raft_logs()?;
        let quorum_size = quorum(health.voters());
        other_hosts.retain(|other| may_have_different_histories(cluster, logs, quorum_size, host, other));
        return Ok(other_hosts);
    }
    Ok(Vec::new())
}

/// When the hosts form separate clusters (the sides of `split`), returns one host of each side to which `host` does not belong.
fn choose_one_host_per_other_cluster<'c>(
    cluster: &Cluster<'c>,
    health: &ClusterHealth,
    split: &Split,
    host: &Host,
) -> Vec<&'c Host> {
    let other_sides = split.sides.iter().filter(|side| !side.has_host(&host.name));
    let host_names = other_sides.map(|side| side.representative(Some(health)));
    host_names.filter_map(|name| cluster.inventory.host(name)).collect()
}

/// Whether the host's member has answered the health check with a report.
fn has_answered(health: &ClusterHealth, host: &Host) -> bool {
    health.reports().any(|(probe, _)| probe.host == host.name)
}

/// Chooses a serving member whose database can be downloaded. A download delays the member's writes, so a follower is preferred.
fn choose_serving_host<'h>(health: &ClusterHealth, hosts: &[&'h Host]) -> Option<&'h Host> {
    let mut leader_host = None;
    for &host in hosts {
        let Some(member) = health.member(&host.name) else { continue };
        if !member.serves() {
            continue;
        }
        if member.id != health.leader() {
            return Some(host);
        }
        leader_host = leader_host.or(Some(host));
    }
    leader_host
}

/// Whether the raft logs suggest that two hosts have different histories: their logs conflict, or one is ahead of a whole quorum.
fn may_have_different_histories(
    cluster: &Cluster<'_>,
    logs: &BTreeMap<String, Wal>,
    quorum_size: usize,
    host: &Host,
    other: &Host,
) -> bool {
    if compare_raft_logs(cluster, logs, host, other) == LogRelation::Conflict {
        return true;
    }
    // Within one history, each quorum has a member with all committed entries, so no host can be ahead of a whole quorum.
    // This test works even if the log files do not overlap.
    count_hosts_behind(cluster, logs, host) >= quorum_size || count_hosts_behind(cluster, logs, other) >= quorum_size
}

/// Counts the hosts whose raft logs end before an entry that `host` has committed.
fn count_hosts_behind(cluster: &Cluster<'_>, logs: &BTreeMap<String, Wal>, host: &Host) -> usize {
    let all_hosts = &cluster.inventory.hosts;
    all_hosts.iter().filter(|other| compare_raft_logs(cluster, logs, host, other) == LogRelation::Ahead).count()
}

/// Returns how the raft log of `host` relates to that of `other`. `logs` has the logs by host name.
fn compare_raft_logs(cluster: &Cluster<'_>, logs: &BTreeMap<String, Wal>, host: &Host, other: &Host) -> LogRelation {
    let Some(own_log) = logs.get(&host.name) else { return LogRelation::Unknown };
    let Some(other_log) = logs.get(&other.name) else { return LogRelation::Unknown };
    // Members with different cluster IDs refuse each other, so neither can overwrite the other's log.
    if read_cluster_id_in_log(cluster, host) != read_cluster_id_in_log(cluster, other) {
        return LogRelation::Unknown;
    }
    own_log.relation_to(other_log)
}

/// Whether the host's data has writes that would be lost if it joined the others.
pub(crate) fn find_own_writes(cluster: &Cluster<'_>, evidence: &Evidence, host: &Host) -> Result<OwnWrites, Halt> {
    let Some(suspicion) = find_reason_to_compare_data(cluster, host) else { return Ok(OwnWrites::None) };
    for other in list_hosts_to_compare_with(cluster, evidence, host)? {
        let found = evidence.ask_for_own_writes(Suspect { host: host.clone(), other: other.clone(), suspicion })?;
        if *found != OwnWrites::None {
            return Ok(found.clone());
        }
    }
    Ok(OwnWrites::None)
}
