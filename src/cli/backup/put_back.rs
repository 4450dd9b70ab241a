//! `etcd-ha backup put-back`

use super::selection::Keys;
use super::writing::{Written, to_write, with_writer};
use crate::cli::backups::Identity;
use crate::cli::context::Context;
use crate::cli::failure::usage;
use crate::cli::query::Query;
use crate::cli::terminal::confirm::require_terminal;
use backup::Values;
use backup::Wanted;
use clap::{ArgGroup, Args};
use common::error::{Error, ExitStatus};
use report::count;

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("which").required(true).multiple(true).args(["prefix", "namespace"])))]
pub(super) struct PutBack {
    /// `latest`, `rewound` for the newest rewound backup, or the name, path or URL of a backup.
    file: String,
    #[command(flatten)]
    keys: Keys,
    /// Also write the keys that have another value now.
    #[arg(long)]
    overwrite: bool,
    /// Overwrite only keys that were last written up to this revision. Later writes stay, and deleted keys stay deleted.
    #[arg(long, value_name = "REVISION", requires = "overwrite", value_parser = clap::value_parser!(i64).range(1..), hide_short_help = true)]
    until_revision: Option<i64>,
    /// Accept a backup of another cluster.
    #[arg(long, hide_short_help = true)]
    other_cluster: bool,
    /// Accept values of Kubernetes that are encrypted with a key that no live value has.
    #[arg(long, hide_short_help = true)]
    other_encryption: bool,
    /// Show the counts, without writing anything.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask. Without a terminal, this is the default, except with `--overwrite`.
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    identity: Identity,
    #[command(flatten)]
    query: Query,
}

impl PutBack {
    pub fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let (inventory, selection) = (self.identity.applied_to(self.query.target.load()?), self.keys.selection()?);
        // In a script, an empty prefix may be an unset variable.
        if self.overwrite && self.yes && selection.prefix.is_empty() && selection.namespace.is_none() {
            let hint = "name the keys to overwrite; `etcd-ha restore` returns to all data of a backup";
            return Err(usage("the prefix is empty", hint));
        }
        let asks = !self.yes && !self.dry_run && (self.overwrite || context.may_ask(inventory.confirm, false));
        if asks {
            require_terminal(
                context,
                inventory.confirm,
                "backup put-back --overwrite",
                "without a terminal, use `--yes`",
            )?;
        }
        let Self { file: backup, overwrite, until_revision, other_cluster, other_encryption, dry_run, .. } = self;
        let wanted = Wanted {
            values: Values::Backup(backup),
            selection,
            overwrite,
            until_revision,
            other_cluster,
            other_encryption,
        };
        with_writer("put-back", self.query, context, inventory, async |writer| {
            Ok(match writer.put_back(wanted, dry_run, asks).await? {
                Ok(written) => {
                    context.output.err(&summary(&written));
                    if written.planned.has_rejections() { ExitStatus::Failed } else { ExitStatus::Done }
                }
                Err(exit) => exit,
            })
        })
    }
}

fn summary(written: &Written) -> String {
    let Some(keys) = written.keys else {
        return format!("{} to put back; nothing was written\n", count(to_write(&written.planned.plan), "key"));
    };
    format!("put back {}\n{}", count(keys, "key"), written.way_to_overwritten_values().unwrap_or_default())
}
