//! Finds the backup that the user names, and tells of those that the user may want instead.

pub(crate) mod doubt;
pub(crate) mod latest;
mod mention;
mod unused;

pub use mention::{find_copies_with_data, find_time_of_last_manual_backup};
pub use unused::find_unused_data;

use crate::catalog::member_folders::Unreachable;
use crate::catalog::places::quote_places;
use crate::catalog::{Catalog, Stored};
use crate::snapshot::Opened;
use common::boxed;
use common::error::{ExitStatus, line};
use etcd::snapshot::database_in;
use etcd::snapshot::manifest::is_compressed;
use hosts::fleet::{Fleet, TaskError};
use latest::{find_backup_before_latest, find_latest};
use model::cluster::transfer::OwnCopy;
use model::inventory::Place;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The word for the newest backup.
pub const LATEST: &str = "latest";
/// The word for the newest rewound backup.
const LAST_REWOUND: &str = "rewound";

/// What a backup is needed for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Read,
    Restore,
}

/// Finds all copies of the backup that the user names. There is at least one.
///
/// # Errors
/// There is no such backup.
pub async fn find_copies(fleet: &Fleet, catalog: &Catalog<'_>, name: &str) -> Result<Vec<Stored>, TaskError> {
    let copies = resolve_name(fleet, catalog, name, Purpose::Read).await?;
    if copies.is_empty() {
        return Err(no_such_backup(name, &catalog.places.searched()));
    }
    Ok(copies)
}

/// Opens the first intact copy of the backup that the user names for a restore.
///
/// # Errors
/// There is no such backup, `latest` is in doubt, or no copy can be used.
#[boxed(?Send)]
pub async fn open_to_restore(fleet: &Fleet, catalog: &Catalog<'_>, name: &str) -> Result<Opened, TaskError> {
    open_first_intact_copy(fleet, catalog, name, Purpose::Restore).await
}

/// Opens the backup that the user wants to look into. Reading changes nothing, so it is only a warning if an earlier verification
/// has found that the backup differs from the members' data.
///
/// # Errors
/// There is no such backup, or no copy can be used.
#[boxed(?Send)]
pub async fn open_to_read(fleet: &Fleet, catalog: &Catalog<'_>, name: &str) -> Result<Opened, TaskError> {
    let opened = open_first_intact_copy(fleet, catalog, name, Purpose::Read).await?;
    if let Some(manifest) = &opened.manifest
        && manifest.proof.is_contradicted()
    {
        catalog.workspace.notifier.warn(format!("{}: {}", opened.name, manifest.proof));
    }
    Ok(opened)
}

/// Tries the copies of the backup with this name until one opens. If none does, returns the last error.
/// An older backup is only suggested, never opened instead, since it lacks writes.
async fn open_first_intact_copy(
    fleet: &Fleet,
    catalog: &Catalog<'_>,
    name: &str,
    purpose: Purpose,
) -> Result<Opened, TaskError> {
    let notifier = catalog.workspace.notifier;
    let mut copies = resolve_name(fleet, catalog, name, purpose).await?;
    // Copies that are known to be damaged, or have no manifest, come last.
    copies.sort_by_key(|copy| (!copy.entry().is_usable(), copy.manifest.is_none()));
    let own_copies = list_own_copies(&copies);
    let mut last_error: Option<TaskError> = None;
    for mut copy in copies {
        if let Some(error) = &last_error {
            notifier.warn(format!("{}; trying another copy", line(error)));
        }
        match catalog.open_copy(&mut copy).await {
            Ok(mut opened) => {
                opened.own_copies = own_copies;
                return Ok(opened);
            }
            Err(error) => last_error = Some(error),
        }
    }
    // Without an error, there was no copy to try.
    let Some(error) = last_error else { return Err(no_such_backup(name, &catalog.places.searched())) };
    let is_latest_damaged = name == LATEST && matches!(error, TaskError::BadBackup { .. });
    if is_latest_damaged && let Some(older) = find_backup_before_latest(catalog).await {
        notifier.warn(format!("the newest backup is damaged; the next candidate is {}", older.summary()));
    }
    Err(error)
}

/// Lists the copies of a backup that members keep and can read by themselves. No member has the key for an encrypted one.
fn list_own_copies(copies: &[Stored]) -> BTreeMap<String, OwnCopy> {
    let mut own_copies = BTreeMap::new();
    for copy in copies {
        let Place::Member { host, folder } = &copy.place else { continue };
        if copy.is_encrypted() || copy.manifest.is_none() || !copy.entry().is_usable() {
            continue;
        }
        let path = format!("{folder}/{}", copy.file);
        own_copies.insert(host.clone(), OwnCopy::Backup { path, is_compressed: is_compressed(&copy.file) });
    }
    own_copies
}

/// Finds the copies of the backup that `name` means. Empty if there is no such backup. The meanings are tried in this order:
/// the word `latest`, an existing local path, the word `rewound` (the newest result of `backup rewind`), a URL, and a file name.
/// `purpose` only decides how strictly `latest` is checked.
#[boxed(?Send)]
async fn resolve_name(
    fleet: &Fleet,
    catalog: &Catalog<'_>,
    name: &str,
    purpose: Purpose,
) -> Result<Vec<Stored>, TaskError> {
    if name == LATEST {
        return find_latest(fleet, catalog, purpose).await;
    }
    if let Some(path) = find_local_database_file(Path::new(name))?
        && let Some(folder) = path.parent()
        && let Some(file) = path.file_name()
    {
        return find_in_local_folder(catalog, folder, &file.to_string_lossy()).await;
    }
    if name == LAST_REWOUND {
        let Some(rewound) = find_last_rewound(catalog).await? else { return Ok(Vec::new()) };
        return Ok(vec![rewound]);
    }
    Place::refuse_password(name)?;
    // Any other name with a slash says where the backup is, such as `s3://BUCKET/FILE` or `HOST:FOLDER/FILE`.
    if let Some((folder, file)) = name.rsplit_once('/') {
        let place = catalog.places.parse_folder(folder)?;
        return catalog.store_at(&place).find_file(file).await;
    }
    find_by_file_name(catalog, name).await
}

