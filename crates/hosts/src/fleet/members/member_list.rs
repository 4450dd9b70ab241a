//! Changes the cluster's member list.

use crate::fleet::{Fleet, TaskError};
use common::error::ExitStatus;
use etcd::api::CallError;
use etcd::identity::MemberId;
use model::cluster::gate::RECENT;
use model::cluster::health::ClusterHealth;
use rpc::MemberClient;
use tokio::time::Instant;

impl Fleet {
    /// Changes the member list through the leader, or through a follower if the inventory lacks the leader. A promotion needs
    /// [`call_leader`](crate::fleet::call_leader).
    ///
    /// # Errors
    /// There is no leader, the run has lost the lock, or the call failed.
    pub async fn change_list(
        &self,
        call: impl AsyncFnOnce(MemberClient) -> Result<(), CallError>,
    ) -> Result<(), TaskError> {
        self.change_list_without(self.options.leaving.as_deref(), call).await
    }

    /// Removes the member of this host, and disarms its alarms, which would stay otherwise.
    ///
    /// # Errors
    /// As [`Self::change_list`]. A failure to disarm is only a warning, since the member is gone by then.
    pub async fn remove_member(&self, host: &str, id: MemberId) -> Result<(), TaskError> {
        let remove = async |leader: MemberClient| {
            leader.remove_member(id).await?;
            if let Err(error) = leader.disarm_member(id).await {
                self.warn(host, format!("its member is removed, but any alarm of that member may remain: {error}"));
            }
            Ok(())
        };
        self.change_list_without(Some(host), remove).await
    }

    /// Changes the member list, but never through the member on the host `leaving`.
    async fn change_list_without(
        &self,
        leaving: Option<&str>,
        call: impl AsyncFnOnce(MemberClient) -> Result<(), CallError>,
    ) -> Result<(), TaskError> {
        // The gate has just asked them.
        let members = self.standing_cluster(Instant::now().checked_sub(RECENT)).await?;
        let via = recipient(&members, leaving);
        let Some(via) = via.and_then(|via| self.inventory.hosts.iter().find(|host| host.name == via)) else {
            let hint = "`etcd-ha explain` says why no member serves";
            return Err(TaskError::problem(ExitStatus::Unhealthy, "the cluster has no leader", hint));
        };
        self.change_member(via, call).await
    }
}

/// The host to call: the leader's, or one that forwards the call if the inventory lacks the leader. Never the one that leaves, which
/// may have won an election since it was checked, and stops in the middle of its own removal.
fn recipient<'a>(members: &'a ClusterHealth, leaving: Option<&str>) -> Option<&'a str> {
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
        assert_eq!(recipient(&members, None), Some("node04"));
        assert_eq!(recipient(&members, Some("node04")), Some("node02"));
    }
}
