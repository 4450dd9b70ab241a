//! Replays only as much as the last deletion of some keys needs: from the newest backup before it, with the log files since.

use super::bases::{Base, find_candidates};
use super::download::{LogPlace, WalFile, size_of_all};
use super::logs::{Chain, Logs, Search};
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
    unread: Vec<WalFile>,
    log: Log,
    /// The entries that may delete selected keys.
    deletions: Vec<u64>,
}

impl Tail<'_> {
    /// Downloads files until it has all entries after this one. Returns false if the member lacks some.
    async fn extend_back_to(&mut self, index: u64, logs: &Logs<'_>, selection: &Selection) -> Result<bool, TaskError> {
        if (1..=index + 1).contains(&self.log.first()) {
            return Ok(true);
        }
        let Some(oldest) = self.unread.iter().rposition(|file| file.first <= index + 1) else { return Ok(false) };
        let files = self.unread.split_off(oldest);
        logs.workspace.folder.require_space("the log", size_of_all(&files))?;
        let mut download = self.place.download_files(logs.fleet, logs.workspace, &files).await?;
        let Some(earlier) = download.logs.pop() else { return Ok(false) };
        let (mut next, last) = (earlier.first(), earlier.last().index);
        while next <= last {
            for entry in earlier.entries_from(next).map_err(StorageError::Io)? {
                next = entry.index + 1;
                if selection.may_lose_to(&entry.request) {
                    self.deletions.push(entry.index);
                }
            }
        }
        let Some(longer) = earlier.followed_by(self.log.clone()) else { return Ok(false) };
        self.log = longer;
        Ok(self.log.first() <= index + 1)
    }

    /// Whether the last deletions come after this entry, and none that may belong to them before it.
    fn has_burst_after(&mut self, index: u64) -> bool {
        self.deletions.sort_unstable();
        self.deletions.chunk_by(|one, next| next - one <= GAP).next_back().is_some_and(|burst| burst[0] > index)
    }
}

/// Replays the end of one member's write-ahead log, from a backup before the last deletion of selected keys up to the present.
/// That backup must also precede `before_revision` and `before_time`. `None` if one log and one backup are not enough.
#[boxed(?Send)]
pub(crate) async fn replay_last_deletion(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    selection: &Selection,
    search: &Search,
    before_revision: i64,
    before_time: Option<i64>,
) -> Result<Option<Period>, TaskError> {
    let (mut logs, members) = Logs::empty(fleet, workspace, search).await?;
    let Some(place) = logs.unread_hosts.pop_front() else { return Ok(None) };
    let max_index = match before_time {
        // A time mark says how far the log had come at a time.
        Some(time) => logs.marks.before(time).map_or(0, |mark| mark.index),
        None => u64::MAX,
    };
    let mut tail = Tail { unread: place.list_files(fleet).await?, place, log: Log::default(), deletions: Vec::new() };
    let hashing = collect_hashes(workspace.notifier, members, logs.present.revision.unwrap_or_default());
    let choosing = find_base_before_deletion(&mut tail, &mut logs, selection, before_revision, max_index);
    let (base, member_hashes) = tokio::join!(choosing, hashing);
    let Some(base) = base? else { return Ok(None) };
    let reaches_present = tail.log.last().index >= logs.present.index;
    if !reaches_present {
        return Ok(None);
    }
    logs.present.witnesses = member_hashes;
    let chain = Chain { log: tail.log, member: tail.place.host.name.clone(), present: logs.present.clone() };
    Ok(replay_period(&chain, base, &logs, selection).await?.ok())
}

/// Opens the newest backup from before the last deletion of selected keys, and downloads the log since then into `tail`.
/// Only backups below `before_revision`, and up to the log entry `max_index`, count. Without one, an empty database will do if the
/// log has all writes. `None` if the log does not reach back far enough.
async fn find_base_before_deletion(
    tail: &mut Tail<'_>,
    logs: &mut Logs<'_>,
    selection: &Selection,
    before_revision: i64,
    max_index: u64,
) -> Result<Option<Base>, TaskError> {
    let mut oldest_first = find_candidates(logs).await;
    for backup in oldest_first.iter_mut().rev() {
        let Some(index) = backup.index else { continue };
        if backup.revision >= Some(before_revision) || index > max_index {
            continue;
        }
        if !tail.extend_back_to(index, logs, selection).await? {
            return Ok(None);
        }
        let precedes_deletion = tail.has_burst_after(index);
        if precedes_deletion {
            return Ok(backup.open_as_base(&tail.log, logs).await);
        }
    }
    let has_all_writes = tail.extend_back_to(0, logs, selection).await? && tail.log.earliest_base() == 0;
    Ok(if has_all_writes { Some(Base::default()) } else { None })
}
