//! Reads all of the past that logs, backups and the members still have, and says why the rest cannot be seen.

use super::bases::{Base, Candidate, MAX_FAILURES};
use super::history::revisions_in;
use super::last_deletion::GAP;
use super::logs::{Chain, Logs, Search};
use super::replay::Replay;
use super::timeline::{Column, Step, Timeline, divide, steps};
use crate::keys::Selection;
use crate::session::{Backups, Opened, unreadable};
use common::boxed;
use common::error::line;
use diagnosis::refusal::BackupObstacle;
use etcd::snapshot::Keyspace;
use etcd::snapshot::manifest::Proof;
use hosts::fleet::{TaskError, blocking};
use std::sync::Arc;

/// A time without a gap, and a database with all its revisions.
pub struct Period {
    pub timeline: Timeline,
    pub(crate) keys: Arc<Keyspace>,
    /// The log shows that no selected key was deleted in so many revisions before its first one.
    pub(crate) quiet_before: i64,
    /// A time from which on it has all changes with their times, in seconds since the epoch.
    pub(crate) since: Option<i64>,
}

/// Why the time before a revision was not read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unseen {
    pub before: i64,
    pub causes: Vec<String>,
    /// Whether the data exists, and this machine has failed to read it.
    pub is_fixable: bool,
}

impl From<Unseen> for TaskError {
    fn from(Unseen { before, causes, is_fixable }: Unseen) -> Self {
        Self::refused(BackupObstacle::Unseen { before, causes, is_fixable })
    }
}

#[derive(Default)]
pub struct Past {
    /// The newest last.
    pub periods: Vec<Period>,
    /// The newest gap.
    pub unseen: Option<Unseen>,
}

/// Whether the last entries up to this one delete no selected key, as far as the log has them.
fn is_quiet_before(log: &etcd::wal::Log, index: u64, selection: &Selection) -> bool {
    let mut next = index.saturating_sub(GAP).max(log.first());
    while next <= index {
        let entries = log.entries_from(next).unwrap_or_default();
        let Some(last) = entries.back() else { return false };
        if entries.iter().any(|entry| entry.index <= index && selection.may_lose_to(&entry.request)) {
            return false;
        }
        next = last.index + 1;
    }
    true
}

