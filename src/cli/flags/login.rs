//! The flags for the SSH password, and the credentials that include it.

use crate::cli::context::Context;
use crate::cli::terminal::ask::Asker;
use crate::cli::terminal::secret::Flags;
use clap::Args;
use common::error::Error;
use report::Reporter;
use ssh::{Credentials, Prompt, Secret};
use std::sync::Arc;

const FLAGS: Flags = Flags {
    ask: "--ask-pass",
    fd: "--pass-fd",
    command: "--pass-command",
    question: "Password for SSH on the hosts: ",
    instead: "without a terminal, use `--pass-command` or `--pass-fd`",
};

/// The password for SSH on the hosts. Jump hosts do not get it.
#[derive(Debug, Clone, Default, Args)]
#[group(multiple = false)]
pub(crate) struct LoginPassword {
    /// Ask once for the SSH password of the hosts.
    #[arg(long, help_heading = "Passwords")]
    ask_pass: bool,
    /// Read the SSH password from the first line of this file descriptor.
    #[arg(long, value_name = "N", help_heading = "Passwords", hide_short_help = true)]
    pass_fd: Option<u32>,
    /// Read the SSH password from the first line that this shell command prints.
    #[arg(long, value_name = "CMD", help_heading = "Passwords", hide_short_help = true)]
    pass_command: Option<String>,
}

impl LoginPassword {
    /// Reads the password, if a flag asks for it. The reporter must not write at the same time.
    pub fn read(&self, context: &Context) -> Result<Option<Secret>, Error> {
        let Self { ask_pass, pass_fd, pass_command } = self;
        let secret = FLAGS.read(context, *ask_pass, *pass_fd, pass_command.as_deref())?;
        Ok(secret.map(Secret::new))
    }
}

/// The credentials of this process, and the terminal that may be asked for more.
pub(crate) fn credentials(
    context: &Context,
    password: Option<Secret>,
    reporter: &Reporter,
) -> (Credentials, Option<Arc<Asker>>) {
    let asker = Asker::new(context, reporter.clone());
    let prompt = asker.clone().map(|asker| asker as Arc<dyn Prompt>);
    (Credentials { password, prompt, ..Credentials::from_env() }, asker)
}
