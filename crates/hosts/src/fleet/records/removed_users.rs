//! The history's record of deleted users, which keeps a restore from bringing them back.

use super::host_log::Note;
use super::recorder::{RunKind, RunRecorder, locked};
use crate::fleet::events::warn_about_host;
use common::error::line;
use futures::future::join_all;
use model::host::OtherHost;
use model::users::RemovedUsers;
use std::collections::BTreeSet;

impl RunRecorder {
    /// Records on each host that has the start of this run that the run is about to delete `users`. A failure is a warning, since
    /// the users have to lose their access in any case.
    pub(crate) async fn record_removal_of_users(&self, users: BTreeSet<String>) {
        let Some(run) = &self.run else { return };
        if users.is_empty() {
            return;
        }
        let record = &Note { removed_users: users, ..self.make_record(RunKind::Operation, run) };
        let recording_hosts = locked(&self.state.open_records).clone();
        let hosts = self.inventory.hosts.iter().filter(|host| recording_hosts.contains(&OtherHost::of(host)));
        let writes = hosts.map(async |host| {
            if let Err(error) = self.append_in_time(host, record).await {
                let message = format!("its history lacks the deleted users, which a restore reads: {}", line(&error));
                warn_about_host(&self.reporter, &host.name, message);
            }
        });
        join_all(writes).await;
    }
}

/// Collects the deleted users from the records of a history.
#[must_use]
pub fn find_removed_users(history: &[Note]) -> RemovedUsers {
    let mut removed_users = RemovedUsers::new();
    for note in history {
        for user in &note.removed_users {
            let last_removal = removed_users.entry(user.clone()).or_insert(note.time);
            *last_removal = note.time.max(*last_removal);
        }
    }
    removed_users
}