impl Backups<'_> {
    /// Saves the members' log, and finds out what happened to the selected keys, also before restores.
    ///
    /// # Errors
    /// No log can be replayed, and no member answers.
    #[boxed(?Send)]
    pub async fn timeline(&self, selection: &Selection, search: &Search) -> Result<Past, TaskError> {
        let mut past = self.past_of_cluster(selection, search).await?;
        if search.cluster_id.is_some() {
            return Ok(past);
        }
        for id in self.earlier_clusters().await {
            match self.past_of_cluster(selection, &Search { cluster_id: Some(id), ..search.clone() }).await {
                Ok(mut earlier) => {
                    earlier.periods.iter_mut().for_each(|period| period.timeline.earlier_cluster = Some(id));
                    past.periods.splice(..0, earlier.periods);
                    past.unseen = past.unseen.or(earlier.unseen);
                }
                Err(error) => {
                    let before = past.periods.first().map_or(0, |period| period.timeline.first);
                    past.unseen.get_or_insert(Unseen {
                        before,
                        causes: vec![format!("before a restore, {}", line(&error))],
                        is_fixable: false,
                    });
                }
            }
        }
        Ok(past)
    }

    /// The history of the selected keys under one cluster ID.
    #[boxed(?Send)]
    pub(crate) async fn past_of_cluster(&self, selection: &Selection, search: &Search) -> Result<Past, TaskError> {
        let mut logs = Logs::save(self, search).await?;
        if !logs.has_whole {
            self.hold_history(&mut logs).await;
        }
        while !logs.has_whole && logs.read_member().await {}
        while logs.chains().first().is_none_or(|chain| chain.log.earliest_base() > 0) && logs.read_saved().await {}
        let (mut candidates, mut periods) = (self.candidates(&mut logs).await, Vec::new());
        let (mut covered, mut has_present) = (u64::MAX, false);
        for chain in logs.chains() {
            let (earliest, is_present) = (chain.log.earliest_base(), chain.present == logs.present);
            if earliest >= covered {
                continue;
            }
            let period = self.period(chain, &mut candidates, &mut logs, selection).await;
            if let Ok(Some(period)) = period.inspect_err(|error| logs.note_failure(error)) {
                (covered, has_present) = (earliest, has_present || is_present);
                periods.insert(0, period);
            }
        }
        if !has_present {
            periods.extend(self.without_log(&mut candidates, &mut logs, selection).await?);
        }
        if periods.is_empty() {
            logs.problems.insert(
                0,
                "no past moment can be reached: no log was replayed, and no member gives its history".to_owned(),
            );
            return Err(TaskError::refused(BackupObstacle::NoPast { problems: logs.problems }));
        }
        let unseen = self.unseen(&periods, logs).await;
        Ok(Past { periods, unseen })
    }

    async fn unseen(&self, periods: &[Period], logs: Logs<'_>) -> Option<Unseen> {
        let mut before = periods.last()?.timeline.first;
        for Period { timeline, .. } in periods.iter().rev() {
            if timeline.last >= before {
                before = before.min(timeline.first);
            }
        }
        let is_restored_at =
            self.restored_at(&logs.present.cluster_id).await.is_some_and(|revision| before <= revision);
        if before <= 1 || (is_restored_at && !self.earlier_clusters().await.is_empty()) {
            return None;
        }
        if !logs.failures.is_empty() {
            return Some(Unseen { before, causes: logs.failures, is_fixable: true });
        }
        let places: Vec<String> =
            self.places(&[]).iter().chain(&logs.search.places).map(|place| format!("`{place}`")).collect();
        let lacking = format!("no earlier backup in {} is continued by the log", places.join(", "));
        let cause = match logs.chains().first().map(|chain| &chain.log) {
            _ if is_restored_at => "the cluster was restored then, and no host has the log from before".to_owned(),
            None => "there is no intact log up to the present".to_owned(),
            Some(log) if log.upgrade().is_some() => {
                format!("a replay does not cross a change of etcd's minor version, and {lacking}")
            }
            Some(log) if log.first() > 1 => format!("the members have purged their older log files, and {lacking}"),
            Some(_) => lacking,
        };
        Some(Unseen { before, causes: [vec![cause], logs.problems].concat(), is_fixable: false })
    }

    /// Replays a log from the oldest base that leads to the members' data.
    async fn period(
        &self,
        mut chain: Chain,
        candidates: &mut Vec<Candidate>,
        logs: &mut Logs<'_>,
        selection: &Selection,
    ) -> Result<Option<Period>, TaskError> {
        let mut failures = 0;
        while failures < MAX_FAILURES {
            let Some(base) = self.oldest_base(candidates, &chain.log, logs).await else {
                self.hold_history(logs).await;
                if !logs.read_member().await {
                    break;
                }
                chain = logs.chains().into_iter().find(|longer| longer.present == chain.present).unwrap_or(chain);
                continue;
            };
            let file = base.backup.as_ref().and_then(|backup| Some(backup.manifest.as_ref()?.file.clone()));
            match self.replayed(&chain, base, logs, selection).await? {
                Ok(period) => return Ok(Some(period)),
                Err(why) => logs.note_inexact(file.as_deref().unwrap_or("the whole log"), &why),
            }
            let Some(file) = file else { break };
            candidates.retain(|candidate| candidate.manifest.file != file);
            failures += 1;
        }
        Ok(None)
    }

    /// The inner error says how the members contradict the replay.
    pub(super) async fn replayed(
        &self,
        chain: &Chain,
        base: Base,
        logs: &Logs<'_>,
        selection: &Selection,
    ) -> Result<Result<Period, String>, TaskError> {
        let marks = &logs.marks;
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
        let period = self.counted(timeline, Arc::new(keys), selection.clone(), steps, logs.search).await?;
        let in_base = period.timeline.replayed_from.unwrap_or(last) - period.timeline.first;
        let quiet_before =
            if is_quiet_before(&chain.log, base.index, selection) { (GAP as i64 - in_base).max(0) } else { 0 };
        Ok(Ok(Period { quiet_before, since: marks.around(base.index).1, ..period }))
    }

    /// The history that the members still have. It is kept as a backup, since the next compaction drops it.
    /// Of a cluster that a restore has replaced, the last snapshot has that history.
    async fn without_log(
        &self,
        candidates: &mut [Candidate],
        logs: &mut Logs<'_>,
        selection: &Selection,
    ) -> Result<Option<Period>, TaskError> {
        let mut snapshot = self.live_history(logs).await;
        if let Some(live) = &mut snapshot
            && !logs.search.is_dry
        {
            for stored in self.store(live, &[self.spare_place()]).await? {
                match stored {
                    Ok(stored) => live.name = stored.to_string(),
                    Err(error) => self.warn(line(&error)),
                }
            }
        }
        if snapshot.is_none()
            && logs.search.cluster_id.is_some()
            && let Some(newest) = candidates.last_mut()
        {
            snapshot = self.open_candidate(newest, logs).await;
        }
        let Some(snapshot) = snapshot else { return Ok(None) };
        self.history_in(&snapshot, selection, logs.search).await.map(Some)
    }

    /// The time since the last compaction in a snapshot.
    pub(crate) async fn history_in(
        &self,
        snapshot: &Opened,
        selection: &Selection,
        search: &Search,
    ) -> Result<Period, TaskError> {
        let (first, last) = revisions_in(snapshot).into_inner();
        let mut timeline = Timeline { first, last, base: Some(snapshot.name.clone()), ..Timeline::default() };
        if let Some(Proof::Verified { confirmed_by, .. }) = snapshot.manifest.as_ref().map(|manifest| &manifest.proof) {
            timeline.confirmed_by.clone_from(confirmed_by);
        }
        timeline.set_columns(Vec::new());
        self.counted(timeline, snapshot.keys.clone(), selection.clone(), Vec::new(), search).await
    }

    async fn counted(
        &self,
        timeline: Timeline,
        keys: Arc<Keyspace>,
        selection: Selection,
        steps: Vec<Step>,
        search: &Search,
    ) -> Result<Period, TaskError> {
        let file = keys.file().clone();
        let search = search.clone();
        let count = blocking(move || {
            Ok(Period {
                timeline: timeline.count(&keys, &selection, &steps, &search)?,
                keys,
                quiet_before: 0,
                since: None,
            })
        });
        self.reading("reading the history", &[&file], count).await?.map_err(|error| unreadable("the history", &error))
    }
}
