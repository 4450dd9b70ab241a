//! Encryption in the format of the program `age`, with the X25519 keys that all its versions know.

#![expect(deprecated, reason = "the `age` of most distributions has no post-quantum keys yet")]

use crate::error::StorageError;
use crate::secret::{read_secret, read_secret_of_key};
use age::x25519::{Identity, Recipient};
use age::{DecryptError, Decryptor, Encryptor, IdentityFile};
use common::storage::SecretSource;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufReader};
use std::path::Path;

/// Checks that the identity can decrypt what is encrypted for the recipients.
///
/// # Errors
/// The identity can be read, and fits no recipient.
pub fn check_identity(identity: Option<&SecretSource>, recipients: &[String]) -> Result<(), StorageError> {
    let Some(identity) = identity else { return Ok(()) };
    if recipients.is_empty() {
        return Ok(());
    }
    // A controller can take backups without having the private key.
    let Ok(text) = read_secret(identity) else { return Ok(()) };
    let mut public = text.lines().flat_map(str::parse::<Identity>).map(|key| key.to_public().to_string());
    let fits = public.any(|key| recipients.iter().any(|recipient| recipient.eq_ignore_ascii_case(&key)));
    if fits { Ok(()) } else { Err(StorageError::NoRecipient(identity.to_string())) }
}

/// Encrypts a file so that each of the recipients can decrypt it.
///
/// # Errors
/// There is no valid recipient, or a file cannot be used.
pub fn encrypt(recipients: &[String], from: &Path, to: &Path) -> Result<(), StorageError> {
    let keys: Result<Vec<Recipient>, _> = recipients.iter().map(|text| text.parse()).collect();
    let keys = keys.map_err(|error| StorageError::Settings(error.to_string()))?;
    let encryptor = Encryptor::with_recipients(keys.iter().map(|key| key as _));
    let encryptor = encryptor.map_err(|error| StorageError::Settings(error.to_string()))?;
    let mut writer = encryptor.wrap_output(File::create(to)?)?;
    io::copy(&mut File::open(from)?, &mut writer)?;
    writer.finish()?;
    Ok(())
}

/// Reads the private key of the backups.
///
/// # Errors
/// Its file cannot be read, or its command fails.
pub fn read_private_key(identity: &SecretSource) -> Result<zeroize::Zeroizing<String>, StorageError> {
    read_secret_of_key("backup.encrypt.identity", identity)
}

/// Decrypts a file with private keys as `age-keygen` writes them.
///
/// # Errors
/// No key fits, or the file is damaged.
pub fn decrypt(identity: &SecretSource, from: &Path, to: &Path) -> Result<(), StorageError> {
    fn failed(error: impl Display) -> StorageError {
        StorageError::Decrypt(error.to_string())
    }
    let keys = IdentityFile::from_buffer(read_private_key(identity)?.as_bytes()).map_err(failed)?;
    let keys = keys.into_identities().map_err(failed)?;
    let decryptor = Decryptor::new_buffered(BufReader::new(File::open(from)?)).map_err(cause)?;
    let mut reader = decryptor.decrypt(keys.iter().map(|key| &**key as _)).map_err(cause)?;
    io::copy(&mut reader, &mut File::create(to)?).map(drop).map_err(|error| cause(DecryptError::Io(error)))
}

/// Tells damage from a wrong key and from a full disk.
fn cause(error: DecryptError) -> StorageError {
    match error {
        DecryptError::NoMatchingKeys => StorageError::WrongKey,
        DecryptError::Io(error) if error.raw_os_error().is_some() => StorageError::Io(error),
        error => StorageError::Damaged(error.to_string()),
    }
}
