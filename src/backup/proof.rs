//! Compares a snapshot with living members, by the hash of all keys.

use super::manifest::Proof;
use super::session::{Backups, Opened};
use crate::fleet::TaskError;
use crate::inventory::Host;
use etcd::client::KeyHash;

/// The number of members that have to confirm a backup, if there are so many.
const WITNESSES: usize = 2;

impl Backups<'_> {
    /// Compares a snapshot that was taken from `source` with the other members, if they still belong to the cluster with this ID.
    ///
    /// # Errors
    /// Members have other data, and none has the same.
    pub(super) async fn prove(&self, opened: &Opened, source: &str, cluster_id: &str) -> Result<Proof, TaskError> {
        let (revision, compacted) = (opened.contents.newest, opened.keys.compacted);
        let hash = opened.read(move |keys| keys.hash(compacted)).await?;
        let (mut confirmed_by, mut differing) = (Vec::new(), Vec::new());
        for host in self.witnesses(source, cluster_id).await {
            let Some(theirs) = self.hash_of(host, revision, compacted).await else { continue };
            // The member may have compacted since then.
            let ours = if theirs.compacted == compacted {
                hash
            } else {
                opened.read(move |keys| keys.hash(theirs.compacted)).await?
            };
            if ours == theirs.hash { &mut confirmed_by } else { &mut differing }.push(host.name.clone());
            if confirmed_by.len() == WITNESSES {
                break;
            }
        }
        if !differing.is_empty() {
            let others = differing.join(" and ");
            let reason = format!("at revision {revision}, the data of {source} differs from that of {others}");
            if confirmed_by.is_empty() {
                return Err(TaskError::BadBackup { name: opened.name.clone(), reason });
            }
            self.warn(format!("{reason}, which is stale or damaged: {} confirms {source}", confirmed_by.join(" and ")));
        }
        Ok(Proof::Verified { revision, compacted, hash, keys: opened.keys.count(), confirmed_by })
    }

    /// The members to compare with. The leader comes last, since computing a hash delays a member's writes.
    async fn witnesses(&self, source: &str, cluster_id: &str) -> Vec<&Host> {
        let Ok(members) = self.fleet.standing_cluster(None).await else { return Vec::new() };
        let status = |host: &Host| Some(&members.member(&host.name)?.probe.report.as_ref().ok()?.status);
        let all = &self.fleet.inventory.hosts;
        let mut hosts: Vec<&Host> = all.iter().filter(|host| host.name != source || all.len() == 1).collect();
        hosts.retain(|host| {
            status(host).is_some_and(|status| {
                !status.learner && status.leader.is_some() && status.cluster.to_string() == cluster_id
            })
        });
        hosts.sort_by_key(|host| status(host).map(|status| status.leader == Some(status.member)));
        hosts
    }

    /// A member's hash at a revision. `None` if it does not have that revision any more, or cannot tell.
    async fn hash_of(&self, host: &Host, revision: i64, compacted: i64) -> Option<KeyHash> {
        let member = self.fleet.member(host).await.ok()?;
        // After a linearizable read, it has caught up.
        let hash = async {
            member.acknowledged_revision().await?;
            member.comparable_hash(revision, compacted).await
        };
        hash.await
            .inspect_err(|error| self.warn(format!("the backup was not compared with {}: {error}", host.name)))
            .ok()?
    }
}
