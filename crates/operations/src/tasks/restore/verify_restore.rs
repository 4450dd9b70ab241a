//! `verify_restore`: behind the fence, compares each member with the backup and disarms the alarms that came with it. After an undo,
//! waits for the members that served before.

mod comparison;
mod lone_member;

use self::comparison::compare_with_backup;
use self::lone_member::check_and_record_hash;
use super::restoring::request;
use crate::tasks::{ControllerTask, Decision, ObservedIn};
use hosts::fleet::{Fleet, TaskError, record_uncompared_members};
use model::cluster::restore::Action;
use model::cluster::{Cluster, HostNode, Needs};
use model::host::{HostFacts, RestoreRecord, Stage};
use model::inventory::Host;
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct VerifyRestore {}

impl ControllerTask for VerifyRestore {
    fn needs(&self) -> Needs {
        Needs { members: true, ..Needs::default() }
    }

    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        let restore = request(cluster)?;
        let serving = cluster.members.as_ref().map_or(0, |members| members.serving());
        let awaited = count_members_awaited_after_undo(cluster, &restore.record, serving);
        Ok(match restore.action {
            Action::Undo if serving < awaited => {
                Decision::unhealthy(format!("{serving} of {awaited} members serve again"), ObservedIn::Cluster)
            }
            Action::Restore if !cluster.restore_reached(Stage::Verified) => Decision::Probe,
            _ => Decision::Nothing,
        })
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        // A connection from before the members had a quorum has no login.
        fleet.forget_answers().await;
        let record = &request(cluster)?.record;
        if record.is_copied_afterwards() {
            for (host, facts) in cluster.observed() {
                check_and_record_hash(&HostNode { cluster, host, facts, turn: None, probe: None }, fleet, record)
                    .await?;
            }
        } else {
            let uncompared = compare_with_backup(fleet, record).await?;
            record_uncompared_members(fleet, &uncompared).await;
        }
        let Some(host) = cluster.inventory.hosts.first() else { return Ok(()) };
        disarm_alarms(fleet, host).await
    }
}

/// Returns how many members have to serve for an undo to be complete. `serving_now` is how many do.
fn count_members_awaited_after_undo(cluster: &Cluster<'_>, record: &RestoreRecord, serving_now: usize) -> usize {
    // No member served before such a recovery, but the lost ones may have come back and formed a quorum.
    if record.recovers && record.serving == 0 && serving_now > 0 {
        return cluster.observed().filter(|(_, facts)| facts.unit.ready() || facts.unit.comes_up()).count();
    }
    let with_data =
        cluster.nodes().filter(|node| node.host().is_some() && node.facts().is_unknown_or(HostFacts::has_data));
    record.serving.min(with_data.count())
}

/// Newer versions of etcd let only `root` disarm an alarm. A refused login must not keep the restored data from its users, who
/// may still know the password.
async fn disarm_alarms(fleet: &Fleet, host: &Host) -> Result<(), TaskError> {
    match fleet.change_member(host, async |member| member.disarm_all().await).await {
        Err(TaskError::Member { source, .. }) if source.is_denied() => {
            let advice = "With the password from the time of the backup in the inventory's `auth`, run `etcd-ha etcdctl alarm disarm`";
            fleet.warn(
                "controller",
                format!("the backup's alarms stay raised, so the cluster refuses writes ({source}). {advice}"),
            );
            Ok(())
        }
        result => result,
    }
}
