//! The data for a restore without a backup: that of a surviving member, or that which an earlier restore has put aside.

use super::replayed::{RestoreSource, describe_replayed_copy};
use crate::catalog::Catalog;
use crate::rewind::replay_log_on_backup;
use crate::snapshot::Opened;
use crate::take::replay::{apply_log_to_copy, download_replayed_copy, replay_current_log};
use crate::take::salvage::{
    MemberFiles, delete_working_copy, download_database_file, fetch_database, make_unconfirmed_manifest,
};
use crate::take::store_backup;
use crate::workspace::{Notifier, Workspace};
use common::error::{ExitStatus, line};
use diagnosis::refusal::RestoreObstacle;
use etcd::wal::Wal;
use futures::future::join_all;
use hosts::fleet::{
    FactsCache, Fleet, TaskError, check_backup_identity, has_usable_database, is_log_cut, read_member_wal,
    read_wal_in_folder,
};
use model::cluster::transfer::Download;
use model::host::{HostFacts, RestoreRecord, USER};
use model::inventory::{Host, Inventory};
use std::collections::BTreeMap;

/// A file that begins with zeros has no damaged record, but no intact one either.
fn is_intact(log: &Wal) -> bool {
    !log.is_damaged() && log.end.length > 0
}

fn has_writes_beyond(log: &Wal, database: &Opened) -> bool {
    is_intact(log) && log.has_write_after(database.keys.index)
}

/// Makes a snapshot of a member's database with its write-ahead log applied, whether the member runs or not, and stores it on the
/// controller, unless `download` lets it stay on the host. If the log cannot be applied, takes the database alone, unless that is
/// known to lose writes.
///
/// # Errors
/// The member's data is damaged, or cannot be copied.
pub async fn salvage_survivor(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    host: &Host,
    download: Download,
) -> Result<RestoreSource, TaskError> {
    let facts = fleet.facts(host).await?;
    let mut files = MemberFiles::current(fleet.at(host), &facts);
    files.is_stored_plain = fleet.inventory.backup.recipients.is_empty();
    files.counts_keys = download == Download::AfterOpening;
    let replay = replay_current_log(workspace, &files, &facts).await;
    if download == Download::AfterOpening
        && let Ok(replay) = &replay
        && let Some(copy) = describe_replayed_copy(&files, replay).await?
    {
        return Ok(RestoreSource::OnHost(Box::new(copy)));
    }
    let downloaded = match replay {
        Ok(replay) => download_replayed_copy(workspace, &files, &replay).await,
        Err(log_error) => Err(log_error),
    };
    let mut snapshot = match downloaded {
        Ok(snapshot) => with_working_copy(snapshot, &files),
        Err(log_error) => match replace_lost_database(fleet, workspace, host, &facts).await {
            Some(snapshot) => snapshot,
            None => fall_back_to_database(fleet, workspace, host, &facts, &log_error).await?,
        },
    };
    if snapshot.manifest.is_none() {
        snapshot.manifest = Some(make_unconfirmed_manifest(fleet, workspace.notifier, &snapshot, host).await?);
    }
    store_copy_of_survivor(fleet, workspace, &mut snapshot).await?;
    Ok(RestoreSource::OnController(Box::new(snapshot)))
}

/// Applies the member's log to a backup, if its database is damaged or gone, or its host has no etcd. A failure is a warning, since a part of the database
/// may still be of use.
async fn replace_lost_database(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    host: &Host,
    facts: &HostFacts,
) -> Option<Opened> {
    let has_etcd = facts.kept_disk().is_none();
    if has_usable_database(facts) && has_etcd {
        return None;
    }
    workspace
        .notifier
        .step(format!("{} cannot apply its log to its database, so that log is applied to a backup", host.name));
    let reason = match replay_log_on_backup(fleet, workspace, &host.name).await {
        Ok(Some(snapshot)) => return Some(snapshot),
        Ok(None) => "it continues no backup".to_owned(),
        Err(error) => line(&error),
    };
    workspace.notifier.warn(format!("the log of {} cannot be applied: {reason}", host.name));
    None
}

/// Stores a snapshot with a manifest among the copies of survivors, and names it by its new path.
pub(super) async fn store_copy_of_survivor(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    snapshot: &mut Opened,
) -> Result<(), TaskError> {
    // Check that the inventory's private key could decrypt the stored copy. The recovery does not need that, so it only warns.
    if let Err(error) = check_backup_identity(&fleet.inventory.backup).await {
        workspace.notifier.warn(line(&error));
    }
    let recovery_folder = workspace.folder.spare_place();
    let results_per_place = store_backup(&Catalog::new(fleet, workspace), snapshot, &[recovery_folder]).await?;
    for stored in results_per_place {
        // Later messages call the snapshot by its stored path.
        snapshot.name = stored?.to_string();
    }
    Ok(())
}

/// Notes that the host can stage the snapshot from the copy to which it has applied the log.
fn with_working_copy(mut snapshot: Opened, files: &MemberFiles<'_>) -> Opened {
    snapshot.own_copies.insert(files.host.name.clone(), files.working_copy());
    snapshot
}

