//! What was written and deleted within the reach of a rewind. A replay without compactions brings back the whole history.

use super::bases::{Base, Candidate, MAX_FAILURES};
use super::bursts::is_churn;
use super::bursts::{Actor, Bursts, Deletion, Origin};
use super::bursts::{first_part, is_mark};
use super::history::revisions_in;
use super::logs::{Chain, Logs, Search};
use super::marks::Marks;
use super::overwrites::{Overwrite, Overwrites};
use super::replay::Replay;
use crate::keys::Selection;
use crate::session::{Backups, unreadable};
use common::boxed;
use common::error::line;
use diagnosis::refusal::BackupObstacle;
use etcd::snapshot::manifest::Proof;
use etcd::snapshot::{Keyspace, SnapshotError};
use etcd::wal::{Effect, LogEntry};
use hosts::fleet::{TaskError, blocking};
use model::inventory::Place;
use std::sync::Arc;

const COLUMNS: i64 = 60;
/// Each step costs about 10 ms. Beyond so many, spread over the log, deletions by several actors share a step.
const MAX_STEPS: u64 = 5000;

/// The changes of the selected keys in a part of the time, or of the revisions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Column {
    /// Where it ends. The time is in seconds since the epoch.
    pub revision: i64,
    pub time: Option<i64>,
    pub written: u64,
    pub deleted: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Timeline {
    /// The oldest and the newest revision that a rewind can give.
    pub first: i64,
    pub last: i64,
    /// The revision from which on there is a log. Earlier ones have only their keys.
    pub replayed_from: Option<i64>,
    /// The backup with which it begins.
    pub base: Option<String>,
    pub confirmed_by: Vec<String>,
    /// Where the first column begins.
    pub start: Column,
    pub columns: Vec<Column>,
    /// The largest first.
    pub deletions: Vec<Deletion>,
    /// The newest first.
    pub overwrites: Vec<Overwrite>,
}

/// Entries that were applied together, up to this index and revision. The log does not show which entry made a revision, so a step
/// ends where the origin of deletions changes.
struct Step {
    index: u64,
    revision: i64,
    origin: Origin,
}

fn origin_of(entry: &LogEntry, marks: &Marks) -> Option<Origin> {
    let actor = match entry.request.effect {
        Effect::Revoke => Actor::Lease,
        Effect::Delete if entry.request.user.is_empty() => Actor::Unknown,
        Effect::Delete => Actor::User(entry.request.user.clone()),
        _ => return None,
    };
    let (after, before) = marks.around(entry.index);
    Some(Origin { actor, after, before })
}

/// `first`, and the ends of equal parts up to `last`, each at least `least` long.
fn divide(first: i64, last: i64, least: i64) -> impl Iterator<Item = i64> {
    let parts = ((last - first) / least).clamp(1, COLUMNS);
    (0..=parts).map(move |part| first + (last - first) * part / parts)
}

impl Timeline {
    /// Divides the time if most revisions have one, and otherwise the revisions. `borders` has times with their revisions.
    fn set_columns(&mut self, mut borders: Vec<Column>) {
        if borders.first().is_none_or(|start| start.revision > self.first.midpoint(self.last)) {
            borders =
                divide(self.first, self.last, 1).map(|revision| Column { revision, ..Column::default() }).collect();
        }
        borders.last_mut().into_iter().for_each(|last| last.revision = self.last);
        (self.start, self.columns) = (borders.remove(0), borders);
    }

