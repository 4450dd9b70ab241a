//! Encryption in the format of the program `age`, with the X25519 keys that all its versions know.

#![expect(deprecated, reason = "the `age` of most distributions has no post-quantum keys yet")]

use crate::credentials::SecretSource;
use crate::error::StorageError;
use age::x25519::Recipient;
use age::{Decryptor, Encryptor, IdentityFile};
use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufReader};
use std::path::Path;

/// Whether the text is a public key, `age1…`.
#[must_use]
pub fn is_recipient(text: &str) -> bool {
    text.parse::<Recipient>().is_ok()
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

/// Decrypts a file with private keys as `age-keygen` writes them.
///
/// # Errors
/// No key fits, or the file is damaged.
pub fn decrypt(identity: &SecretSource, from: &Path, to: &Path) -> Result<(), StorageError> {
    fn failed(error: impl Display) -> StorageError {
        StorageError::Decrypt(error.to_string())
    }
    let keys = IdentityFile::from_buffer(identity.read()?.as_bytes()).map_err(failed)?;
    let keys = keys.into_identities().map_err(failed)?;
    let decryptor = Decryptor::new_buffered(BufReader::new(File::open(from)?)).map_err(failed)?;
    let mut reader = decryptor.decrypt(keys.iter().map(|key| &**key as _)).map_err(failed)?;
    io::copy(&mut reader, &mut File::create(to)?).map(drop).map_err(failed)
}
