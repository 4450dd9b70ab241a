//! Where the passphrase of the CA key comes from: the terminal, a file descriptor or a command.

use crate::cli::context::Context;
use crate::cli::terminal::ask::{self, Asker};
use crate::cli::terminal::secret::Flags;
use clap::Args;
use common::error::Error;
use futures::future::BoxFuture;
use pki::{Passphrase, PassphraseProvider, PassphraseRequest, PkiError};
use report::Reporter;
use ssh::{Prompt as _, Question};
use std::fmt;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::Mutex;
use zeroize::Zeroizing;

/// How many times the user can type a passphrase.
const MAX_ATTEMPTS: usize = 3;

const WRONG: &str = "That passphrase is wrong.";
const EMPTY: &str = "An empty passphrase protects nothing.";
const DIFFERENT: &str = "The two differ.";
const AGAIN: &str = "The same again: ";

/// The source of the CA key's passphrase. The default is the terminal.
#[derive(Debug, Clone, Default, Args)]
#[group(multiple = false)]
pub(crate) struct CaPassphrase {
    /// Read the passphrase of an encrypted CA key from this file descriptor when it is needed; only the first line
    /// counts.
    #[arg(long, value_name = "N", help_heading = "Passwords", hide_short_help = true)]
    ca_pass_fd: Option<u32>,
    /// Run a shell command that prints the passphrase of an encrypted CA key when it is needed; only the first line
    /// counts.
    #[arg(long, value_name = "CMD", help_heading = "Passwords", hide_short_help = true)]
    ca_pass_command: Option<String>,
}

/// The source of a new passphrase. The default is the terminal.
#[derive(Debug, Clone, Default, Args)]
#[group(multiple = false)]
pub(crate) struct NewCaPassphrase {
    /// Read the new passphrase from this file descriptor; only the first line counts.
    #[arg(long, value_name = "N", help_heading = "Passwords")]
    new_ca_pass_fd: Option<u32>,
    /// Run a shell command that prints the new passphrase; only the first line counts.
    #[arg(long, value_name = "CMD", help_heading = "Passwords")]
    new_ca_pass_command: Option<String>,
}

fn question(key: &Path) -> String {
    format!("Passphrase of the CA key `{}`: ", key.display())
}

fn new_question(key: &Path) -> String {
    format!("New passphrase for the CA key `{}`: ", key.display())
}

/// Checks a new passphrase that the user typed twice.
fn confirmed(first: Zeroizing<String>, second: &str) -> Result<Passphrase, &'static str> {
    if *first == second { Passphrase::new(first).ok_or(EMPTY) } else { Err(DIFFERENT) }
}

impl CaPassphrase {
    const FLAGS: Flags = Flags::without_question("--ca-pass-fd", "--ca-pass-command");

    /// Reads the passphrase from the source that a flag names.
    fn read_from_flags(&self) -> Result<Option<Passphrase>, Error> {
        let text = Self::FLAGS.given(self.ca_pass_fd, self.ca_pass_command.as_deref())?;
        Ok(text.and_then(Passphrase::new))
    }

    fn has_flags(&self) -> bool {
        self.ca_pass_fd.is_some() || self.ca_pass_command.is_some()
    }

    /// Calls `work` with the passphrase, and asks again if it is wrong. Returns the right passphrase and the result.
    pub fn with<T>(
        &self,
        context: &Context,
        key: &Path,
        mut work: impl FnMut(&Passphrase) -> Result<T, PkiError>,
    ) -> Result<(Passphrase, T), Error> {
        if let Some(passphrase) = self.read_from_flags()? {
            let result = work(&passphrase)?;
            return Ok((passphrase, result));
        }
        let missing = || PkiError::NoPassphrase(PassphraseRequest { key: key.to_owned(), new: false });
        let mut attempts = 1;
        loop {
            let passphrase = Passphrase::new(ask_user(context, &question(key), missing)?).ok_or_else(missing)?;
            match work(&passphrase) {
                Ok(result) => return Ok((passphrase, result)),
                Err(error) if error.is_wrong_passphrase() && attempts < MAX_ATTEMPTS => {
                    context.output.err(&format!("{WRONG}\n"));
                }
                Err(error) => return Err(error.into()),
            }
            attempts += 1;
        }
    }

    /// Provides the passphrase during a run.
    pub fn provider(self, asker: Option<Arc<Asker>>, reporter: Reporter) -> Arc<dyn PassphraseProvider> {
        Arc::new(CliProvider { flags: self, asker, reporter, known: Mutex::default() })
    }
}

