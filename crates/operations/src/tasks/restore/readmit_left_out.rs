//! `readmit_left_out`: after an undo, lets the members start again that the restore has retired. It starts none of them.

use super::leave_out::{mark_kind, on_left_out};
use super::restoring::request;
use crate::tasks::decision::{Decision, Summary};
use crate::tasks::scripts::ReadmitScript;
use crate::tasks::task::ControllerTask;
use common::error::line;
use hosts::fleet::{Fleet, TaskError};
use hosts::host::{Script, member_script};
use model::cluster::left_out::entry_for;
use model::cluster::restore::Restore;
use model::cluster::{Change, Cluster};
use model::host::OtherHost;
use model::inventory::Host;
use serde::Deserialize;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReadmitLeftOut {}

/// Removes the mark of this restore. The user may have put the host into the inventory again, and then this run has its lock.
async fn readmit(cluster: &Cluster<'_>, fleet: &Fleet, other: &OtherHost) -> Result<(), TaskError> {
    let kind = mark_kind(request(cluster)?);
    let undone_cluster = request(cluster)?.record.cluster_id;
    let build_script =
        |host: &Host| member_script(host, ReadmitScript { kind: &kind, undone_cluster: &undone_cluster }.section());
    let Some(host) = cluster.inventory.hosts.iter().find(|host| host.address == other.address) else {
        return on_left_out(fleet, Vec::from_iter(entry_for(cluster.inventory, other)), &build_script).await;
    };
    fleet.connection(host).await?.run(Script::new("allow etcd to start", &build_script(host))).await?;
    fleet.forget(host).await;
    Ok(())
}

fn to_readmit(restore: &Restore) -> impl Iterator<Item = &OtherHost> {
    restore.record.former.left_out.iter().filter(|host| !restore.stay_retired.contains(host))
}

fn stays_retired(host: &OtherHost, why: &str) -> String {
    format!("if the restore has retired `{}`, it stays retired: {why}", host.name)
}

impl ControllerTask for ReadmitLeftOut {
    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        let hosts = to_readmit(request(cluster)?);
        let summary = |host: &OtherHost| Summary::new(format!("allow etcd on `{}` to start again", host.name));
        Ok(Decision::all(Change::Harmless, hosts.map(summary).collect()))
    }

    fn warnings(&self, cluster: &Cluster<'_>) -> Vec<String> {
        let hosts = cluster.pass.restore.into_iter().flat_map(|restore| &restore.stay_retired);
        hosts.map(|host| stays_retired(host, "it cannot be reached")).collect()
    }

    /// The hosts are not among the observed ones.
    fn verify(&self, _cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        Ok(Decision::Nothing)
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        for host in to_readmit(request(cluster)?) {
            // It may be gone for good, which must not keep the others from their undo.
            if let Err(error) = readmit(cluster, fleet, host).await {
                fleet.warn("controller", stays_retired(host, &line(&error)));
            }
        }
        Ok(())
    }
}
