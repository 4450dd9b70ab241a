//! Fetches a stored backup, decrypts it, and checks it against its manifest.

use super::Catalog;
use super::store::{Store, run_on_blocking_thread};
use super::stored::Stored;
use crate::snapshot::unpack::{open_compressed, open_without_manifest};
use crate::snapshot::{LocalFile, Opened, open_snapshot};
use crate::workspace::{Notifier, Workspace, during};
use common::boxed;
use common::error::{ExitStatus, line};
use etcd::snapshot::manifest::{DamageKind, is_compressed};
use etcd::snapshot::{Reader, measure};
use hosts::fleet::{TaskError, blocking};
use model::inventory::Place;
use report::human_bytes;
use std::path::{Path, PathBuf};
use storage::encryption::decrypt;
use storage::{SecretSource, StorageError};

impl Catalog<'_> {
    /// Reads and checks one copy of a backup, and completes its manifest in memory.
    pub(crate) async fn open_copy(&self, copy: &mut Stored) -> Result<Opened, TaskError> {
        Ok(self.store_at(&copy.place).open_backup(copy).await?)
    }
}

impl Store<'_> {
    /// Fetches, decrypts and checks a backup at this place. Also notes the revision and the number of keys that it finds in
    /// `backup.manifest`, which may lack them. The stored manifest is not changed.
    #[boxed(?Send)]
    pub(crate) async fn open_backup(&self, backup: &mut Stored) -> Result<Opened, VerifyError> {
        let workspace = self.catalog.workspace;
        backup.require_known_format()?;
        let file = self.fetch_and_decrypt(backup).await?;
        let mut opened = match &backup.manifest {
            None => open_without_manifest(workspace, backup.to_string(), file).await?,
            // The SHA-256 of a compressed or encrypted backup was checked when it was fetched.
            Some(manifest) if is_compressed(&backup.file) => {
                open_compressed(workspace, backup.to_string(), file, manifest).await?
            }
            Some(_) if backup.is_encrypted() => open_snapshot(workspace.notifier, backup.to_string(), file).await?,
            Some(manifest) => open_and_check_digest(workspace.notifier, backup, file, &manifest.sha256).await?,
        };
        if let Some(manifest) = &mut backup.manifest {
            manifest.set_content(opened.contents.newest, opened.keys.count());
        }
        opened.manifest.clone_from(&backup.manifest);
        Ok(opened)
    }

    /// Returns a backup as an unencrypted local file. An encrypted backup needs the user's private key. An encrypted or compressed
    /// one must have the SHA-256 in its manifest.
    async fn fetch_and_decrypt(&self, backup: &mut Stored) -> Result<LocalFile, VerifyError> {
        if !backup.is_encrypted() && is_compressed(&backup.file) {
            return self.fetch_and_check_digest(backup).await;
        }
        if !backup.is_encrypted() {
            return self.fetch_backup(backup).await;
        }
        let Some(private_key) = &self.catalog.inventory.backup.identity else {
            let hint = "name the private key with `--identity FILE`, or in the inventory's `backup.encrypt.identity`";
            return Err(TaskError::problem(ExitStatus::Usage, format!("`{backup}` is encrypted"), hint).into());
        };
        // The manifest has the SHA-256 of the encrypted file, so the check comes before the decryption.
        let encrypted = self.fetch_and_check_digest(backup).await?;
        Ok(decrypt_backup(self.catalog.workspace, backup, encrypted.path.clone(), private_key.clone()).await?)
    }

    /// Whether a backup is encrypted, and the user has named no private key.
    pub(crate) fn lacks_key_for(&self, backup: &Stored) -> bool {
        backup.is_encrypted() && self.catalog.inventory.backup.identity.is_none()
    }

    /// Fetches a backup as it is, without decrypting it, and checks that it has the SHA-256 in its manifest.
    pub(crate) async fn fetch_and_check_digest(&self, backup: &Stored) -> Result<LocalFile, VerifyError> {
        let file = self.fetch_backup(backup).await?;
        check_digest(self.catalog.workspace.notifier, backup, &file.path).await?;
        Ok(file)
    }

    /// Downloads a backup, unless it is in a local folder. Fails at once if its size is not the one in its manifest.
    async fn fetch_backup(&self, backup: &Stored) -> Result<LocalFile, VerifyError> {
        if let Some(reason) = backup.describe_size_mismatch() {
            return Err(VerifyError::Damaged { name: backup.to_string(), reason, kind: DamageKind::Mismatch });
        }
        let workspace = self.catalog.workspace;
        workspace.notifier.step(format!("reading {backup} ({})", human_bytes(backup.size)));
        if let Place::Folder(folder) = &backup.place {
            return Ok(LocalFile::permanent(folder.join(&backup.file)));
        }
        let file = workspace.folder.create_temporary()?;
        let downloading = self.get(&backup.file, backup.size, file.path());
        workspace.notifier.show_writing("downloading", file.path(), backup.size, downloading).await?;
        Ok(LocalFile::temporary(file))
    }
}

