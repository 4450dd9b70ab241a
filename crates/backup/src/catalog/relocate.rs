//! Moves the backups of a member that has left to a member that stays, whose retention then covers them.

use super::listing::{BackupFilter, FileSizes};
use super::store::Store;
use super::{Catalog, Stored};
use common::boxed;
use common::error::{ExitStatus, line};
use etcd::snapshot::manifest::{Manifest, manifest_name};
use futures::future::join_all;
use hosts::fleet::TaskError;
use hosts::host::Script;
use model::host::HostLayout;
use model::inventory::{Host, Place};
use model::scripts::ExpectBackupsScript;
use report::{count, human_bytes, one_line};

/// The marks of the job that move with a backup, apart from those of targets that lack it.
const MOVED_MARKS: [&str; 4] = ["by-default-job", "before-break", "before-fall", "uncompared"];

/// A backup that the job of the former member has kept.
struct FormerBackup {
    stored: Stored,
    manifest: Manifest,
    marks: Vec<String>,
}

/// The member that gets the backups.
struct Recipient<'a> {
    host: &'a Host,
    store: Store<'a>,
    files: FileSizes,
    /// The bytes that its disk has beyond the job's reserve.
    room: u64,
}

/// Moves the backups of `former_host` to the one of `staying_hosts` that has the most room, the newest first. `source` reaches the
/// former host, and `destination` the others. Backups that cannot be moved stay, and a warning names them.
///
/// Returns a line for the run's summary if any have moved.
///
/// # Errors
/// A folder of the former host cannot be listed.
#[boxed(?Send)]
pub async fn move_backups_of_former_member<'a>(
    source: &Catalog<'_>,
    former_host: &Host,
    destination: &Catalog<'a>,
    staying_hosts: &[&'a Host],
) -> Result<Option<String>, TaskError> {
    let backups = list_former_backups(source, former_host).await?;
    if backups.is_empty() {
        return Ok(None);
    }
    let warn_of_kept = |backup: &FormerBackup, error: &TaskError| {
        let address = &former_host.address;
        source.workspace.notifier.warn(one_line(&format!("{} stays on {address}: {}", backup.stored, line(error))));
    };
    let mut recipient = match choose_recipient(destination, staying_hosts).await {
        Ok(recipient) => recipient,
        Err(error) => {
            backups.iter().for_each(|backup| warn_of_kept(backup, &error));
            return Ok(None);
        }
    };
    let mut moved = 0;
    for backup in &backups {
        match move_backup(&source.store_at(&backup.stored.place), backup, &mut recipient).await {
            Ok(()) => moved += 1,
            Err(error) => warn_of_kept(backup, &error),
        }
    }
    if moved == 0 {
        return Ok(None);
    }
    Ok(Some(format!("moved {} from {} to {}", count(moved, "backup"), former_host.name, recipient.store.place)))
}

/// Lists the backups that the job of `host` has kept, the newest first. On a share, the folder also has those of other members.
async fn list_former_backups(catalog: &Catalog<'_>, host: &Host) -> Result<Vec<FormerBackup>, TaskError> {
    let mut backups = Vec::new();
    for place in catalog.ask_for_folders(host).await.unwrap_or_default() {
        let store = catalog.store_at(&place);
        let files = store.list_ordinary_files().await?;
        for stored in store.list_backups(BackupFilter::Ordinary).await? {
            let Some(manifest) = stored.manifest.clone() else { continue };
            let was_moved_here = files.contains_key(&format!(".{}.kept-by-{}", stored.file, host.name));
            // The name comes from a host, and becomes a word in a script.
            let has_plain_name = stored.file.chars().all(|char| char.is_ascii_alphanumeric() || "._-".contains(char));
            if stored.is_of_job() && has_plain_name && (manifest.member == host.name || was_moved_here) {
                backups.push(FormerBackup { marks: list_moved_marks(&stored.file, &files), stored, manifest });
            }
        }
    }
    backups.sort_by_key(|backup| std::cmp::Reverse(backup.manifest.taken));
    Ok(backups)
}

