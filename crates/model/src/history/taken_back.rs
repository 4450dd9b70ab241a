//! Decides whether a deploy would undo a colleague's deploy, because its inventory is an old copy.

use super::changes::ChangedKey;
use super::invocation::Commit;
use std::collections::BTreeSet;
use time::OffsetDateTime;

/// A run in the history, as far as it matters here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PastRun {
    pub id: String,
    pub time: OffsetDateTime,
    /// `user@machine`
    pub by: String,
    pub commit: Option<Commit>,
    /// Whether its values are those of its inventory. Those of a rollback are not.
    pub follows_inventory: bool,
    /// The keys that it has changed for good.
    pub keys: Vec<ChangedKey>,
}

/// A pending change that returns a key to a value from before the run `setter`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TakenBack {
    pub change: ChangedKey,
    pub setter: PastRun,
}

/// Finds out whether `pending` returns a key to an earlier value. `runs` has the oldest run first.
#[must_use]
pub fn find_taken_back(pending: &ChangedKey, runs: &[PastRun]) -> Option<TakenBack> {
    let mut earlier_values = Vec::new();
    let mut last_change = None;
    for run in runs {
        for change in run.keys.iter().filter(|change| change.key == pending.key) {
            earlier_values.push(&change.old);
            last_change = Some((run, change));
        }
    }
    let (setter, change) = last_change?;
    // After a rollback, even the newest inventory has the other value.
    if !setter.follows_inventory {
        return None;
    }
    let has_set_present_value = change.new == pending.old;
    if has_set_present_value && earlier_values.contains(&&pending.new) {
        return Some(TakenBack { change: pending.clone(), setter: setter.clone() });
    }
    None
}

/// The inventory that is about to be deployed.
#[derive(Debug, Clone, Default)]
pub struct OwnCopy {
    /// `user@machine`
    pub by: String,
    pub commit: Option<Commit>,
    /// Those of the deployed commits that git knows to be ancestors of `commit`.
    pub earlier_commits: BTreeSet<String>,
    /// Those of the ancestors since which no commit has touched the inventory.
    pub commits_with_same_file: BTreeSet<String>,
    /// Those of the deployed commits that git knows to be descendants.
    pub later_commits: BTreeSet<String>,
    /// Whether the repository lacks older commits, as in most CI jobs.
    pub is_shallow: bool,
}

impl OwnCopy {
    /// Whether this copy may lack the edits that `run` has deployed.
    #[must_use]
    pub fn is_older_than(&self, run: &PastRun) -> bool {
        let is_of_colleague = run.by != self.by;
        let (Some(own), Some(deployed)) = (&self.commit, &run.commit) else { return is_of_colleague };
        if own.id == deployed.id || self.commits_with_same_file.contains(&deployed.id) {
            // Edits that were deployed before their commit exist only in that colleague's copy.
            return deployed.is_modified && is_of_colleague;
        }
        if self.earlier_commits.contains(&deployed.id) {
            return false;
        }
        if self.later_commits.contains(&deployed.id) || own.time < deployed.time {
            return true;
        }
        // The own commit is newer, but on another branch. In a shallow clone, the deployed one is most likely its ancestor.
        is_of_colleague && !self.is_shallow
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(old: &str, new: &str) -> ChangedKey {
        let value = |text: &str| (text != "-").then(|| text.to_owned());
        ChangedKey { key: "client_port".into(), old: value(old), new: value(new), hosts: [].into() }
    }

    fn run(by: &str, commit: Option<Commit>, keys: Vec<ChangedKey>) -> PastRun {
        PastRun {
            id: "r".into(),
            time: OffsetDateTime::UNIX_EPOCH,
            by: by.into(),
            commit,
            follows_inventory: true,
            keys,
        }
    }

    #[test]
    fn only_a_return_to_an_earlier_value_takes_it_back() {
        let runs = [run("ada", None, vec![change("-", "2")]), run("bob", None, vec![change("2", "3")])];
        for (pending, setter) in [
            (change("3", "2"), Some("bob")),
            (change("3", "-"), Some("bob")),
            (change("3", "4"), None),
            // The host has never got bob's value.
            (change("2", "-"), None),
        ] {
            assert_eq!(find_taken_back(&pending, &runs).map(|found| found.setter.by).as_deref(), setter, "{pending:?}");
        }
        let rollback = PastRun { follows_inventory: false, ..run("bob", None, vec![change("3", "2")]) };
        assert_eq!(find_taken_back(&change("2", "3"), &[runs[1].clone(), rollback]), None);
    }

    #[test]
    fn git_decides_which_copy_is_older_and_otherwise_the_user() {
        let commit = |id: &str, time, is_modified| Some(Commit { id: id.into(), time, is_modified });
        let own = |is_shallow| OwnCopy {
            by: "ada".into(),
            commit: commit("own", 5, true),
            earlier_commits: ["parent".into()].into(),
            commits_with_same_file: ["readme".into()].into(),
            later_commits: ["child".into()].into(),
            is_shallow,
        };
        for (case, by, deployed, is_shallow, is_older) in [
            ("a `git revert`", "bob", commit("parent", 9, false), false, false),
            ("an old checkout", "ada", commit("child", 5, false), false, true),
            ("not fetched", "bob", commit("other", 6, false), true, true),
            ("a commit on top of an old clone", "bob", commit("other", 4, false), false, true),
            ("a revert in a shallow clone", "bob", commit("other", 4, false), true, false),
            ("an amended commit", "ada", commit("other", 4, false), false, false),
            ("an edit of the deployed commit", "bob", commit("own", 5, false), false, false),
            ("deployed before the commit", "bob", commit("own", 5, true), false, true),
            ("the same, and a commit of another file", "bob", commit("readme", 4, true), false, true),
            ("one user edits one file", "ada", commit("own", 5, true), false, false),
            ("a colleague outside of git", "bob", None, false, true),
            ("the same user outside of git", "ada", None, false, false),
        ] {
            assert_eq!(own(is_shallow).is_older_than(&run(by, deployed, Vec::new())), is_older, "{case}");
        }
    }
}
