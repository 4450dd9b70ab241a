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

/// A script that deletes folder by folder makes large requests and small ones. Single keys between them are another client's.
fn is_part_of(part: &Deletion, whole: &Deletion) -> bool {
    let has_folders = |one: &Deletion| one.keys > one.revisions.len() as u64;
    part.last < whole.last && whole.first < part.last && part.is_near(whole) && has_folders(part) && has_folders(whole)
}

/// Deletions that lead up to the chosen one, and may belong to the same accident.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Preceding {
    pub first: i64,
    pub keys: u64,
}

impl Window {
    pub fn preceding(&self, picked: &[Deletion]) -> Option<Preceding> {
        let mut oldest = picked.first()?;
        let mut earlier: Vec<&Deletion> = self
            .deletions
            .iter()
            .filter(|one| one.last < oldest.last && !one.is_churn && !picked.contains(one))
            .collect();
        earlier.sort_by_key(|one| Reverse(one.last));
        let mut preceding = Preceding { first: oldest.first, keys: 0 };
        for one in earlier {
            if one.is_near(oldest) {
                oldest = one;
                preceding = Preceding { first: preceding.first.min(one.first), keys: preceding.keys + one.keys };
            }
        }
        (preceding.keys > 0).then_some(preceding)
    }

    /// The largest deletion that counts as routine, although it is newer than the chosen one, and no smaller.
    pub fn passed_over(&self, chosen: &Deletion) -> Option<Deletion> {
        let is_event_expiry = |one: &Deletion| one.is_churn && one.actor == Actor::Lease;
        let newer = self
            .deletions
            .iter()
            .filter(|one| one.last > chosen.last && one.keys >= chosen.keys && !is_event_expiry(one));
        newer.max_by_key(|one| one.keys).cloned()
    }

    /// The newest first.
    pub fn picked(&self, pick: Pick, selection: &Selection) -> Vec<Deletion> {
        let is_meant = |one: &&Deletion| match pick {
            Pick::At(revision) => one.first == revision || one.revisions.iter().any(|(own, _)| *own == revision),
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
            Pick::Newest | Pick::At(_) => {
                picked.truncate(1);
                if let Some(&whole) = picked.first() {
                    picked.extend(self.deletions.iter().filter(|part| is_part_of(part, whole)));
                }
            }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rewind::{Bursts, Origin};

    fn all_keys() -> Selection {
        Selection { prefix: Vec::new(), namespace: None, registry: model::kubernetes::Registry::default() }
    }

    /// Each request has a revision, and deletes a folder with so many keys.
    fn window(requests: &[(i64, u64, Actor)]) -> Window {
        let mut bursts = Bursts::default();
        for (revision, keys, actor) in requests {
            for key in 0..*keys {
                let origin = Origin { actor: actor.clone(), ..Origin::default() };
                bursts.delete(*revision, format!("/c/{revision}/{key}").as_bytes(), origin, true);
            }
        }
        Window { deletions: bursts.finish(), ..Window::default() }
    }

    #[test]
    fn the_rest_of_a_script_is_taken_or_named() {
        for (requests, taken, named) in [
            ([(5, 50), (6, 4), (7, 30)], 84, None),
            ([(5, 50), (6, 1), (7, 30)], 80, Some(Preceding { first: 5, keys: 1 })),
            ([(5, 50), (90, 40), (170, 30)], 30, Some(Preceding { first: 5, keys: 90 })),
            ([(5, 50), (6, 40), (900, 30)], 30, None),
        ] {
            let window = window(&requests.map(|(revision, keys)| (revision, keys, Actor::Unknown)));
            let picked = window.picked(Pick::Newest, &all_keys());
            assert_eq!(
                (picked.iter().map(|one| one.keys).sum::<u64>(), window.preceding(&picked)),
                (taken, named),
                "{requests:?}"
            );
        }
    }

    #[test]
    fn a_larger_and_newer_end_of_a_lease_is_named() {
        for (expired, named) in [(200, Some(9)), (1, None)] {
            let window = window(&[(5, 2, Actor::Unknown), (9, expired, Actor::Lease)]);
            let picked = window.picked(Pick::Newest, &all_keys());
            assert_eq!((picked[0].last, window.passed_over(&picked[0]).map(|one| one.last)), (5, named));
        }
    }
}
