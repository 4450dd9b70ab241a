//! What was written and deleted within the reach of a rewind. A replay without compactions brings back the whole history.

use super::bursts::is_churn;
use super::bursts::{Actor, Bursts, Deletion, Origin};
use super::bursts::{first_part, is_mark};
use super::last_writes::{KeyWrite, LastWrites};
use super::logs::{Chain, Search};
use super::marks::Marks;
use super::overwrites::{Overwrite, Overwrites};
use super::replay::Replay;
use crate::keys::Selection;
use etcd::identity::ClusterId;
use etcd::snapshot::{Keyspace, SnapshotError};
use etcd::wal::{Effect, LogEntry};
use hosts::fleet::TaskError;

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
    /// The ID that the cluster had then, if a restore has changed it since.
    pub earlier_cluster: Option<ClusterId>,
    /// Where the first column begins.
    pub start: Column,
    pub columns: Vec<Column>,
    /// The largest first.
    pub deletions: Vec<Deletion>,
    /// The newest first.
    pub overwrites: Vec<Overwrite>,
    /// The newest first. Empty unless the keys are selected by a prefix.
    pub last_writes: Vec<KeyWrite>,
}

/// Entries that were applied together, up to this index and revision. The log does not show which entry made a revision, so a step
/// ends where the origin of deletions changes.
pub(super) struct Step {
    pub(super) index: u64,
    pub(super) revision: i64,
    origin: Origin,
}

pub(crate) fn origin_of(entry: &LogEntry, marks: &Marks) -> Option<Origin> {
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
pub(super) fn divide(first: i64, last: i64, least: i64) -> impl Iterator<Item = i64> {
    let parts = ((last - first) / least).clamp(1, COLUMNS);
    (0..=parts).map(move |part| first + (last - first) * part / parts)
}

impl Timeline {
    /// Divides the time if most revisions have one, and otherwise the revisions. `borders` has times with their revisions.
    pub(super) fn set_columns(&mut self, mut borders: Vec<Column>) {
        if borders.first().is_none_or(|start| start.revision > self.first.midpoint(self.last)) {
            borders =
                divide(self.first, self.last, 1).map(|revision| Column { revision, ..Column::default() }).collect();
        }
        borders.last_mut().into_iter().for_each(|last| last.revision = self.last);
        (self.start, self.columns) = (borders.remove(0), borders);
    }

    pub(super) fn count(
        mut self,
        keys: &Keyspace,
        selection: &Selection,
        steps: &[Step],
        search: &Search,
    ) -> Result<Self, SnapshotError> {
        let registry = &selection.registry;
        let (mut bursts, mut overwrites) = (Bursts::new(registry.clone(), search), Overwrites::default());
        let mut last_writes = LastWrites::default();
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
                last_writes.forget_key(key);
                let step = steps.get(steps.partition_point(|step| step.revision < revision));
                return bursts.delete(
                    revision,
                    key,
                    step.map(|step| step.origin.clone()).unwrap_or_default(),
                    is_selected,
                );
            }
            let is_mark = is_mark(registry, key, &one.value);
            bursts.put(revision, one.create_revision, key, is_mark);
            let is_overwrite = one.create_revision != revision;
            if is_selected && is_overwrite && !is_mark && one.lease == 0 && !selection.prefix.is_empty() {
                last_writes.add_overwrite(revision, key);
            }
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
        Ok(Self {
            deletions: bursts.finish(),
            overwrites: overwrites.finish(),
            last_writes: last_writes.finish(),
            ..self
        })
    }
}

/// Replays up to the present. A step also ends at each of the sorted indexes in `borders`.
pub(super) async fn steps(
    replay: &mut Replay<'_>,
    chain: &Chain,
    marks: &Marks,
    borders: &[u64],
) -> Result<Vec<Step>, TaskError> {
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
