//! Finds deletions and their values, in the cheapest source that has them. A put-back writes the values.

mod absent;
mod leases;
mod older;
mod origins;
mod pick;
mod recent;
mod values;

pub use absent::Remainder;
pub use leases::{drop_ended_leases, may_outlive_lease};
pub use pick::{Category, Pick};
pub(crate) use recent::written_since;

use crate::keys::Selection;
use crate::live::keys::LiveKeys;
use crate::rewind::{
    Deletion, LogPlace, Past, Period, Search, Unseen, read_history_in_snapshot, read_past, replay_last_deletion,
};
use crate::snapshot::unreadable;
use crate::take::take_backup;
use crate::workspace::Workspace;
use absent::AbsentKeys;
use common::boxed;
use common::error::{ExitStatus, line};
use etcd::identity::ClusterId;
use etcd::snapshot::KeyFile;
use hosts::fleet::{Fleet, TaskError, blocking};
use pick::Window;
use recent::Recent;
use std::ops::RangeInclusive;
use std::sync::Arc;
use time::OffsetDateTime;
use values::{Deleted, Values};

/// Why the keys may not be those that the user misses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Doubt {
    /// More keys may have been deleted up to this revision.
    MayHaveBegunBy(i64),
    /// A later time could not be read.
    MayNotBeNewest,
    /// The deletion was not found, so the keys are those of a backup that are absent now.
    Older { backup: String, taken: Option<OffsetDateTime> },
}

#[derive(Default)]
pub struct Found {
    /// The newest first.
    pub deletions: Vec<Deletion>,
    /// `None` for a list, and if nothing was deleted.
    pub values: Option<Arc<KeyFile>>,
    /// The deletions with absent keys that `values` lacks: by category, and then the newest first.
    pub remainders: Vec<Remainder>,
    /// The revisions that were searched for those. `None` stands for the cluster's whole past.
    pub searched: Option<RangeInclusive<i64>>,
    /// The ID that the cluster had then, if a restore has changed it since.
    pub earlier_cluster: Option<ClusterId>,
    pub doubt: Option<Doubt>,
    /// The cause of the doubt.
    pub unseen: Option<Unseen>,
    /// How many keys outside of the selection the same request has deleted, if the members' history still shows that.
    pub deleted_beside: u64,
}

#[derive(Clone, Copy)]
struct Finder<'a> {
    fleet: &'a Fleet,
    workspace: &'a Workspace<'a>,
    live: &'a LiveKeys<'a>,
    selection: &'a Selection,
    search: &'a Search,
    pick: Pick,
}

impl Found {
    fn with(mut self, values: Values, window: &Window) -> Self {
        if values.has_mark && window.after > 1 {
            self.doubt = Some(Doubt::MayHaveBegunBy(window.after));
        }
        Self { values: Some(Arc::new(values.file)), ..self }
    }

    /// The result of a further source, unless that has seen less of the deletion.
    fn or_better(self, next: Self) -> Self {
        let Some(own) = self.deletions.first() else {
            if next.deletions.is_empty() && next.remainders.len() < self.remainders.len() {
                return Self { doubt: next.doubt, ..self };
            }
            return next;
        };
        let keys = |found: &Self| found.deletions.iter().map(|one| one.keys).sum::<u64>();
        let has_it = next.deletions.first().is_some_and(|other| other.last >= own.last);
        if has_it && (next.doubt.is_none() || keys(&next) > keys(&self)) { next } else { self }
    }
}

