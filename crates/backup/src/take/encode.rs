//! Makes the file of a backup from a snapshot: gzip, then age. The members do the same in `desired/backup_job/take.sh`.

use crate::snapshot::{LocalFile, Opened};
use crate::workspace::Workspace;
use etcd::snapshot::manifest::{COMPRESSED, ENCRYPTED, Manifest};
use etcd::snapshot::{Reader, gzip, measure};
use hosts::fleet::{TaskError, blocking, encrypt_backup_file, encrypt_record_in_manifest};
use model::inventory::BackupSettings;

/// A file as it will be stored, and the manifest with its name, size and digest.
pub(super) struct EncodedBackup {
    pub file: LocalFile,
    pub manifest: Manifest,
}

/// Compresses and encrypts a snapshot as far as `settings` ask for that. `manifest` describes the plain snapshot.
pub(super) async fn encode_backup(
    settings: &BackupSettings,
    workspace: &Workspace<'_>,
    snapshot: &Opened,
    manifest: Manifest,
) -> Result<EncodedBackup, TaskError> {
    let mut backup = EncodedBackup { file: LocalFile::permanent(snapshot.path.clone()), manifest };
    if settings.compress {
        backup.file = compress_snapshot(workspace, snapshot).await?;
        describe_compressed_file(workspace, &mut backup).await?;
    }
    if !settings.recipients.is_empty() {
        encrypt_backup(settings, workspace, &mut backup).await?;
    }
    Ok(backup)
}

/// Returns a gzip file of the snapshot. A distant host has sent one already.
async fn compress_snapshot(workspace: &Workspace<'_>, snapshot: &Opened) -> Result<LocalFile, TaskError> {
    if let Some(from_host) = &snapshot.compressed {
        return Ok(LocalFile::permanent(from_host.path().to_owned()));
    }
    let disk_error = |error| workspace.folder.scratch_error(error);
    let compressed = workspace.folder.create_temporary()?;
    let reader = Reader::open(&snapshot.path).map_err(disk_error)?;
    let from = reader.clone();
    let to = compressed.path().to_owned();
    let compressing = blocking(move || gzip::compress(from, &to));
    workspace.notifier.show_reading("compressing", &[&reader], compressing).await?.map_err(disk_error)?;
    Ok(LocalFile::temporary(compressed))
}

/// Updates the manifest, which still describes the plain snapshot, for the backup's compressed file.
async fn describe_compressed_file(workspace: &Workspace<'_>, backup: &mut EncodedBackup) -> Result<(), TaskError> {
    let path = backup.file.path.clone();
    let measured = blocking(move || measure(Reader::open(&path)?)).await?;
    let manifest = &mut backup.manifest;
    manifest.plain_size = Some(manifest.size);
    (manifest.size, manifest.sha256) = measured.map_err(|error| workspace.folder.scratch_error(error))?;
    manifest.file += COMPRESSED;
    Ok(())
}

/// Replaces the backup's file with an encrypted one, and updates the manifest.
async fn encrypt_backup(
    settings: &BackupSettings,
    workspace: &Workspace<'_>,
    backup: &mut EncodedBackup,
) -> Result<(), TaskError> {
    let encrypted = workspace.folder.create_temporary()?;
    let manifest = &mut backup.manifest;
    let encrypting = encrypt_backup_file(settings, &backup.file.path, encrypted.path());
    let with_progress_bar = workspace.notifier.show_writing("encrypting", encrypted.path(), manifest.size, encrypting);
    (manifest.size, manifest.sha256) = with_progress_bar.await?;
    manifest.file += ENCRYPTED;
    encrypt_record_in_manifest(settings, manifest)?;
    backup.file = LocalFile::temporary(encrypted);
    Ok(())
}
