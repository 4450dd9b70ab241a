//! Secrets from a file or a command.

use crate::error::StorageError;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::{fmt, io};
use zeroize::Zeroizing;

/// Where a secret comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SecretSource {
    File(PathBuf),
    /// A shell command that prints it.
    Command(String),
}

impl fmt::Display for SecretSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "`{}`", path.display()),
            // The command itself may contain a secret.
            Self::Command(_) => f.write_str("the output of a `command` of the inventory"),
        }
    }
}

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
