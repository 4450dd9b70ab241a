//! Reads secrets, which must not appear on the command line, from the terminal, a file descriptor, or a command.

use crate::cli::context::Context;
use crate::cli::terminal::ask;
use crate::cli::terminal::confirm::require_terminal;
use common::error::{Error, ExitStatus, Explain};
use model::inventory::Confirm;
use std::fs::File;
use std::process::{Command, Stdio};
use std::sync::PoisonError;
use zeroize::Zeroizing;

/// The names of the flags for one secret.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Flags {
    /// The flag that asks on the terminal.
    pub ask: &'static str,
    /// The flag that names a file descriptor.
    pub fd: &'static str,
    /// The flag that names a command.
    pub command: &'static str,
    pub question: &'static str,
    /// The hint for a user without a terminal.
    pub instead: &'static str,
}

#[derive(Debug, thiserror::Error)]
enum NoSecret {
    #[error("cannot read from `{0} {1}`")]
    Descriptor(&'static str, u32, #[source] std::io::Error),
    #[error("cannot run the command of `{0}`")]
    Command(&'static str, #[source] std::io::Error),
    // The command may contain a secret, so the message does not repeat it.
    #[error("the command of `{0}` failed: {1}")]
    CommandFailed(&'static str, std::process::ExitStatus),
    #[error("nothing came from `{0}`")]
    Empty(&'static str),
}

impl Explain for NoSecret {
    fn exit(&self) -> ExitStatus {
        ExitStatus::Usage
    }
}

impl Flags {
    /// For a secret that has no flag for asking.
    pub const fn without_question(fd: &'static str, command: &'static str) -> Self {
        Self { ask: "", fd, command, question: "", instead: "" }
    }

    /// Reads the secret, if one of the flags is present. Reads it only once.
    pub fn read(
        self,
        context: &Context,
        ask: bool,
        fd: Option<u32>,
        command: Option<&str>,
    ) -> Result<Option<Zeroizing<String>>, Error> {
        let mut known = context.secrets.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(secret) = known.get(self.fd) {
            return Ok(Some(secret.clone()));
        }
        let secret = if ask { Some(self.asked(context)?) } else { self.given(fd, command)? };
        known.extend(secret.clone().map(|secret| (self.fd, secret)));
        Ok(secret)
    }

    /// Reads the secret without asking, if one of the flags for that is present.
    pub fn given(self, fd: Option<u32>, command: Option<&str>) -> Result<Option<Zeroizing<String>>, Error> {
        let (secret, flag) = match (fd, command) {
            (Some(number), _) => {
                (from_descriptor(number).map_err(|source| NoSecret::Descriptor(self.fd, number, source))?, self.fd)
            }
            (None, Some(command)) => (from_command(command, self.command)?, self.command),
            (None, None) => return Ok(None),
        };
        if secret.is_empty() { Err(NoSecret::Empty(flag).into()) } else { Ok(Some(secret)) }
    }

    pub fn asked(self, context: &Context) -> Result<Zeroizing<String>, Error> {
        // The flag shows that a user is there, even if the output is redirected.
        require_terminal(context, Confirm::Always, self.ask, self.instead)?;
        let secret = ask::secret(&context.output, self.question)?.unwrap_or_default();
        if secret.is_empty() { Err(NoSecret::Empty(self.ask).into()) } else { Ok(secret) }
    }
}

/// Opens the descriptor through /proc, because safe Rust cannot take ownership of a number.
fn from_descriptor(number: u32) -> std::io::Result<Zeroizing<String>> {
    let open = |folder: &str| File::open(format!("{folder}/{number}"));
    let file = open("/proc/self/fd").or_else(|error| open("/dev/fd").map_err(|_| error));
    Ok(ask::read_line(file?)?.unwrap_or_default())
}

fn from_command(command: &str, flag: &'static str) -> Result<Zeroizing<String>, NoSecret> {
    // The command inherits stdin and stderr, because password stores may ask for their own password.
    let child = Command::new("sh").args(["-c", command]).stdout(Stdio::piped()).spawn();
    let mut child = child.map_err(|source| NoSecret::Command(flag, source))?;
    let read = child.stdout.take().map_or_else(
        || Ok(None),
        |mut stdout| {
            let line = ask::read_line(&mut stdout);
            // Read the rest, or the command could fail with a broken pipe.
            std::io::copy(&mut stdout, &mut std::io::sink()).and(line)
        },
    );
    let status = child.wait().map_err(|source| NoSecret::Command(flag, source))?;
    if !status.success() {
        return Err(NoSecret::CommandFailed(flag, status));
    }
    Ok(read.map_err(|source| NoSecret::Command(flag, source))?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_a_command_and_does_not_repeat_it_in_errors() {
        assert_eq!(*from_command("echo pa ss; yes | head -c 1000000", "--x").unwrap(), "pa ss");
        let error = from_command("echo hunter2; exit 3", "--x").unwrap_err();
        assert_eq!(error.to_string(), "the command of `--x` failed: exit status: 3");
        assert!(!format!("{error:?}").contains("hunter2"));
    }
}
