//! Decides whether the newest backup is the one that a user means by `latest`.

use crate::catalog::Stored;
use crate::live::identity::Live;
use etcd::snapshot::history::{Break, Entry, Point, breaks};

/// A restore raises the revision by at least this much, if the release can do that.
const BUMP: i64 = 10_000_000;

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
}

/// The doubt about the first backup, and the position of the best other candidate. `backups` has one copy of each, the newest first.
pub(crate) fn find_doubt_about_newest(backups: &[Stored], live: Option<Live>) -> Option<(Doubt, Option<usize>)> {
    let entries: Vec<Entry> = backups.iter().map(Stored::entry).collect();
    let (newest, now) = (backups.first()?, entries[0].point);
    let earlier = || (1..entries.len()).filter(|index| entries[*index].is_usable());
    let cluster = |index: usize| entries[index].point.cluster;
    if !entries[0].is_usable() {
        return Some((if newest.manifest.is_some() { Doubt::Damaged } else { Doubt::Undescribed }, earlier().next()));
    }
    if let Some(live) = live.filter(|live| now.cluster.is_some_and(|id| id != live.cluster)) {
        let is_late = |index: usize| live.restored.is_some_and(|begun| backups[index].taken() > Some(begun));
        let own = earlier().find(|index| cluster(*index) == Some(live.cluster));
        if own.is_some() || is_late(0) {
            return Some((Doubt::Abandoned, own.or_else(|| earlier().find(|index| !is_late(*index)))));
        }
    }
    // With a restore, the user has decided against the data of the clusters before it.
    let restore = (1..entries.len()).find(|index| is_restore(entries[*index].point, entries[index - 1].point, live));
    let counts = |index: &usize| {
        restore.is_none_or(|restore| *index < restore) || cluster(*index) == now.cluster || now.keys == Some(0)
    };
    let breaks = breaks(&entries);
    let losses = (1..entries.len()).filter(counts).filter_map(|index| {
        let old = entries[index].point;
        let lasting = breaks[index].filter(|kind| *kind == Break::Keys && now.keys < old.keys);
        Some((old.break_to(now).filter(|kind| *kind != Break::Cluster).or(lasting)?, index))
    });
    // An unusable backup is the last choice, but still shows what was there.
    if let Some((kind, index)) = losses.min_by_key(|(kind, index)| (!entries[*index].is_usable(), *kind != Break::Keys))
    {
        return Some((Doubt::Lost(kind), Some(index)));
    }
    if let Some(unknown) = entries.iter().position(|entry| now.keys == Some(0) && entry.point.keys.is_none()) {
        return Some((Doubt::Empty, Some(unknown)));
    }
    // Two clusters take turns, and no host says which one counts.
    if let Some(other) = earlier().find(|index| cluster(*index) != now.cluster)
        && live.is_none()
        && restore.is_none_or(|restore| restore > other)
        && earlier().any(|index| index > other && cluster(index) == now.cluster)
    {
        return Some((Doubt::Lost(Break::Cluster), Some(other)));
    }
    earlier().find_map(|index| Some((Doubt::Settled(breaks[index]?), Some(index))))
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