    fn count(
        mut self,
        keys: &Keyspace,
        selection: &Selection,
        steps: &[Step],
        keeps_all: bool,
    ) -> Result<Self, SnapshotError> {
        let registry = &selection.registry;
        let (mut bursts, mut overwrites) = (Bursts::new(registry.clone(), keeps_all), Overwrites::default());
        keys.changes(self.first, |revision, one, location| {
            let (key, is_put) = (&one.key, location.is_some());
            let (is_selected, at) =
                (selection.has(key), self.columns.partition_point(|column| column.revision < revision));
            if is_selected
                && revision > self.start.revision
                && let Some(column) = self.columns.get_mut(at)
            {
                *if is_put { &mut column.written } else { &mut column.deleted } += 1;
            }
            if !is_put {
                let step = steps.get(steps.partition_point(|step| step.revision < revision));
                return bursts.delete(
                    revision,
                    key,
                    step.map(|step| step.origin.clone()).unwrap_or_default(),
                    is_selected,
                );
            }
            let is_mark = is_mark(registry, key, &one.value);
            bursts.put(revision, key, is_mark);
            let object = registry.read(key);
            if is_selected
                && !is_mark
                && one.lease == 0
                && !object.is_some_and(|object| is_churn(object.kind) || object.kind == "minions")
            {
                let scope = object.map_or(first_part(key), |object| &key[..key.len() - object.name.len()]);
                overwrites.put(revision, one.create_revision, key, scope);
            }
        })?;
        Ok(Self { deletions: bursts.finish(), overwrites: overwrites.finish(), ..self })
    }
}

/// Replays up to the present. A step also ends at each of the sorted indexes in `borders`.
async fn steps(replay: &mut Replay<'_>, chain: &Chain, marks: &Marks, borders: &[u64]) -> Result<Vec<Step>, TaskError> {
    let (first, entries) = (replay.index, (chain.log.last().index - replay.index).max(1));
    let mut steps = vec![Step { index: first, revision: replay.revision, origin: Origin::default() }];
    loop {
        let border = borders.iter().copied().find(|border| *border > replay.index).unwrap_or(u64::MAX);
        let mut origin: Option<Origin> = None;
        let mut takes = |entry: &LogEntry| {
            let may_end = (steps.len() as u64) < MAX_STEPS / 2 + MAX_STEPS / 2 * (entry.index - first) / entries;
            match (&mut origin, origin_of(entry, marks)) {
                _ if entry.index > border => return false,
                (Some(known), Some(next)) if *known != next && may_end => return false,
                (Some(known), Some(next)) => {
                    known.before = next.before;
                    known.actor = if known.actor == next.actor { next.actor } else { Actor::Unknown };
                }
                (None, next) => origin = next,
                (Some(_), None) => {}
            }
            true
        };
        if !replay.step_towards(chain.present.last_revision(), &mut takes).await? {
            return Ok(steps);
        }
        steps.push(Step { index: replay.index, revision: replay.revision, origin: origin.unwrap_or_default() });
    }
}

