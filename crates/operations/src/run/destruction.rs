//! Remembers that the user has destroyed a cluster, so that the next deploy may create a new one in spite of its backups.
//!
//! The hosts' logs tell that to every controller. A file on this machine tells it for other hosts, too.

use super::attempts::digest_of_path;
use crate::request::{Intent, Request};
use common::error::ExitStatus;
use futures::future::try_join_all;
use hosts::fleet::{Fleet, Note, TaskError, read_past_runs};
use model::inventory::Inventory;
use report::{cluster_folder, state_folder};
use std::path::PathBuf;
use std::{fs, io};
use time::OffsetDateTime;

/// The commands after which a cluster has data again.
const CREATING_COMMANDS: [&str; 5] = ["deploy", "upgrade", "restore", "recover", "run"];

#[derive(Debug, thiserror::Error)]
#[error("cannot update `{}`, which tells a later deploy whether the cluster was destroyed: {source}", .path.display())]
pub struct MarkError {
    path: PathBuf,
    source: io::Error,
}

/// The empty file whose time of modification is that of the destruction. Each inventory has its own, since a rehearsal on spare hosts
/// has the real cluster's name. `None` without a state folder.
fn find_path_of_mark(inventory: &Inventory) -> Option<PathBuf> {
    let state = state_folder(|name| std::env::var_os(name))?;
    let digest = digest_of_path(&inventory.path).ok()?;
    Some(cluster_folder(&state, &inventory.cluster).join(format!("destroyed-{digest}")))
}

/// Notes on this machine that a successful request has deleted the cluster's data, or has found the cluster in service.
///
/// # Errors
/// The state folder cannot be written.
pub fn record_result(request: &Request) -> Result<(), MarkError> {
    let Some(path) = find_path_of_mark(&request.inventory) else { return Ok(()) };
    let result = match request.intent {
        Intent::Destroy { data: true } => fs::write(&path, ""),
        _ if request.intent.ends_in_service() && path.exists() => fs::remove_file(&path),
        _ => Ok(()),
    };
    result.map_err(|source| MarkError { path, source })
}

/// Returns when the cluster was destroyed, unless a run has created it again since.
pub(crate) async fn find_last_destruction(fleet: &Fleet) -> Result<Option<OffsetDateTime>, TaskError> {
    let cluster = &fleet.inventory.cluster;
    let hosts = &fleet.inventory.hosts;
    let logs = try_join_all(hosts.iter().map(|host| read_past_runs(&fleet.connections, cluster, host))).await?;
    Ok(find_lasting_destruction(&logs.concat(), read_time_of_mark(&fleet.inventory)?))
}

fn read_time_of_mark(inventory: &Inventory) -> Result<Option<OffsetDateTime>, TaskError> {
    let Some(path) = find_path_of_mark(inventory) else { return Ok(None) };
    match path.metadata().and_then(|mark| mark.modified()) {
        Ok(time) => Ok(Some(time.into())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(TaskError::Local { path: path.display().to_string(), source }),
    }
}

fn find_lasting_destruction(runs: &[Note], marked_at: Option<OffsetDateTime>) -> Option<OffsetDateTime> {
    let destructions = runs.iter().filter(|run| run.command == "destroy").map(|run| run.time);
    let destroyed_at = destructions.chain(marked_at).max()?;
    let has_created_cluster =
        |run: &Note| CREATING_COMMANDS.contains(&run.command.as_str()) && run.exit == Some(ExitStatus::Done.code());
    let is_created_again = runs.iter().any(|run| run.time > destroyed_at && has_created_cluster(run));
    if is_created_again { None } else { Some(destroyed_at) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_destruction_lasts_until_a_run_has_created_the_cluster_again() {
        let at = |second: i64| OffsetDateTime::from_unix_timestamp(second).unwrap();
        for (runs, marked_at, expected) in [
            (&[("deploy", 0)][..], None, None),
            (&[("deploy", 0), ("destroy", 0)], None, Some(1)),
            (&[("destroy", 0), ("deploy", 1)], None, Some(0)),
            (&[("destroy", 0), ("deploy", 0)], None, None),
            (&[("destroy", 0), ("restore", 0)], None, None),
            (&[("destroy", 0), ("backup", 0)], None, Some(0)),
            (&[], Some(5), Some(5)),
            (&[("destroy", 0), ("deploy", 0)], Some(0), None),
        ] {
            let note = |(second, (command, exit)): (i64, &(&str, u8))| {
                let text = serde_json::json!({
                    "time": "1970-01-01T00:00:00Z", "run": "", "by": "", "command": command, "version": "", "exit": exit,
                });
                Note { time: at(second), ..serde_json::from_value(text).unwrap() }
            };
            let notes: Vec<Note> = (0..).zip(runs).map(note).collect();
            assert_eq!(find_lasting_destruction(&notes, marked_at.map(at)), expected.map(at), "{runs:?}");
        }
    }
}
