//! `etcd-ha usage`

mod shown;

use crate::cli::backups::{Identity, tell};
use crate::cli::context::Context;
use crate::cli::query::{Patience, Query};
use clap::Args;
use common::error::{Error, ExitStatus};
use report::json;

/// Show what fills the database, and what to do about it.
///
/// It lists live data, history, free pages and the largest prefixes. Without BACKUP, it downloads a snapshot from a follower
/// into a temporary file. It changes nothing, and also works while the cluster refuses writes.
#[derive(Debug, Args)]
pub(super) struct Usage {
    /// Read this instead of the cluster: `latest`, or the name, path or URL of a backup.
    backup: Option<String>,
    #[command(flatten)]
    identity: Identity,
    #[command(flatten)]
    query: Query,
}

impl Usage {
    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.identity.applied_to(self.query.target.load_for([self.backup.as_deref()])?);
        let (file, backup, context) = (inventory.shell_path(), self.backup.as_deref(), &context);
        let space = self.query.ask(context, inventory, Patience::default(), async |hosts, stop| {
            hosts.usage(backup, &|notice| tell(context, notice), stop).await
        })??;
        context.output.out(&if context.is_json() {
            json(&shown::data(&space, &file))
        } else {
            let columns = context.stdout_columns().unwrap_or(usize::MAX);
            shown::text(&space, &file, context.stdout_style(), context.around.symbols(), columns)
        })?;
        Ok(ExitStatus::Done)
    }
}
