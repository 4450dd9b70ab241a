//! `write_keys`: writes the keys that `backup put-back` has planned.

use crate::tasks::{ControllerTask, Decision};
use common::error::ExitStatus;
use common::words::quoted;
use diagnosis::refusal::BackupObstacle;
use etcd::api::CallError;
use hosts::fleet::{Fleet, TaskError};
use model::cluster::space::{Database, OPTION, quota_in_settings};
use model::cluster::{Change, Cluster, Needs};
use model::inventory::Host;
use report::count;
use rpc::{GuardedPut, MemberClient, Unwritten, Writes};
use std::sync::Arc;
use std::sync::atomic::Ordering;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteKeys(pub(crate) Arc<Writes>);

fn serving<'c>(cluster: &'c Cluster<'_>) -> Result<&'c Host, TaskError> {
    cluster.observed().map(|(host, _)| host).find(|host| cluster.node(host).serves()).ok_or_else(|| {
        TaskError::problem(ExitStatus::Unhealthy, "no member accepts writes", "`etcd-ha explain` says what to repair")
    })
}

/// Sends transactions, and notes what becomes of each key.
struct Sender<'a> {
    writes: &'a Writes,
    may_nest: bool,
    unwritten: Unwritten,
}

impl Sender<'_> {
    fn note_answer(&mut self, key: Vec<u8>, is_written: bool) {
        if is_written {
            self.writes.written.fetch_add(1, Ordering::Relaxed);
        } else {
            self.unwritten.overtaken.push(key);
        }
    }

    /// Such a rejection ends the work, so it can only be the last one.
    fn rejected_prerequisite(&self) -> Option<&(Vec<u8>, CallError)> {
        self.unwritten.rejected.last().filter(|(key, _)| self.writes.prerequisites.contains(key))
    }

    async fn send_transaction(&mut self, member: &MemberClient, puts: Vec<GuardedPut>) -> Result<(), CallError> {
        if !self.may_nest {
            return self.send_each_key(member, puts).await;
        }
        let answers = match member.put_guarded(puts.clone()).await {
            // etcd does not say which key is the cause.
            Err(error) if error.rejects_only_this_write() => return self.send_each_key(member, puts).await,
            answers => answers?,
        };
        for (put, is_written) in puts.into_iter().zip(answers) {
            self.note_answer(put.key, is_written);
        }
        Ok(())
    }

    async fn send_each_key(&mut self, member: &MemberClient, puts: Vec<GuardedPut>) -> Result<(), CallError> {
        for put in puts {
            let key = put.key.clone();
            match member.put_one_guarded(put).await {
                Err(error) if error.rejects_only_this_write() => self.unwritten.rejected.push((key, error)),
                answer => self.note_answer(key, answer?),
            }
            if self.rejected_prerequisite().is_some() {
                break;
            }
        }
        Ok(())
    }
}

/// Sends the transactions to the host's member, each only while the run has its lock.
async fn send(writes: &Writes, fleet: &Fleet, host: &Host, may_nest: bool) -> Result<(), TaskError> {
    let mut sender = Sender { writes, may_nest, unwritten: Unwritten::default() };
    let all = writes.transactions().len();
    for (number, puts) in (1..).zip(writes.transactions()) {
        if *writes.stop.borrow() {
            return Err(TaskError::Interrupted);
        }
        let puts = puts.map_err(|source| TaskError::Local { path: "the copy of the values".to_owned(), source })?;
        fleet.change_member(host, async |member| sender.send_transaction(&member, puts).await).await?;
        if let Some((key, error)) = sender.rejected_prerequisite() {
            let key = quoted(&String::from_utf8_lossy(key));
            let problem = format!("etcd rejects {key}, without which Kubernetes would delete later objects: {error}");
            let hint = "check `max-request-bytes` and the user's rights; then run the same command again";
            return Err(TaskError::problem(ExitStatus::Failed, problem, hint));
        }
        if all > 1 && (number == 1 || number % 100 == 0) {
            fleet.progress("controller", "write_keys", format!("transaction {number} of {all}"));
        }
    }
    writes.unwritten.get_or_init(|| sender.unwritten);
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
            fleet.recorder.record_start(host, &fleet.connection(host).await?).await?;
        }
        // Beside a member with 3.3, one with 3.2 may be down.
        let may_nest = !cluster.answering().any(|runs| etcd::version::is_old(&runs));
        send(&self.0, fleet, serving(cluster)?, may_nest).await
    }
}
