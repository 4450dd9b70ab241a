//! A backup whose restore lets the user set a new password for etcd's `root`.

use crate::catalog::store::run_on_blocking_thread;
use crate::snapshot::{LocalFile, Opened, open_snapshot};
use crate::workspace::Notifier;
use common::boxed;
use etcd::snapshot::turn_auth_off;
use hosts::fleet::TaskError;

/// Turns etcd's authentication off in a backup that was just taken, and is not stored yet. Its keys stay the same, so the members'
/// confirmation of them still holds.
///
/// # Errors
/// The backup's temporary file cannot be changed.
#[boxed(?Send)]
pub async fn turn_auth_off_in_backup<'a>(notifier: Notifier<'a>, backup: &'a mut Opened) -> Result<(), TaskError> {
    let path = backup.path.clone();
    run_on_blocking_thread(move || Ok(turn_auth_off(&path)?)).await?;

    // `backup` still owns the file, and deletes it.
    let borrowed_file = LocalFile::permanent(backup.path.clone());
    let changed = open_snapshot(notifier, backup.name.clone(), borrowed_file).await?;
    if let Some(manifest) = &mut backup.manifest {
        manifest.sha256.clone_from(&changed.contents.sha256);
    }
    backup.contents = changed.contents;
    backup.keys = changed.keys;
    backup.compressed = None;
    Ok(())
}
