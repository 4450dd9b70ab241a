//! Reads the passwords of the inventory's own user, and of declared clients.

use crate::fleet::TaskError;
use crate::fleet::error::blocking;
use crate::fleet::users::Passwords;
use common::error::{ExitStatus, line};
use common::files::without_byte_order_mark;
use common::storage::SecretSource;
use model::inventory::{DeclaredClient, UserSettings};
use std::fmt;
use std::sync::Arc;
use tokio::sync::Mutex;
use zeroize::Zeroizing;

/// The password of the inventory's `auth`, or why it cannot be read.
type PasswordOrProblem = Result<Zeroizing<String>, String>;

/// Keeps the outcome of reading `auth.password` for a whole run. Its command therefore runs once, even if it fails, and a password
/// that the run has before it stops the members is still there afterwards. Clones share the outcome.
#[derive(Clone, Default)]
pub struct OwnPasswordCache(Arc<Mutex<Option<(SecretSource, PasswordOrProblem)>>>);

impl OwnPasswordCache {
    /// Returns the password in `source`. Only the first call reads the source; later calls get the same password, or the same error.
    pub(super) async fn get_or_read(&self, source: &SecretSource) -> Result<Zeroizing<String>, TaskError> {
        let mut cached = self.0.lock().await;
        if let Some((cached_source, outcome)) = &*cached
            && cached_source == source
        {
            return outcome.clone().map_err(to_task_error);
        }
        let source_to_read = source.clone();
        let outcome = blocking(move || read_own_password(&source_to_read)).await?;
        *cached = Some((source.clone(), outcome.clone()));
        outcome.map_err(to_task_error)
    }
}

impl fmt::Debug for OwnPasswordCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OwnPasswordCache").finish_non_exhaustive()
    }
}

fn to_task_error(problem: String) -> TaskError {
    TaskError::Problems { problems: vec![problem], hint: None, exit: ExitStatus::Failed }
}

/// Returns the first line of `source`.
fn read_own_password(source: &SecretSource) -> PasswordOrProblem {
    let text = storage::read_secret(source).map_err(|error| format!("`auth.password`: {}", line(&error)))?;
    let first_line = text.lines().next().unwrap_or_default();
    if first_line.is_empty() {
        return Err(format!("`auth.password`: the first line of {source} is empty"));
    }
    Ok(Zeroizing::new(first_line.to_owned()))
}

/// Reads the client's password, which is the first line of its source. `None` if the client has no source.
///
/// # Errors
/// The source cannot be read, or etcd would not accept the password.
pub fn read_client_password(client: &DeclaredClient) -> Result<Option<Zeroizing<String>>, TaskError> {
    const MAX_BYTES_OF_BCRYPT: usize = 72;
    let Some(source) = &client.password else { return Ok(None) };
    let text = storage::read_secret_of_key(&format!("clients.{}.password", client.name), source)?;
    let password = without_byte_order_mark(&text).lines().next().unwrap_or_default();
    if password.is_empty() || password.len() > MAX_BYTES_OF_BCRYPT {
        let problem =
            format!("`clients.{}.password` is empty, or longer than {MAX_BYTES_OF_BCRYPT} bytes", client.name);
        return Err(TaskError::problem(
            ExitStatus::Usage,
            problem,
            "the password is the first line of the file, or of the command's output",
        ));
    }
    Ok(Some(password.to_owned().into()))
}

pub(super) fn read_client_passwords(settings: &UserSettings) -> Result<Passwords, TaskError> {
    let mut passwords = Passwords::new();
    for client in settings.present_clients() {
        if let Some(password) = read_client_password(client)? {
            passwords.insert(client.user.clone(), password);
        }
    }
    Ok(passwords)
}
