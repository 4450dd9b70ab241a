//! Why the data on a host does not fit its member.

use etcd::identity::ClusterId;
use model::cluster::bootstrap::misplaced::list_misplaced_data;
use model::cluster::bootstrap::strays::forced_by;
use model::cluster::bootstrap::{BootstrapError, DataProblem, Found};
use model::cluster::health::ClusterHealth;
use model::cluster::{HostNode, MemberState};
use model::desired::Membership;

/// The problems with the data on the host.
pub fn data_problems(node: &HostNode<'_>) -> Vec<BootstrapError> {
    let cluster = node.cluster;
    let problems = match &cluster.membership {
        None => Vec::new(),
        Some(Err(errors)) => errors.clone(),
        Some(Ok(Membership::Founding(_))) => find_misplaced_data(node).into_iter().collect(),
        // A member that is down may need its files to start, and the others may need it for a quorum.
        Some(Ok(Membership::Standing(id))) if !node.facts.unit.ready() => Vec::from_iter(unusable_data(node, *id)),
        Some(Ok(Membership::Standing(id))) => {
            unusable_data(node, *id).or_else(|| find_misplaced_data(node)).into_iter().collect()
        }
    };
    problems.into_iter().filter(|error| error.concerns(&node.host.name)).collect()
}

/// Returns the problem if the host has another member's data, or else if another host has the data of this host's member.
pub(crate) fn find_misplaced_data(node: &HostNode<'_>) -> Option<BootstrapError> {
    let name = &node.host.name;
    let hosts_with_log = node.cluster.observed().filter(|(_, facts)| facts.has_wal());
    let found: Vec<Found> = hosts_with_log.map(|(host, facts)| Found::on(host, facts)).collect();
    let problems = list_misplaced_data(&found, node.cluster.members.as_deref());
    let own_problem = problems.iter().find(|problem| problem.host == *name);
    own_problem.or_else(|| problems.iter().find(|problem| problem.concerns(name))).cloned()
}

/// Whether the problem is only that another host has this member's data, and runs no etcd with it. The member may start then.
fn is_unused_copy_elsewhere(node: &HostNode<'_>, error: &BootstrapError) -> bool {
    if error.host == node.host.name || !matches!(error.problem, DataProblem::OtherMember { .. }) {
        return false;
    }
    node.cluster.found().iter().any(|holder| holder.host == error.host && !holder.may_write())
}

/// Why the member on the host must not start with what is there: its data is gone, or was given up when the member was
/// removed from the cluster.
pub fn unusable_data(node: &HostNode<'_>, cluster: ClusterId) -> Option<BootstrapError> {
    let found = Found::on(node.host, node.facts);
    let quorum = node.cluster.members.as_deref().is_some_and(ClusterHealth::can_elect);
    if let Some(wal) = found.wal.filter(|wal| wal.cluster != cluster) {
        return Some(found.error(DataProblem::Stray { cluster: wal.cluster, live: cluster }));
    }
    if let Some(error) = find_misplaced_data(node)
        && !is_unused_copy_elsewhere(node, &error)
    {
        return Some(error);
    }
    let problem = match node.member_state() {
        MemberState::Lost { learner: false, .. } => DataProblem::Lost { cluster, quorum, damage: found.damage },
        MemberState::Unknown if found.is_lost() => DataProblem::Lost { cluster, quorum: false, damage: found.damage },
        MemberState::Removed(member) => {
            let forced_by =
                node.cluster.members.as_deref().and_then(|members| forced_by(&node.cluster.found(), members));
            DataProblem::Removed { member, cluster, forced_by }
        }
        _ if node.has_rest() => DataProblem::NotEtcd,
        _ => return None,
    };
    Some(found.error(problem))
}