impl Backups<'_> {
    /// Saves the members' log, and finds out what happened to the selected keys. Each result is a period without a gap, the newest last.
    ///
    /// # Errors
    /// No log can be replayed, and no member answers.
    #[boxed(?Send)]
    pub async fn timeline(&self, selection: &Selection, search: &Search) -> Result<Vec<Timeline>, TaskError> {
        let mut logs = Logs::save(self, search).await?;
        if !logs.has_whole {
            self.hold_history(&mut logs).await;
        }
        while !logs.has_whole && logs.read_member().await? {}
        while logs.chains().first().is_none_or(|chain| chain.log.earliest_base() > 0) && logs.read_saved().await {}
        logs.other_cluster().into_iter().for_each(|text| self.step(text));
        let (mut candidates, mut periods) = (self.candidates(&mut logs).await, Vec::new());
        let (mut covered, mut has_present) = (u64::MAX, false);
        for chain in logs.chains() {
            let (earliest, is_present) = (chain.log.earliest_base(), chain.present == logs.present);
            if earliest >= covered {
                continue;
            }
            let period = self.period(chain, &mut candidates, &mut logs, selection).await;
            if let Ok(Some(period)) = period.inspect_err(|error| logs.note_error(error)) {
                (covered, has_present) = (earliest, has_present || is_present);
                periods.insert(0, period);
            }
        }
        if !has_present {
            periods.extend(self.without_log(&mut logs, selection).await?);
        }
        if periods.is_empty() {
            logs.problems.insert(
                0,
                "no past moment can be reached: no log was replayed, and no member gives its history".to_owned(),
            );
            return Err(TaskError::refused(BackupObstacle::NoPast { problems: logs.problems }));
        }
        Ok(periods)
    }

    /// Replays a log from the oldest base that leads to the members' data.
    async fn period(
        &self,
        mut chain: Chain,
        candidates: &mut Vec<Candidate>,
        logs: &mut Logs<'_>,
        selection: &Selection,
    ) -> Result<Option<Timeline>, TaskError> {
        let mut failures = 0;
        while failures < MAX_FAILURES {
            let Some(base) = self.oldest_base(candidates, &chain.log, logs).await else {
                self.hold_history(logs).await;
                if !logs.read_member().await? {
                    break;
                }
                chain = logs.chains().into_iter().find(|longer| longer.present == chain.present).unwrap_or(chain);
                continue;
            };
            let file = base.backup.as_ref().and_then(|backup| Some(backup.manifest.as_ref()?.file.clone()));
            match self.replayed(&chain, base, &logs.marks, selection).await? {
                Ok(timeline) => return Ok(Some(timeline)),
                Err(why) => logs.note_inexact(file.as_deref().unwrap_or("the whole log"), &why),
            }
            let Some(file) = file else { break };
            candidates.retain(|candidate| candidate.manifest.file != file);
            failures += 1;
        }
        Ok(None)
    }

    /// The inner error says how the members contradict the replay.
    async fn replayed(
        &self,
        chain: &Chain,
        base: Base,
        marks: &Marks,
        selection: &Selection,
    ) -> Result<Result<Timeline, String>, TaskError> {
        let end = marks.last().map(|last| last.time.min(chain.present.time.unix_timestamp() + 1));
        let period = marks.around(base.index).1.zip(end).filter(|(since, until)| since < until);
        let times: Vec<i64> = period.into_iter().flat_map(|(since, until)| divide(since, until, 10)).collect();
        let borders: Vec<u64> = times.iter().map(|time| marks.before(*time).map_or(0, |mark| mark.index)).collect();
        let mut replay = Replay::start(self, chain, &base).await?;
        replay.keeps_history = true;
        let steps = replay.with_bar(async |replay| steps(replay, chain, marks, &borders).await).await?;
        let (last, (keys, proof)) = (replay.revision, replay.prove().await?);
        let mut timeline = match proof {
            Ok(confirmed_by) => Timeline {
                first: keys.compacted.max(1),
                last,
                replayed_from: Some(base.revision()),
                base: base.backup.map(|backup| backup.name),
                confirmed_by,
                ..Timeline::default()
            },
            Err(why) => return Ok(Err(why)),
        };
        let border = |(time, index): (i64, u64)| {
            let revision = steps.iter().find(|step| step.index >= index).map_or(last, |step| step.revision);
            Column { revision, time: Some(time), ..Column::default() }
        };
        timeline.set_columns(times.into_iter().zip(borders).map(border).collect());
        self.counted(timeline, Arc::new(keys), selection.clone(), steps).await.map(Ok)
    }

    /// The history that the members still have. It is kept as a backup, since the next compaction drops it.
    async fn without_log(&self, logs: &mut Logs<'_>, selection: &Selection) -> Result<Option<Timeline>, TaskError> {
        let Some(live) = self.live_history(logs).await else { return Ok(None) };
        let (first, last) = revisions_in(&live).into_inner();
        let mut timeline = Timeline { first, last, ..Timeline::default() };
        for stored in self.store(&live, &[Place::Folder(self.state.join("recovered"))]).await? {
            timeline.base = stored.inspect_err(|error| self.warn(line(error))).ok().map(|stored| stored.to_string());
        }
        if let Some(Proof::Verified { confirmed_by, .. }) = live.manifest.map(|manifest| manifest.proof) {
            timeline.confirmed_by = confirmed_by;
        }
        timeline.set_columns(Vec::new());
        self.counted(timeline, live.keys, selection.clone(), Vec::new()).await.map(Some)
    }

    async fn counted(
        &self,
        timeline: Timeline,
        keys: Arc<Keyspace>,
        selection: Selection,
        steps: Vec<Step>,
    ) -> Result<Timeline, TaskError> {
        let file = keys.file().clone();
        let count = blocking(move || timeline.count(&keys, &selection, &steps, false));
        self.reading("reading the history", &[&file], count).await?.map_err(|error| unreadable("the history", &error))
    }
}