fn list_moved_marks(backup_file: &str, files: &FileSizes) -> Vec<String> {
    let prefix = format!(".{backup_file}.");
    let is_of_target = |mark: &str| mark.strip_prefix("to-").is_some_and(|number| number.parse::<u8>().is_ok());
    let marks = files.keys().filter_map(|name| name.strip_prefix(&prefix));
    marks.filter(|mark| MOVED_MARKS.contains(mark) || is_of_target(mark)).map(str::to_owned).collect()
}

/// Chooses the host with the most room. Fails only if no host can be asked.
async fn choose_recipient<'a>(catalog: &Catalog<'a>, hosts: &[&'a Host]) -> Result<Recipient<'a>, TaskError> {
    let answers = join_all(hosts.iter().map(|host| expect_backups(catalog, host, ""))).await;
    let mut failure = refuse_move("no member stays".to_owned());
    let mut rooms = Vec::new();
    for (host, answer) in hosts.iter().zip(answers) {
        match answer {
            Ok(room) => rooms.push((*host, room)),
            Err(error) => failure = error,
        }
    }
    let (host, room) = rooms.into_iter().max_by_key(|(_host, room)| *room).ok_or(failure)?;
    let folder = catalog.inventory.backup.member_folder.clone();
    let store = catalog.store_at(&Place::Member { host: host.name.clone(), folder });
    let files = store.list_ordinary_files().await?;
    Ok(Recipient { host, store, files, room })
}

/// Writes the `marks` of backups that are about to arrive on `host`. Returns the bytes that the host has room for.
async fn expect_backups(catalog: &Catalog<'_>, host: &Host, marks: &str) -> Result<u64, TaskError> {
    let (settings, layout) = (&catalog.inventory.backup, HostLayout::of(host));
    let script = ExpectBackupsScript {
        cluster: &catalog.inventory.cluster,
        member: &host.name,
        folder: &settings.member_folder,
        is_default: &!settings.has_own_schedule(),
        active: &layout.active(),
        database: &format!("{}/member/snap/db", host.paths.data),
        wal: &layout.wal,
        marks: &marks,
    };
    let text = script.text();
    let answer =
        catalog.facts_cache.at(host).connection().await?.run(Script::new("prepare for moved backups", &text)).await?;
    // The number is negative if the reserve is not free.
    let kib: u64 = String::from_utf8_lossy(&answer).trim().parse().unwrap_or_default();
    Ok(kib.saturating_mul(1024))
}

/// Deletes the original only after the recipient has checked the digest of its own copy.
async fn move_backup(
    source: &Store<'_>,
    backup: &FormerBackup,
    recipient: &mut Recipient<'_>,
) -> Result<(), TaskError> {
    let FormerBackup { stored, manifest, marks } = backup;
    let name = &recipient.host.name;
    let is_there_already = recipient.files.contains_key(&manifest_name(&stored.file));
    if !is_there_already && stored.size > recipient.room {
        let room = human_bytes(recipient.room);
        return Err(refuse_move(format!("no member has room for it; `{name}` has {room} beyond its reserve")));
    }
    let own_mark = format!("kept-by-{name}");
    let all_marks: String = marks.iter().chain([&own_mark]).map(|mark| format!("{}:{mark} ", stored.file)).collect();
    expect_backups(&recipient.store.catalog, recipient.host, &all_marks).await?;
    if is_there_already {
        // On a share, the two are one file.
        return Err(refuse_move(format!(
            "`{name}` has it already, perhaps in a shared folder, and keeps it from now on"
        )));
    }
    let copy = source.catalog.workspace.folder.create_temporary()?;
    source.get(&stored.file, stored.size, copy.path()).await?;
    recipient.store.put(&stored.file, copy.path(), &(manifest.size, manifest.sha256.clone())).await?;
    recipient.room -= stored.size;
    recipient.store.write_manifest(manifest).await?;
    source.delete_backup(stored).await
}

fn refuse_move(problem: String) -> TaskError {
    TaskError::problem(ExitStatus::Failed, problem, "copy or delete the file by hand")
}
