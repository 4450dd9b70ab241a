//! Replays one log on one base, and takes the snapshot of the wanted moment.

use super::{Goal, PastData};
use crate::rewind::bases::Base;
use crate::rewind::logs::Chain;
use crate::rewind::present::Present;
use crate::rewind::replay::Replay;
use crate::snapshot::Opened;
use crate::workspace::{Notifier, Workspace};
use common::boxed;
use etcd::wal::{Effect, LogEntry};
use hosts::fleet::{Controller, TaskError};
use report::count;

/// Limits for [`Replay::advance`] that never stop it.
const NO_REVISION_LIMIT: i64 = i64::MAX;
const NO_INDEX_LIMIT: u64 = u64::MAX;

/// Replays a write-ahead log on `base`, takes a snapshot at the goal, and continues to the present, where the members' hashes
/// confirm the replay. The inner error says why the result would not be exact.
#[boxed(?Send)]
pub(super) async fn replay_to_goal(
    controller: &Controller,
    workspace: &Workspace<'_>,
    goal: Goal,
    chain: &Chain,
    base: Base,
) -> Result<Result<PastData, String>, TaskError> {
    let mut replay = Replay::start(controller, workspace, chain, &base).await?;
    let base_manifest = base.backup.and_then(|backup| backup.manifest);
    match goal {
        Goal::Entry(index, _) => replay.advance(NO_REVISION_LIMIT, index).await?,
        Goal::Revision(revision) => replay.advance(revision, NO_INDEX_LIMIT).await?,
    }
    let reached = replay.revision;
    if matches!(goal, Goal::Revision(revision) if revision != reached) {
        replay.end().await;
        return Ok(Err(format!("the log ends at revision {reached}")));
    }

    let GoalSnapshot { mut snapshot, snapshot_index, compacted_reads, last_missed_entry } =
        take_snapshot_at_goal(&mut replay, goal, &chain.present).await?;
    let (_, verdict) = replay.prove().await?;
    let confirmed_by = match verdict {
        Ok(members) => members,
        Err(reason) => return Ok(Err(reason)),
    };
    if let Some(index) = last_missed_entry {
        // The first replay has passed the goal, so a second one adds the missed changes to the snapshot.
        let incomplete = Base { backup: Some(snapshot), index: snapshot_index };
        snapshot = replay_up_to_entry(controller, workspace, chain, incomplete, index).await?;
    }
    warn_of_compacted_reads(workspace.notifier, compacted_reads);
    Ok(Ok(PastData { snapshot, confirmed_by, member: Some(chain.member.clone()), base: base_manifest }))
}

/// The snapshot that a replay has taken at its goal.
struct GoalSnapshot {
    snapshot: Opened,
    /// The last log entry in the snapshot.
    snapshot_index: u64,
    /// The number of transactions up to that entry that read a compacted revision.
    compacted_reads: usize,
    /// The last change that belongs to the goal's revision, if the snapshot lacks it.
    last_missed_entry: Option<u64>,
}

/// Takes the snapshot of a replay that has just reached `goal`. The replay may be past the goal afterwards.
/// Leases and users change without a new revision, so a past revision includes such changes up to the next successful write.
async fn take_snapshot_at_goal(
    replay: &mut Replay<'_>,
    goal: Goal,
    present: &Present,
) -> Result<GoalSnapshot, TaskError> {
    let includes_later_changes = match goal {
        // The present revision is the exception, since the entries after it may not be committed.
        Goal::Revision(revision) => present.revision != Some(revision),
        Goal::Entry(..) => false,
    };
    if includes_later_changes {
        advance_to_next_write(replay).await?;
    }
    let snapshot = replay.snapshot().await?;
    let snapshot_index = replay.index;
    let compacted_reads = replay.doubtful;
    // Only applying the next write shows whether it fails. If it does, the snapshot may have been taken too early.
    let last_missed_entry = if includes_later_changes {
        replay.with_bar(async |replay| last_change_before_next(replay).await).await?
    } else {
        None
    };
    Ok(GoalSnapshot { snapshot, snapshot_index, compacted_reads, last_missed_entry })
}

/// Applies log entries, and stops before the first one that may write keys.
async fn advance_to_next_write(replay: &mut Replay<'_>) -> Result<(), TaskError> {
    while replay.step(&mut |entry| !entry.request.effect.may_write()).await? {}
    Ok(())
}

/// Applies the write-ahead log to `base` up to the entry `last_index`, in a private etcd, and returns a snapshot of the result.
async fn replay_up_to_entry(
    controller: &Controller,
    workspace: &Workspace<'_>,
    chain: &Chain,
    base: Base,
    last_index: u64,
) -> Result<Opened, TaskError> {
    let mut replay = Replay::start(controller, workspace, chain, &base).await?;
    // etcd has its own copy now, so this frees disk space.
    drop(base);
    replay.advance(NO_REVISION_LIMIT, last_index).await?;
    let snapshot = replay.snapshot().await?;
    replay.end().await;
    Ok(snapshot)
}

/// Warns if a replay has applied transactions that their clients may believe to have failed.
fn warn_of_compacted_reads(notifier: Notifier<'_>, transactions: usize) {
    if transactions > 0 {
        notifier.warn(format!(
            "the log has {} that read a compacted revision; etcd before 3.7 applies their writes although the client gets an error",
            count(transactions, "transaction")
        ));
    }
}

/// Goes on to the next revision. Only applying a write shows whether it fails, so leases or users may have changed since the last
/// snapshot. Returns the last entry that did that.
async fn last_change_before_next(replay: &mut Replay<'_>) -> Result<Option<u64>, TaskError> {
    let revision = replay.revision;
    let mut changes = [None; 2];
    let mut note = |entry: &LogEntry| {
        if matches!(entry.request.effect, Effect::State | Effect::Revoke | Effect::Compaction(_)) {
            changes = [Some(entry.index), changes[0]];
        }
        true
    };
    while replay.step_towards(revision + 1, &mut note).await? {}
    Ok(changes.into_iter().flatten().find(|index| replay.revision == revision || *index < replay.index))
}
