//! Changes the cluster's member list.

use crate::fleet::{Fleet, HealthCache, TaskError};
use common::error::ExitStatus;
use etcd::api::CallError;
use etcd::identity::MemberId;
use model::cluster::gate::RECENT;
use model::cluster::health::ClusterHealth;
use model::inventory::{Host, Inventory};
use rpc::MemberClient;
use tokio::time::Instant;

/// Changes the member list through the leader, or through a follower if the inventory lacks the leader. A promotion needs
/// [`call_leader`](crate::fleet::call_leader).
///
/// # Errors
/// There is no leader, the run has lost the lock, or the call failed.
pub async fn change_member_list(
    fleet: &Fleet,
    call: impl AsyncFnOnce(MemberClient) -> Result<(), CallError>,
) -> Result<(), TaskError> {
    let host = choose_host_for_change(&fleet.inventory, &fleet.health_cache, fleet.scope.leaving.as_deref()).await?;
    fleet.change_member(host, call).await
}

/// Removes the member on `leaving_host` from the cluster, and disarms its alarms, which etcd would keep.
///
/// # Errors
/// There is no leader, the run has lost the lock, or the removal failed. A failure to disarm is only a warning.
pub async fn remove_from_member_list(fleet: &Fleet, leaving_host: &str, id: MemberId) -> Result<(), TaskError> {
    let staying_host = choose_host_for_change(&fleet.inventory, &fleet.health_cache, Some(leaving_host)).await?;
    let remove_and_disarm = async |client: MemberClient| {
        client.remove_member(id).await?;
        if let Err(error) = client.disarm_member(id).await {
            fleet
                .warn(leaving_host, format!("its member is removed, but any alarm of that member may remain: {error}"));
        }
        Ok(())
    };
    fleet.change_member(staying_host, remove_and_disarm).await
}

/// Returns the host whose member is to receive a change of the member list: preferably the leader's, and never `leaving_host`.
async fn choose_host_for_change<'a>(
    inventory: &'a Inventory,
    health_cache: &HealthCache,
    leaving_host: Option<&str>,
) -> Result<&'a Host, TaskError> {
    // The check of the quorum has just asked the members, so their answers are still good.
    let health = health_cache.get_health_not_older_than(Instant::now().checked_sub(RECENT)).await?;
    let Some(host) =
        choose_leader_or_forwarding_host(&health, leaving_host).and_then(|host_name| inventory.host(host_name))
    else {
        let hint = "`etcd-ha explain` says why no member serves";
        return Err(TaskError::problem(ExitStatus::Unhealthy, "the cluster has no leader", hint));
    };
    Ok(host)
}

/// The host to call: the leader's, or one that forwards the call if the inventory lacks the leader. Never the one that leaves, which
/// may have won an election since it was checked, and stops in the middle of its own removal.
fn choose_leader_or_forwarding_host<'a>(members: &'a ClusterHealth, leaving: Option<&str>) -> Option<&'a str> {
    let mut staying = members.members.iter().filter(|member| Some(member.probe.host.as_str()) != leaving);
    let leader = staying.clone().find(|member| member.id.is_some() && member.id == members.leader());
    leader.or_else(|| staying.find(|member| member.serves())).map(|member| member.probe.host.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::testing::State::*;
    use model::cluster::testing::cluster;

    #[test]
    fn no_member_is_asked_to_remove_itself() {
        let members = cluster(&[Down, Follows, Follows, Leads]);
        assert_eq!(choose_leader_or_forwarding_host(&members, None), Some("node04"));
        assert_eq!(choose_leader_or_forwarding_host(&members, Some("node04")), Some("node02"));
    }
}
