//! Compares a snapshot with living members, by the hash of all keys.

use crate::catalog::open::VerifyError;
use crate::live::source::reported_status;
use crate::snapshot::Opened;
use crate::workspace::Notifier;
use etcd::api::{CallError, KeyHash, Status};
use etcd::snapshot::manifest::{DamageKind, Proof};
use futures::future::join_all;
use hosts::fleet::{Fleet, TaskError};
use model::inventory::Host;
use rpc::MemberClient;
use std::collections::BTreeMap;

/// The number of members that have to confirm a backup, if there are so many.
const NEEDED_CONFIRMATIONS: usize = 2;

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
fn is_outside_revisions(before: i64, snapshot: i64, after: i64) -> bool {
    !(before..=after).contains(&snapshot)
}

/// Whether the source and the members that confirm it fail to outnumber those that contradict it.
fn is_outvoted(confirming: usize, differing: usize) -> bool {
    differing > confirming
}

/// Whether one member contradicts a stored backup, and no other says which is right. The member may have been damaged since.
fn is_lone_objection_to_stored_backup(is_stored: bool, confirming: usize, differing: usize) -> bool {
    is_stored && (confirming, differing) == (0, 1)
}

/// Says that the data of the member `source` differs from that of the `differing` members. The text ends with their names.
fn describe_disagreement(source: &str, revision: i64, differing: &[String]) -> String {
    format!("at revision {revision}, the data of {source} differs from that of {}", differing.join(" and "))
}

/// What a member says about the data of a snapshot.
enum Vote {
    Confirms,
    Differs,
    /// It cannot be reached, or does not have the snapshot's revision any more.
    Abstains,
}

/// Hashes a snapshot that no member can be asked about. Returns a proof without any confirmation.
pub(crate) async fn prove_without_members(notifier: Notifier<'_>, snapshot: &Opened) -> Result<Proof, TaskError> {
    Ok(make_proof(snapshot, snapshot.hash_keys(notifier).await?, Vec::new()))
}

/// Records that a snapshot is intact, that its keys have this hash, and which members have the same data.
pub(crate) fn make_proof(snapshot: &Opened, hash: u32, confirmed_by: Vec<String>) -> Proof {
    Proof::Verified {
        revision: snapshot.contents.newest,
        compacted: snapshot.keys.compacted,
        hash,
        keys: snapshot.keys.count(),
        confirmed_by,
    }
}

/// The comparison of one member's snapshot with the other members, its witnesses.
pub(crate) struct MemberCheck<'a> {
    pub fleet: &'a Fleet,
    pub notifier: Notifier<'a>,
    /// The host that the snapshot comes from.
    pub source: &'a str,
    /// Only members of this cluster are asked. Empty if the cluster is unknown.
    pub cluster_id: &'a str,
}

