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
    /// The keys that are still absent after the deletions of one category, from this revision on.
    AbsentFrom(i64, Category),
}

/// How likely a deletion is an accident, the most likely first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Category {
    Ordinary,
    /// The jobs of a queue, or pods and the like.
    Routine,
    /// The end of a lease.
    Expired,
}

impl Category {
    /// `None` if only Kubernetes' events and the like have expired. Nobody misses those.
    pub(super) fn of(deletion: &Deletion, selection: &Selection) -> Option<Self> {
        match deletion.actor {
            Actor::Lease if deletion.is_churn => None,
            Actor::Lease => Some(Self::Expired),
            _ if is_routine(deletion, selection) || is_unnamed_queue(deletion, selection) => Some(Self::Routine),
            _ => Some(Self::Ordinary),
        }
    }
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
    /// Whether one deletion can span several top-level folders.
    pub joins_folders: bool,
    pub deletions: Vec<Deletion>,
}

/// Leases and the pods of Kubernetes end all the time. A prefix that names a kind shows that the user means that kind.
fn is_routine(deletion: &Deletion, selection: &Selection) -> bool {
    deletion.actor == Actor::Lease || (deletion.is_churn && selection.prefix.len() <= selection.registry.prefix().len())
}

/// A prefix that names the folder of a queue shows that the user means that queue.
fn is_unnamed_queue(deletion: &Deletion, selection: &Selection) -> bool {
    let Some(folder) = &deletion.queue else { return false };
    !selection.prefix.starts_with(folder.strip_suffix(b"/").unwrap_or(folder))
}

/// A script that deletes folder by folder makes large requests and small ones. Single keys between them are another client's.
fn is_part_of(part: &Deletion, whole: &Deletion, joins_folders: bool) -> bool {
    let has_folders = |one: &Deletion| one.keys > one.revisions.len() as u64;
    part.last < whole.last
        && whole.first < part.last
        && part.is_near(whole, joins_folders)
        && has_folders(part)
        && has_folders(whole)
}

impl Window {
    /// The newest first.
    pub fn picked(&self, pick: Pick, selection: &Selection) -> Vec<Deletion> {
        let is_meant = |one: &&Deletion| match pick {
            Pick::At(revision) => one.first == revision || one.revisions.iter().any(|(own, _)| *own == revision),
            Pick::AbsentFrom(revision, category) => {
                one.last >= revision && Category::of(one, selection) == Some(category)
            }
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
                // A queue is only a guess, so it is taken if there is nothing else.
                picked.sort_by_key(|one| is_unnamed_queue(one, selection));
                picked.truncate(1);
                if let Some(&whole) = picked.first() {
                    picked.extend(self.deletions.iter().filter(|part| is_part_of(part, whole, self.joins_folders)));
                }
            }
            Pick::From(_) | Pick::Since(_) | Pick::AbsentFrom(..) => {}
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
                Pick::From(revision) | Pick::AbsentFrom(revision, _) => self.after < revision,
                Pick::Since(time) => self.since.is_some_and(|since| since <= time),
            }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rewind::{Bursts, Origin};
    use crate::undelete::absent::AbsentKeys;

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

    /// How many keys are taken, and the revision, category and absent keys of each deletion that is named besides.
    fn take_newest(window: &Window, requests: &[(i64, u64, Actor)]) -> (u64, Vec<(i64, Category, usize)>) {
        let picked = window.picked(Pick::Newest, &all_keys());
        let mut absent = AbsentKeys::default();
        for (revision, keys, _) in requests {
            let is_back = picked.iter().any(|one| one.revisions.contains(&(*revision, None)));
            for key in (0..*keys).map(|key| format!("/c/{revision}/{key}")) {
                absent.note_change(*revision, key.as_bytes(), true);
                if is_back {
                    absent.note_change(1000, key.as_bytes(), false);
                }
            }
        }
        let named = absent.count_by_deletion(&window.deletions, &all_keys());
        (
            picked.iter().map(|one| one.keys).sum(),
            named.iter().map(|one| (one.deletion.last, one.category, one.absent)).collect(),
        )
    }

    #[test]
    fn the_rest_of_a_script_is_taken_or_named() {
        use Category::Ordinary;
        for (requests, taken, named) in [
            ([(5, 50), (6, 4), (7, 30)], 84, vec![]),
            ([(5, 50), (6, 1), (7, 30)], 80, vec![(6, Ordinary, 1)]),
            ([(5, 50), (90, 40), (170, 30)], 30, vec![(90, Ordinary, 40), (5, Ordinary, 50)]),
            ([(5, 50), (6, 40), (900, 30)], 30, vec![(6, Ordinary, 90)]),
        ] {
            let requests = requests.map(|(revision, keys)| (revision, keys, Actor::Unknown));
            assert_eq!(take_newest(&window(&requests), &requests), (taken, named), "{requests:?}");
        }
    }

    #[test]
    fn the_end_of_a_lease_is_named_whatever_its_size() {
        for expired in [200, 1] {
            let requests = [(5, 2, Actor::Unknown), (9, expired, Actor::Lease)];
            assert_eq!(take_newest(&window(&requests), &requests), (2, vec![(9, Category::Expired, expired as usize)]));
        }
    }

    #[test]
    fn each_category_is_selected_without_the_others() {
        let at = |last| Deletion { first: last, last, ..Deletion::default() };
        let deletions = vec![
            at(5),
            Deletion { queue: Some(b"/c/jobs/".to_vec()), ..at(6) },
            Deletion { is_churn: true, ..at(7) },
            Deletion { actor: Actor::Lease, ..at(8) },
            Deletion { actor: Actor::Lease, is_churn: true, ..at(9) },
        ];
        let window = Window { deletions, ..Window::default() };
        for (prefix, pick, want) in [
            ("/c/", Pick::Newest, &[5][..]),
            ("/c/jobs", Pick::Newest, &[6]),
            ("/c/", Pick::From(5), &[6, 5]),
            ("/c/", Pick::AbsentFrom(5, Category::Ordinary), &[5]),
            ("/c/", Pick::AbsentFrom(5, Category::Routine), &[7, 6]),
            ("/c/", Pick::AbsentFrom(5, Category::Expired), &[8]),
        ] {
            let picked = window.picked(pick, &Selection { prefix: prefix.into(), ..all_keys() });
            assert_eq!(picked.iter().map(|one| one.last).collect::<Vec<_>>(), want, "{prefix} {pick:?}");
        }
    }
}
