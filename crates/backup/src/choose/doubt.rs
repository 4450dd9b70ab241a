//! Decides whether the newest backup is the one that a user means by `latest`.

use crate::catalog::Stored;
use crate::live::identity::Live;
use etcd::snapshot::history::{Break, Entry, Point, breaks};
use std::cmp::Reverse;
use time::{Duration, OffsetDateTime};

/// A restore raises the revision by at least this much, if the release can do that.
const BUMP: i64 = 10_000_000;

/// A fall of the key count is a clean-up once so many later backups with new writes span [`CLEAN_UP_SPAN`].
const CLEAN_UP_BACKUPS: usize = 3;
const CLEAN_UP_SPAN: Duration = Duration::hours(24);

/// What speaks against the newest backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Doubt {
    /// It is from a stray member, or from a cluster that was replaced.
    Abandoned,
    Damaged,
    /// It has no readable manifest.
    Undescribed,
    /// It has no keys, and an earlier backup may have some.
    Empty,
    /// It lacks data that an earlier backup has.
    Lost(Break),
    /// There was a break, but it was a restore, or the data is back.
    Settled(Break),
    /// Most keys were deleted, but the clients have written on for so long that this was no accident.
    CleanedUp,
}

/// Looks for a reason to distrust the newest backup. Returns it with the position of the best alternative, if there is one.
/// `backups` has one copy of each backup, the newest first. `live` is the cluster that runs now, if known.
pub(crate) fn find_doubt_about_newest(backups: &[Stored], live: Option<Live>) -> Option<(Doubt, Option<usize>)> {
    let newest = backups.first()?;
    let series = BackupSeries {
        entries: backups.iter().map(Stored::entry).collect(),
        times: backups.iter().map(Stored::taken).collect(),
    };
    if !newest.entry().is_usable() {
        let doubt = if newest.manifest.is_some() { Doubt::Damaged } else { Doubt::Undescribed };
        return Some((doubt, series.usable_older_positions().next()));
    }
    if let Some(live) = live
        && series.is_newest_from_other_cluster(live)
    {
        if let Some(position) = series.find_older_backup_of_cluster(live.cluster) {
            return Some((Doubt::Abandoned, Some(position)));
        }
        if was_taken_after_restore(newest, live) {
            let before_restore =
                series.usable_older_positions().find(|&position| !was_taken_after_restore(&backups[position], live));
            return Some((Doubt::Abandoned, before_restore));
        }
    }
    if let Some(loss) = series.find_lasting_loss(live) {
        return Some((Doubt::Lost(loss.kind), Some(loss.position)));
    }
    if series.is_newest_empty()
        && let Some(position) = series.find_backup_without_key_count()
    {
        return Some((Doubt::Empty, Some(position)));
    }
    if let Some(position) = series.find_backup_of_competing_cluster(live) {
        return Some((Doubt::Lost(Break::Cluster), Some(position)));
    }
    let settled = series.find_newest_break()?;
    let lacks_keys = series.newest().keys < series.entries[settled.position].point.keys;
    if settled.kind == Break::Keys && lacks_keys && series.is_before_clean_up(settled.position) {
        return Some((Doubt::CleanedUp, Some(settled.position)));
    }
    Some((Doubt::Settled(settled.kind), Some(settled.position)))
}

/// Whether the running cluster comes from a restore that began before `backup` was taken.
fn was_taken_after_restore(backup: &Stored, live: Live) -> bool {
    let Some(restore_began) = live.restored else { return false };
    backup.taken().is_some_and(|taken| taken > restore_began)
}

/// What the manifests say about one or more backups. Position 0 is the newest backup.
struct BackupSeries {
    entries: Vec<Entry>,
    times: Vec<Option<OffsetDateTime>>,
}

/// A break in the history of the data, and the position of a backup from before it.
struct BreakAfterBackup {
    kind: Break,
    position: usize,
}

impl BackupSeries {
    fn newest(&self) -> Point {
        self.entries[0].point
    }

