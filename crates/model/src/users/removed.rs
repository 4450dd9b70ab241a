//! The users of a backup whose access has ended since it was taken.

use super::job::{JobLogins, find_host_of_job_user};
use crate::inventory::Inventory;
use etcd::users::ROOT;
use std::collections::{BTreeMap, BTreeSet};
use time::{Duration, OffsetDateTime};

/// When etcd-ha has last deleted each user, as far as the history tells.
pub type RemovedUsers = BTreeMap<String, OffsetDateTime>;

/// How far the clocks of a controller and a member may differ, together with the time that a deletion takes.
const CLOCK_TOLERANCE: Duration = Duration::minutes(10);

/// The users in a backup.
pub struct BackupUsers<'a> {
    pub names: Vec<&'a str>,
    /// The time at which the cluster had these users, if that is known.
    pub as_of: Option<OffsetDateTime>,
}

/// Lists the users that a restore deletes although the inventory does not mark them as absent: those that were removed since the
/// backup, and the users of backup jobs that no member has. Any other user stays, so that a restore repairs a deletion by mistake.
#[must_use]
pub fn list_users_to_remove_again(
    inventory: &Inventory,
    backup: &BackupUsers<'_>,
    history: &RemovedUsers,
    jobs: &JobLogins,
) -> BTreeSet<String> {
    let mut users_to_remove = BTreeSet::new();
    for user in &backup.names {
        if is_needed_by_inventory(inventory, user) {
            continue;
        }
        if was_removed_since_backup(user, backup, history) || is_unused_job_user(user, jobs) {
            users_to_remove.insert((*user).to_owned());
        }
    }
    users_to_remove
}

/// Whether the user is `root`, `auth.user`, or a declared client that is not marked as absent.
pub(super) fn is_needed_by_inventory(inventory: &Inventory, user: &str) -> bool {
    let is_own_user = inventory.auth.as_ref().is_some_and(|(own_user, _password)| own_user == user);
    let is_declared = inventory.users.present_clients().any(|client| client.user == user);
    user == ROOT || is_own_user || is_declared
}

fn was_removed_since_backup(user: &str, backup: &BackupUsers<'_>, history: &RemovedUsers) -> bool {
    let Some(removed_at) = history.get(user) else { return false };
    // A backup from well after the removal has a new user with the old name.
    let is_created_again = backup.as_of.is_some_and(|backup_time| backup_time - *removed_at > CLOCK_TOLERANCE);
    !is_created_again
}

fn is_unused_job_user(user: &str, jobs: &JobLogins) -> bool {
    let is_job_user = find_host_of_job_user(user).is_some();
    let is_in_use = jobs.users_by_host.values().flatten().any(|job_user| job_user == user);
    is_job_user && jobs.is_complete && !is_in_use
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::testing::inventory;
    use crate::users::name_job_user;

    #[test]
    fn a_restore_removes_only_users_whose_access_has_ended() {
        let sections = "auth: { user: ops, password: { file: pw } }\nclients: { shop: { write: [/shop/] } }";
        let inventory = inventory(&format!("cluster: prod\nhosts: [10.0.0.1]\n{sections}"));
        let minute = |number: i64| OffsetDateTime::UNIX_EPOCH + Duration::minutes(number);
        let present_job = name_job_user("node01", 1);
        let replaced_job = name_job_user("node01", 2);
        let users_by_host = [("node01".to_owned(), Some(present_job.clone()))].into();
        let jobs = JobLogins { users_by_host, is_complete: true };
        for (what, user, removed_at, backup_at, is_removed) in [
            ("removed after the backup", "old", Some(100), Some(50), true),
            ("the member's clock is a little ahead", "old", Some(100), Some(105), true),
            ("created again before the backup", "old", Some(100), Some(200), false),
            ("a backup of unknown age", "old", Some(100), None, true),
            ("deleted by mistake, with etcdctl", "old", None, Some(50), false),
            ("declared again", "shop", Some(100), Some(50), false),
            ("the login of etcd-ha", "ops", Some(100), Some(50), false),
            ("root", "root", Some(100), Some(50), false),
            ("a job's present user", &present_job, None, Some(50), false),
            ("a job's replaced user", &replaced_job, None, Some(50), true),
            ("only named like a job's user", "etcd-ha-backup/mine", None, Some(50), false),
        ] {
            let history = removed_at.map(|time| (user.to_owned(), minute(time))).into_iter().collect();
            let backup = BackupUsers { names: vec![user], as_of: backup_at.map(minute) };
            let removed = list_users_to_remove_again(&inventory, &backup, &history, &jobs);
            assert_eq!(removed.contains(user), is_removed, "{what}");
        }
    }
}
