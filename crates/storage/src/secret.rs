//! Secrets from a file or a command.

use crate::error::StorageError;
use common::storage::{SecretSource, run_secret_command};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Mutex, PoisonError};
use zeroize::Zeroizing;

/// What each command has printed, or why it has failed. A command may ask its user, or count against a limit of a secret store.
static OUTCOMES: Mutex<BTreeMap<String, Result<Zeroizing<String>, String>>> = Mutex::new(BTreeMap::new());

/// Reads a secret. A command runs only once in this process, even if it fails.
///
/// # Errors
/// The file cannot be read, or the command fails.
pub fn read_secret(secret: &SecretSource) -> Result<Zeroizing<String>, StorageError> {
    read_source(secret).map_err(|source| StorageError::Unreadable { what: secret.to_string(), source })
}

/// Reads the secret that the inventory has at `key`, which the error names.
///
/// # Errors
/// The file cannot be read, or the command fails.
pub fn read_secret_of_key(key: &str, secret: &SecretSource) -> Result<Zeroizing<String>, StorageError> {
    let what = match secret {
        SecretSource::File(_) => format!("{secret}, the file of `{key}`"),
        SecretSource::Command(_) => format!("the output of the `command` of `{key}`"),
    };
    read_source(secret).map_err(|source| StorageError::Unreadable { what, source })
}

fn read_source(secret: &SecretSource) -> io::Result<Zeroizing<String>> {
    match secret {
        SecretSource::File(path) => common::files::text(path, 1 << 20).map(Zeroizing::new),
        SecretSource::Command(command) => run_once(command),
    }
}

fn run_once(command: &str) -> io::Result<Zeroizing<String>> {
    // The lock also keeps two commands from asking on the terminal at once.
    let mut outcomes = OUTCOMES.lock().unwrap_or_else(PoisonError::into_inner);
    let run = || run_secret_command(command).map(Zeroizing::new).map_err(|error| error.to_string());
    outcomes.entry(command.to_owned()).or_insert_with(run).clone().map_err(io::Error::other)
}
