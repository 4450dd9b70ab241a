//! Where the log has a gap: the keys of a past revision from the history that etcd keeps until a compaction.

use super::bases::Candidate;
use super::logs::Logs;
use crate::session::{Backups, Opened};
use common::error::line;
use etcd::snapshot::manifest::Proof;
use hosts::fleet::TaskError;
use std::ops::RangeInclusive;

/// The revisions that a snapshot has.
pub(super) fn revisions_in(snapshot: &Opened) -> RangeInclusive<i64> {
    snapshot.keys.compacted.max(1)..=snapshot.contents.newest
}

/// How many of these revisions, the oldest first, are from before they began anew. A restore by hand may keep the cluster's ID.
fn before_last_fall(revisions: &[Option<i64>]) -> usize {
    let mut later = i64::MAX;
    let falls =
        |revision: &Option<i64>| revision.is_some_and(|revision| std::mem::replace(&mut later, revision) < revision);
    revisions.iter().rposition(falls).map_or(0, |at| at + 1)
}

impl Backups<'_> {
    /// Takes a backup or, without a quorum, the snapshot of any member. Call it at the first sign of a gap: a compaction may be near.
    pub(super) async fn hold_history(&self, logs: &mut Logs<'_>) {
        let host = logs.present.witnesses.first().and_then(|witness| self.fleet.inventory.host(&witness.member));
        if let Some(host) = host.filter(|_| logs.history.is_none()) {
            let taken = if logs.present.has_quorum { self.take(None).await } else { self.snapshot_of(host).await };
            logs.history = Some(taken.inspect_err(|error| logs.note(line(error))).ok());
        }
    }

    pub(super) async fn live_history(&self, logs: &mut Logs<'_>) -> Option<Opened> {
        self.hold_history(logs).await;
        logs.history.take()?
    }

    /// A snapshot that has a revision in its history: the first backup after that revision, or the members' data. `ranges` gets the
    /// revisions of those that lack it.
    pub(super) async fn history_with(
        &self,
        revision: i64,
        candidates: &mut [Candidate],
        logs: &mut Logs<'_>,
        ranges: &mut Vec<RangeInclusive<i64>>,
    ) -> Option<Opened> {
        let revisions: Vec<_> =
            candidates.iter().map(|one| one.revision).chain([Some(logs.present.last_revision())]).collect();
        for candidate in candidates
            .iter_mut()
            .skip(before_last_fall(&revisions))
            .filter(|candidate| candidate.revision >= Some(revision))
        {
            let Some(backup) = self.open_candidate(candidate, logs).await else { continue };
            if revisions_in(&backup).contains(&revision) {
                return Some(backup);
            }
            ranges.push(revisions_in(&backup));
            break;
        }
        let live = self.live_history(logs).await?;
        ranges.push(revisions_in(&live));
        revisions_in(&live).contains(&revision).then_some(live)
    }

    /// The snapshot without its changes after a revision, and the members that confirm the result or have confirmed the snapshot.
    pub(super) async fn cut(
        &self,
        later: &Opened,
        revision: i64,
        cluster_id: &str,
    ) -> Result<(Opened, Vec<String>), TaskError> {
        self.require_space("the backup", 2 * later.contents.size)?;
        let file = self.temporary()?;
        let path = file.path().to_owned();
        self.read("writing the snapshot", later, move |keys| keys.write_up_to(revision, &path)).await?;
        let result = self.open_snapshot(later.name.clone(), file.path().to_owned(), Some(file)).await?;
        let proofs = [self.prove(&result, "its history", cluster_id).await?];
        let mut proofs = proofs.into_iter().chain(later.manifest.iter().map(|manifest| manifest.proof.clone()));
        match proofs.find(Proof::is_confirmed) {
            Some(Proof::Verified { confirmed_by, .. }) => Ok((result, confirmed_by)),
            _ => Ok((result, Vec::new())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backups_from_before_the_revisions_began_anew_are_left_out() {
        assert_eq!(before_last_fall(&[Some(5), None, Some(5), Some(9)]), 0);
        assert_eq!(before_last_fall(&[Some(5), Some(90), None, Some(20), Some(100)]), 2);
    }
}