    fn cluster_at(&self, position: usize) -> Option<u64> {
        self.entries[position].point.cluster
    }

    fn is_newest_empty(&self) -> bool {
        self.newest().keys == Some(0)
    }

    /// Whether the newest backup is known to be from another cluster than the one that runs.
    fn is_newest_from_other_cluster(&self, live: Live) -> bool {
        self.newest().cluster.is_some_and(|cluster| cluster != live.cluster)
    }

    /// The positions of the backups that could be used instead of the newest one, from newer to older.
    fn usable_older_positions(&self) -> impl Iterator<Item = usize> {
        (1..self.entries.len()).filter(move |&position| self.entries[position].is_usable())
    }

    fn find_older_backup_of_cluster(&self, cluster: u64) -> Option<usize> {
        self.usable_older_positions().find(|&position| self.cluster_at(position) == Some(cluster))
    }

    fn find_backup_without_key_count(&self) -> Option<usize> {
        self.entries.iter().position(|entry| entry.point.keys.is_none())
    }

    /// Returns the position of the last backup before the most recent restore. `None` if the backups show no restore.
    fn find_last_before_restore(&self, live: Option<Live>) -> Option<usize> {
        (1..self.entries.len())
            .find(|&older| is_restore(self.entries[older].point, self.entries[older - 1].point, live))
    }

    /// Finds the best older backup with data that the newest backup lacks.
    fn find_lasting_loss(&self, live: Option<Live>) -> Option<BreakAfterBackup> {
        let last_before_restore = self.find_last_before_restore(live);
        let mut losses = Vec::new();
        for (position, break_after) in breaks(&self.entries).into_iter().enumerate().skip(1) {
            if self.was_discarded_by_restore(position, last_before_restore) {
                continue;
            }
            let Some(kind) = classify_lasting_loss(self.entries[position].point, break_after, self.newest()) else {
                continue;
            };
            if kind != Break::Keys || !self.is_before_clean_up(position) {
                losses.push(BreakAfterBackup { kind, position });
            }
        }
        // Prefer a usable backup, then a loss of keys, then the newer backup. An unusable one still shows what was there.
        losses
            .into_iter()
            .min_by_key(|loss| Reverse((self.entries[loss.position].is_usable(), loss.kind == Break::Keys)))
    }

    /// Whether the keys that the later backups lack were deleted on purpose, after the backup at `position`.
    fn is_before_clean_up(&self, position: usize) -> bool {
        if !self.has_one_history_since(position) {
            return false;
        }
        let before = self.entries[position].point;
        let shows_fall = |later: &usize| before.break_to(self.entries[*later].point) == Some(Break::Keys);
        // Retention may have deleted all backups that show the fall. Otherwise the time counts from the first of them.
        let first_after_fall = (0..position).rfind(shows_fall).unwrap_or(position - 1);
        let mut times_of_new_writes = Vec::new();
        let mut highest_revision = before.revision;
        for later in (0..=first_after_fall).rev() {
            let entry = self.entries[later];
            if entry.is_usable() && entry.point.revision > highest_revision {
                highest_revision = entry.point.revision;
                times_of_new_writes.extend(self.times[later]);
            }
        }
        let [first, .., last] = times_of_new_writes[..] else { return false };
        times_of_new_writes.len() >= CLEAN_UP_BACKUPS && last - first >= CLEAN_UP_SPAN
    }

    /// Whether the cluster ID has stayed, and the revision has never gone back, since the backup at `position`.
    fn has_one_history_since(&self, position: usize) -> bool {
        self.entries[..=position].array_windows().all(|[newer, older]| {
            let break_without_keys = Point { keys: None, ..older.point }.break_to(newer.point);
            // The job of an earlier release has one mark for all kinds, so only the numbers can tell there.
            break_without_keys.is_none() && !matches!(older.mark, Some(Break::Revision | Break::Cluster))
        })
    }

