//! Opens the files that other tools have made.

use super::{LocalFile, Opened, open_snapshot};
use crate::workspace::Workspace;
use common::error::{Explain as _, line};
use etcd::snapshot::{Manifest, Reader, UnpackError, gzip, needs_unpacking, unpack};
use hosts::fleet::{TaskError, blocking};

/// Twice the largest database that etcd advises.
const MAX_UNPACKED_BYTES: u64 = 16 << 30;

/// Opens a file of unknown origin: a snapshot, a copy of a database, or an archive with one of them.
/// All but a plain snapshot are first converted into one. A copy of a database has no checksum, and causes a warning.
pub(crate) async fn open_without_manifest(
    workspace: &Workspace<'_>,
    name: String,
    file: LocalFile,
) -> Result<Opened, TaskError> {
    let needs_conversion =
        needs_unpacking(&file.path).map_err(|source| TaskError::Local { path: name.clone(), source })?;
    if !needs_conversion {
        return open_snapshot(workspace.notifier, name, file).await;
    }
    convert_and_open(workspace, name, file).await
}

/// Decompresses a backup into a temporary file, and opens that.
pub(crate) async fn open_compressed(
    workspace: &Workspace<'_>,
    name: String,
    compressed: LocalFile,
    manifest: &Manifest,
) -> Result<Opened, TaskError> {
    let snapshot = workspace.folder.create_temporary()?;
    let reader = Reader::open(&compressed.path).map_err(|source| TaskError::Local { path: name.clone(), source })?;
    let max_bytes = manifest.plain_size.unwrap_or(MAX_UNPACKED_BYTES);
    let from = reader.clone();
    let to = snapshot.path().to_owned();
    let decompressing = blocking(move || gzip::decompress(from, &to, max_bytes));
    if let Err(error) = workspace.notifier.show_reading("decompressing", &[&reader], decompressing).await? {
        // An error of the system, such as a full disk, says nothing about the backup.
        if error.raw_os_error().is_some() {
            return Err(workspace.folder.scratch_error(error));
        }
        return Err(TaskError::BadBackup { name, reason: format!("it cannot be decompressed: {error}") });
    }
    let mut opened = open_snapshot(workspace.notifier, name, LocalFile::temporary(snapshot)).await?;
    opened.stored_gzip = Some(compressed);
    Ok(opened)
}

/// Converts an archive or a copy of a database into a temporary snapshot, and opens that. Warns if the data had no checksum.
async fn convert_and_open(workspace: &Workspace<'_>, name: String, file: LocalFile) -> Result<Opened, TaskError> {
    let snapshot = workspace.folder.create_temporary()?;
    let from = file.path.clone();
    let to = snapshot.path().to_owned();
    let unpacked = blocking(move || unpack(&from, &to, MAX_UNPACKED_BYTES)).await?;
    let unpacked = unpacked.map_err(|error| refusal(&name, &error))?;
    // Hosts can unpack only gzip. Any other downloaded archive frees its disk space here.
    let stored_gzip = unpacked.was_only_gzipped.then_some(file);
    let mut opened = open_snapshot(workspace.notifier, name, LocalFile::temporary(snapshot)).await?;
    opened.stored_gzip = stored_gzip;
    if !unpacked.had_checksum {
        workspace.notifier.warn(format!(
            "`{}` has a copy of a database, without a checksum. Its pages are intact up to revision {}, but a changed byte in \
             a value would not show. It lacks the writes that the member had only in its write-ahead log, or had not received",
            opened.name, opened.contents.newest
        ));
    }
    Ok(opened)
}

fn refusal(name: &str, error: &UnpackError) -> TaskError {
    match error {
        UnpackError::NoDatabase | UnpackError::Damaged(_) => {
            TaskError::BadBackup { name: name.to_owned(), reason: line(error) }
        }
        _ => TaskError::problem(
            error.exit(),
            format!("cannot use `{name}`: {}", line(error)),
            error.hint().unwrap_or_default(),
        ),
    }
}
