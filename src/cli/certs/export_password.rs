//! The flags for the password of a PKCS#12 file.

use crate::cli::context::Context;
use crate::cli::failure::usage;
use crate::cli::terminal::confirm::require_terminal;
use crate::cli::terminal::secret::Flags;
use clap::Args;
use common::error::Error;
use model::inventory::Confirm;
use zeroize::Zeroizing;

const FLAGS: Flags = Flags {
    ask: "--ask-export-pass",
    fd: "--export-pass-fd",
    command: "--export-pass-command",
    question: "Password for the PKCS#12 file: ",
    instead: "without a terminal, use `--export-pass-command`, `--export-pass-fd` or `--no-export-pass`",
};

#[derive(Debug, Args)]
#[group(multiple = false)]
pub(super) struct ExportPassword {
    /// Ask for the password of the PKCS#12 file on the terminal. This is the default.
    #[arg(long, help_heading = "Passwords")]
    ask_export_pass: bool,
    /// Read that password from the first line of this file descriptor.
    #[arg(long, value_name = "N", help_heading = "Passwords")]
    export_pass_fd: Option<u32>,
    /// Read that password from the first line that this shell command prints.
    #[arg(long, value_name = "CMD", help_heading = "Passwords")]
    export_pass_command: Option<String>,
    /// Use the empty password: everyone who can read the file has the key.
    #[arg(long, help_heading = "Passwords")]
    pub no_export_pass: bool,
}

impl ExportPassword {
    /// Whether the command line has one of the flags.
    pub fn is_given(&self) -> bool {
        self.ask_export_pass
            || self.no_export_pass
            || self.export_pass_fd.is_some()
            || self.export_pass_command.is_some()
    }

    /// Reads the password. On a terminal, the user types it twice.
    pub fn read(&self, context: &Context) -> Result<Zeroizing<String>, Error> {
        if self.no_export_pass {
            return Ok(Zeroizing::default());
        }
        if let Some(password) = FLAGS.given(self.export_pass_fd, self.export_pass_command.as_deref())? {
            return Ok(password);
        }
        // Without the flag, a script that redirects stderr must not wait for an answer.
        if !self.ask_export_pass {
            require_terminal(context, Confirm::Auto, "certs export", FLAGS.instead)?;
        }
        let password = FLAGS.asked(context)?;
        let again = Flags { question: "The same password again: ", ..FLAGS }.asked(context)?;
        if password != again {
            return Err(usage("the two passwords differ", "nothing was written; run the same command again"));
        }
        Ok(password)
    }
}
