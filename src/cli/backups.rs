//! What subcommands share that read or write backups.

use crate::cli::context::Context;
use crate::cli::query::{Patience, Query};
use clap::Args;
use common::error::Error;
use etcd_ha::backup::{Backups, Notice};
use etcd_ha::fleet::TaskError;
use etcd_ha::inventory::{Inventory, Place};
use etcd_ha::report::{ReportError, cluster_folder, state_folder, visible};
use std::path::PathBuf;
use storage::SecretSource;

#[derive(Debug, Clone, Args)]
pub(super) struct Identity {
    /// The private key of age for encrypted backups. Overrides the inventory's `backup.encrypt.identity`.
    #[arg(long, value_name = "FILE")]
    identity: Option<PathBuf>,
}

impl Identity {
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
    match notice {
        Notice::Step(_) if context.global.quiet => {}
        Notice::Step(text) => context.output.err(&format!("{}\n", visible(&text))),
        Notice::Warning(text) => context.output.warn(&visible(&text)),
    }
}

/// Runs `work` with the cluster's backups. Ctrl-C ends it at once.
pub(super) fn with_backups<T>(
    query: Query,
    context: &Context,
    inventory: Inventory,
    work: impl AsyncFnOnce(&Backups<'_>) -> Result<T, Error>,
) -> Result<T, Error> {
    let state = state_folder(|name| std::env::var_os(name)).ok_or(ReportError::NoStateFolder)?;
    let state = cluster_folder(&state, &inventory.cluster);
    let tell = |notice| tell(context, notice);
    query.ask(context, inventory, Patience::default(), |fleet, mut stop| async move {
        let backups = Backups { fleet: &fleet, state, tell: &tell };
        tokio::select! {
            done = Box::pin(work(&backups)) => done,
            Ok(_) = stop.wait_for(|stop| *stop) => Err(TaskError::Interrupted.into()),
        }
    })?
}
