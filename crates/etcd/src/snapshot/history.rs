//! Finds the breaks in a series of snapshots, and decides which snapshots may be deleted. All lists have the newest first.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// The place of a snapshot in the history of the data, as far as it is known.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Point {
    pub cluster: Option<u64>,
    pub revision: Option<i64>,
    /// The number of keys that clients see.
    pub keys: Option<u64>,
}

impl Point {
    /// `cluster_id` is hexadecimal.
    #[must_use]
    pub fn new(cluster_id: &str, revision: Option<i64>, keys: Option<u64>) -> Self {
        Self { cluster: u64::from_str_radix(cluster_id, 16).ok(), revision, keys }
    }

    #[must_use]
    pub fn is_known(self) -> bool {
        self.revision.is_some() && self.keys.is_some()
    }

    /// Why a later snapshot does not replace this one.
    #[must_use]
    pub fn break_to(self, later: Self) -> Option<Break> {
        if self.keys.zip(later.keys).is_some_and(|(old, new)| new.saturating_mul(2) < old) {
            Some(Break::Keys)
        } else if self.revision.zip(later.revision).is_some_and(|(old, new)| new < old) {
            Some(Break::Revision)
        } else {
            self.cluster.zip(later.cluster).filter(|(old, new)| old != new).map(|_| Break::Cluster)
        }
    }
}

/// How the data stopped being a continuation of earlier data.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Break {
    Keys,
    Revision,
    Cluster,
    /// The mark of a member does not say which kind it is.
    Unknown,
}

impl fmt::Display for Break {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Keys => "most keys were lost",
            Self::Revision => "the revision went back",
            Self::Cluster => "the cluster ID changed",
            Self::Unknown => "data was lost or replaced",
        })
    }
}

/// What this run knows of a snapshot's file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    Unread,
    /// This run has read it.
    Intact,
    Damaged,
    /// It may be intact, but this run cannot read it.
    Unreadable,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entry {
    pub point: Point,
    pub condition: Condition,
    /// The break that an earlier run found after it. The snapshots that showed it may be gone.
    pub mark: Option<Break>,
}

impl Entry {
    #[must_use]
    pub fn is_usable(&self) -> bool {
        matches!(self.condition, Condition::Unread | Condition::Intact)
    }
}

/// For each snapshot, the break before which it is the last one, or the last usable one.
#[must_use]
pub fn breaks(entries: &[Entry]) -> Vec<Option<Break>> {
    let (mut later, mut pending) = (Point::default(), None);
    let next = |entry: &Entry| {
        let (point, own) = (entry.point, entry.mark.filter(|mark| *mark != Break::Unknown));
        let own = own.or(point.break_to(later)).or(entry.mark);
        let rest = if own.is_some() { Point::default() } else { later };
        // A deletion may have lasted for several snapshots, so the fewest keys count.
        let keys = point.keys.into_iter().chain(rest.keys).min();
        later = Point { cluster: point.cluster.or(rest.cluster), revision: point.revision.or(rest.revision), keys };
        pending = own.or(pending);
        if entry.is_usable() { pending.take() } else { own }
    };
    entries.iter().map(next).collect()
}

/// What a run does next, with positions in the list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Read this snapshot, and ask again.
    Read(usize),
    /// Save the [`breaks`] as marks, and then delete these.
    Delete(Vec<usize>),
}

/// The next step towards deleting the snapshots that are not `wanted`. One is only deleted if no break follows it, and if this run
/// has read the next newer one that stays.
#[must_use]
pub fn next_step(entries: &[Entry], wanted: &BTreeSet<usize>) -> Step {
    let all = || 0..entries.len();
    let Some(newest) = entries.iter().position(Entry::is_usable) else { return Step::Delete(Vec::new()) };
    let breaks = breaks(entries);
    let is_spare = |index: usize| index > newest && !wanted.contains(&index) && breaks[index].is_none();
    let is_unknown = |index: usize| entries[index].condition != Condition::Damaged && !entries[index].point.is_known();
    let mut required: Vec<usize> = all().filter(|index| *index == newest || is_unknown(*index)).collect();
    let (mut successor, mut expired) = (newest, Vec::new());
    for (index, entry) in entries.iter().enumerate() {
        if is_spare(index) && !is_unknown(index) && !is_unknown(successor) && entry.condition != Condition::Unreadable {
            required.push(successor);
            expired.push(index);
        } else if entry.is_usable() {
            successor = index;
        }
    }
    let unread = required.into_iter().find(|index| entries[*index].condition == Condition::Unread);
    unread.filter(|_| all().any(is_spare)).map_or(Step::Delete(expired), Step::Read)
}