impl Finder<'_> {
    /// The deletions in a window, and which values they need.
    fn judge(&self, window: &Window) -> (Found, Option<Deleted>) {
        let deletions = window.picked(self.pick, self.selection);
        let doubt = (!window.settles(self.pick, &deletions)).then_some(Doubt::MayHaveBegunBy(window.after));
        let deleted = (self.pick != Pick::List && !deletions.is_empty())
            .then(|| Deleted::of(&deletions, self.selection, self.pick));
        (Found { deletions, doubt, ..Found::default() }, deleted)
    }

    /// Compares the numbers of all keys before and after a deletion that took one request. That only adds a hint, so a failure is a
    /// warning.
    async fn count_keys_deleted_beside(&self, found: &Found) -> u64 {
        let [deletion] = &found.deletions[..] else { return 0 };
        if found.values.is_none() || deletion.first != deletion.last || self.selection.prefix.is_empty() {
            return 0;
        }
        let client = &self.live.client;
        match tokio::try_join!(client.count_keys(deletion.first - 1), client.count_keys(deletion.first)) {
            Ok((before, after)) => before.saturating_sub(after).saturating_sub(deletion.keys),
            Err(error) if error.is_compacted_revision() => 0,
            Err(source) => {
                let reason = common::error::line(&TaskError::Member { member: self.live.host.name.clone(), source });
                self.workspace.notifier.warn(format!("the same request may have deleted other keys, too: {reason}"));
                0
            }
        }
    }

    /// Whether no dearer source is needed.
    fn is_answered(&self, found: &Found) -> bool {
        found.doubt.is_none() || (self.pick == Pick::List && !found.deletions.is_empty())
    }

    /// Reads the members' history by a watch or, if that would burden a member, from a snapshot.
    async fn in_history(&self) -> Result<Found, TaskError> {
        let mut recent = Recent::new(self.live, self.selection).await?;
        // A user who names a time has said where the accident begins.
        let first_read = async {
            if matches!(self.pick, Pick::Since(_)) { recent.extend().await } else { recent.extend_while_cheap().await }
        };
        let log = LogPlace::of(self.fleet.at(self.live.host));
        let (mut extended, marks) = tokio::join!(first_read, log.read_marks(self.workspace.notifier));
        // Only `--since` depends on the time marks. Otherwise, deletions just lack their times if the host does not give them.
        let marks = if matches!(self.pick, Pick::Since(_)) { marks? } else { marks.unwrap_or_default() };
        if matches!(self.pick, Pick::Since(_)) && marks.is_empty() {
            let problem =
                "`--since` does not work, because the members note times only with `backup: { rewind: true }`";
            let hint =
                "without `--since`, the newest deletion comes back; `--from-revision REVISION` takes all from there on";
            return Err(TaskError::problem(ExitStatus::Refused, problem, hint));
        }
        let found = loop {
            let is_last = !extended.inspect_err(|error| self.workspace.notifier.warn(line(error))).unwrap_or(false)
                || !recent.is_cut_short();
            let window = recent.window(&self.fleet.facts_cache, &marks, self.search).await?;
            let (mut found, deleted) = self.judge(&window);
            if let Some(deleted) = deleted
                && (is_last || found.doubt.is_none())
            {
                found = found.with(
                    deleted.in_cluster(&recent.changes, self.live, self.workspace.folder.create_key_file()?).await?,
                    &window,
                );
            }
            if is_last || found.doubt.is_none() {
                let mut absent = AbsentKeys::from_changes(&recent.changes, self.selection);
                absent.exclude_chosen(found.values.as_deref())?;
                found.remainders = absent.count_by_deletion(&window.deletions, self.selection);
                if window.after > 1 {
                    found.searched = Some(window.after..=self.live.revision);
                }
                break found;
            }
            extended = recent.extend().await;
        };
        if self.is_answered(&found) || !recent.is_cut_short() || matches!(self.pick, Pick::Since(_)) {
            return Ok(found);
        }
        drop(recent);
        let snapshot = take_backup(self.fleet, self.workspace, None).await?;
        let period = read_history_in_snapshot(self.workspace.notifier, &snapshot, self.selection, self.search).await?;
        drop(snapshot);
        Ok(found.or_better(self.in_period(&period).await?))
    }

    async fn in_period(&self, period: &Period) -> Result<Found, TaskError> {
        let window = Window {
            after: period.timeline.first,
            since: period.since,
            quiet_before: period.quiet_before,
            joins_folders: self.search.joins_folders,
            deletions: period.timeline.deletions.clone(),
        };
        let (mut found, deleted) = self.judge(&window);
        if let Some(deleted) = deleted {
            let keys = period.keys.clone();
            let file = self.workspace.folder.create_key_file()?;
            let read = blocking(move || deleted.in_database(&keys, file));
            let values =
                self.workspace.notifier.show_reading("reading the values", &[period.keys.file(); 2], read).await?;
            found = found.with(values.map_err(|error| unreadable("the history", &error))?, &window);
        }
        found.remainders = self.find_remainders(period, found.values.as_deref()).await?;
        if window.after > 1 || !self.reaches_present(period) {
            found.searched = Some(window.after..=period.timeline.last);
        }
        Ok(found)
    }

    fn reaches_present(&self, period: &Period) -> bool {
        let is_before_restore = period.timeline.earlier_cluster.is_some() || self.search.cluster_id.is_some();
        !is_before_restore && period.timeline.last >= self.live.revision
    }

    /// The deletions of a period that have absent keys besides the chosen ones.
    async fn find_remainders(&self, period: &Period, chosen: Option<&KeyFile>) -> Result<Vec<Remainder>, TaskError> {
        let deletions = &period.timeline.deletions;
        let deleted_keys: u64 = deletions.iter().map(|one| one.keys).sum();
        if deleted_keys == chosen.map_or(0, KeyFile::count) as u64 {
            return Ok(Vec::new());
        }
        let keys = period.keys.clone();
        let selection = self.selection.clone();
        let read = blocking(move || AbsentKeys::from_database(&keys, &selection));
        let absent =
            self.workspace.notifier.show_reading("counting the absent keys", &[period.keys.file()], read).await?;
        let mut absent = absent.map_err(|error| unreadable("the history", &error))?;
        absent.exclude_chosen(chosen)?;
        if !self.reaches_present(period) {
            absent.exclude_live(self.live).await?;
        }
        Ok(absent.count_by_deletion(deletions, self.selection))
    }

    /// The live history, and then the replay of as little as possible.
    async fn search_recent_history(&self) -> Result<Found, TaskError> {
        let found = match self.workspace.notifier.show_waiting("reading the history", self.in_history()).await {
            // A compaction came between two requests.
            Err(TaskError::Member { source, .. }) if source.is_compacted_revision() => self.empty_result(),
            found => found?,
        };
        if self.is_answered(&found) {
            return Ok(found);
        }
        let (revision, time) = match self.pick {
            Pick::At(revision) | Pick::From(revision) | Pick::AbsentFrom(revision, _) => (revision, None),
            Pick::Since(time) => (i64::MAX, Some(time)),
            Pick::List | Pick::Newest => (i64::MAX, None),
        };
        // The search of all logs meets the same error, and saves the log first.
        match replay_last_deletion(self.fleet, self.workspace, self.selection, self.search, revision, time).await {
            Ok(Some(period)) => Ok(found.or_better(self.in_period(&period).await?)),
            Ok(None) | Err(_) => Ok(found),
        }
    }

    fn empty_result(&self) -> Found {
        Found { doubt: Some(Doubt::MayHaveBegunBy(self.live.revision)), ..Found::default() }
    }

    /// Improves on `best`, the result so far, by searching the history in all write-ahead logs from new to old.
    /// If that history has a gap and shows no deletion, the backups are searched too.
    async fn search_all_logs_and_backups(&self, mut best: Found) -> Result<Found, TaskError> {
        let Past { periods, unseen: newest_gap } = self.read_past_or_gap(&best).await?;
        for period in periods.iter().rev() {
            let candidate = self.search_past_period(period, newest_gap.as_ref()).await?;
            best = best.or_better(candidate);
            if self.is_answered(&best) {
                return Ok(best);
            }
        }
        if let Some(gap) = newest_gap {
            return self.finish_search_with_gap(best, gap).await;
        }
        if best.deletions.is_empty() {
            // The history is complete, so it is certain that there is no such deletion.
            best.doubt = None;
        }
        Ok(Found { unseen: None, ..best })
    }

    /// Reads the history of the selected keys from all write-ahead logs.
    /// If that is refused, returns an empty history with one gap: all revisions before those that `result_so_far` covers.
    async fn read_past_or_gap(&self, result_so_far: &Found) -> Result<Past, TaskError> {
        let refusal = match read_past(self.fleet, self.workspace, self.selection, self.search).await {
            Ok(past) => return Ok(past),
            Err(error) if error.refusal().is_some() => error,
            Err(error) => return Err(error),
        };
        let searched_back_to = match result_so_far.doubt {
            Some(Doubt::MayHaveBegunBy(revision)) => revision,
            _ => self.live.revision,
        };
        let gap = Unseen { before: searched_back_to, causes: vec![line(&refusal)], is_fixable: false };
        Ok(Past { periods: Vec::new(), unseen: Some(gap) })
    }

    /// Searches one period of the history. A gap after the period may hide a newer deletion, which makes the result doubtful.
    async fn search_past_period(&self, period: &Period, newest_gap: Option<&Unseen>) -> Result<Found, TaskError> {
        let mut result = self.in_period(period).await?;
        result.earlier_cluster = period.timeline.earlier_cluster;
        let has_user_named_revision = matches!(self.pick, Pick::At(_));
        if has_user_named_revision && !result.deletions.is_empty() {
            // This is the requested deletion, so newer ones do not matter.
            return Ok(result);
        }
        let is_before_gap = newest_gap.is_some_and(|gap| period.timeline.last < gap.before);
        if is_before_gap {
            result.doubt.get_or_insert(Doubt::MayNotBeNewest);
        }
        Ok(result)
    }

    /// Notes a gap in the history in `result`. If no deletion was found so far, the backups are searched first.
    ///
    /// # Errors
    /// The gap is fixable: its data exists, but this machine has failed to read it. Or a backup cannot be searched.
    async fn finish_search_with_gap(&self, mut result: Found, gap: Unseen) -> Result<Found, TaskError> {
        if gap.is_fixable {
            return Err(gap.into());
        }
        if result.deletions.is_empty()
            && let Some(from_backup) = self.in_backups().await?
        {
            result = merge_backup_result(result, from_backup);
        }
        Ok(Found { unseen: Some(gap), ..result })
    }
}