/// Decrypts the local copy of a backup into a temporary file. The backup's manifest notes, in memory, whether the key fits.
async fn decrypt_backup(
    workspace: &Workspace<'_>,
    backup: &mut Stored,
    encrypted_path: PathBuf,
    private_key: SecretSource,
) -> Result<LocalFile, TaskError> {
    let plain = workspace.folder.create_temporary()?;
    let plain_path = plain.path().to_owned();
    let decrypting = run_on_blocking_thread(move || decrypt(&private_key, &encrypted_path, &plain_path));
    let result = workspace.notifier.show_writing("decrypting", plain.path(), backup.size, decrypting).await;
    if let Some(manifest) = &mut backup.manifest {
        match &result {
            Ok(()) => manifest.wrong_key = false,
            Err(TaskError::Storage(StorageError::WrongKey)) => manifest.wrong_key = true,
            // Other failures say nothing about the key.
            Err(_) => {}
        }
    }
    match result {
        Ok(()) => Ok(LocalFile::temporary(plain)),
        Err(error @ TaskError::Storage(StorageError::Damaged(_))) => {
            Err(TaskError::BadBackup { name: backup.to_string(), reason: line(&error) })
        }
        Err(error) => Err(during(backup, &error)),
    }
}

/// Opens the local copy of an unencrypted backup. Fails unless it has `expected_digest`, the SHA-256 in the backup's manifest.
async fn open_and_check_digest(
    notifier: Notifier<'_>,
    backup: &Stored,
    file: LocalFile,
    expected_digest: &str,
) -> Result<Opened, VerifyError> {
    // The file is still needed if opening fails, so `open_snapshot` gets a handle that does not delete it.
    let borrowed_file = LocalFile::permanent(file.path.clone());
    match open_snapshot(notifier, backup.to_string(), borrowed_file).await {
        Ok(opened) => {
            if opened.contents.sha256 != expected_digest {
                // This hashes the whole file again, and reports the mismatch.
                check_digest(notifier, backup, &file.path).await?;
            }
            // The result takes over the temporary file, and deletes it when dropped.
            Ok(opened.with_temporary_file(file.temporary))
        }
        Err(open_error) => {
            // A changed file is reported first, since that explains why it does not open.
            check_digest(notifier, backup, &file.path).await?;
            Err(open_error.into())
        }
    }
}

/// Fails unless the file at `path` has the SHA-256 in the backup's manifest. A backup without a manifest passes.
async fn check_digest(notifier: Notifier<'_>, backup: &Stored, path: &Path) -> Result<(), VerifyError> {
    let Some(manifest) = &backup.manifest else { return Ok(()) };
    if compute_sha256(notifier, path).await? == manifest.sha256 {
        return Ok(());
    }
    let reason = "it was changed: its SHA-256 is not the one in its manifest".to_owned();
    Err(VerifyError::Damaged { name: backup.to_string(), reason, kind: DamageKind::Mismatch })
}

/// Computes the SHA-256 of a file on another thread, with a progress bar.
async fn compute_sha256(notifier: Notifier<'_>, path: &Path) -> Result<String, TaskError> {
    let read_error = |source| TaskError::Local { path: path.display().to_string(), source };
    let reader = Reader::open(path).map_err(read_error)?;
    let thread_reader = reader.clone();
    let hashing = blocking(move || measure(thread_reader));
    let (_size, digest) = notifier.show_reading("checking the file", &[&reader], hashing).await?.map_err(read_error)?;
    Ok(digest)
}

#[derive(Debug)]
pub(crate) enum VerifyError {
    Damaged {
        name: String,
        reason: String,
        kind: DamageKind,
    },
    /// The verification did not finish, which says nothing about the backup.
    Unfinished(TaskError),
}

impl From<TaskError> for VerifyError {
    fn from(error: TaskError) -> Self {
        match error {
            TaskError::BadBackup { name, reason } => Self::Damaged { name, reason, kind: DamageKind::Other },
            error => Self::Unfinished(error),
        }
    }
}

impl From<VerifyError> for TaskError {
    fn from(error: VerifyError) -> Self {
        match error {
            VerifyError::Damaged { name, reason, .. } => Self::BadBackup { name, reason },
            VerifyError::Unfinished(error) => error,
        }
    }
}
