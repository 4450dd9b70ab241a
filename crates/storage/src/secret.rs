//! Secrets from a file or a command.

use crate::error::StorageError;
use common::storage::SecretSource;
use std::io;
use std::process::{Command, Stdio};
use zeroize::Zeroizing;

/// # Errors
/// The file cannot be read, or the command fails.
pub fn read_secret(secret: &SecretSource) -> Result<Zeroizing<String>, StorageError> {
    let text = match secret {
        SecretSource::File(path) => common::files::text(path, 1 << 20),
        SecretSource::Command(command) => output_of(command),
    };
    text.map(Zeroizing::new).map_err(|source| StorageError::Unreadable { what: secret.to_string(), source })
}

fn output_of(command: &str) -> io::Result<String> {
    let output = Command::new("sh").args(["-c", command]).stderr(Stdio::inherit()).output()?;
    if !output.status.success() {
        return Err(io::Error::other(output.status.to_string()));
    }
    String::from_utf8(output.stdout).map_err(|error| io::Error::other(error.utf8_error()))
}
