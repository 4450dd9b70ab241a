//! `etcd-ha backup put-back`

use super::escapes::escape;
use super::selection::{Keys, by_group, described};
use crate::cli::backups::{Identity, tell};
use crate::cli::context::Context;
use crate::cli::failure::usage;
use crate::cli::flags::common::FORKS;
use crate::cli::query::{Patience, Query};
use crate::cli::terminal::confirm::{confirm, require_terminal};
use clap::{ArgGroup, Args};
use common::error::{Error, ExitStatus};
use data_encoding::BASE64;
use etcd_ha::backup::Values;
use etcd_ha::backup::{Fate, Plan, Selection, Wanted};
use etcd_ha::cluster::gate::gate;
use etcd_ha::operations::{Intent, NotStarted, Outcome, Pass, Remark, Request, Settings, User, next_pass};
use etcd_ha::report::{Detail, Event, Output, ReportError, Reporter, Sink, count, json, visible};
use serde_json::json;
use std::cell::{LazyCell, OnceCell};
use std::sync::Arc;
use time::OffsetDateTime;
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
    /// Accept values of Kubernetes that are encrypted with a key that no live value has.
    #[arg(long, hide_short_help = true)]
    other_encryption: bool,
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
        // In a script, an empty prefix may be an unset variable.
        if self.overwrite && self.yes && selection.prefix.is_empty() && selection.namespace.is_none() {
            let hint = "name the keys to overwrite; `etcd-ha restore` returns to all data of a backup";
            return Err(usage("the prefix is empty", hint));
        }
        let asks = !self.yes && !self.dry_run && (self.overwrite || context.may_ask(false));
        if asks {
            require_terminal(context, "backup put-back --overwrite", "without a terminal, use `--yes`")?;
        }
        let Self { file: backup, overwrite, other_cluster, other_encryption, dry_run, .. } = self;
        let wanted = Wanted {
            values: Values::Backup(backup),
            selection: selection.clone(),
            overwrite,
            other_cluster,
            other_encryption,
        };
        let request = &Request {
            inventory: Arc::new(inventory.clone()),
            limit: Vec::new(),
            intent: Intent::PutBack(wanted),
            take_over: etcd_ha::operations::TakeOver::No,
            cuts_off_clients: false,
            discards_writes: false,
            as_inventory: false,
            dry_run,
            nonce: 0,
        };
        let reporter = &LazyCell::new(|| match context.global.detail() {
            detail if detail > Detail::Normal => context.query_reporter(),
            detail => Reporter::new(vec![Box::new(Notices { output: context.output.clone(), detail })]),
        });
        let (query, patience) = (Query { command: Some("put-back"), ..self.query }, Patience::default());
        query.ask_through(
            || Reporter::clone(reporter),
            context,
            inventory,
            patience,
            async |hosts, stop| {
                let user = Reviewer { context, selection, asks, stop: stop.clone(), shown: OnceCell::new() };
                let settings = Settings {
                    reporter,
                    health_timeout: patience.call,
                    forks: FORKS.into(),
                    ask: None,
                    stop,
                    gate,
                    next_pass,
                };
                let (outcome, _) = hosts.run(request, &user, &settings, None, &|notice| tell(context, notice)).await;
                reporter.flush();
                user.conclude(outcome)
            },
        )?
    }
}

/// Prints only warnings and progress, since stdout has the keys.
struct Notices {
    output: Output,
    detail: Detail,
}

impl Sink for Notices {
    fn event(&mut self, _at: OffsetDateTime, event: &Event) -> Result<(), ReportError> {
        match event {
            Event::Warning { message, .. } => self.output.warn(&visible(message)),
            Event::TaskProgress { task, message, .. } if task == "write_keys" && self.detail > Detail::Quiet => {
                self.output.err(&format!("{message}\n"))
            }
            _ => {}
        }
        Ok(())
    }
}

/// The user, who sees the fates of the keys instead of a plan of tasks.
struct Reviewer<'a> {
    context: &'a Context,
    selection: Selection,
    asks: bool,
    stop: watch::Receiver<bool>,
    shown: OnceCell<Result<Arc<etcd_ha::backup::PutBack>, Error>>,
}

