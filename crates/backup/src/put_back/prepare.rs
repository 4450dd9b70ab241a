//! Reads both sides of a put-back, plans it, and prepares its transactions.

use super::added::{AddedKeys, find_added_keys};
use super::entries::Entry;
use super::plan::{Plan, Scene};
use super::related::download_related_keys;
use super::sides::{Present, Selected};
use super::source::Source;
use super::{PutBack, Values, Wanted, find_prerequisites, refusal, require_readable, warn_of_large_values};
use crate::catalog::Catalog;
use crate::choose::open_to_restore;
use crate::keys::Selection;
use crate::live::keys::LiveKeys;
use crate::live::limits::{Limits, limits};
use crate::restore::{explain_foreign_backup, refuse_damaged_backup};
use crate::snapshot::unreadable;
use crate::undelete::written_since;
use crate::workspace::{StateFolder, Workspace};
use common::boxed;
use diagnosis::refusal::BackupObstacle;
use etcd::snapshot::KeyFile;
use hosts::fleet::{Fleet, TaskError, blocking};
use model::inventory::Inventory;
use model::kubernetes::Registry;
use report::count;
use rpc::Writes;
use std::fs::File;
use std::sync::Arc;
use tokio::sync::watch;

/// The selected keys with their old values.
struct OldKeys {
    source: Source,
    /// `None` if the values come from no backup.
    backup_revision: Option<i64>,
}

/// Plans a put-back, which writes the old values of selected keys into the running cluster. They come from a backup, or from
/// `undelete`. Nothing is written yet: the result has the plan, and a queue of transactions, which stays empty in a dry run.
/// `None` if no old key matches the selection.
///
/// # Errors
/// The backup is damaged or of another cluster, no member is up to date, or Kubernetes would delete the keys again.
#[boxed(?Send)]
pub async fn plan_put_back(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    wanted: &Wanted,
    is_dry_run: bool,
    stop: watch::Receiver<bool>,
) -> Result<Option<PutBack>, TaskError> {
    let OldKeys { mut source, backup_revision } = read_old_keys(fleet, workspace, wanted).await?;
    if source.selected.keys.count() == 0 {
        return Ok(None);
    }
    let live = LiveKeys::connect(&fleet.inventory, &fleet.clients, &fleet.health_cache).await?;
    // In another cluster, the same lease ID means something else.
    if !wanted.other_cluster {
        note_living_leases(&mut source, &live).await?;
    }
    let source = Arc::new(source);
    let live_versions = read_live_versions(workspace, &live, Arc::clone(&source), wanted).await?;

    let mut plan = plan_transactions(&source.selected, &live_versions, wanted, &fleet.inventory)?;
    if !plan.transactions.is_empty() {
        let warning = warn_of_outdated_backup(&live, wanted, backup_revision, &source.selected, &live_versions).await;
        plan.warnings.extend(warning);
    }

    let mut added = AddedKeys::default();
    // A namespace has its keys in every folder of Kubernetes, and its controllers add some all the time.
    if wanted.overwrite && backup_revision.is_some() && wanted.selection.namespace.is_none() {
        let searching = find_added_keys(&live, &source.selected, &wanted.selection.prefix);
        match workspace.notifier.show_waiting("looking for added keys", searching).await {
            Ok(found) => added = found,
            Err(error) => workspace
                .notifier
                .warn(format!("the keys that the backup lacks are not listed: {}", common::error::line(&error))),
        }
    }

    let empty_queue = create_write_queue(&workspace.folder, &source.selected, &plan, stop)?;
    if is_dry_run {
        return Ok(Some(PutBack { plan, revision: live.revision, writes: Arc::new(empty_queue), added }));
    }
    let registry = wanted.selection.registry.clone();
    let QueuedPlan { plan, writes } =
        fill_write_queue(workspace, plan, empty_queue, source, live_versions, registry).await?;
    Ok(Some(PutBack { plan, revision: live.revision, writes: Arc::new(writes), added }))
}

/// Reads the selected keys with their old values, from a backup or from what `undelete` has collected.
async fn read_old_keys(fleet: &Fleet, workspace: &Workspace<'_>, wanted: &Wanted) -> Result<OldKeys, TaskError> {
    match &wanted.values {
        Values::Backup(name) => read_keys_of_backup(fleet, workspace, name, wanted).await,
        Values::Deleted(values) => read_deleted_keys(values.clone(), wanted.selection.clone()).await,
    }
}

