//! Reads the passwords of declared clients.

use crate::fleet::TaskError;
use crate::fleet::users::Passwords;
use common::error::ExitStatus;
use model::inventory::{DeclaredClient, UserSettings};
use zeroize::Zeroizing;

/// Reads the client's password, which is the first line of its source. `None` if the client has no source.
///
/// # Errors
/// The source cannot be read, or etcd would not accept the password.
pub fn read_client_password(client: &DeclaredClient) -> Result<Option<Zeroizing<String>>, TaskError> {
    const BYTE_ORDER_MARK: char = '\u{feff}';
    const MAX_BYTES_OF_BCRYPT: usize = 72;
    let Some(source) = &client.password else { return Ok(None) };
    let text = storage::read_secret(source)?;
    let password = text.trim_start_matches(BYTE_ORDER_MARK).lines().next().unwrap_or_default();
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
