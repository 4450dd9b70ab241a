//! The flags for the password of sudo or doas on the hosts.

use crate::cli::context::Context;
use crate::cli::terminal::secret::Flags;
use clap::Args;
use common::error::Error;
use hosts::host::Password;
use std::sync::Arc;

const FLAGS: Flags = Flags {
    ask: "--ask-become-pass",
    fd: "--become-pass-fd",
    command: "--become-pass-command",
    question: "Password for sudo or doas on the hosts: ",
    instead: "without a terminal, use `--become-pass-command` or `--become-pass-fd`",
};

#[derive(Debug, Clone, Default, Args)]
#[group(multiple = false)]
pub(crate) struct BecomePassword {
    /// Ask once for the password of sudo or doas on the hosts.
    #[arg(long, help_heading = "Passwords")]
    ask_become_pass: bool,
    /// Read the password of sudo or doas from the first line of this file descriptor.
    #[arg(long, value_name = "N", help_heading = "Passwords", hide_short_help = true)]
    become_pass_fd: Option<u32>,
    /// Read the password of sudo or doas from the first line that this shell command prints.
    #[arg(long, value_name = "CMD", help_heading = "Passwords", hide_short_help = true)]
    become_pass_command: Option<String>,
}

impl BecomePassword {
    /// Reads the password, if a flag or the environment asks for it. The reporter must not write at the same time.
    pub fn read(&self, context: &Context) -> Result<Option<Arc<Password>>, Error> {
        let Self { ask_become_pass, become_pass_fd, become_pass_command } = self;
        let mut command = become_pass_command.clone();
        if !ask_become_pass && become_pass_fd.is_none() && command.is_none() {
            command = std::env::var("ETCD_HA_BECOME_PASS_COMMAND").ok().filter(|command| !command.is_empty());
        }
        let secret = FLAGS.read(context, *ask_become_pass, *become_pass_fd, command.as_deref())?;
        Ok(secret.map(|text| Arc::new(Password::new(text))))
    }
}
