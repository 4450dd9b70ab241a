//! Replays only as much as the last deletion of some keys needs: from the newest backup before it, with the log files since.

use super::bases::{Base, Candidate, find_and_keep_base_backups};
use super::download::{LogPlace, WalFile, sum_file_sizes};
use super::logs::{Chain, Logs, Search};
use super::marks::Marks;
use super::periods::{Period, replay_period};
use super::present::collect_hashes;
use crate::keys::Selection;
use crate::workspace::Workspace;
use common::boxed;
use etcd::wal::Log;
use hosts::fleet::{Fleet, TaskError};
use storage::StorageError;

/// Deletions within so many entries of each other may be one event.
pub(super) const GAP: u64 = 100;

/// The newest files of one member's log.
struct Tail<'a> {
    place: LogPlace<'a>,
    unread_files: Vec<WalFile>,
    log: Log,
    /// The entries that may delete selected keys.
    deletions: Vec<u64>,
}

impl Tail<'_> {
    /// Downloads older files of the member's write-ahead log until `self.log` has all entries after `index`, and notes which of
    /// the new entries may delete selected keys. Returns false if the member has purged some entries, or its files have a gap.
    async fn extend_back_to(&mut self, index: u64, logs: &Logs<'_>, selection: &Selection) -> Result<bool, TaskError> {
        let first_needed = index + 1;
        // A log that is still empty reports 0 as its first entry.
        let is_downloaded = (1..=first_needed).contains(&self.log.first());
        if is_downloaded {
            return Ok(true);
        }
        let Some(oldest) = self.unread_files.iter().rposition(|file| file.first <= first_needed) else {
            return Ok(false);
        };
        let files = self.unread_files.split_off(oldest);
        logs.workspace.folder.require_space("the log", sum_file_sizes(&files))?;
        let mut download = self.place.download_files(logs.workspace, &files).await?;
        // Gaps split a download into parts, and only the last part can join the entries that are here already.
        let Some(earlier) = download.logs.pop() else { return Ok(false) };
        self.note_deletions(&earlier, selection)?;
        let Some(longer) = earlier.followed_by(self.log.clone()) else { return Ok(false) };
        self.log = longer;
        Ok(self.log.first() <= first_needed)
    }

    /// Adds the index of each entry of `log` that may delete a selected key to `self.deletions`.
    fn note_deletions(&mut self, log: &Log, selection: &Selection) -> Result<(), TaskError> {
        let mut next = log.first();
        let last = log.last().index;
        while next <= last {
            // Each read returns only a batch of entries.
            for entry in log.entries_from(next).map_err(StorageError::Io)? {
                next = entry.index + 1;
                let may_delete_selected_key = selection.may_lose_to(&entry.request);
                if may_delete_selected_key {
                    self.deletions.push(entry.index);
                }
            }
        }
        Ok(())
    }

    /// Whether the last deletions come after this entry, and none that may belong to them before it.
    fn last_deletion_begins_after(&mut self, index: u64) -> bool {
        self.deletions.sort_unstable();
        self.deletions.chunk_by(|one, next| next - one <= GAP).next_back().is_some_and(|burst| burst[0] > index)
    }
}

/// How new the backup at the start of a replay may be.
struct BackupLimits {
    before_revision: i64,
    /// The last log entry that the backup may contain.
    max_index: u64,
}

impl BackupLimits {
    /// Whether the revision or the log index of `backup` is known to be past its limit.
    fn is_too_new(&self, backup: &Candidate) -> bool {
        if backup.revision.is_some_and(|revision| revision >= self.before_revision) {
            return true;
        }
        backup.index.is_some_and(|index| index > self.max_index)
    }
}

/// Replays the end of one member's write-ahead log, from a backup before the last deletion of selected keys up to the present.
/// That backup must also precede `before_revision` and `before_time`.
///
/// Returns `None` if the caller has to search all logs instead:
/// - No host has a log.
/// - The log does not reach from such a backup to the present.
/// - The result differs from the members' data.
#[boxed(?Send)]
pub(crate) async fn replay_last_deletion(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    selection: &Selection,
    search: &Search,
    before_revision: i64,
    before_time: Option<i64>,
) -> Result<Option<Period>, TaskError> {
    let (mut logs, members) = Logs::observe_without_download(fleet, workspace, search).await?;
    let Some(log_location) = logs.unread_hosts.pop_front() else { return Ok(None) };
    let max_index = before_time.map_or(u64::MAX, |time| find_last_entry_before(time, &logs.marks));
    let limits = BackupLimits { before_revision, max_index };
    let unread_files = log_location.list_files().await?;
    let mut tail = Tail { unread_files, place: log_location, log: Log::default(), deletions: Vec::new() };

    // The members' hashes will verify the replay. Meanwhile, the search for the backup downloads the log into `tail`.
    let hashing = collect_hashes(workspace.notifier, members, logs.present.revision.unwrap_or_default());
    let choosing = find_base_before_deletion(&mut tail, &mut logs, selection, &limits);
    let (base, member_hashes) = tokio::join!(choosing, hashing);
    let Some(base) = base? else { return Ok(None) };
    let reaches_present = tail.log.last().index >= logs.present.index;
    if !reaches_present {
        return Ok(None);
    }
    logs.present.witnesses = member_hashes;
    let chain = Chain { log: tail.log, member: tail.place.host.name.clone(), present: logs.present.clone() };
    let period_or_mismatch = replay_period(&chain, base, &logs, selection).await?;
    Ok(period_or_mismatch.ok())
}

/// Returns the index of the last log entry that is known to precede `time`, or 0 if none is.
/// Entries have no time, but each mark says how far the log had come at a time.
fn find_last_entry_before(time: i64, marks: &Marks) -> u64 {
    marks.before(time).map_or(0, |mark| mark.index)
}

/// Opens the newest backup from before the last deletion of selected keys, and downloads the log since then into `tail`.
/// If no such backup is within `limits`, the base of the replay is an empty database, which needs the whole log.
/// `None` if the log does not reach back far enough, or cannot be replayed on the chosen backup.
async fn find_base_before_deletion(
    tail: &mut Tail<'_>,
    logs: &mut Logs<'_>,
    selection: &Selection,
    limits: &BackupLimits,
) -> Result<Option<Base>, TaskError> {
    let mut oldest_first = find_and_keep_base_backups(logs).await;
    for backup in oldest_first.iter_mut().rev() {
        // A manifest without a log index does not tell how much of the log to download.
        let Some(index) = backup.index else { continue };
        if limits.is_too_new(backup) {
            continue;
        }
        let log_reaches_backup = tail.extend_back_to(index, logs, selection).await?;
        if !log_reaches_backup {
            return Ok(None);
        }
        if tail.last_deletion_begins_after(index) {
            return Ok(backup.open_as_base(&tail.log, logs).await);
        }
    }
    let has_all_writes = tail.extend_back_to(0, logs, selection).await? && tail.log.earliest_base() == 0;
    Ok(if has_all_writes { Some(Base::default()) } else { None })
}
