//! Compares a snapshot with living members, by the hash of all keys.

use crate::manifest::{DIFFERS, DamageKind, Proof};
use crate::session::{Backups, Opened};
use crate::verify::VerifyError;
use etcd::api::KeyHash;
use futures::future::join_all;
use hosts::fleet::TaskError;
use model::inventory::Host;
use std::collections::BTreeMap;

/// The number of members that have to confirm a backup, if there are so many.
const WITNESSES: usize = 2;

/// The revisions that members had acknowledged just before a snapshot, by host.
pub(crate) type Revisions = BTreeMap<String, i64>;

/// The hashes at a revision that members have computed while a snapshot arrived.
#[derive(Default)]
pub(crate) struct EarlyHashes {
    revision: i64,
    by_host: BTreeMap<String, KeyHash>,
}

impl EarlyHashes {
    /// The host's hash, if it can be compared with a snapshot at `revision` that is compacted up to `compacted`.
    fn comparable(&self, host: &str, revision: i64, compacted: i64) -> Option<KeyHash> {
        self.by_host.get(host).copied().filter(|hash| self.revision == revision && hash.compacted >= compacted)
    }
}

/// Whether a member's revisions contradict that of a new snapshot, which must lie between its linearizable reads before and after.
fn is_apart(before: i64, snapshot: i64, after: i64) -> bool {
    !(before..=after).contains(&snapshot)
}

/// Whether the source and the members that confirm it fail to outnumber those that contradict it.
fn is_outvoted(confirming: usize, differing: usize) -> bool {
    differing > confirming
}

/// Whether one member contradicts a stored backup, and no other says which is right. The member may have been damaged since.
fn is_undecided(is_stored: bool, confirming: usize, differing: usize) -> bool {
    is_stored && (confirming, differing) == (0, 1)
}

