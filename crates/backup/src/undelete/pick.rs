//! Which deletions the user means, and whether a part of the history is enough to tell.

use crate::keys::Selection;
use crate::rewind::{Actor, Deletion};
use std::cmp::Reverse;

/// A list has so many deletions.
pub(super) const LISTED: usize = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pick {
    /// The newest ones, for the user to choose from.
    List,
    Newest,
    /// The one with this revision.
    At(i64),
    /// All from this revision on.
    From(i64),
    /// All since this time, in seconds since the epoch.
    Since(i64),
}

/// A part of the history without a gap.
#[derive(Debug, Clone, Default)]
pub(super) struct Window {
    /// It has the changes after this revision.
    pub after: i64,
    /// It has the changes from this time on, with their times.
    pub since: Option<i64>,
    /// No selected key was deleted in so many revisions before it.
    pub quiet_before: i64,
    pub deletions: Vec<Deletion>,
}

/// Leases and the pods of Kubernetes end all the time. A prefix that names a kind shows that the user means that kind.
fn is_routine(deletion: &Deletion, selection: &Selection) -> bool {
    deletion.actor == Actor::Lease || (deletion.is_churn && selection.prefix.len() <= selection.registry.prefix().len())
}

impl Window {
    /// The newest first.
    pub fn picked(&self, pick: Pick, selection: &Selection) -> Vec<Deletion> {
        let is_meant = |one: &&Deletion| match pick {
            Pick::At(revision) => one.first == revision || one.revisions.binary_search(&revision).is_ok(),
            _ if is_routine(one, selection) => false,
            Pick::From(revision) => one.last >= revision,
            Pick::Since(time) => {
                (one.after.is_some() || one.before.is_some()) && one.before.is_none_or(|before| before > time)
            }
            Pick::List | Pick::Newest => true,
        };
        let mut picked: Vec<&Deletion> = self.deletions.iter().filter(is_meant).collect();
        picked.sort_by_key(|one| Reverse(one.last));
        match pick {
            Pick::List => picked.truncate(LISTED),
            Pick::Newest | Pick::At(_) => picked.truncate(1),
            Pick::From(_) | Pick::Since(_) => {}
        }
        picked.into_iter().cloned().collect()
    }

    /// Whether more of the past would neither add a deletion to those, nor a key to one of them.
    pub fn settles(&self, pick: Pick, picked: &[Deletion]) -> bool {
        let are_whole =
            !picked.is_empty() && picked.iter().all(|one| one.first - self.after + self.quiet_before > one.gap());
        self.after <= 1
            || match pick {
                Pick::List => picked.len() == LISTED,
                Pick::Newest => are_whole,
                Pick::At(revision) => are_whole || (picked.is_empty() && self.after < revision),
                Pick::From(revision) => self.after < revision,
                Pick::Since(time) => self.since.is_some_and(|since| since <= time),
            }
    }
}
