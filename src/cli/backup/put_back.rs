//! `etcd-ha backup put-back`

use super::escapes::escape;
use super::selection::{Keys, by_group, described};
use crate::cli::backups::{Identity, change_backups};
use crate::cli::context::Context;
use crate::cli::query::Query;
use crate::cli::terminal::confirm::{confirm, require_terminal};
use clap::{ArgGroup, Args};
use common::error::{Error, ExitStatus};
use data_encoding::BASE64;
use etcd_ha::backup::{Fate, Plan, Selection};
use etcd_ha::fleet::TaskError;
use etcd_ha::report::{count, json, visible};
use serde_json::json;
use tokio::sync::watch;

/// Each fate, with its name in JSON and its words in a count.
const FATES: [(Fate, &str, &str); 8] = [
    (Fate::PutBack, "absent", "absent"),
    (Fate::Overwrite, "overwrite", "to overwrite"),
    (Fate::Changed, "changed", "changed since, and not written without `--overwrite`"),
    (Fate::Same, "same", "the same"),
    (Fate::Leased, "leased", "skipped for a lease"),
    (Fate::Made, "controlled", "left to the controllers of Kubernetes"),
    (Fate::Orphaned, "orphaned", "skipped for an owner that was made anew; `--overwrite` brings back both"),
    (Fate::Protected, "protected", "not written, to protect Kubernetes"),
];

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("which").required(true).multiple(true).args(["prefix", "namespace"])))]
pub(super) struct PutBack {
    /// `latest`, or the name, path or URL of a backup.
    file: String,
    #[command(flatten)]
    keys: Keys,
    /// Also write the keys that have another value now.
    #[arg(long)]
    overwrite: bool,
    /// Accept a backup of another cluster.
    #[arg(long, hide_short_help = true)]
    other_cluster: bool,
    /// Show the counts, without writing anything.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask. Without a terminal, this is the default, except with `--overwrite`.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    identity: Identity,
    #[command(flatten)]
    query: Query,
}

impl PutBack {
    pub fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let (inventory, selection) = (self.identity.applied_to(self.query.target.load()?), self.keys.selection()?);
        if selection.prefix.is_empty() && selection.namespace.is_none() {
            let hint = "name the keys to put back; `etcd-ha restore` returns to all data of a backup";
            return Err(TaskError::problem(ExitStatus::Usage, "the prefix is empty", hint).into());
        }
        let asks = !self.yes && !self.dry_run && (self.overwrite || context.may_ask(false));
        if asks {
            require_terminal(context, "backup put-back --overwrite", "without a terminal, use `--yes`")?;
        }
        change_backups("put-back", self.query, context, inventory, async |backups| {
            let planned = backups.plan_put_back(&self.file, &selection, self.overwrite, self.other_cluster).await?;
            let Some(planned) = planned else {
                context.output.err(&format!("the backup has no key{}\n", described(&selection)));
                return Ok(ExitStatus::Failed);
            };
            show(context, &planned.plan, &selection)?;
            let keys = planned.plan.transactions.iter().map(Vec::len).sum();
            if keys == 0 || self.dry_run {
                context.output.err(&format!("{} to put back; nothing was written\n", count(keys, "key")));
                return Ok(ExitStatus::Done);
            }
            // Ctrl-C ends all of this work.
            let (_never, stop) = watch::channel(false);
            if asks && !confirm(&context.output, &format!("Write {}? [y/N] ", count(keys, "key")), stop).await {
                context.output.err("Nothing was written.\n");
                return Ok(ExitStatus::Interrupted);
            }
            let overtaken = backups.put_back(&planned).await?;
            for key in &overtaken {
                context.output.warn(&format!("`{}` was written by another client meanwhile, and stays", escape(key)));
            }
            context.output.err(&format!("put back {}\n", count(keys - overtaken.len(), "key")));
            if planned.plan.keys.iter().any(|(_, fate)| *fate == Fate::Overwrite) {
                let revision = planned.revision;
                context.output.err(&format!(
                    "until the next compaction, `etcd-ha etcdctl get --rev {revision} KEY` reads a value that was overwritten\n"
                ));
            }
            Ok(ExitStatus::Done)
        })
    }
}

/// Prints the counts or, as JSON, each key's fate.
fn show(context: &Context, plan: &Plan, selection: &Selection) -> Result<(), Error> {
    let column = |fate: Fate| FATES.iter().position(|(other, ..)| *other == fate).unwrap_or_default();
    if context.is_json() {
        for (key, fate) in &plan.keys {
            let line =
                json!({ "v": 1, "key": BASE64.encode(key), "state": FATES[column(*fate)].1, "writes": fate.writes() });
            context.output.out(&json(&line))?;
        }
    } else {
        let keys = plan.keys.iter().filter_map(|(key, fate)| Some((selection.registry.group(key)?, column(*fate), 1)));
        let counts = FATES.iter().filter_map(|(fate, _, words)| {
            let keys = plan.keys.iter().filter(|(_, own)| own == fate).count();
            (keys > 0).then(|| format!("{} {words}\n", count(keys, "key")))
        });
        let table = by_group(&FATES.map(|(_, name, _)| name), keys);
        context.output.out(&(table + &counts.collect::<String>()))?;
    }
    plan.warnings.iter().for_each(|warning| context.output.warn(&visible(warning)));
    Ok(())
}
