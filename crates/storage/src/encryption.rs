//! Encryption in the format of the program `age`, with the X25519 keys that all its versions know.

#![expect(deprecated, reason = "the `age` of most distributions has no post-quantum keys yet")]

use crate::error::StorageError;
use crate::secret::{read_secret, read_secret_of_key};
use age::x25519::{Identity, Recipient};
use age::{DecryptError, Decryptor, Encryptor, IdentityFile};
use common::storage::SecretSource;
use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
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
    encrypt_stream(recipients, File::open(from)?, File::create(to)?)
}

/// The same for bytes in memory.
///
/// # Errors
/// There is no valid recipient.
pub fn encrypt_bytes(recipients: &[String], plain: &[u8]) -> Result<Vec<u8>, StorageError> {
    let mut encrypted = Vec::new();
    encrypt_stream(recipients, plain, &mut encrypted)?;
    Ok(encrypted)
}

fn encrypt_stream(recipients: &[String], mut from: impl Read, to: impl Write) -> Result<(), StorageError> {
    let keys: Result<Vec<Recipient>, _> = recipients.iter().map(|text| text.parse()).collect();
    let keys = keys.map_err(|error| StorageError::Settings(error.to_string()))?;
    let encryptor = Encryptor::with_recipients(keys.iter().map(|key| key as _));
    let encryptor = encryptor.map_err(|error| StorageError::Settings(error.to_string()))?;
    let mut writer = encryptor.wrap_output(to)?;
    io::copy(&mut from, &mut writer)?;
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
    decrypt_stream(&read_private_key(identity)?, BufReader::new(File::open(from)?), File::create(to)?)
}

/// The same for bytes in memory, with the result of [`read_private_key`].
///
/// # Errors
/// No key fits, or the bytes are damaged.
pub fn decrypt_bytes(private_key: &str, encrypted: &[u8]) -> Result<Vec<u8>, StorageError> {
    let mut plain = Vec::new();
    decrypt_stream(private_key, encrypted, &mut plain)?;
    Ok(plain)
}

fn decrypt_stream(private_key: &str, from: impl BufRead, mut to: impl Write) -> Result<(), StorageError> {
    fn failed(error: impl Display) -> StorageError {
        StorageError::Decrypt(error.to_string())
    }
    let keys = IdentityFile::from_buffer(private_key.as_bytes()).map_err(failed)?;
    let keys = keys.into_identities().map_err(failed)?;
    let decryptor = Decryptor::new_buffered(from).map_err(cause)?;
    let mut reader = decryptor.decrypt(keys.iter().map(|key| &**key as _)).map_err(cause)?;
    io::copy(&mut reader, &mut to).map(drop).map_err(|error| cause(DecryptError::Io(error)))
}

/// Tells damage from a wrong key and from a full disk.
fn cause(error: DecryptError) -> StorageError {
    match error {
        DecryptError::NoMatchingKeys => StorageError::WrongKey,
        DecryptError::Io(error) if error.raw_os_error().is_some() => StorageError::Io(error),
        error => StorageError::Damaged(error.to_string()),
    }
}
