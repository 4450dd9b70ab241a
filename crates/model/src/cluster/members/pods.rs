//! Members that run in static pods of kubeadm.

use crate::cluster::bootstrap::wal_head;
use crate::cluster::health::HealthIssue;
use crate::cluster::{Cluster, HostNode, MemberState};
use crate::desired::join_file;
use crate::host::{API_SERVER, ApiServer, HostFacts, Manifest, Stage, Started, StaticPod, Supervisor};
use crate::inventory::{Adopted, Host};
use etcd::identity::ClusterId;

/// Completes the facts about a member's pod, so that the decisions for units apply to it.
pub(crate) fn complete_facts_of_pod(facts: &mut HostFacts) {
    let pod = facts.service.pod.get_or_insert_default().clone();
    describe_pod_like_unit(&pod, facts);
    if pod.manifest == Manifest::InPlace {
        // Only `kubeadm join` or the user puts the manifest of a retired member back.
        forget_retirement(facts);
        facts.config.join = None;
    }
    // A restore leaves the pod's image alone, so the data from before is of the same release.
    for restore in facts.restores.last.iter_mut().chain(&mut facts.restores.previous) {
        restore.old_release = restore.record.version.to_string();
    }
}

/// Replaces what systemd says about the member by the state of its pod. The API server counts as a unit that depends on etcd.
fn describe_pod_like_unit(pod: &StaticPod, facts: &mut HostFacts) {
    const NO_PROCESS: u32 = 0;
    let pid = facts.service.started.as_ref().map_or(NO_PROCESS, |started| started.pid);
    if pid == NO_PROCESS {
        facts.service.started =
            Some(Started { arguments: pod.flags.clone(), version: pod.version.clone(), ..Started::default() });
    }
    facts.unit = pod.as_unit(pid);
    facts.process = None;
    // The pod is outside of each unit, so the observation has taken it for a foreign etcd.
    let has_rival_for_data =
        facts.neighbours.process.as_ref().is_some_and(|other| other.uses_data && other.process != pid);
    if !has_rival_for_data {
        facts.neighbours.process = None;
    }
    if matches!(pod.api_server, ApiServer::Parked | ApiServer::Starting) {
        facts.service.stopped_dependents.insert(API_SERVER.to_owned());
    }
}

pub(crate) fn forget_retirement(facts: &mut HostFacts) {
    facts.retirement.mark = None;
    facts.retirement.successors.clear();
}

/// Returns the cluster ID that an adopted member should have. That is the inventory's, unless the member is a pod whose data
/// comes from a restore by etcd-ha or from its undo. The inventory gets that ID only at the end of the run.
#[must_use]
pub fn find_expected_cluster_id(adopted: Adopted, facts: &HostFacts) -> ClusterId {
    if adopted.supervisor == Supervisor::Kubelet
        && let Some(wal) = wal_head(facts)
        && is_explained_by_last_restore(wal.cluster, facts)
    {
        return wal.cluster;
    }
    adopted.cluster_id
}

/// Whether the host's last restore has put data of this cluster in place, has brought it back, or has not replaced it yet.
fn is_explained_by_last_restore(ClusterId(cluster_id): ClusterId, facts: &HostFacts) -> bool {
    let Some(restore) = &facts.restores.last else { return false };
    let has_replaced_former_data = (Stage::Swapped..=Stage::Done).contains(&restore.stage);
    if restore.record.former.cluster_id == Some(cluster_id) && !has_replaced_former_data {
        return true;
    }
    restore.record.cluster_id == cluster_id
}

/// Whether the pod on this host has lost its data and founded an empty cluster, while the real cluster still has a quorum.
#[must_use]
pub fn has_founded_empty_cluster(cluster: &Cluster<'_>, host: &Host) -> bool {
    let Ok(facts) = cluster.node(host).facts().required() else { return false };
    let (Some(pod), Some(health)) = (&facts.service.pod, &cluster.members) else { return false };
    let (Some(adopted), Some(wal)) = (host.adopted, wal_head(facts)) else { return false };
    let real_cluster_serves = health.has_undisputed_quorum()
        && health.members.iter().any(|member| {
            let is_stray = matches!(member.issue, Some(HealthIssue::Stray(_)));
            !is_stray && member.probe.report.as_ref().is_ok_and(|report| report.status.cluster == adopted.cluster_id)
        });
    let was_restored_or_used_for_long = facts.data.as_ref().is_some_and(|data| data.raft_snapshot > 0);
    if was_restored_or_used_for_long {
        return false;
    }
    real_cluster_serves && wal.cluster != adopted.cluster_id && pod.would_found_empty_cluster()
}

/// Returns the options for the first start of a member that the cluster has just added. `None` for any other member.
#[must_use]
pub fn build_join_file(node: &HostNode<'_>) -> Option<String> {
    if node.facts.has_wal() || !matches!(node.member_state(), MemberState::Added(_)) {
        return None;
    }
    let member_list = node.cluster.members.as_ref()?.list();
    Some(join_file(node.host, member_list))
}

/// Whether a host's data is of the cluster that the inventory names, or of one that a restore on any host has made of it.
#[must_use]
pub fn has_expected_cluster_id(cluster: &Cluster<'_>, facts: &HostFacts) -> bool {
    let (Some(adopted), Some(wal)) = (cluster.inventory.adopted(), wal_head(facts)) else { return false };
    wal.cluster == adopted.cluster_id
        || cluster.observed().any(|(_, other)| find_expected_cluster_id(adopted, other) == wal.cluster)
}
