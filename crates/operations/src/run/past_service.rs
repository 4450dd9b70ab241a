//! Remembers whether a cluster has served, and whether the user has destroyed it with its data. Empty hosts tell neither.
//!
//! The hosts' logs tell that to every controller. The PKI folder and files on this machine tell it after a reinstallation, too.

use super::attempts::digest_of_path;
use crate::planner::evidence::PastService;
use common::error::ExitStatus;
use futures::future::try_join_all;
use hosts::fleet::{Fleet, Note, TaskError, read_past_runs};
use model::cluster::bootstrap::Found;
use model::inventory::Inventory;
use pki::Mark;
use report::{cluster_folder, state_folder};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;
use std::{fs, io};
use time::OffsetDateTime;

/// The commands that succeed only with a cluster that serves.
const SERVING_COMMANDS: [&str; 4] = ["deploy", "upgrade", "restore", "recover"];
/// The names of the marks in the state folder. The time of a mark is that of its file.
const SERVED: &str = "served";
const DESTROYED: &str = "destroyed";

/// The path of an empty file in the state folder. Each inventory has its own, since a rehearsal on spare hosts has the real cluster's
/// name. `None` without a state folder.
fn find_path_of_mark(inventory: &Inventory, name: &str) -> Option<PathBuf> {
    let state = state_folder(|name| std::env::var_os(name))?;
    let digest = digest_of_path(&inventory.path).ok()?;
    Some(cluster_folder(&state, &inventory.cluster).join(format!("{name}-{digest}")))
}

/// Notes on this machine that the cluster serves, if the run has seen a member do so.
pub(super) async fn record_that_cluster_has_served(
    fleet: &Fleet,
    may_change_pki_folder: bool,
) -> Result<(), TaskError> {
    if !has_seen_member_serve(fleet).await {
        return Ok(());
    }
    replace_mark(&fleet.inventory, DESTROYED, SERVED)?;
    if may_change_pki_folder && !fleet.options.frozen_pki {
        Mark::Founding.clear(&fleet.inventory.pki)?;
    }
    Ok(())
}

/// Whether a member of this cluster was ready at the last look. A refused first deploy may have met another cluster's.
async fn has_seen_member_serve(fleet: &Fleet) -> bool {
    for host in &fleet.inventory.hosts {
        let Some(facts) = fleet.last_facts(host).await else { continue };
        let is_of_this_cluster = Found::on(host, &facts).cluster_name() == Some(&fleet.inventory.cluster);
        if is_of_this_cluster && facts.has_wal() && facts.unit.ready() {
            return true;
        }
    }
    false
}

/// Notes on this machine that the user has deleted the cluster's data.
pub(super) fn record_destruction(fleet: &Fleet) -> Result<(), TaskError> {
    replace_mark(&fleet.inventory, SERVED, DESTROYED)?;
    if !fleet.options.frozen_pki {
        Mark::Founding.set(&fleet.inventory.pki)?;
    }
    Ok(())
}

fn replace_mark(inventory: &Inventory, old_name: &str, new_name: &str) -> Result<(), TaskError> {
    let Some(old_path) = find_path_of_mark(inventory, old_name) else { return Ok(()) };
    let Some(new_path) = find_path_of_mark(inventory, new_name) else { return Ok(()) };
    let replace = || {
        if old_path.exists() {
            fs::remove_file(&old_path)?;
        }
        if let Some(folder) = new_path.parent() {
            fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        }
        fs::write(&new_path, "")
    };
    replace().map_err(|source| TaskError::Local { path: new_path.display().to_string(), source })
}

/// Finds out what this machine knows of the cluster's past, without a host.
///
/// # Errors
/// The PKI folder or the state folder cannot be read.
pub fn read_local_records(inventory: &Inventory) -> Result<PastService, TaskError> {
    let certificates = pki::list_member_certificates(&inventory.pki)?;
    let is_for_own_host =
        |certificate: &pki::Profile| inventory.hosts.iter().any(|host| certificate.covers(&host.address));
    let has_used_certificates = certificates.iter().any(is_for_own_host) && !Mark::Founding.is_set(&inventory.pki);
    let has_served =
        has_used_certificates || inventory.adopted().is_some() || read_time_of_mark(inventory, SERVED)?.is_some();
    Ok(PastService { has_served, destroyed_at: read_time_of_mark(inventory, DESTROYED)? })
}

/// Finds out what this machine and the hosts' logs know of the cluster's past.
pub(crate) async fn find_past_service(fleet: &Fleet) -> Result<PastService, TaskError> {
    let cluster = &fleet.inventory.cluster;
    let hosts = &fleet.inventory.hosts;
    let logs = try_join_all(hosts.iter().map(|host| read_past_runs(cluster, fleet.at(host)))).await?;
    let runs = logs.concat();
    let local = read_local_records(&fleet.inventory)?;
    Ok(PastService {
        has_served: local.has_served || runs.iter().any(has_left_cluster_serving),
        destroyed_at: find_lasting_destruction(&runs, local.destroyed_at),
    })
}

fn read_time_of_mark(inventory: &Inventory, name: &str) -> Result<Option<OffsetDateTime>, TaskError> {
    let Some(path) = find_path_of_mark(inventory, name) else { return Ok(None) };
    match path.metadata().and_then(|mark| mark.modified()) {
        Ok(time) => Ok(Some(time.into())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(TaskError::Local { path: path.display().to_string(), source }),
    }
}

fn has_left_cluster_serving(run: &Note) -> bool {
    SERVING_COMMANDS.contains(&run.command.as_str()) && run.exit == Some(ExitStatus::Done.code())
}

/// Whether the run was a `destroy --data`, even one that did not end. A plain `destroy` keeps the data for the next deploy.
fn was_asked_to_destroy_data(run: &Note) -> bool {
    let command_line = run.invocation.command_line.as_deref().unwrap_or_default();
    run.command == "destroy" && command_line.split(' ').any(|argument| argument == "--data")
}

fn find_lasting_destruction(runs: &[Note], marked_at: Option<OffsetDateTime>) -> Option<OffsetDateTime> {
    let destructions = runs.iter().filter(|run| was_asked_to_destroy_data(run)).map(|run| run.time);
    let destroyed_at = destructions.chain(marked_at).max()?;
    // The user's own playbook may deploy, too.
    let has_created_cluster = |run: &Note| {
        has_left_cluster_serving(run) || (run.command == "run" && run.exit == Some(ExitStatus::Done.code()))
    };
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
            (&[("deploy", 0), ("destroy --data", 0)], None, Some(1)),
            (&[("destroy --data", 0), ("deploy", 1)], None, Some(0)),
            (&[("destroy --data", 0), ("deploy", 0)], None, None),
            (&[("destroy --data", 0), ("restore", 0)], None, None),
            (&[("destroy --data", 0), ("backup", 0)], None, Some(0)),
            (&[("deploy", 0), ("destroy", 0)], None, None),
            (&[], Some(5), Some(5)),
            (&[("destroy --data", 0), ("deploy", 0)], Some(0), None),
        ] {
            let note = |(second, (command, exit)): (i64, &(&str, u8))| {
                let text = serde_json::json!({
                    "time": "1970-01-01T00:00:00Z", "run": "", "by": "", "version": "", "exit": exit,
                    "command": command.split(' ').next(), "command_line": command,
                });
                Note { time: at(second), ..serde_json::from_value(text).unwrap() }
            };
            let notes: Vec<Note> = (0..).zip(runs).map(note).collect();
            assert_eq!(find_lasting_destruction(&notes, marked_at.map(at)), expected.map(at), "{runs:?}");
        }
    }
}