/// Combines a search of the logs that has found no deletion with the result from a backup.
/// The backup's result stands alone if it shows the deletion, or if the logs are from before a restore.
/// Otherwise the backup only supplies the values of the missing keys, and its doubt about them.
fn merge_backup_result(mut from_logs: Found, from_backup: Found) -> Found {
    let backup_shows_deletion = !from_backup.deletions.is_empty();
    let are_logs_before_restore = from_logs.earlier_cluster.is_some();
    if backup_shows_deletion || are_logs_before_restore {
        return from_backup;
    }
    // Remainders count the keys that stay absent. A backup cannot bring back keys whose lease has ended.
    from_logs.remainders.retain(|remainder| remainder.category == Category::Expired);
    Found { values: from_backup.values, doubt: from_backup.doubt, ..from_logs }
}

/// Finds deletions of the keys in `selection`; `pick` says which deletions are wanted. The recent history is searched first,
/// since that is cheap. All logs and backups are searched only if the answer is still open.
///
/// # Errors
/// No member is up to date, or this machine cannot read a part of the history that may contain the deletion.
#[boxed(?Send)]
pub async fn find_deleted(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    selection: &Selection,
    pick: Pick,
    search: &Search,
) -> Result<Found, TaskError> {
    let live = LiveKeys::connect(&fleet.inventory, &fleet.clients, &fleet.health_cache).await?;
    // By default a search drops small and old deletions, but here any of them may be the wanted one.
    let search = Search { keeps_all_events: true, ..search.clone() };
    let finder = Finder { fleet, workspace, live: &live, selection, search: &search, pick };
    // With a cluster ID, the user asks about the cluster before a restore. The recent history has nothing of that cluster.
    let is_before_restore = search.cluster_id.is_some();
    let first_result =
        if is_before_restore { finder.empty_result() } else { Box::pin(finder.search_recent_history()).await? };
    if finder.is_answered(&first_result) {
        let deleted_beside = finder.count_keys_deleted_beside(&first_result).await;
        return Ok(Found { deleted_beside, ..first_result });
    }
    Box::pin(finder.search_all_logs_and_backups(first_result)).await
}