fn to_write(plan: &Plan) -> usize {
    plan.transactions.iter().map(Vec::len).sum()
}

impl User for Reviewer<'_> {
    /// The comparison can take minutes, and needs no lock.
    fn reviews(&self) -> bool {
        true
    }

    async fn confirm(&self, preview: &Outcome) -> Result<bool, NotStarted> {
        let Some(Ok(planned)) = self.shown.get().filter(|_| !preview.run.plan.is_empty()) else { return Ok(false) };
        let question = format!("Write {}? [y/N] ", count(to_write(&planned.plan), "key"));
        let agrees = !self.asks || confirm(&self.context.output, &question, self.stop.clone()).await;
        if agrees { Ok(true) } else { Err(NotStarted::Declined) }
    }

    async fn accept(&self, _loss: &str) -> Result<(), NotStarted> {
        Err(NotStarted::Declined)
    }

    fn tell(&self, remark: &Remark) {
        match remark {
            Remark::PutBack(planned) => {
                _ = self.shown.set(show(self.context, &planned.plan, &self.selection).map(|()| planned.clone()))
            }
            Remark::Clients(_) => {}
            Remark::Note(text) => self.context.output.err(text),
            Remark::Warning(text) => self.context.output.warn(&visible(text)),
        }
    }

    fn record(&self, _pass: &Pass) -> Result<(), Error> {
        Ok(())
    }
}

impl Reviewer<'_> {
    fn conclude(self, outcome: Result<Outcome, NotStarted>) -> Result<ExitStatus, Error> {
        let output = &self.context.output;
        if matches!(outcome, Err(NotStarted::Declined)) {
            output.err("Nothing was written.\n");
            return Ok(ExitStatus::Interrupted);
        }
        let mut run = outcome?.run;
        if let Some(failure) = run.failures.pop() {
            return Err(failure.source.into());
        }
        let Some(planned) = self.shown.into_inner().transpose()? else {
            output.err(&format!("the backup has no key{}\n", described(&self.selection)));
            return Ok(ExitStatus::Failed);
        };
        let keys = to_write(&planned.plan);
        let Some(overtaken) = planned.overtaken() else {
            output.err(&format!("{} to put back; nothing was written\n", count(keys, "key")));
            return Ok(run.exit());
        };
        for key in overtaken {
            output.warn(&format!("`{}` was written by another client meanwhile, and stays", escape(key)));
        }
        output.err(&format!("put back {}\n", count(keys - overtaken.len(), "key")));
        if planned.plan.keys().any(|(_, fate)| fate == Fate::Overwrite) {
            let revision = planned.revision;
            output.err(&format!(
                "until the next compaction, `etcd-ha etcdctl get --rev {revision} KEY` reads a value that was overwritten\n"
            ));
        }
        Ok(ExitStatus::Done)
    }
}

/// Prints the counts or, as JSON, each key's fate.
fn show(context: &Context, plan: &Plan, selection: &Selection) -> Result<(), Error> {
    let column = |fate: Fate| FATES.iter().position(|(other, ..)| *other == fate).unwrap_or_default();
    if context.is_json() {
        for (key, fate) in plan.keys() {
            let line =
                json!({ "v": 1, "key": BASE64.encode(key), "state": FATES[column(fate)].1, "writes": fate.writes() });
            context.output.out(&json(&line))?;
        }
    } else {
        let keys = plan.keys().filter_map(|(key, fate)| Some((selection.registry.group(key)?, column(fate), 1)));
        let counts = FATES.iter().filter_map(|(fate, _, words)| {
            let keys = plan.keys().filter(|(_, own)| own == fate).count();
            (keys > 0).then(|| format!("{} {words}\n", count(keys, "key")))
        });
        let table = by_group(&FATES.map(|(_, name, _)| name), keys);
        context.output.out(&(table + &counts.collect::<String>()))?;
    }
    plan.warnings().for_each(|warning| context.output.warn(&visible(&warning)));
    Ok(())
}
