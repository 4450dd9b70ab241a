//! Secrets from a file or a command.

use crate::error::StorageError;
use common::storage::{SecretSource, run_secret_command};
use zeroize::Zeroizing;

/// # Errors
/// The file cannot be read, or the command fails.
pub fn read_secret(secret: &SecretSource) -> Result<Zeroizing<String>, StorageError> {
    let text = match secret {
        SecretSource::File(path) => common::files::text(path, 1 << 20),
        SecretSource::Command(command) => run_secret_command(command),
    };
    text.map(Zeroizing::new).map_err(|source| StorageError::Unreadable { what: secret.to_string(), source })
}
