//! `downgrade`: starts etcd's downgrade procedure before members run an earlier minor version.

use crate::tasks::{ControllerTask, Decision, ObservedIn};
use hosts::fleet::{Fleet, TaskError};
use model::cluster::downgrade::{Due, due, settled};
use model::cluster::gate::why_delay_downgrade;
use model::cluster::{Change, Cluster};
use model::desired::upgrade::unreachable;
use rpc::MemberClient;
use serde::Deserialize;

/// If members are to run an earlier minor version, have the cluster agree on that first.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Downgrade {}

fn decision(due: Due, cluster: &Cluster<'_>) -> Decision {
    let desired = &cluster.inventory.version;
    match due {
        Due::Nothing => Decision::Nothing,
        Due::Enable { from } => Decision::one(
            Change::Downgrade,
            format!(
                "have the cluster agree on a downgrade from etcd {}.{} to {}.{}",
                from.major, from.minor, desired.major, desired.minor
            ),
        ),
        Due::Cancel { target } => Decision::one(
            Change::Harmless,
            format!("end the downgrade to etcd {}.{} that the cluster has agreed on", target.major, target.minor),
        ),
        Due::Wait(reason) => Decision::unhealthy(reason, ObservedIn::Cluster),
    }
}

fn due_now(cluster: &Cluster<'_>) -> Due {
    let Some(members) = cluster.members.as_deref() else { return Due::Nothing };
    due(members, cluster.agreed_version.as_ref(), &cluster.inventory.version)
}

impl ControllerTask for Downgrade {
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        let due = due_now(cluster);
        if let Due::Enable { from } = &due
            && let Some(why) = unreachable(from, &cluster.inventory.version, &[], cluster.pass.downgrade)
        {
            return Err(why.into());
        }
        if let (Due::Enable { .. }, Some(reason)) = (&due, cluster.members.as_deref().and_then(why_delay_downgrade)) {
            return Ok(Decision::unhealthy(reason, ObservedIn::Cluster));
        }
        Ok(decision(due, cluster))
    }

    fn verify(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        // etcd has acknowledged the cancellation, even if a member still reports the downgrade.
        let settled = match due_now(cluster) {
            Due::Cancel { .. } => Due::Nothing,
            _ => {
                let members = cluster.members.as_deref();
                members.map_or(Due::Nothing, |members| settled(members, &cluster.inventory.version))
            }
        };
        Ok(decision(settled, cluster))
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let due = due_now(cluster);
        let healthy = cluster.members.iter().flat_map(|members| &members.members).find(|member| member.issue.is_none());
        let host =
            healthy.and_then(|member| cluster.inventory.hosts.iter().find(|host| host.name == member.probe.host));
        let Some(host) = host else {
            return Err(TaskError::unsound(vec!["no healthy member can start the downgrade".to_owned()]));
        };
        let call = async |member: MemberClient| match due {
            Due::Enable { .. } => member.enable_downgrade(&cluster.inventory.version).await,
            Due::Cancel { .. } => member.cancel_downgrade().await,
            Due::Nothing | Due::Wait(_) => Ok(()),
        };
        fleet.change_member(host, call).await
    }
}
