//! Reads a stretch of the past without a gap: by a replay of the log, or from the old revisions in a snapshot.

use super::bases::{Base, Candidate, MAX_FAILURES, open_oldest_base};
use super::history::{cache_live_history, confirming_members, revisions_in};
use super::last_deletion::GAP;
use super::logs::{Chain, Logs, Search};
use super::marks::Marks;
use super::replay::Replay;
use super::timeline::{Column, Step, Timeline, divide, steps};
use crate::keys::Selection;
use crate::snapshot::{Opened, unreadable};
use crate::workspace::Notifier;
use etcd::snapshot::Keyspace;
use hosts::fleet::{TaskError, blocking};
use std::sync::Arc;
use time::OffsetDateTime;

/// A time without a gap, and a database with all its revisions.
pub struct Period {
    pub timeline: Timeline,
    pub(crate) keys: Arc<Keyspace>,
    /// The log shows that no selected key was deleted in so many revisions before its first one.
    pub(crate) quiet_before: i64,
    /// A time from which on it has all changes with their times, in seconds since the epoch.
    pub(crate) since: Option<i64>,
}

/// Whether the last entries up to this one delete no selected key, as far as the log has them.
fn is_quiet_before(log: &etcd::wal::Log, index: u64, selection: &Selection) -> bool {
    let mut next = index.saturating_sub(GAP).max(log.first());
    while next <= index {
        // Entries that cannot be read may have a deletion, so the answer is then no.
        let entries = log.entries_from(next).unwrap_or_default();
        let Some(last) = entries.back() else { return false };
        if entries.iter().any(|entry| entry.index <= index && selection.may_lose_to(&entry.request)) {
            return false;
        }
        next = last.index + 1;
    }
    true
}

/// Replays `chain`, an unbroken stretch of write-ahead log, on the oldest backup that it continues. If the result differs from
/// the members' data, that backup is dropped from `backups`, and the next is tried.
/// `None` after [`MAX_FAILURES`] differing results, or when nothing is left to try.
pub(super) async fn replay_longest_period(
    mut chain: Chain,
    backups: &mut Vec<Candidate>,
    logs: &mut Logs<'_>,
    selection: &Selection,
) -> Result<Option<Period>, TaskError> {
    for _attempt in 0..MAX_FAILURES {
        let Some(base) = extend_chain_to_base(&mut chain, backups, logs).await else { break };
        let base_manifest = base.backup.as_ref().and_then(|backup| backup.manifest.as_ref());
        let base_file = base_manifest.map(|manifest| manifest.file.clone());
        match replay_period(&chain, base, logs, selection).await? {
            Ok(period) => return Ok(Some(period)),
            Err(reason) => logs.note_inexact(base_file.as_deref().unwrap_or("the whole log"), &reason),
        }
        // A replay on an empty database has no other backup to try.
        let Some(base_file) = base_file else { break };
        backups.retain(|backup| backup.manifest.file != base_file);
    }
    Ok(None)
}

/// Opens the oldest base (a backup or an empty database) on which the write-ahead log in `chain` can be replayed.
/// While there is none, it extends `chain` backwards with the log of another member. `None` when no member is left.
async fn extend_chain_to_base(chain: &mut Chain, backups: &mut [Candidate], logs: &mut Logs<'_>) -> Option<Base> {
    loop {
        if let Some(base) = open_oldest_base(backups, &chain.log, logs).await {
            return Some(base);
        }
        // If no base is found, the members' old revisions have to do. Fetch them before a compaction drops them.
        cache_live_history(logs).await;
        if !logs.read_next_member_log().await {
            return None;
        }
        let chain_with_same_end = logs.build_gapless_chains().into_iter().find(|other| other.present == chain.present);
        if let Some(extended) = chain_with_same_end {
            *chain = extended;
        }
    }
}

/// Where a column of the timeline's chart begins or ends.
struct ColumnBorder {
    /// In seconds since the epoch.
    time: i64,
    /// The last log entry up to that time.
    index: u64,
}

/// Divides the time from the log entry `first_index` to `now` into the columns of a chart, and returns their borders.
/// Only the part that the time marks cover counts; they say how far the log had come at each time. Empty if they cover nothing.
fn divide_into_columns(marks: &Marks, first_index: u64, now: OffsetDateTime) -> Vec<ColumnBorder> {
    const MIN_COLUMN_SECONDS: i64 = 10;
    let (_, time_after_first) = marks.around(first_index);
    let Some(start) = time_after_first else { return Vec::new() };
    let Some(last_mark) = marks.last() else { return Vec::new() };
    // The times of marks are rounded up to the next second.
    let end = last_mark.time.min(now.unix_timestamp() + 1);
    if start >= end {
        return Vec::new();
    }
    let times = divide(start, end, MIN_COLUMN_SECONDS);
    times.map(|time| ColumnBorder { time, index: marks.before(time).map_or(0, |mark| mark.index) }).collect()
}