impl MemberCheck<'_> {
    /// Asks the other members for their revisions, just before a snapshot is taken. A snapshot below one of them lacks writes.
    /// Members that do not answer are left out.
    pub async fn read_revisions(&self) -> Revisions {
        let witnesses = self.find_witnesses().await;
        let requests = witnesses.into_iter().map(async |host| {
            let member = self.fleet.member(host).await.ok()?;
            let revision = member.acknowledged_revision().await.ok()?;
            Some((host.name.clone(), revision))
        });
        join_all(requests).await.into_iter().flatten().collect()
    }

    /// Saves time by asking other members for their hashes while `source` still sends its snapshot. Errors are ignored, since
    /// the comparison asks again for what is missing.
    ///
    /// A hash delays the member's writes, so only as many as must confirm a backup are asked, one after the other.
    pub async fn read_early_hashes(&self, source: &Host, revisions_before: &Revisions) -> EarlyHashes {
        let Some(revision) = self.predict_snapshot_revision(source, revisions_before).await else {
            return EarlyHashes::default();
        };
        let mut witnesses = self.find_witnesses().await;
        // Only members that have answered just before the snapshot are asked.
        witnesses.retain(|host| revisions_before.contains_key(&host.name));
        let mut by_host = BTreeMap::new();
        for host in witnesses.into_iter().take(NEEDED_CONFIRMATIONS) {
            let Ok(member) = self.fleet.member(host).await else { break };
            let Ok(hash) = member.hash_kv(revision).await else { break };
            by_host.insert(host.name.clone(), hash);
        }
        EarlyHashes { revision, by_host }
    }

    /// Predicts the revision of the snapshot that `source` is still sending. That works only in an idle cluster, where `source`
    /// still has the revision that the members had just before the snapshot. `None` otherwise, or if `source` does not answer.
    async fn predict_snapshot_revision(&self, source: &Host, revisions_before: &Revisions) -> Option<i64> {
        let member = self.fleet.member(source).await.ok()?;
        let current_revision = member.revision().await.ok()?;
        let is_cluster_idle = revisions_before.values().all(|before| *before == current_revision);
        if is_cluster_idle { Some(current_revision) } else { None }
    }

    /// Compares an older snapshot with the members. Their revisions prove nothing then: it is the members that may have lost data.
    pub async fn prove_stored(&self, snapshot: &Opened) -> Result<Proof, VerifyError> {
        let hash = snapshot.hash_keys(self.notifier).await?;
        self.prove(snapshot, hash, &Revisions::new(), &EarlyHashes::default()).await
    }

    /// Compares a snapshot, whose keys have this hash, with one member after the other, until enough confirm it.
    /// `revisions_before` and `early_hashes` were read while the snapshot was taken, and are empty for a stored one.
    ///
    /// # Errors
    /// More members contradict the snapshot than confirm it.
    pub async fn prove(
        &self,
        snapshot: &Opened,
        hash: u32,
        revisions_before: &Revisions,
        early_hashes: &EarlyHashes,
    ) -> Result<Proof, VerifyError> {
        let mut confirming = Vec::new();
        let mut differing = Vec::new();
        for host in self.find_witnesses().await {
            let revision_before = revisions_before.get(&host.name).copied();
            match self.compare_with_member(host, snapshot, hash, revision_before, early_hashes).await {
                Ok(Vote::Confirms) => confirming.push(host.name.clone()),
                Ok(Vote::Differs) => differing.push(host.name.clone()),
                Ok(Vote::Abstains) => {}
                // A failed call to a member says nothing about the snapshot.
                Err(TaskError::Member { source, .. }) => {
                    self.notifier.warn(format!("the backup was not compared with {}: {source}", host.name))
                }
                Err(error) => return Err(error.into()),
            }
            // Once a member differs, all are asked, so that the majority can decide.
            if confirming.len() == NEEDED_CONFIRMATIONS && differing.is_empty() {
                break;
            }
        }
        if !differing.is_empty() {
            let is_stored = revisions_before.is_empty();
            self.judge_disagreement(snapshot, &confirming, &differing, is_stored)?;
        }
        Ok(make_proof(snapshot, hash, confirming))
    }

    /// Judges a snapshot that the `differing` members contradict: fails if they outnumber the `confirming` ones, else warns.
    /// If the snapshot `is_stored`, not just taken, one member alone cannot fail it: that member may have been damaged since.
    fn judge_disagreement(
        &self,
        snapshot: &Opened,
        confirming: &[String],
        differing: &[String],
        is_stored: bool,
    ) -> Result<(), VerifyError> {
        let source = self.source;
        let reason = describe_disagreement(source, snapshot.contents.newest, differing);
        if is_lone_objection_to_stored_backup(is_stored, confirming.len(), differing.len()) {
            self.notifier.warn(format!("{reason}, and no other member can say which is right"));
            return Ok(());
        }
        if is_outvoted(confirming.len(), differing.len()) {
            return Err(VerifyError::Damaged { name: snapshot.name.clone(), reason, kind: DamageKind::Contradicted });
        }
        // With its source, the snapshot has the majority, so the warning blames the differing members.
        self.notifier
            .warn(format!("{reason}, which is stale or damaged: {} confirms {source}", confirming.join(" and ")));
        Ok(())
    }

    /// Finds the witnesses: the members to compare a snapshot with.
    /// The leader comes last, since computing a hash delays a member's writes.
    async fn find_witnesses(&self) -> Vec<&Host> {
        let hosts = &self.fleet.inventory.hosts;
        // An empty ID means that the snapshot's cluster is unknown.
        if self.cluster_id.is_empty() || hosts.is_empty() {
            return Vec::new();
        }
        // A backup must be usable while the cluster is down. It then just stays unconfirmed.
        let Ok(members) = self.fleet.health_cache.get().await else { return Vec::new() };
        let mut followers = Vec::new();
        let mut leaders = Vec::new();
        for host in hosts {
            let Some(status) = reported_status(&members, host) else { continue };
            if !self.can_be_witness(host, status) {
                continue;
            }
            let is_leader = status.leader == Some(status.member);
            if is_leader {
                leaders.push(host);
            } else {
                followers.push(host);
            }
        }
        [followers, leaders].concat()
    }

    /// Whether the member on `host` can confirm the snapshot. It must be a voter of the snapshot's cluster, and have a leader.
    /// The snapshot's own source counts only if there is no other host.
    fn can_be_witness(&self, host: &Host, status: &Status) -> bool {
        let has_other_hosts = self.fleet.inventory.hosts.len() > 1;
        if host.name == self.source && has_other_hosts {
            return false;
        }
        let is_voter = !status.learner;
        let is_in_same_cluster = status.cluster.to_string() == self.cluster_id;
        is_voter && is_in_same_cluster && status.leader.is_some()
    }

    /// Finds out whether the member on `host` has the snapshot's data at the snapshot's revision, by the hash of all keys.
    /// `revision_before` is the member's revision just before a new snapshot, and `None` for a stored one.
    /// A member abstains if it cannot be reached, or no longer has that revision.
    async fn compare_with_member(
        &self,
        host: &Host,
        snapshot: &Opened,
        snapshot_hash: u32,
        revision_before: Option<i64>,
        early_hashes: &EarlyHashes,
    ) -> Result<Vote, TaskError> {
        let revision = snapshot.contents.newest;
        let call_error = |source| TaskError::Member { member: host.name.clone(), source };
        let Ok(member) = self.fleet.member(host).await else { return Ok(Vote::Abstains) };
        // This read makes the member catch up. A new snapshot's revision must lie between the reads before and after it.
        let revision_after = member.acknowledged_revision().await.map_err(call_error)?;
        if revision_before.is_some_and(|before| is_outside_revisions(before, revision, revision_after)) {
            return Ok(Vote::Differs);
        }

        let member_hash =
            self.reuse_or_request_hash(host, &member, snapshot, early_hashes).await.map_err(call_error)?;
        let Some(member_hash) = member_hash else { return Ok(Vote::Abstains) };
        let has_same_data = self.do_hashes_match(snapshot, snapshot_hash, member_hash).await?
            || are_both_empty(snapshot, &member).await.map_err(call_error)?;
        Ok(if has_same_data { Vote::Confirms } else { Vote::Differs })
    }

    /// Returns the hash of a member's keys at the snapshot's revision. `None` if the member no longer has that revision.
    /// The member is asked only if `early_hashes`, which were read during the download, have no fitting hash.
    async fn reuse_or_request_hash(
        &self,
        host: &Host,
        member: &MemberClient,
        snapshot: &Opened,
        early_hashes: &EarlyHashes,
    ) -> Result<Option<KeyHash>, CallError> {
        let revision = snapshot.contents.newest;
        let compacted_revision = snapshot.keys.compacted;
        if let Some(early_hash) = early_hashes.comparable(&host.name, revision, compacted_revision) {
            return Ok(Some(early_hash));
        }
        let label = format!("waiting for the hash of {}", host.name);
        self.notifier.show_waiting(&label, member.comparable_hash(revision, compacted_revision)).await
    }

    /// Whether a member's hash matches the snapshot. A compaction changes the hash, so if the member has compacted since,
    /// the snapshot is hashed again as if it had been compacted equally far.
    async fn do_hashes_match(
        &self,
        snapshot: &Opened,
        snapshot_hash: u32,
        member_hash: KeyHash,
    ) -> Result<bool, TaskError> {
        let expected_hash = if member_hash.compacted == snapshot.keys.compacted {
            snapshot_hash
        } else {
            snapshot.hash_after_compaction(self.notifier, member_hash.compacted).await?
        };
        Ok(member_hash.hash == expected_hash)
    }
}

