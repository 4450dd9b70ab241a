//! `write_keys`: writes the keys that `backup put-back` has planned.

use crate::tasks::{ControllerTask, Decision};
use common::error::ExitStatus;
use diagnosis::refusal::BackupObstacle;
use hosts::fleet::{Fleet, TaskError};
use model::cluster::space::{Database, OPTION, quota_in_settings};
use model::cluster::{Change, Cluster, Needs};
use model::inventory::Host;
use report::count;
use rpc::Writes;
use std::sync::Arc;
use std::sync::atomic::Ordering;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteKeys(pub(crate) Arc<Writes>);

fn serving<'c>(cluster: &'c Cluster<'_>) -> Result<&'c Host, TaskError> {
    cluster.observed().map(|(host, _)| host).find(|host| cluster.node(host).serves()).ok_or_else(|| {
        TaskError::problem(ExitStatus::Unhealthy, "no member accepts writes", "`etcd-ha explain` says what to repair")
    })
}

/// Sends the transactions to the host's member, each only while the run has its lock.
async fn send(writes: &Writes, fleet: &Fleet, host: &Host, may_nest: bool) -> Result<(), TaskError> {
    let (mut overtaken, all) = (Vec::new(), writes.transactions().len());
    for (number, puts) in (1..).zip(writes.transactions()) {
        if *writes.stop.borrow() {
            return Err(TaskError::Interrupted);
        }
        let puts = puts.map_err(|source| TaskError::Local { path: "the copy of the values".to_owned(), source })?;
        let keys: Vec<_> = puts.iter().map(|put| put.key.clone()).collect();
        let mut written = Vec::new();
        let sent = fleet
            .change_member(host, async |member| {
                if may_nest {
                    written = member.put_guarded(puts).await?;
                } else {
                    member.put_each_guarded(puts, &mut written).await?;
                }
                Ok(())
            })
            .await;
        writes.written.fetch_add(written.iter().filter(|is_written| **is_written).count(), Ordering::Relaxed);
        sent?;
        overtaken.extend(keys.into_iter().zip(written).filter(|(_, is_written)| !is_written).map(|(key, _)| key));
        if all > 1 && (number == 1 || number % 100 == 0) {
            fleet.progress("controller", "write_keys", format!("transaction {number} of {all}"));
        }
    }
    writes.overtaken.get_or_init(|| overtaken);
    Ok(())
}

impl ControllerTask for WriteKeys {
    fn needs(&self) -> Needs {
        Needs { members: true, ..Needs::default() }
    }

    fn check(&self, cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        // etcd does not count the writes of a nested transaction against its quota.
        let bytes = self.0.bytes;
        let mut databases =
            cluster.inventory.hosts.iter().filter_map(|host| Some((host, Database::of(cluster, host)?)));
        // A lower quota in the inventory is the one after the next deploy.
        let next =
            |host: &Host| if host.settings.contains_key(OPTION) { quota_in_settings(&host.settings) } else { u64::MAX };
        if databases
            .any(|(host, database)| database.refuses_writes || database.size + bytes > database.quota.min(next(host)))
        {
            return Err(TaskError::refused(BackupObstacle::NoRoomForKeys { bytes }));
        }
        serving(cluster)?;
        Ok(Decision::one(Change::WriteKeys, format!("write {}", count(self.0.keys, "key"))))
    }

    /// The member has confirmed each transaction.
    fn verify(&self, _cluster: &Cluster<'_>) -> Result<Decision, TaskError> {
        Ok(Decision::Nothing)
    }

    async fn apply(&self, cluster: &Cluster<'_>, fleet: &Fleet) -> Result<(), TaskError> {
        for (host, _) in cluster.observed() {
            fleet.note_begin(host, &fleet.connection(host).await?).await?;
        }
        // Beside a member with 3.3, one with 3.2 may be down.
        let may_nest = !cluster.answering().any(|runs| etcd::version::is_old(&runs));
        send(&self.0, fleet, serving(cluster)?, may_nest).await
    }
}