/// Finds the backup `file` in a folder on this machine. An empty `folder`, as a bare file name has, means the working directory.
async fn find_in_local_folder(catalog: &Catalog<'_>, folder: &Path, file: &str) -> Result<Vec<Stored>, TaskError> {
    let folder = if folder.as_os_str().is_empty() { Path::new(".") } else { folder };
    catalog.store_at(&Place::Folder(folder.into())).find_file(file).await
}

/// Finds the newest result of `backup rewind`, or `None`. A place that cannot be listed is a warning. It is an error if nothing
/// was found elsewhere, since the backup may be there.
async fn find_last_rewound(catalog: &Catalog<'_>) -> Result<Option<Stored>, TaskError> {
    let (backups, failures) = catalog.list_rewound().await.split();
    for (_place, error) in &failures {
        catalog.workspace.notifier.warn(format!("{}; a newer backup may be there", line(error)));
    }
    fail_if_search_is_inconclusive(LAST_REWOUND, backups.len(), &failures)?;
    Ok(backups.into_iter().max_by_key(Stored::taken))
}

/// Finds the copies of the backup with this file name. A place that cannot be listed is a warning. It is an error if no copy was
/// found elsewhere, since the backup may be there.
async fn find_by_file_name(catalog: &Catalog<'_>, file: &str) -> Result<Vec<Stored>, TaskError> {
    let usual_places = catalog.places.searched_with_snapshots();
    let mut listing = catalog.list_copies(&usual_places, file).await;
    // Search again, with any further folders that the hosts name. They are asked only now, since they may be down.
    if !listing.has_found_backup() {
        let all_places = catalog.add_member_folders(usual_places, Unreachable::Report).await;
        listing = catalog.list_copies(&all_places, file).await;
    }
    let (copies, failures) = listing.split();
    for (_place, error) in &failures {
        catalog.workspace.notifier.warn(line(error));
    }
    fail_if_search_is_inconclusive(file, copies.len(), &failures)?;
    Ok(copies)
}

/// The error for a name that matches no backup. For `latest`, it says which places were searched.
fn no_such_backup(name: &str, searched: &[Place]) -> TaskError {
    let problem = if name == LATEST {
        format!("there is no backup of this cluster in {}", quote_places(searched))
    } else if name.contains('/') {
        format!("there is no backup at `{name}`, or it cannot be accessed")
    } else {
        format!("there is no backup `{name}` in {}", quote_places(searched))
    };
    let hint = "`etcd-ha backup list` shows the backups, and `latest` is the newest; name one of another place by its path or URL. \
                For deleted keys, `etcd-ha undelete` often needs no backup";
    TaskError::problem(ExitStatus::Usage, problem, hint)
}

/// Finds the database that a path on the controller means. `None` if the path is neither a file nor a folder.
fn find_local_database_file(path: &Path) -> Result<Option<PathBuf>, TaskError> {
    if path.is_dir() {
        return find_database_in_data_folder(path).map(Some);
    }
    if path.is_file() {
        return Ok(Some(path.to_owned()));
    }
    Ok(None)
}

/// Finds the database in the data folder of an etcd member. Fails if `path` is another kind of folder.
fn find_database_in_data_folder(path: &Path) -> Result<PathBuf, TaskError> {
    // A data folder belongs to etcd's user. Listing it first keeps a lack of permission from looking like a wrong folder.
    std::fs::read_dir(path).map_err(|source| TaskError::Local { path: path.display().to_string(), source })?;
    database_in(path).ok_or_else(|| {
        let problem = format!("the folder `{}` is not the data folder of one member", path.display());
        let hint =
            "name a backup in it, or the folder that has `member/snap/db`; `etcd-ha backup list FOLDER` shows backups";
        TaskError::problem(ExitStatus::Usage, problem, hint)
    })
}

/// Fails if nothing was found, and a place that could not be read may have the backup.
fn fail_if_search_is_inconclusive(name: &str, found: usize, failures: &[(Place, TaskError)]) -> Result<(), TaskError> {
    if found > 0 || failures.is_empty() {
        return Ok(());
    }
    let places: Vec<String> = failures.iter().map(|(place, _)| format!("`{place}`")).collect();
    let problem = format!("the backup `{name}` was not found, but {} could not be searched", places.join(", "));
    let hint = "run the same command again when that works, or name a backup by its path or URL";
    Err(TaskError::problem(ExitStatus::Failed, problem, hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_that_was_not_read_may_have_the_backup() {
        let place = Place::Member { host: "node01".into(), folder: "/backups".into() };
        let failed = [(place, TaskError::Unobserved { host: "node01".into() })];
        for (found, failures, is_answer) in [(0, &[][..], true), (1, &failed, true), (0, &failed, false)] {
            assert_eq!(
                fail_if_search_is_inconclusive(LATEST, found, failures).is_ok(),
                is_answer,
                "{found} {failures:?}"
            );
        }
    }
}
