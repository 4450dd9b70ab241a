//! The records of deploys that did not succeed. They keep a rollback from taking the deploy before for the one that the user means.
//!
//! The hosts' history has such a deploy only if it got as far as their lock. So a deploy also leaves a file on the controller before it
//! does anything else, and deletes that file when it succeeds. The file is empty, and its name is the time in milliseconds.

use futures::future::join_all;
use hosts::fleet::{Fleet, Note, read_host_log};
use model::cluster::last_deploy::unix_millis;
use model::desired::sha256;
use report::{cluster_folder, state_folder};
use std::collections::BTreeSet;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};
use time::OffsetDateTime;

/// What a deploy is known to be about.
#[derive(Debug, Clone, Copy)]
pub enum Subject<'a> {
    Cluster(&'a str),
    /// An inventory that cannot be read or, if there is no such file, the working folder.
    Path(&'a Path),
}

/// A file name that stands for this path, however the user has spelled it.
pub(super) fn digest_of_path(path: &Path) -> io::Result<String> {
    Ok(sha256(path.canonicalize()?.as_os_str().as_encoded_bytes()))
}

impl Subject<'_> {
    fn folder_of_records(self) -> io::Result<PathBuf> {
        let state = state_folder(|name| std::env::var_os(name)).ok_or(io::ErrorKind::NotFound)?;
        match self {
            Self::Cluster(name) => Ok(cluster_folder(&state, name).join("attempts")),
            Self::Path(path) => {
                // No folder of a cluster begins with a dot.
                Ok(state.join("etcd-ha/.attempts").join(digest_of_path(path)?))
            }
        }
    }
}

/// A deploy that has begun. It counts as failed until [`Attempt::mark_succeeded`], so a kill needs no further step.
#[derive(Debug)]
pub struct Attempt {
    file: PathBuf,
}

impl Attempt {
    /// Records a deploy that begins now.
    ///
    /// # Errors
    /// The state folder is unknown, or cannot be written.
    pub fn begin(subject: Subject<'_>) -> io::Result<Self> {
        let folder = subject.folder_of_records()?;
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
        // The newest of the earlier failures still counts if this deploy succeeds with nothing to do.
        let mut outdated = read_times(&folder);
        outdated.pop_last();
        for time in outdated {
            // A record that stays is older than the one that is kept, and the next deploy tries again.
            let _ = fs::remove_file(folder.join(time.to_string()));
        }
        let file = folder.join(unix_millis(OffsetDateTime::now_utc()).to_string());
        fs::write(&file, "")?;
        Ok(Self { file })
    }

    pub fn mark_succeeded(self) {
        // A record that stays only makes a rollback more cautious.
        let _ = fs::remove_file(self.file);
    }
}

/// The times that the files in a folder have as their names.
fn read_times(folder: &Path) -> BTreeSet<i64> {
    let Ok(entries) = fs::read_dir(folder) else { return BTreeSet::new() };
    entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

/// When the deploys began whose success no host has recorded.
fn find_failures_in_history(notes: &[Note]) -> BTreeSet<i64> {
    let succeeded: BTreeSet<&String> = notes.iter().filter(|note| note.exit == Some(0)).map(|note| &note.run).collect();
    let of_failed_runs = notes.iter().filter(|note| !succeeded.contains(&note.run));
    of_failed_runs.filter_map(|note| note.deploy_begun).collect()
}

/// When the deploys began that did not succeed, by the records of the hosts and of this machine.
pub(crate) async fn find_failed_deploys(fleet: &Fleet) -> BTreeSet<i64> {
    let inventory = &fleet.inventory;
    let logs =
        join_all(inventory.hosts.iter().map(|host| read_host_log(&fleet.inventory.cluster, fleet.at(host)))).await;
    let mut notes = Vec::new();
    for (host, log) in inventory.hosts.iter().zip(logs) {
        let reason = match log {
            Ok((notes_of_host, _newer_format)) => {
                notes.extend(notes_of_host);
                continue;
            }
            Err(error) => common::error::line(&error),
        };
        // The run itself reports a host that it cannot observe.
        if fleet.facts_cache.last_observed(host).await.is_some() {
            fleet
                .warn(&host.name, format!("its history cannot be read, so a failed deploy may go unnoticed: {reason}"));
        }
    }
    let mut failures = find_failures_in_history(&notes);
    for subject in [Subject::Cluster(&inventory.cluster), Subject::Path(&inventory.path), Subject::Path(Path::new("."))]
    {
        // `Attempt::begin` needs the same folder, so it can write no record without one.
        if let Ok(folder) = subject.folder_of_records() {
            failures.extend(read_times(&folder));
        }
    }
    failures
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::host::RunName;

    #[test]
    fn a_deploy_has_failed_unless_a_host_has_its_success() {
        let note = |(begun, exit): (i64, Option<u8>)| {
            let run = RunName { id: begun.to_string(), by: "ops".into(), command: "deploy".into() };
            Note { deploy_begun: Some(begun), exit, ..Note::begins(&run, "3.6.14", OffsetDateTime::UNIX_EPOCH) }
        };
        for (lines, failure) in [
            (vec![(1, None), (1, Some(0)), (1, None)], None),
            (vec![(1, Some(0)), (2, None)], Some(2)),
            (vec![(1, Some(1)), (2, Some(4)), (3, None), (3, Some(0))], Some(2)),
        ] {
            assert_eq!(find_failures_in_history(&Vec::from_iter(lines.into_iter().map(note))).pop_last(), failure);
        }
    }
}