impl NewCaPassphrase {
    const FLAGS: Flags = Flags::without_question("--new-ca-pass-fd", "--new-ca-pass-command");

    /// Returns a new passphrase. On the terminal, the user types it twice.
    pub fn read(&self, context: &Context, key: &Path) -> Result<Passphrase, Error> {
        let missing = || PkiError::NoNewPassphrase(key.to_owned());
        let text = Self::FLAGS.given(self.new_ca_pass_fd, self.new_ca_pass_command.as_deref())?;
        if let Some(passphrase) = text.and_then(Passphrase::new) {
            return Ok(passphrase);
        }
        for _ in 0..MAX_ATTEMPTS {
            let first = ask_user(context, &new_question(key), missing)?;
            match confirmed(first, &ask_user(context, AGAIN, missing)?) {
                Ok(passphrase) => return Ok(passphrase),
                Err(problem) => context.output.err(&format!("{problem}\n")),
            }
        }
        Err(missing().into())
    }
}

/// Asks on the terminal. Returns the error `missing` if there is no terminal or no answer.
fn ask_user(context: &Context, question: &str, missing: impl Fn() -> PkiError) -> Result<Zeroizing<String>, Error> {
    if !context.is_interactive() {
        return Err(missing().into());
    }
    Ok(ask::secret(&context.output, question)?.ok_or_else(missing)?)
}

/// Provides the passphrase during a run, while progress is displayed.
struct CliProvider {
    flags: CaPassphrase,
    asker: Option<Arc<Asker>>,
    reporter: Reporter,
    /// The last passphrase. A rotation needs it several times, and a descriptor can be read only once.
    known: Mutex<Option<Passphrase>>,
}

impl fmt::Debug for CliProvider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CliProvider")
    }
}

impl CliProvider {
    async fn read_from_flags(&self) -> Result<Option<Passphrase>, Error> {
        // The command can be a password store that itself asks on the terminal.
        let _quiet = self.reporter.hold();
        let flags = self.flags.clone();
        // The task fails only if the runtime shuts down.
        tokio::task::spawn_blocking(move || flags.read_from_flags()).await.unwrap_or(Ok(None))
    }

    async fn ask_user(&self, request: &PassphraseRequest, retry: bool) -> Option<Passphrase> {
        let asker = self.asker.as_deref()?;
        let secret = |text: String| Question { text, echo: false };
        if !request.new {
            let notice: Vec<String> = retry.then(|| WRONG.to_owned()).into_iter().collect();
            let mut answers = asker.ask(&notice, &[secret(question(&request.key))]).await?;
            return Passphrase::new(answers.pop()?);
        }
        let questions = [secret(new_question(&request.key)), secret(AGAIN.to_owned())];
        let mut notice = Vec::new();
        for _ in 0..MAX_ATTEMPTS {
            let mut answers = asker.ask(&notice, &questions).await?;
            let (second, first) = (answers.pop()?, answers.pop()?);
            match confirmed(first, &second) {
                Ok(passphrase) => return Some(passphrase),
                Err(problem) => notice = vec![problem.to_owned()],
            }
        }
        None
    }
}

impl PassphraseProvider for CliProvider {
    fn passphrase<'a>(
        &'a self,
        request: &'a PassphraseRequest,
        retry: bool,
    ) -> BoxFuture<'a, Result<Passphrase, Error>> {
        Box::pin(async move {
            let mut known = self.known.lock().await;
            if known.is_none() && self.flags.has_flags() {
                *known = self.read_from_flags().await?;
            } else if !self.flags.has_flags() && (known.is_none() || retry || request.new) {
                *known = self.ask_user(request, retry).await;
            }
            known.clone().ok_or_else(|| PkiError::NoPassphrase(request.clone()).into())
        })
    }

    fn max_attempts(&self) -> usize {
        if self.flags.has_flags() { 1 } else { MAX_ATTEMPTS }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_passphrase_is_typed_twice_and_is_not_empty() {
        for (first, second, expected) in
            [("a b", "a b", Ok(())), ("a", "b", Err(DIFFERENT)), ("", "", Err(EMPTY)), ("a", "", Err(DIFFERENT))]
        {
            assert_eq!(confirmed(Zeroizing::new(first.to_owned()), second).map(drop), expected, "{first} {second}");
        }
    }
}
