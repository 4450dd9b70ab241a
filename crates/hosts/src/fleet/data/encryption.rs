//! Encrypts snapshots and logs for the inventory's recipients.

use crate::fleet::{TaskError, blocking};
use etcd::snapshot::{Reader, measure};
use model::inventory::BackupSettings;
use std::path::Path;
use storage::StorageError;
use storage::encryption::{check_identity, encrypt};

/// Checks that the inventory's private key can decrypt new backups.
///
/// # Errors
/// The key cannot be read, or belongs to none of the recipients.
pub async fn check_backup_identity(settings: &BackupSettings) -> Result<(), TaskError> {
    let identity = settings.identity.clone();
    let recipients = settings.recipients.clone();
    Ok(blocking(move || check_identity(identity.as_ref(), &recipients)).await??)
}

/// Encrypts a file for the recipients of backups. Returns the size and the SHA-256 of the encrypted file.
pub async fn encrypt_backup_file(
    settings: &BackupSettings,
    plain_file: &Path,
    encrypted_file: &Path,
) -> Result<(u64, String), TaskError> {
    let recipients = settings.recipients.clone();
    let plain_file = plain_file.to_owned();
    let encrypted_file = encrypted_file.to_owned();
    let encrypt_and_measure = move || -> Result<_, StorageError> {
        encrypt(&recipients, &plain_file, &encrypted_file)?;
        Ok(measure(Reader::open(&encrypted_file)?)?)
    };
    Ok(blocking(encrypt_and_measure).await??)
}
