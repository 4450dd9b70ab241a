//! `verify_restore`: behind the fence, compares each member with the backup and disarms the alarms that came with it. After an undo,
//! waits for the members that served before.

use super::restoring::request;
use crate::tasks::check::compare_members::compared;
use crate::tasks::{ControllerTask, Decision, ObservedIn};
use diagnosis::cause::Obstacle;
use etcd::api::KeyHash;
use futures::future::try_join_all;
use hosts::fleet::{Depth, Fleet, TaskError};
use model::cluster::problem::Problem;
use model::cluster::restore::Action;
use model::cluster::{Cluster, Needs};
use model::host::{HostFacts, RestoreRecord, Stage};
use model::inventory::Host;
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct VerifyRestore {}

const UNCOMPARED: &str = "They open to clients without a comparison with the backup, and keep its alarms. Give the inventory's `auth` the \
                          password from the time of the backup, then run `etcd-ha status`";

/// Compares a member with the backup. Returns false if it has moved on too far for that.
async fn compare(fleet: &Fleet, host: &Host, record: &RestoreRecord) -> Result<bool, TaskError> {
    let (member, name) = (fleet.member(host).await?, &host.name);
    let failed = |source| TaskError::Member { member: name.clone(), source };
    let hash = member.comparable_hash(record.revision, record.compacted).await.map_err(failed)?;
    let Some(KeyHash { hash, .. }) = hash.filter(|hash| hash.compacted == record.compacted) else { return Ok(false) };
    let keys = member.count_keys(record.revision).await.map_err(failed)?;
    if (hash, keys) == (record.hash, record.keys) {
        return Ok(true);
    }
    Err(Obstacle::UnlikeBackup {
        host: name.to_owned(),
        keys,
        hash,
        backup_keys: record.keys,
        backup_hash: record.hash,
    }
    .into())
}

impl ControllerTask for VerifyRestore {
    fn needs(&self) -> Needs {
        Needs { members: true, ..Needs::default() }
    }

    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        let restore = request(cluster)?;
        let serving = cluster.members.as_ref().map_or(0, |members| members.serving());
        let with_data =
            cluster.nodes().filter(|node| node.host().is_some() && node.facts().is_unknown_or(HostFacts::has_data));
        let before = restore.record.serving.min(with_data.count());
        Ok(match restore.action {
            Action::Undo if serving < before => {
                Decision::unhealthy(format!("{serving} of {before} members serve again"), ObservedIn::Cluster)
            }
            Action::Restore if !cluster.restore_reached(Stage::Verified) => Decision::Probe,
            _ => Decision::Nothing,
        })
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        let (record, hosts) = (&request(cluster)?.record, &cluster.inventory.hosts);
        let with_backup = hosts.iter().map(|host| compare(fleet, host, record));
        // A connection from before the members had a quorum has no login.
        fleet.forget_answers().await;
        let are_compared = match try_join_all(with_backup).await {
            Err(TaskError::Member { source, .. }) if source.is_denied() => {
                fleet.warn(
                    "controller",
                    format!("the restored members refuse this machine's login ({source}). {UNCOMPARED}"),
                );
                return Ok(());
            }
            result => result?,
        };
        if are_compared.contains(&false) {
            let why = "expired leases or a compaction changed the members since their start, so they are compared with each other, not with the backup";
            fleet.warn("controller", why.to_owned());
            let members = compared(fleet, Depth::Hashes).await?;
            if let Some(problem) = members.problems.iter().find(|problem| matches!(problem, Problem::Data(_))) {
                return Err(Obstacle::RestoredDataDiffers { problem: problem.clone() }.into());
            }
        }
        let Some(host) = hosts.first() else { return Ok(()) };
        fleet.change_member(host, async |member| member.disarm_all().await).await
    }
}