/// Reads the selected keys of the backup with this name. Refuses a damaged backup, and one of another cluster unless the user
/// has allowed that.
async fn read_keys_of_backup(
    fleet: &Fleet,
    workspace: &Workspace<'_>,
    name: &str,
    wanted: &Wanted,
) -> Result<OldKeys, TaskError> {
    let backup = open_to_restore(fleet, &Catalog::new(fleet, workspace), name).await?;
    if let Some(why) = explain_foreign_backup(&fleet.inventory, &fleet.credentials, &backup).await?
        && !wanted.other_cluster
    {
        return Err(TaskError::refused(BackupObstacle::KeysOfOtherCluster { backup: backup.name.clone(), why }));
    }
    refuse_damaged_backup(fleet, workspace.notifier, &backup).await?;
    let full_name = backup.name.clone();
    let selection = wanted.selection.clone();
    let reading = backup.read_keys(workspace.notifier, "reading the keys", move |keys| {
        Source::read(full_name, keys.file(), keys.count() as usize, &selection, |visit| keys.key_values(visit))
    });
    let source = reading.await?;
    let backup_revision = Some(backup.contents.newest);
    Ok(OldKeys { source, backup_revision })
}

/// Reads the selected keys from the file in which `undelete` has collected the deleted values.
async fn read_deleted_keys(values: Arc<KeyFile>, selection: Selection) -> Result<OldKeys, TaskError> {
    const NAME: &str = "the deleted values";
    let reading = blocking(move || {
        Source::read(NAME.to_owned(), values.file(), values.count(), &selection, |visit| values.key_values(visit))
    });
    let source = reading.await?.map_err(|error| unreadable(NAME, &error))?;
    Ok(OldKeys { source, backup_revision: None })
}

/// Asks the cluster which leases of the old keys still live, and notes the keys that can be attached to theirs again.
async fn note_living_leases(source: &mut Source, live: &LiveKeys<'_>) -> Result<(), TaskError> {
    let all_leases = source.leases.iter().map(|(_row, lease)| *lease).collect();
    let living_leases = live.find_living_leases(all_leases).await?;
    let with_living_lease = source.leases.iter().filter(|(_row, lease)| living_leases.contains(lease));
    source.selected.attached = with_living_lease.map(|(row, _lease)| *row).collect();
    Ok(())
}

/// Downloads the live versions of the old keys in `source`, and the Kubernetes objects that are related to them.
/// Returns these live keys, each with a note whether it still has its old value.
async fn read_live_versions(
    workspace: &Workspace<'_>,
    live: &LiveKeys<'_>,
    source: Arc<Source>,
    wanted: &Wanted,
) -> Result<Present, TaskError> {
    let registry = wanted.selection.registry.clone();
    let mut live_keys = workspace.folder.create_key_file()?;
    let downloading = download_related_keys(live, &source.selected, &registry, wanted.overwrite, &mut live_keys);
    workspace.notifier.show_waiting("reading the live keys", downloading).await?;

    compare_with_old_values(workspace, live_keys, source, registry).await
}

/// Notes for each of the downloaded `live_keys` whether it still has the old value from `source`. Runs on another thread.
async fn compare_with_old_values(
    workspace: &Workspace<'_>,
    live_keys: KeyFile,
    source: Arc<Source>,
    registry: Registry,
) -> Result<Present, TaskError> {
    let source_name = source.name.clone();
    let file_for_progress = live_keys.file().clone();
    let comparing = blocking(move || {
        // `collect` builds its result from the keys that are passed to `add_key`.
        Present::collect(&source.selected, &registry, live_keys.count(), |add_key| {
            live_keys.key_values(|key_value, _location| {
                let is_unchanged = source.has(&key_value).map_err(std::io::Error::other)?;
                add_key(&key_value.key, Entry::of(&key_value, &registry), is_unchanged);
                Ok(())
            })
        })
    });
    let live_versions = workspace.notifier.show_reading("comparing the keys", &[&file_for_progress], comparing).await?;
    live_versions.map_err(|error| unreadable(&source_name, &error))
}

/// Decides which keys of the backup are written, groups them into transactions within etcd's limits, and adds the warnings.
/// Refuses keys that Kubernetes would delete again and, unless the user allows them, values that it may be unable to decrypt.
fn plan_transactions(
    backup: &Selected,
    present: &Present,
    wanted: &Wanted,
    inventory: &Inventory,
) -> Result<Plan, TaskError> {
    let registry = &wanted.selection.registry;
    let limits = transaction_limits(inventory, backup, registry);
    let scene = Scene {
        backup,
        now: present,
        registry,
        overwrite: wanted.overwrite,
        until_revision: wanted.until_revision,
        limits,
    };
    let mut plan = scene.plan().map_err(refusal)?;
    let encryption_warning = require_readable(&scene, &plan, wanted)?;
    plan.warnings.extend(encryption_warning);
    plan.warnings.extend(warn_of_large_values(backup, &plan, inventory));
    plan.warnings.extend(warn_of_living_leases(backup, &plan));
    Ok(plan)
}