impl Backups<'_> {
    pub(crate) async fn revisions(&self, source: &str, cluster_id: &str) -> Revisions {
        let ask = async |host: &Host| {
            Some((host.name.clone(), self.fleet.member(host).await.ok()?.acknowledged_revision().await.ok()?))
        };
        join_all(self.witnesses(source, cluster_id).await.into_iter().map(ask)).await.into_iter().flatten().collect()
    }

    /// Asks for the hashes once `source` has begun to send its snapshot.
    ///
    /// A hash delays the member's writes, so the members compute one after the other, and not for a guessed revision. The snapshot's
    /// revision is known only if nothing was written since `before`. [`Backups::prove_new`] asks for what is missing, and reports errors.
    pub(crate) async fn early_hashes(&self, source: &Host, cluster_id: &str, before: &Revisions) -> EarlyHashes {
        let now = async { self.fleet.member(source).await.ok()?.revision().await.ok() }.await;
        let Some(revision) = now.filter(|now| before.values().all(|before| before == now)) else {
            return EarlyHashes::default();
        };
        let (witnesses, mut by_host) = (self.witnesses(&source.name, cluster_id).await, BTreeMap::new());
        for host in witnesses.into_iter().filter(|host| before.contains_key(&host.name)).take(WITNESSES) {
            let hash = async { self.fleet.member(host).await.ok()?.hash_kv(revision).await.ok() };
            let Some(hash) = hash.await else { break };
            by_host.insert(host.name.clone(), hash);
        }
        EarlyHashes { revision, by_host }
    }

    /// Compares a snapshot that was taken from `source` with the other members, if they still belong to the cluster with this ID.
    ///
    /// # Errors
    /// More of them have other data than the same.
    pub(crate) async fn prove(&self, opened: &Opened, source: &str, cluster_id: &str) -> Result<Proof, VerifyError> {
        let hash = self.hash(opened, opened.keys.compacted).await?;
        self.prove_new(opened, hash, source, cluster_id, &Revisions::new(), &EarlyHashes::default()).await
    }

    /// The same for a snapshot that was just taken. For a stored one, revisions prove nothing: it is the members that may have lost data.
    pub(crate) async fn prove_new(
        &self,
        opened: &Opened,
        hash: u32,
        source: &str,
        cluster_id: &str,
        before: &Revisions,
        early: &EarlyHashes,
    ) -> Result<Proof, VerifyError> {
        let (revision, compacted) = (opened.contents.newest, opened.keys.compacted);
        let (mut confirmed_by, mut differing) = (Vec::new(), Vec::new());
        for host in self.witnesses(source, cluster_id).await {
            match self.agrees(host, opened, hash, before.get(&host.name).copied(), early).await {
                Ok(Some(true)) => confirmed_by.push(host.name.clone()),
                Ok(Some(false)) => differing.push(host.name.clone()),
                Ok(None) => {}
                Err(TaskError::Member { source, .. }) => {
                    self.warn(format!("the backup was not compared with {}: {source}", host.name))
                }
                Err(error) => return Err(error.into()),
            }
            if confirmed_by.len() == WITNESSES && differing.is_empty() {
                break;
            }
        }
        if !differing.is_empty() {
            let others = differing.join(" and ");
            let reason = format!("at revision {revision}, the data of {source} {DIFFERS} {others}");
            self.warn(if is_undecided(before.is_empty(), confirmed_by.len(), differing.len()) {
                format!("{reason}, and no other member can say which is right")
            } else if is_outvoted(confirmed_by.len(), differing.len()) {
                return Err(VerifyError::Damaged { name: opened.name.clone(), reason, kind: DamageKind::Contradicted });
            } else {
                format!("{reason}, which is stale or damaged: {} confirms {source}", confirmed_by.join(" and "))
            });
        }
        Ok(Proof::Verified { revision, compacted, hash, keys: opened.keys.count(), confirmed_by })
    }

    /// The members to compare with. The leader comes last, since computing a hash delays a member's writes.
    async fn witnesses(&self, source: &str, cluster_id: &str) -> Vec<&Host> {
        // Without a manifest, the cluster is unknown.
        if cluster_id.is_empty() || self.fleet.inventory.hosts.is_empty() {
            return Vec::new();
        }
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

    /// Whether a member has the data of a snapshot with this hash. `None` if it does not have that revision any more.
    async fn agrees(
        &self,
        host: &Host,
        opened: &Opened,
        hash: u32,
        before: Option<i64>,
        early: &EarlyHashes,
    ) -> Result<Option<bool>, TaskError> {
        let (revision, compacted) = (opened.contents.newest, opened.keys.compacted);
        let failed = |source| TaskError::Member { member: host.name.clone(), source };
        let Ok(member) = self.fleet.member(host).await else { return Ok(None) };
        // After a linearizable read, it has caught up.
        let after = member.acknowledged_revision().await.map_err(failed)?;
        if before.is_some_and(|before| is_apart(before, revision, after)) {
            return Ok(Some(false));
        }
        let what = format!("waiting for the hash of {}", host.name);
        let theirs = match early.comparable(&host.name, revision, compacted) {
            None => self.waiting(&what, member.comparable_hash(revision, compacted)).await.map_err(failed)?,
            known => known,
        };
        let Some(theirs) = theirs else { return Ok(None) };
        // The member may have compacted since then.
        let ours = if theirs.compacted == compacted { hash } else { self.hash(opened, theirs.compacted).await? };
        // Without keys, etcd's hash also covers what a running compaction has not deleted yet.
        Ok(Some(
            ours == theirs.hash
                || (opened.keys.count() == 0 && member.count_keys(revision).await.map_err(failed)? == 0),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_early_hash_counts_only_for_its_host_and_revision_and_not_from_before_a_compaction() {
        let hash = KeyHash { hash: 1, compacted: 4 };
        let early = EarlyHashes { revision: 9, by_host: [("a".to_owned(), hash)].into() };
        for (host, revision, compacted, counts) in [
            ("a", 9, 4, true),
            ("a", 9, -1, true),
            ("a", 9, 9, false),
            ("a", 10, 4, false),
            ("a", 8, 4, false),
            ("b", 9, 4, false),
        ] {
            assert_eq!(
                early.comparable(host, revision, compacted),
                counts.then_some(hash),
                "{host} {revision} {compacted}"
            );
        }
    }

    #[test]
    fn a_source_or_a_witness_that_stays_behind_is_a_contradiction() {
        for (before, snapshot, after, want) in [(5, 5, 5, false), (5, 6, 9, false), (5, 1, 5, true), (1, 5, 2, true)] {
            assert_eq!(is_apart(before, snapshot, after), want, "{before} {snapshot} {after}");
        }
    }

    #[test]
    fn one_member_alone_does_not_condemn_a_stored_backup() {
        for (is_stored, confirming, differing, want) in
            [(true, 0, 1, true), (false, 0, 1, false), (true, 0, 2, false), (true, 1, 1, false)]
        {
            assert_eq!(is_undecided(is_stored, confirming, differing), want, "{is_stored} {confirming} {differing}");
        }
    }

    #[test]
    fn the_source_must_be_in_the_majority() {
        for (confirming, differing, want) in [(0, 0, false), (0, 1, true), (1, 1, false), (1, 3, true), (2, 2, false)] {
            assert_eq!(is_outvoted(confirming, differing), want, "{confirming} {differing}");
        }
    }
}