    /// Whether the user has decided against the data of the backup at `position`, by replacing its cluster with a restore.
    /// Higher positions are older.
    fn was_discarded_by_restore(&self, position: usize, last_before_restore: Option<usize>) -> bool {
        // If no keys are left, any older data is worth a mention.
        if self.is_newest_empty() {
            return false;
        }
        let is_before_restore = last_before_restore.is_some_and(|last| position >= last);
        is_before_restore && self.cluster_at(position) != self.newest().cluster
    }

    /// Detects two clusters that take turns at storing backups: A, then B, then A again. Returns the position of B's backup.
    fn find_backup_of_competing_cluster(&self, live: Option<Live>) -> Option<usize> {
        // The hosts have said which cluster counts.
        if live.is_some() {
            return None;
        }
        let newest_cluster = self.newest().cluster;
        let mut older_positions = self.usable_older_positions();
        let competitor = older_positions.find(|&position| self.cluster_at(position) != newest_cluster)?;
        let was_restored_since = self.find_last_before_restore(live).is_some_and(|last| competitor >= last);
        if was_restored_since {
            return None;
        }
        // The search continues with the backups that are older than the competitor's.
        let do_clusters_alternate = older_positions.any(|position| self.cluster_at(position) == newest_cluster);
        do_clusters_alternate.then_some(competitor)
    }

    /// Finds the most recent break that has a usable backup before it. A break is a point where the data stops continuing the
    /// earlier data: most keys were lost, the revision went back, or the cluster ID changed.
    fn find_newest_break(&self) -> Option<BreakAfterBackup> {
        let break_after_each_backup = breaks(&self.entries);
        // The positions go back in time, and skip the newest backup. So the first match is the most recent break.
        for position in self.usable_older_positions() {
            if let Some(kind) = break_after_each_backup[position] {
                return Some(BreakAfterBackup { kind, position });
            }
        }
        None
    }
}

/// Says in which way the `newest` backup lacks data of an `older` one. A new cluster ID alone is no loss.
fn classify_lasting_loss(older: Point, break_after_older: Option<Break>, newest: Point) -> Option<Break> {
    if let Some(kind) = older.break_to(newest)
        && kind != Break::Cluster
    {
        return Some(kind);
    }
    // Most keys were lost in between, and the newest backup does not show that all are back.
    if break_after_older == Some(Break::Keys) && newest.keys < older.keys {
        return Some(Break::Keys);
    }
    None
}

