//! ssh_config(5), as OpenSSH reads it.
//!
//! `ssh -G` prints the options for a host. It knows Host, Match, Include, tokens and the system's files.

mod options;
mod ssh;
mod tokens;
mod uniform;

pub(super) use options::{Options, Query};
pub(super) use ssh::SshConfig;
pub(super) use tokens::Tokens;
