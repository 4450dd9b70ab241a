//! Where the log has a gap: the keys of a past revision from the history that etcd keeps until a compaction.

use super::bases::Candidate;
use super::logs::Logs;
use crate::snapshot::{LocalFile, Opened, open_snapshot};
use crate::take::{download_snapshot, take_backup};
use crate::workspace::Workspace;
use common::error::line;
use etcd::snapshot::manifest::Proof;
use hosts::fleet::TaskError;
use std::ops::RangeInclusive;

/// The revisions that a snapshot has.
pub(super) fn revisions_in(snapshot: &Opened) -> RangeInclusive<i64> {
    snapshot.keys.compacted.max(1)..=snapshot.contents.newest
}

/// How many of these revisions, the oldest first, are from before they began anew. A restore by hand may keep the cluster's ID.
fn count_before_last_reset(revisions: &[Option<i64>]) -> usize {
    let mut later = i64::MAX;
    let falls =
        |revision: &Option<i64>| revision.is_some_and(|revision| std::mem::replace(&mut later, revision) < revision);
    revisions.iter().rposition(falls).map_or(0, |at| at + 1)
}

/// Takes a snapshot of the running cluster for the old revisions in it, and caches it in `logs`. A failure is noted, not retried.
/// Call it at the first sign of a gap in the write-ahead log, since the next compaction drops those revisions.
pub(super) async fn cache_live_history(logs: &mut Logs<'_>) {
    if logs.has_requested_live_snapshot {
        return;
    }
    let fleet = logs.fleet;
    // A witness is a member that has answered with a hash of its keys. Without one, there is no member to ask.
    let Some(witness) = logs.present.witnesses.first() else { return };
    let Some(host) = fleet.inventory.host(&witness.member) else { return };
    let result = if logs.present.has_quorum {
        let from_any_member = None;
        take_backup(fleet, logs.workspace, from_any_member).await
    } else {
        // A regular backup needs a quorum, so the unconfirmed data of one member has to do.
        download_snapshot(fleet, logs.workspace, host).await
    };
    logs.has_requested_live_snapshot = true;
    match result {
        Ok(snapshot) => logs.live_snapshot = Some(snapshot),
        Err(error) => logs.note(line(&error)),
    }
}

/// Hands over the snapshot of the running cluster, and takes it first if needed. `None` if no member gives one.
pub(super) async fn take_live_history(logs: &mut Logs<'_>) -> Option<Opened> {
    cache_live_history(logs).await;
    logs.has_requested_live_snapshot = false;
    logs.live_snapshot.take()
}

/// Finds a snapshot in which `revision` is not compacted yet: the first backup after that revision, or else the members' data.
/// `candidates` has the oldest backup first. `available` collects the revisions seen, for the error message after `None`.
pub(super) async fn find_snapshot_with_revision(
    revision: i64,
    candidates: &mut [Candidate],
    logs: &mut Logs<'_>,
    available: &mut Vec<RangeInclusive<i64>>,
) -> Option<Opened> {
    // One backup is enough to try, since later ones are compacted at least as far.
    if let Some(backup) = open_first_backup_since(revision, candidates, logs).await {
        if revisions_in(&backup).contains(&revision) {
            return Some(backup);
        }
        available.push(revisions_in(&backup));
    }
    let live = take_live_history(logs).await?;
    available.push(revisions_in(&live));
    if revisions_in(&live).contains(&revision) { Some(live) } else { None }
}

/// Opens the oldest readable backup that was taken at `revision` or later, if there is one.
async fn open_first_backup_since(revision: i64, oldest_first: &mut [Candidate], logs: &mut Logs<'_>) -> Option<Opened> {
    let mut revisions: Vec<Option<i64>> = oldest_first.iter().map(|candidate| candidate.revision).collect();
    revisions.push(Some(logs.present.last_revision()));
    // A restore by hand can reset the revision. In the backups before that, the same number means other data.
    let outdated_backups = count_before_last_reset(&revisions);
    for candidate in oldest_first.iter_mut().skip(outdated_backups) {
        let is_late_enough = candidate.revision.is_some_and(|newest| newest >= revision);
        if is_late_enough && let Some(backup) = candidate.open(logs).await {
            return Some(backup);
        }
    }
    None
}

/// Writes a copy of a snapshot without the changes of keys after `revision`, and opens that copy.
pub(super) async fn drop_changes_after(
    workspace: &Workspace<'_>,
    snapshot: &Opened,
    revision: i64,
) -> Result<Opened, TaskError> {
    // The result needs room once as a temporary file, and once when it is stored.
    workspace.folder.require_space("the backup", 2 * snapshot.contents.size)?;
    let file = workspace.folder.create_temporary()?;
    let path = file.path().to_owned();
    snapshot
        .read_keys(workspace.notifier, "writing the snapshot", move |keys| keys.write_up_to(revision, &path))
        .await?;
    open_snapshot(workspace.notifier, snapshot.name.clone(), LocalFile::temporary(file)).await
}

/// The members that have confirmed the data with this proof.
pub(super) fn confirming_members(proof: &Proof) -> Vec<String> {
    match proof {
        Proof::Verified { confirmed_by, .. } => confirmed_by.clone(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backups_from_before_the_revisions_began_anew_are_left_out() {
        assert_eq!(count_before_last_reset(&[Some(5), None, Some(5), Some(9)]), 0);
        assert_eq!(count_before_last_reset(&[Some(5), Some(90), None, Some(20), Some(100)]), 2);
    }
}
