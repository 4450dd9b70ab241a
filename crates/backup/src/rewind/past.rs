//! Reads all of the past that logs, backups and the members still have, and says why the rest cannot be seen.

use super::aside::{find_earlier_clusters, find_restored_revision};
use super::bases::{Candidate, find_and_keep_base_backups};
use super::history::{cache_live_history, take_live_history};
use super::logs::{Logs, Search};
use super::out_of_reach::quote_searched_places;
use super::periods::{Period, read_history_in_snapshot, replay_longest_period};
use crate::catalog::Catalog;
use crate::keys::Selection;
use crate::snapshot::Opened;
use crate::take::store_backup;
use crate::workspace::Workspace;
use common::boxed;
use common::error::line;
use diagnosis::refusal::BackupObstacle;
use etcd::identity::ClusterId;
use hosts::fleet::{Fleet, TaskError};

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

impl Past {
    /// Puts the history of a cluster that a restore has replaced before this one. Only the newest gap of the two is kept.
    fn prepend_earlier_cluster(&mut self, earlier_id: ClusterId, mut earlier: Self) {
        for period in &mut earlier.periods {
            period.timeline.earlier_cluster = Some(earlier_id);
        }
        self.periods.splice(..0, earlier.periods);
        if self.unseen.is_none() {
            self.unseen = earlier.unseen;
        }
    }

    /// Records the time before a restore as a gap in the history, with `error` as its cause, unless a newer gap is recorded.
    fn note_unreadable_earlier_cluster(&mut self, error: &TaskError) {
        if self.unseen.is_some() {
            return;
        }
        let first_known_revision = self.periods.first().map_or(0, |oldest| oldest.timeline.first);
        let cause = format!("before a restore, {}", line(error));
        self.unseen = Some(Unseen { before: first_known_revision, causes: vec![cause], is_fixable: false });
    }
}

/// Saves the members' write-ahead log, and finds out what happened to the selected keys. Unless the user names a cluster ID,
/// that includes the time before restores, when the cluster had other IDs.
///
/// # Errors
/// No log can be replayed, and no member answers.
#[boxed(?Send)]
pub async fn read_past(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    selection: &Selection,
    search: &Search,
) -> Result<Past, TaskError> {
    let mut past = read_past_of_one_cluster(fleet, workspace, selection, search).await?;
    if search.cluster_id.is_some() {
        return Ok(past);
    }
    for earlier_id in find_earlier_clusters(&fleet.inventory, &fleet.facts_cache).await {
        let earlier_search = Search { cluster_id: Some(earlier_id), ..search.clone() };
        let earlier_past = read_past_of_one_cluster(fleet, workspace, selection, &earlier_search).await;
        match earlier_past {
            Ok(earlier_past) => past.prepend_earlier_cluster(earlier_id, earlier_past),
            // The newer history is still useful, so this is no failure.
            Err(error) => past.note_unreadable_earlier_cluster(&error),
        }
    }
    Ok(past)
}

/// Reads the history of the selected keys under one cluster ID, by replaying write-ahead logs on backups.
/// The result also explains the newest gap in that history. Fails if no history can be read at all.
#[boxed(?Send)]
async fn read_past_of_one_cluster(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    selection: &Selection,
    search: &Search,
) -> Result<Past, TaskError> {
    let mut logs = Logs::download_and_save(fleet, workspace, search).await?;
    read_member_logs_until_gapless(&mut logs).await;
    read_saved_logs_back_to_first_write(&mut logs).await;
    let mut backups = find_and_keep_base_backups(&mut logs).await;
    let ReplayedPeriods { mut periods, has_reached_present } =
        replay_gapless_log_parts(&mut backups, &mut logs, selection).await;
    // etcd keeps old revisions until a compaction, so a snapshot can supply recent history that no replay has reached.
    if !has_reached_present && let Some(snapshot) = fetch_newest_snapshot(&mut backups, &mut logs).await? {
        periods.push(read_history_in_snapshot(workspace.notifier, &snapshot, selection, search).await?);
    }
    let Some(first_revision) = find_start_after_last_gap(&periods) else {
        let summary = "no past moment can be reached: no log was replayed, and no member gives its history";
        logs.problems.insert(0, summary.to_owned());
        return Err(TaskError::refused(BackupObstacle::NoPast { problems: logs.problems }));
    };
    let newest_gap = explain_missing_history(first_revision, logs).await;
    Ok(Past { periods, unseen: newest_gap })
}

/// The history that replays have yielded.
struct ReplayedPeriods {
    /// The oldest first.
    periods: Vec<Period>,
    has_reached_present: bool,
}

/// Replays each chain (a stretch of write-ahead log without a gap) that reaches further back than those replayed before it.
/// Each successful replay yields one period of the selected keys' history.
async fn replay_gapless_log_parts(
    backups: &mut Vec<Candidate>,
    logs: &mut Logs<'_>,
    selection: &Selection,
) -> ReplayedPeriods {
    let mut periods = Vec::new();
    let mut oldest_replayed_entry = u64::MAX;
    let mut has_reached_present = false;
    // The newest chain comes first.
    for chain in logs.build_gapless_chains() {
        let first_entry = chain.log.earliest_base();
        if first_entry >= oldest_replayed_entry {
            continue;
        }
        let ends_at_present = chain.present == logs.present;
        match replay_longest_period(chain, backups, logs, selection).await {
            Ok(Some(period)) => {
                oldest_replayed_entry = first_entry;
                has_reached_present |= ends_at_present;
                periods.insert(0, period);
            }
            Ok(None) => {}
            // Another chain may still work. The noted failure later explains what is missing.
            Err(error) => logs.note_fixable_error(&error),
        }
    }
    ReplayedPeriods { periods, has_reached_present }
}

