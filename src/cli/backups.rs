//! What subcommands share that read or write backups.

use crate::cli::context::Context;
use crate::cli::query::{Patience, Query};
use backup::Notice;
use clap::Args;
use common::error::{Error, ExitStatus};
use model::inventory::{Inventory, Place};
use query::BackupCommands;
use report::visible;
use std::path::PathBuf;
use std::time::Instant;
use storage::SecretSource;

#[derive(Debug, Clone, Args)]
pub(super) struct Identity {
    /// The private key of age for encrypted backups. Overrides the inventory's `backup.encrypt.identity`.
    #[arg(long, value_name = "FILE")]
    identity: Option<PathBuf>,
}

impl Identity {
    /// The flag after a space, for a printed command. Empty if it was not given.
    pub fn flag(&self) -> String {
        self.identity
            .iter()
            .map(|path| format!(" --identity {}", common::shell::quote(&path.to_string_lossy())))
            .collect()
    }

    pub fn applied_to(self, mut inventory: Inventory) -> Inventory {
        inventory.backup.identity = self.identity.map(SecretSource::File).or(inventory.backup.identity);
        inventory
    }
}

/// Parses a place on the command line.
pub(super) fn place(text: &str) -> Result<Place, String> {
    Place::parse(text).map_err(|finding| format!("{}: {}", finding.message, finding.help.unwrap_or_default()))
}

/// Shows what is being done with a backup.
pub(super) fn tell(context: &Context, notice: Notice) {
    if !matches!(notice, Notice::Progress { .. }) {
        context.bar.clear();
    }
    match notice {
        Notice::Progress { what, done, total } if context.draws() => context.bar.show(&what, done, total),
        Notice::Progress { .. } | Notice::Step(_) if context.global.quiet => {}
        Notice::Progress { what, done, total } => {
            if let Some(line) = context.progress_lines.note(Instant::now(), &what, done, total) {
                context.output.err(&format!("{line}\n"));
            }
        }
        Notice::ProgressEnded => context.progress_lines.end(),
        Notice::Step(text) => context.output.err(&format!("{}\n", visible(&text))),
        Notice::Warning(text) => context.output.warn(&visible(&text)),
    }
}

/// Runs `work` with the cluster's backups. Ctrl-C ends it at once.
pub(super) fn with_backups<T>(
    query: Query,
    context: &Context,
    inventory: Inventory,
    work: impl AsyncFnOnce(&BackupCommands<'_>) -> Result<T, Error>,
) -> Result<T, Error> {
    query.ask(context, inventory, Patience::default(), async |hosts, stop| {
        hosts.with_backups(&|notice| tell(context, notice), stop, work).await
    })?
}

/// Fails if the secret at `key` is missing, and the credentials of a target, too. The subcommand would name only one of them.
pub(super) fn require_secret_or_targets(inventory: &Inventory, key: &str, source: &SecretSource) -> Result<(), Error> {
    let Err(error) = storage::read_secret_of_key(key, source) else { return Ok(()) };
    let mut missing = hosts::fleet::list_missing_credentials_of_targets(inventory);
    if missing.is_empty() {
        return Ok(());
    }
    missing.insert(0, error.into());
    hosts::fleet::join_missing_secrets(missing).map_or(Ok(()), |error| Err(error.into()))
}

/// Like [`with_backups`], for a subcommand that may delete backups.
pub(super) fn change_backups(
    command: &'static str,
    query: Query,
    context: &Context,
    inventory: Inventory,
    work: impl AsyncFnOnce(&BackupCommands<'_>) -> Result<ExitStatus, Error>,
) -> Result<ExitStatus, Error> {
    Query { command: Some(command), ..query }.ask(context, inventory, Patience::default(), async |hosts, stop| {
        hosts.change_backups(&|notice| tell(context, notice), stop, work).await
    })?
}
