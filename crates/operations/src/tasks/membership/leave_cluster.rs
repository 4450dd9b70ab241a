//! `leave_cluster`: removes a member from the cluster, whether its host can be reached or not.

use crate::tasks::scripts::ClosePeerStreamsScript;
use crate::tasks::{ControllerTask, Decision};
use diagnosis::cause::Obstacle;
use diagnosis::refusal::RestoreObstacle;
use etcd::api::url_host;
use etcd::identity::MemberId;
use futures::future::join_all;
use hosts::fleet::{Fleet, TaskError, call_leader, remove_from_member_list};
use hosts::host::Script;
use model::cluster::{Change, Cluster, Fact, Needs};
use model::inventory::Host;
use serde::Deserialize;

/// Have the member leave the cluster that `etcd-ha remove` names.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LeaveCluster {}

/// The member to remove, and its host. `None` if it has left the cluster.
fn leaving<'a>(cluster: &Cluster<'a>) -> Result<Option<(&'a Host, MemberId)>, TaskError> {
    let Some(host) = cluster.leaving() else { return Ok(None) };
    match cluster.node(host).listed() {
        Fact::Known(id) => Ok(id.map(|id| (host, id))),
        Fact::Unknown(_) => Err(Obstacle::NoMemberAnswers.into()),
    }
}

/// Fails for a host that a restore left out and that cannot be reached. Only its own host can stop its member.
fn require_reached(cluster: &Cluster<'_>) -> Result<(), TaskError> {
    let Some(host) = cluster.leaving().filter(|host| !cluster.node(host).is_observed()) else {
        return Ok(());
    };
    if !cluster.observed().flat_map(|(_, facts)| &facts.restores.left_out).any(|other| other.address == host.address) {
        return Ok(());
    }
    Err(TaskError::refused(RestoreObstacle::LeftOutSilent { host: host.name.clone() }))
}

impl ControllerTask for LeaveCluster {
    fn needs(&self) -> Needs {
        Needs { members: true, ..Needs::default() }
    }

    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        Ok(match leaving(cluster)? {
            Some((host, id)) => {
                let summary = format!("remove member `{}` ({id}) from the cluster", host.name);
                Decision::one(Change::RemoveMember, summary)
            }
            None => {
                require_reached(cluster)?;
                Decision::Nothing
            }
        })
    }

    fn verify(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        if leaving(cluster)?.is_none() { Ok(Decision::Nothing) } else { self.check(cluster) }
    }

    fn warnings(&self, cluster: &Cluster<'_>) -> Vec<String> {
        let Some(Host { name, address, .. }) =
            cluster.leaving().filter(|host| !cluster.node(host).is_observed() && self.check(cluster).is_ok())
        else {
            return Vec::new();
        };
        vec![format!(
            "`{name}` cannot be reached, and keeps its data. The others refuse its etcd when it is back; \
             `etcd-ha remove {name}={address}` stops it then"
        )]
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let Some((host, id)) = leaving(cluster)? else { return Ok(()) };
        remove(cluster, fleet, host, id).await?;
        if !cluster.node(host).is_observed()
            && let Err(error) = super::unretired::note(cluster.inventory, host)
        {
            fleet.warn(&host.name, format!("`status` will not notice when this host is back: {error}"));
        }
        Ok(())
    }
}

/// Removes the host's member from the member list. A leader passes on its leadership first.
pub(crate) async fn remove(cluster: &Cluster<'_>, fleet: &Fleet, host: &Host, id: MemberId) -> Result<(), TaskError> {
    if let Some(members) = cluster.members.as_deref()
        && members.leader() == Some(id)
        && let Some((_, next)) = members.successor(&host.name)
    {
        call_leader(fleet, async |leader| leader.move_leader(next).await).await?;
    }
    if !cluster.node(host).is_observed() {
        close_streams_to_dead_host(cluster, fleet, host).await;
    }
    remove_from_member_list(fleet, &host.name, id).await
}

/// Closes the connections over which the other members send raft messages to a dead host.
///
/// A leader blocks in such a write once the socket's buffer is full. The removal of the dead member waits for that write, and the
/// leader sends nothing to any member meanwhile, which can cost the quorum until TCP gives up.
async fn close_streams_to_dead_host(cluster: &Cluster<'_>, fleet: &Fleet, dead_host: &Host) {
    let peer_address = url_host(dead_host.peer_address());
    let close_streams_on = async |host: &Host| -> Result<(), TaskError> {
        let script = ClosePeerStreamsScript { peer_address: &peer_address, own_port: &host.peer_port }.text();
        let connection = fleet.connection(host).await?;
        connection.run(Script::new("close the connections of a dead peer", &script)).await?;
        Ok(())
    };
    // This is only a precaution, so the removal goes on after a failure.
    join_all(cluster.observed().map(|(host, _)| close_streams_on(host))).await;
}