/// Adds the write-ahead logs of further members to `logs`, until one has no gap, or no member is left.
async fn read_member_logs_until_gapless(logs: &mut Logs<'_>) {
    if !logs.has_gapless_log {
        // Cache a snapshot of the members now: its old revisions may fill the gap, and the next compaction drops them.
        cache_live_history(logs).await;
    }
    // Reading a log updates this flag.
    while !logs.has_gapless_log {
        if !logs.read_next_member_log().await {
            break;
        }
    }
}

/// Adds the write-ahead logs that earlier runs have saved, until `logs` reaches back to the first write, or none is left.
async fn read_saved_logs_back_to_first_write(logs: &mut Logs<'_>) {
    loop {
        let has_all_writes = logs.build_gapless_chains().first().is_some_and(|newest| newest.log.earliest_base() == 0);
        if has_all_writes || !logs.read_next_saved_log().await {
            break;
        }
    }
}

/// Returns the cluster's newest snapshot, for the old revisions in it. It comes from the running members or, for a cluster
/// that a restore has replaced, from its last backup. `None` if that source is not available.
async fn fetch_newest_snapshot(backups: &mut [Candidate], logs: &mut Logs<'_>) -> Result<Option<Opened>, TaskError> {
    if let Some(mut snapshot) = take_live_history(logs).await {
        if !logs.search.is_dry {
            keep_on_controller(&Catalog::new(logs.fleet, logs.workspace), &mut snapshot).await?;
        }
        return Ok(Some(snapshot));
    }
    // A search names a cluster ID to read the time before a restore.
    let is_replaced_cluster = logs.search.cluster_id.is_some();
    if is_replaced_cluster && let Some(last_backup) = backups.last_mut() {
        return Ok(last_backup.open(logs).await);
    }
    Ok(None)
}

/// Stores a snapshot on this machine, since the members drop its old revisions at the next compaction.
/// The snapshot is then named after its stored path.
async fn keep_on_controller(catalog: &Catalog<'_>, snapshot: &mut Opened) -> Result<(), TaskError> {
    let recovery_folder = catalog.workspace.folder.spare_place();
    let results_per_place = store_backup(catalog, snapshot, &[recovery_folder]).await?;
    for result in results_per_place {
        match result {
            Ok(stored) => snapshot.name = stored.to_string(),
            // This run can use the snapshot without the stored copy.
            Err(error) => catalog.workspace.notifier.warn(line(&error)),
        }
    }
    Ok(())
}

/// Returns the revision from which on the periods, the oldest first, cover all revisions without a gap. `None` without periods.
fn find_start_after_last_gap(periods: &[Period]) -> Option<i64> {
    let mut start = periods.last()?.timeline.first;
    for Period { timeline, .. } in periods.iter().rev() {
        if timeline.last >= start {
            start = start.min(timeline.first);
        }
    }
    Some(start)
}

/// Says why the history before `first_revision` could not be read. `None` if nothing is missing: the cluster began there, or was
/// restored there, and the hosts have the log from before.
async fn explain_missing_history(first_revision: i64, logs: Logs<'_>) -> Option<Unseen> {
    let Fleet { inventory, facts_cache, .. } = logs.fleet;
    let restored_revision = find_restored_revision(inventory, facts_cache, &logs.present.cluster_id).await;
    let begins_with_restore = restored_revision.is_some_and(|restored| first_revision <= restored);
    let begins_with_creation = first_revision <= 1;
    if begins_with_creation {
        return None;
    }
    // The time before a restore is read separately, from the logs of the earlier clusters.
    if begins_with_restore && !find_earlier_clusters(inventory, facts_cache).await.is_empty() {
        return None;
    }
    // These are failures on this machine, such as a missing key or a full disk.
    if !logs.failures.is_empty() {
        return Some(Unseen { before: first_revision, causes: logs.failures, is_fixable: true });
    }
    let cause = if begins_with_restore {
        "the cluster was restored then, and the log from before was not found on any host that could be read".to_owned()
    } else {
        explain_limit_of_replay(&logs)
    };
    Some(Unseen { before: first_revision, causes: [vec![cause], logs.problems].concat(), is_fixable: false })
}

/// Says why a replay of the newest write-ahead log cannot begin earlier.
fn explain_limit_of_replay(logs: &Logs<'_>) -> String {
    let chains = logs.build_gapless_chains();
    let Some(newest) = chains.first() else { return "no intact log up to the present could be read".to_owned() };
    let no_backup = format!("no earlier backup in {} is continued by the log", quote_searched_places(logs));
    if newest.log.upgrade().is_some() {
        return format!("a replay does not cross a change of etcd's minor version, and {no_backup}");
    }
    if newest.log.first() > 1 {
        return format!("the members have purged their older log files, and {no_backup}");
    }
    no_backup
}