/// Whether both the snapshot and the member have no keys at the snapshot's revision. Their hashes can differ even so:
/// without keys, etcd's hash also covers what a running compaction has not deleted yet.
async fn are_both_empty(snapshot: &Opened, member: &MemberClient) -> Result<bool, CallError> {
    let revision = snapshot.contents.newest;
    Ok(snapshot.keys.count() == 0 && member.count_keys(revision).await? == 0)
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
            assert_eq!(is_outside_revisions(before, snapshot, after), want, "{before} {snapshot} {after}");
        }
    }

    #[test]
    fn one_member_alone_does_not_condemn_a_stored_backup() {
        for (is_stored, confirming, differing, want) in
            [(true, 0, 1, true), (false, 0, 1, false), (true, 0, 2, false), (true, 1, 1, false)]
        {
            assert_eq!(
                is_lone_objection_to_stored_backup(is_stored, confirming, differing),
                want,
                "{is_stored} {confirming} {differing}"
            );
        }
    }

    #[test]
    fn the_source_must_be_in_the_majority() {
        for (confirming, differing, want) in [(0, 0, false), (0, 1, true), (1, 1, false), (1, 3, true), (2, 2, false)] {
            assert_eq!(is_outvoted(confirming, differing), want, "{confirming} {differing}");
        }
    }
}
