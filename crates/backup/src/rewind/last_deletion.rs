//! Replays only as much as the last deletion of some keys needs: from the newest backup before it, with the log files since.

use super::bases::Base;
use super::download::{LogPlace, WalFile, size_of_all};
use super::logs::{Chain, Logs, Search};
use super::periods::Period;
use crate::keys::Selection;
use crate::session::Backups;
use common::boxed;
use etcd::wal::Log;
use hosts::fleet::TaskError;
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
    async fn reach(&mut self, index: u64, backups: &Backups<'_>, selection: &Selection) -> Result<bool, TaskError> {
        if (1..=index + 1).contains(&self.log.first()) {
            return Ok(true);
        }
        let Some(oldest) = self.unread.iter().rposition(|file| file.first <= index + 1) else { return Ok(false) };
        let files = self.unread.split_off(oldest);
        backups.require_space("the log", size_of_all(&files))?;
        let mut download = backups.download_log(&self.place, &files).await?;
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

impl Backups<'_> {
    /// A period up to the present that begins before the last deletion, and before this revision and this time. `None` if one
    /// member's log and one backup are not enough. It saves no log.
    #[boxed(?Send)]
    pub(crate) async fn replay_last_deletion(
        &self,
        selection: &Selection,
        search: &Search,
        revision: i64,
        time: Option<i64>,
    ) -> Result<Option<Period>, TaskError> {
        let (mut logs, clients) = Logs::empty(self, search).await?;
        let Some(place) = logs.unread_hosts.pop_front() else { return Ok(None) };
        let hashes = self.hashes(clients, logs.present.revision.unwrap_or_default());
        let latest = time.map_or(u64::MAX, |time| logs.marks.before(time).map_or(0, |mark| mark.index));
        let mut tail =
            Tail { unread: self.wal_files(&place).await?, place, log: Log::default(), deletions: Vec::new() };
        let choose = async {
            let mut candidates = self.candidates(&mut logs).await;
            candidates.retain(|one| one.revision < Some(revision) && one.index.is_some_and(|index| index <= latest));
            for candidate in candidates.iter_mut().rev() {
                let index = candidate.index.unwrap_or_default();
                if !tail.reach(index, self, selection).await? {
                    return Ok::<_, TaskError>(None);
                }
                if tail.has_burst_after(index) {
                    return Ok(self.base(candidate, &tail.log, &mut logs).await);
                }
            }
            let is_whole = tail.reach(0, self, selection).await? && tail.log.earliest_base() == 0;
            Ok(is_whole.then(Base::default))
        };
        let (base, witnesses) = tokio::join!(choose, hashes);
        let Some(base) = base? else { return Ok(None) };
        if tail.log.last().index < logs.present.index {
            return Ok(None);
        }
        logs.present.witnesses = witnesses;
        let chain = Chain { log: tail.log, member: tail.place.host.name.clone(), present: logs.present.clone() };
        Ok(self.replayed(&chain, base, &logs, selection).await?.ok())
    }
}