/// Takes a member's database alone, after applying its write-ahead log has failed with `log_error`.
/// Fails if that is known to lose writes, since only the user may accept the loss.
async fn fall_back_to_database(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    host: &Host,
    facts: &HostFacts,
    log_error: &TaskError,
) -> Result<Opened, TaskError> {
    let mut database =
        fetch_database(fleet, workspace, host).await.map_err(|error| explain_unusable_survivor(log_error, &error))?;
    // An unreadable log proves no loss, so it only leads to the warning at the end.
    let log = read_member_wal(fleet.at(host)).await.ok().flatten();
    // The rest of a cut log looks intact, but tells nothing of the last writes.
    let log = log.filter(|log| !is_log_cut(log, facts));
    // A member that serves has applied all that it knows to be committed.
    let is_serving = facts.unit.ready();
    let would_lose_writes = !is_serving && log.as_ref().is_some_and(|log| has_writes_beyond(log, &database));
    if would_lose_writes {
        let hint = format!(
            "its log has writes that its database lacks, so remove the cause, and run this again. To do without them, restore \
             the file from `etcd-ha backup --unconfirmed --from {}`",
            host.name
        );
        return Err(TaskError::problem(ExitStatus::Failed, line(log_error), hint));
    }
    note_unapplied_log(workspace.notifier, &mut database, host, log.as_ref(), log_error);
    Ok(database)
}

/// Builds the error for a surviving member of which neither the write-ahead log nor the database can be used.
fn explain_unusable_survivor(log_error: &TaskError, database_error: &TaskError) -> TaskError {
    TaskError::refused(RestoreObstacle::SurvivorUnusable {
        log_error: line(log_error),
        database_error: line(database_error),
    })
}

/// Attaches a warning to a database whose write-ahead log could not be applied. If the log is intact and has nothing to add, only
/// tells the user so. `log` is `None` if it could not be read.
fn note_unapplied_log(
    notifier: Notifier<'_>,
    database: &mut Opened,
    host: &Host,
    log: Option<&Wal>,
    log_error: &TaskError,
) {
    let last_applied_entry = database.keys.index;
    let has_all_writes = log.is_some_and(|log| is_intact(log) && log.ends_by(last_applied_entry));
    if has_all_writes {
        notifier.step(format!("the database of {} has all writes of its log, and is used as it is", host.name));
    } else {
        database.warning =
            Some(format!("{}. Its snapshot is used instead, which may lack the last writes", line(log_error)));
    }
}

/// Makes a snapshot of the old data that a restore has put aside, on the host whose old log ends last.
/// `releases_by_host` has the hosts that still keep such data, each with the etcd release that wrote it.
///
/// # Errors
/// The data is damaged, or cannot be copied.
pub async fn salvage_data_before_restore(
    inventory: &Inventory,
    facts_cache: &FactsCache,
    workspace: &Workspace<'_>,
    restore: &RestoreRecord,
    releases_by_host: &BTreeMap<String, String>,
) -> Result<Opened, TaskError> {
    let folder = format!("{}/old", restore.folder());
    let (log, files) = find_newest_data_put_aside(inventory, facts_cache, &folder, releases_by_host).await?;
    salvage_member_files(workspace, &files, &log).await
}

/// Returns the files in `folder` of the host whose log there ends last, and that log.
pub(super) async fn find_newest_data_put_aside<'a>(
    inventory: &'a Inventory,
    facts_cache: &'a FactsCache,
    folder: &str,
    releases_by_host: &BTreeMap<String, String>,
) -> Result<(Wal, MemberFiles<'a>), TaskError> {
    let mut candidates = Vec::new();
    for host in &inventory.hosts {
        let Some(release) = releases_by_host.get(&host.name) else { continue };
        let files = MemberFiles::put_aside(folder, facts_cache.at(host), release);
        if let Some(log) = read_wal_in_folder(files.host, &files.wal).await? {
            candidates.push((log, files));
        }
    }
    let newest = candidates.into_iter().max_by_key(|(log, _)| log.end.last());
    newest.ok_or_else(|| TaskError::refused(RestoreObstacle::NoEarlierLog))
}

/// Makes a snapshot from a member's database and write-ahead log. `log` describes the log in `files`.
pub(super) async fn salvage_member_files(
    workspace: &Workspace<'_>,
    files: &MemberFiles<'_>,
    log: &Wal,
) -> Result<Opened, TaskError> {
    let log_error = match apply_log_to_copy(workspace, files).await {
        Ok(snapshot) => return Ok(with_working_copy(snapshot, files)),
        Err(error) => error,
    };
    // The log could not be applied. The database alone will do, unless it is unreadable or known to lack writes.
    let Ok(mut database) = download_database_file(workspace, files).await else {
        return Err(log_error);
    };
    if has_writes_beyond(log, &database) {
        return Err(log_error);
    }
    note_unapplied_log(workspace.notifier, &mut database, &files.host, Some(log), &log_error);
    Ok(database)
}

/// Deletes the temporary copies of members' data that recoveries have made on these hosts, also interrupted ones.
///
/// # Errors
/// A host cannot be reached.
pub async fn delete_working_copies(hosts: &[Host], facts_cache: &FactsCache) -> Result<(), TaskError> {
    let deletions = hosts.iter().map(async |host| {
        let facts = facts_cache.get_or_observe(host).await?;
        // The deletion runs as the owner of the data. A host that was never set up lacks the etcd user, and has no copy.
        let owner_exists = if facts.data_user(host) == USER { facts.system.has_etcd_user } else { true };
        if !owner_exists {
            return Ok(());
        }
        delete_working_copy(&MemberFiles::current(facts_cache.at(host), &facts)).await
    });
    join_all(deletions).await.into_iter().collect()
}