fn is_restore(old: Point, new: Point, live: Option<Live>) -> bool {
    let is_bumped = old.revision.zip(new.revision).is_some_and(|(old, new)| new.saturating_sub(old) >= BUMP);
    let is_recorded = live.is_some_and(|live| live.restored.is_some() && Some(live.cluster) == new.cluster);
    old.cluster != new.cluster && (is_bumped || is_recorded)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{history, minute};
    use {Break::*, Doubt::*};

    #[test]
    fn an_old_clean_up_is_no_accident() {
        // Each word is the hour and the backup.
        for (what, text, want) in [
            ("a day of new writes", "0/a:5:90 1/a:6:9 9/a:7:9 25/a:8:9", CleanedUp),
            ("less than a day", "0/a:5:90 1/a:6:9 9/a:7:9 24/a:8:9", Lost(Keys)),
            ("two backups", "0/a:5:90 1/a:6:9 99/a:8:9", Lost(Keys)),
            ("nobody writes", "0/a:5:90 1/a:6:9 9/a:6:9 25/a:6:9 50/a:6:9", Lost(Keys)),
            ("the writes end early", "0/a:5:90 1/a:6:9 2/a:7:9 3/a:8:9 50/a:8:9", Lost(Keys)),
            ("a damaged backup does not count", "0/a:5:90 1/a:6:9 9/a:7:9:damaged 25/a:8:9", Lost(Keys)),
            ("a slow fall that has just ended", "0/a:5:90 1/a:6:60 9/a:7:60 25/a:8:40", Lost(Keys)),
            ("a new accident", "0/a:5:90 1/a:6:9 9/a:7:9 25/a:8:9 26/a:9:1", Lost(Keys)),
            ("a new cluster ID", "0/a:5:90 1/b:6:9 9/b:7:9 25/b:8:9", Lost(Keys)),
            ("a lower revision", "0/a:5:90 1/a:2:9 2/a:6:9 9/a:7:9 29/a:8:9", Lost(Keys)),
            ("the keys are back", "0/a:5:90 1/a:6:9 9/a:7:9 25/a:8:90", Settled(Keys)),
        ] {
            let parse = |word: &str| {
                let (hour, content) = word.split_once('/').unwrap();
                crate::testing::backup(content, 60 * hour.parse::<i64>().unwrap())
            };
            let newest_first: Vec<Stored> = text.rsplit(' ').map(parse).collect();
            assert_eq!(find_doubt_about_newest(&newest_first, None).unwrap().0, want, "{what}");
        }
    }

    #[test]
    fn doubts() {
        let runs = |cluster| Some(Live { cluster, restored: None });
        let restored = |cluster, at| Some(Live { cluster, restored: Some(minute(at)) });
        for (what, backups, live, want) in [
            ("every day", "a:5:4 a:9:2", runs(0xa), None),
            ("a wipe", "a:5:4 a:6:0 a:6:0", runs(0xa), Some((Lost(Keys), 2))),
            ("a slow wipe", "a:5:100 a:6:60 a:7:35", runs(0xa), Some((Lost(Keys), 2))),
            ("some keys came back", "a:5:100 a:6:0 a:7:60", runs(0xa), Some((Lost(Keys), 2))),
            ("all keys came back", "a:5:100 a:6:0 a:7:100", runs(0xa), Some((Settled(Keys), 2))),
            ("a wipe, then a new cluster", "a:5:4 a:6:0 b:1:0", runs(0xb), Some((Lost(Keys), 2))),
            ("two new clusters", "a:5:4 b:1:0 c:1:0", runs(0xc), Some((Lost(Keys), 2))),
            ("a new cluster in use", "a:50:4 b:9:8", runs(0xb), Some((Lost(Revision), 1))),
            ("just restored", "a:5:4", restored(0xb, 1), None),
            ("just restored after a wipe", "a:5:4 a:6:0", restored(0xb, 2), Some((Lost(Keys), 1))),
            ("a backup after that", "a:5:4 a:6:0 b:5:3", restored(0xb, 2), Some((Settled(Revision), 1))),
            ("restored, and the hosts are lost", "a:5:40 b:20000000:4", None, Some((Settled(Keys), 1))),
            ("nothing was restored", "a:5:4 b:20000000:0", restored(0xb, 1), Some((Lost(Keys), 1))),
            ("the old cluster goes on", "a:5:4 a:6:4 a:7:4", restored(0xb, 0), Some((Abandoned, 2))),
            ("a stray member", "a:5:4 b:5:4", runs(0xa), Some((Abandoned, 1))),
            ("a stray member before", "a:5:4 b:5:4 a:6:4", runs(0xa), Some((Settled(Cluster), 1))),
            ("two clusters, no hosts", "a:5:4 b:5:4 a:6:4", None, Some((Lost(Cluster), 1))),
            ("a wipe behind another cluster", "b:7:9 a:5:1 b:8:1", restored(0xb, 0), Some((Lost(Keys), 2))),
            ("damage", "a:5:4 a:6:4:damaged a:7:4:damaged", None, Some((Damaged, 2))),
            ("only a damaged one has data", "a:5:4:damaged a:6:0", None, Some((Lost(Keys), 1))),
            ("empty after unknown content", "a:5:4:bare a:6:0", None, Some((Empty, 1))),
            ("no manifest", "a:5:4 a:6:4:bare", None, Some((Undescribed, 1))),
        ] {
            assert_eq!(
                find_doubt_about_newest(&history(backups), live),
                want.map(|(doubt, other)| (doubt, Some(other))),
                "{what}"
            );
        }
    }
}