/// Returns how large a transaction may be that writes keys of `backup` into the cluster.
fn transaction_limits(inventory: &Inventory, backup: &Selected, registry: &Registry) -> Limits {
    let mut limits = limits(inventory);
    let mut key_positions = backup.places();
    // The write of a Kubernetes volume also checks its claim, which takes the room of one key.
    let has_claimed_volume = key_positions.any(|position| backup.claim_key(position, registry).is_some());
    if has_claimed_volume {
        limits.keys = limits.keys.saturating_sub(1);
    }
    limits
}

/// Returns a warning if the plan writes keys whose leases have not expired. Such a key may be a lock that its owner has released.
fn warn_of_living_leases(backup: &Selected, plan: &Plan) -> Option<String> {
    let planned_positions = plan.transactions.iter().flatten();
    let leased_keys = planned_positions.filter(|position| backup.has_living_lease(**position)).count();
    if leased_keys == 0 {
        return None;
    }
    Some(format!(
        "{} with a lease that still lives: a lock of another kind than etcd's own is held again",
        count(leased_keys, "key")
    ))
}

/// Returns a warning if keys that are absent now were written again after the backup: the backup has outdated values for them.
async fn warn_of_outdated_backup(
    live: &LiveKeys<'_>,
    wanted: &Wanted,
    backup_revision: Option<i64>,
    backup: &Selected,
    present: &Present,
) -> Option<String> {
    // In another cluster, the same revision means something else.
    if wanted.other_cluster {
        return None;
    }
    // Values from `undelete` come from no backup.
    let backup_revision = backup_revision?;
    let is_only_in_backup = |key: &[u8]| {
        let Some(position_in_backup) = backup.keys.place(key) else { return false };
        let live_version = present.at(position_in_backup);
        live_version.is_none()
    };
    let outdated_keys = written_since(live, &wanted.selection, backup_revision, is_only_in_backup).await;
    if outdated_keys == 0 {
        return None;
    }
    Some(format!(
        "at least {} had a later value than in this backup; `etcd-ha undelete` brings back the last ones",
        count(outdated_keys, "absent key")
    ))
}

/// Creates the empty queue for a plan's transactions, which knows how many keys and bytes are to come.
/// The queue lies in a temporary file, since the values may be large.
fn create_write_queue(
    folder: &StateFolder,
    backup: &Selected,
    plan: &Plan,
    stop: watch::Receiver<bool>,
) -> Result<Writes, TaskError> {
    let mut total_keys = 0;
    let mut total_bytes = 0;
    for &position in plan.transactions.iter().flatten() {
        total_keys += 1;
        total_bytes += (backup.keys[position].len() + backup.size(position)) as u64;
    }
    // The temporary file is dropped at once, but its data lives as long as this second handle.
    let file = File::options().read(true).write(true).open(folder.create_temporary()?.path());
    let file = file.map_err(|source| folder.scratch_error(source))?;
    Ok(Writes::new(file, total_keys, total_bytes, stop))
}

struct QueuedPlan {
    plan: Plan,
    writes: Writes,
}

/// Copies the values of each planned transaction from the backup into the queue, on another thread.
/// They are copied now, since the backup may change while the user thinks about the confirmation.
async fn fill_write_queue(
    workspace: &Workspace<'_>,
    plan: Plan,
    mut writes: Writes,
    source: Arc<Source>,
    live_versions: Present,
    registry: Registry,
) -> Result<QueuedPlan, TaskError> {
    // These are the Kubernetes owners and claims on which the planned objects depend.
    writes.prerequisites = find_prerequisites(&source.selected, &plan);
    let backup_file = source.file.clone();
    let scratch_path = workspace.folder.scratch().display().to_string();
    let copying = blocking(move || {
        for key_positions in &plan.transactions {
            let puts = key_positions.iter().map(|position| source.put(*position, &live_versions, &registry));
            let transaction = puts.collect::<Result<_, _>>().map_err(|error| unreadable(&source.name, &error))?;
            if let Err(error) = writes.push(transaction) {
                return Err(TaskError::Local { path: scratch_path, source: error });
            }
        }
        Ok(QueuedPlan { plan, writes })
    });
    workspace.notifier.show_reading("reading the values", &[&backup_file], copying).await?
}