/// Makes the empty columns of a chart. Each gets the revision that the replay had reached at its border.
fn make_columns(borders: &[ColumnBorder], replay_steps: &[Step], last_revision: i64) -> Vec<Column> {
    let mut columns = Vec::new();
    for border in borders {
        let step = replay_steps.iter().find(|step| step.index >= border.index);
        // A border after the last step gets the revision at which the replay ended.
        let revision = step.map_or(last_revision, |step| step.revision);
        columns.push(Column { revision, time: Some(border.time), ..Column::default() });
    }
    columns
}

/// Replays a write-ahead log on `base` without its compactions, so that all revisions stay, and counts what happened to the
/// selected keys. `base` is a backup or an empty database. The inner error says how the result differs from the members' data.
pub(super) async fn replay_period(
    chain: &Chain,
    base: Base,
    logs: &Logs<'_>,
    selection: &Selection,
) -> Result<Result<Period, String>, TaskError> {
    let column_borders = divide_into_columns(&logs.marks, base.index, chain.present.time);
    let mut replay = Replay::start(&logs.fleet.controller, logs.workspace, chain, &base).await?;
    let replay_steps = replay_without_compactions(&mut replay, chain, &logs.marks, &column_borders).await?;
    let last_revision = replay.revision;
    let (keys, verdict) = replay.prove().await?;
    let confirmed_by = match verdict {
        Ok(members) => members,
        Err(reason) => return Ok(Err(reason)),
    };

    let oldest_kept_revision = keys.compacted.max(1);
    let base_revision = base.revision();
    let mut timeline = Timeline {
        first: oldest_kept_revision,
        last: last_revision,
        replayed_from: Some(base_revision),
        base: base.backup.map(|backup| backup.name),
        confirmed_by,
        ..Timeline::default()
    };
    timeline.set_columns(make_columns(&column_borders, &replay_steps, last_revision));
    let mut period =
        count_changes(logs.workspace.notifier, timeline, Arc::new(keys), selection, replay_steps, logs.search).await?;
    let (_, time_after_base) = logs.marks.around(base.index);
    period.since = time_after_base;
    let revisions_in_base = base_revision - period.timeline.first;
    period.quiet_before = count_quiet_revisions_before_period(&chain.log, base.index, revisions_in_base, selection);
    Ok(Ok(period))
}

/// Counts the revisions just before a period in which, according to `log`, no selected key was deleted.
/// Only the [`GAP`] entries up to `base_index`, where the replay began, are checked: deletions further apart are separate events.
fn count_quiet_revisions_before_period(
    log: &etcd::wal::Log,
    base_index: u64,
    revisions_in_base: i64,
    selection: &Selection,
) -> i64 {
    if !is_quiet_before(log, base_index, selection) {
        return 0;
    }
    // The period includes the old revisions in the base backup, so only the rest of the checked entries lies before it.
    (GAP as i64 - revisions_in_base).max(0)
}

/// Runs a replay with a progress bar, and keeps all revisions. Returns the steps that it records for the timeline's chart,
/// whose columns have these `borders`.
async fn replay_without_compactions(
    replay: &mut Replay<'_>,
    chain: &Chain,
    marks: &Marks,
    borders: &[ColumnBorder],
) -> Result<Vec<Step>, TaskError> {
    let border_indexes: Vec<u64> = borders.iter().map(|border| border.index).collect();
    replay.keeps_history = true;
    replay.with_bar(async |replay| steps(replay, chain, marks, &border_indexes).await).await
}

/// Reads what happened to the selected keys since the last compaction in a snapshot. Without a log, the changes have no times.
pub(crate) async fn read_history_in_snapshot(
    notifier: Notifier<'_>,
    snapshot: &Opened,
    selection: &Selection,
    search: &Search,
) -> Result<Period, TaskError> {
    let (first, last) = revisions_in(snapshot).into_inner();
    let mut timeline = Timeline { first, last, base: Some(snapshot.name.clone()), ..Timeline::default() };
    if let Some(manifest) = &snapshot.manifest {
        timeline.confirmed_by = confirming_members(&manifest.proof);
    }
    // Given no columns by time, the timeline divides its chart by revisions.
    let no_time_columns = Vec::new();
    timeline.set_columns(no_time_columns);
    let no_replay_steps = Vec::new();
    count_changes(notifier, timeline, snapshot.keys.clone(), selection, no_replay_steps, search).await
}

/// Fills an empty timeline with the changes of the selected keys in a database, on another thread.
/// `replay_steps` tells who made each deletion and when, if the database comes from a replay.
async fn count_changes(
    notifier: Notifier<'_>,
    timeline: Timeline,
    keys: Arc<Keyspace>,
    selection: &Selection,
    replay_steps: Vec<Step>,
    search: &Search,
) -> Result<Period, TaskError> {
    let thread_keys = keys.clone();
    let selection = selection.clone();
    let search = search.clone();
    let counting = blocking(move || timeline.count(&thread_keys, &selection, &replay_steps, &search));
    let counted = notifier.show_reading("reading the history", &[keys.file()], counting).await?;
    let timeline = counted.map_err(|error| unreadable("the history", &error))?;
    // Only a log tells when the period began and what preceded it, so a caller with a log sets the last two fields.
    Ok(Period { timeline, keys, quiet_before: 0, since: None })
}
