//! What `backup put-back` and `undelete` share: the plan, the question, and the writes.

use super::escapes::escape;
use super::overwritten::{describe_added_keys, describe_overwritten_keys};
use super::selection::{by_group, described};
use crate::cli::backups::tell;
use crate::cli::context::Context;
use crate::cli::flags::common::FORKS;
use crate::cli::query::{Patience, Query};
use crate::cli::terminal::confirm::confirm;
use backup::Values;
use backup::{Fate, Plan, Wanted};
use common::error::{Error, ExitStatus};
use data_encoding::BASE64;
use model::cluster::gate::gate;
use model::inventory::Inventory;
use operations::{Intent, NotStarted, Outcome, Pass, Remark, Request, Settings, User, next_pass};
use query::Hosts;
use report::{Detail, Event, Output, ReportError, Reporter, Sink, count, json, visible};
use serde_json::json;
use std::cell::{LazyCell, OnceCell};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use time::OffsetDateTime;
use tokio::sync::watch;

/// Each fate, with its name in JSON and its words in a count.
const FATES: [(Fate, &str, &str); 9] = [
    (Fate::PutBack, "absent", "absent"),
    (Fate::Overwrite, "overwrite", "to overwrite"),
    (Fate::Changed, "changed", "changed since, and not written without `--overwrite`"),
    (Fate::Same, "same", "the same"),
    (Fate::Leased, "leased", "skipped for a lease"),
    (Fate::Lock, "lock", "of locks or elections, and not taken again"),
    (Fate::Made, "controlled", "left to the controllers of Kubernetes"),
    (Fate::Orphaned, "orphaned", "skipped for an owner that was made anew; `--overwrite` brings back both"),
    (Fate::Protected, "protected", "not written, to protect Kubernetes"),
];

/// The keys that were planned, and what became of them.
pub(crate) struct Written {
    pub planned: Arc<backup::PutBack>,
    /// `None` if the run had nothing to write, or was a dry run.
    pub keys: Option<usize>,
}

impl Written {
    /// A line for the user, if values were overwritten.
    pub fn way_to_overwritten_values(&self) -> Option<String> {
        if self.keys.is_none() || self.planned.plan.keys().all(|(_, fate)| fate != Fate::Overwrite) {
            return None;
        }
        Some(format!(
            "until the next compaction, `etcd-ha etcdctl get --rev {} KEY` reads a value that was overwritten\n",
            self.planned.revision
        ))
    }
}

/// The connections of a subcommand that writes keys.
pub(crate) struct Writer<'a> {
    context: &'a Context,
    pub hosts: Hosts,
    reporter: &'a Reporter,
    pub stop: watch::Receiver<bool>,
}

pub(in crate::cli) fn with_writer(
    command: &'static str,
    query: Query,
    context: &Context,
    inventory: Inventory,
    work: impl AsyncFnOnce(Writer<'_>) -> Result<ExitStatus, Error>,
) -> Result<ExitStatus, Error> {
    let reporter = &LazyCell::new(|| match context.global.detail() {
        detail if detail > Detail::Normal => context.query_reporter(),
        detail => Reporter::new(vec![Box::new(Notices { output: context.output.clone(), detail })]),
    });
    Query { command: Some(command), ..query }.ask_through(
        || Reporter::clone(reporter),
        context,
        inventory,
        Patience::default(),
        async |hosts, stop| work(Writer { context, hosts, reporter, stop }).await,
    )?
}

impl Writer<'_> {
    /// The inner error is the exit status of a run that has ended early, and has said why.
    pub async fn put_back(
        self,
        wanted: Wanted,
        dry_run: bool,
        asks: bool,
    ) -> Result<Result<Written, ExitStatus>, Error> {
        let Self { context, hosts, reporter, stop } = self;
        let user = Reviewer { context, wanted: wanted.clone(), asks, stop: stop.clone(), shown: OnceCell::new() };
        let request = &Request {
            inventory: Arc::new(hosts.inventory().clone()),
            limit: Vec::new(),
            intent: Intent::PutBack(wanted),
            take_over: operations::TakeOver::No,
            cuts_off_clients: false,
            may_disable_auth: false,
            new_cluster: false,
            discards_writes: false,
            as_inventory: false,
            keeps_backup_users: false,
            discards_v2_keys: false,
            dry_run,
            nonce: 0,
        };
        let settings = Settings {
            reporter,
            health_timeout: Patience::default().call,
            forks: FORKS.into(),
            ask: None,
            stop,
            gate,
            next_pass,
        };
        let (outcome, _) = hosts.run(request, &user, &settings, None, &|notice| tell(context, notice)).await;
        reporter.flush();
        user.conclude(outcome)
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
    wanted: Wanted,
    asks: bool,
    stop: watch::Receiver<bool>,
    shown: OnceCell<Result<Arc<backup::PutBack>, Error>>,
}

pub(crate) fn to_write(plan: &Plan) -> usize {
    plan.transactions.iter().map(Vec::len).sum()
}

impl User for Reviewer<'_> {
    /// The comparison can take minutes, and needs no lock.
    fn reviews(&self) -> bool {
        true
    }

    async fn confirm(&self, preview: &Outcome) -> Result<bool, NotStarted> {
        if preview.run.plan.is_empty() {
            return Ok(false);
        }
        let Some(Ok(planned)) = self.shown.get() else { return Ok(false) };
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
                _ = self.shown.set(show(self.context, planned, &self.wanted).map(|()| planned.clone()))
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
    fn conclude(self, outcome: Result<Outcome, NotStarted>) -> Result<Result<Written, ExitStatus>, Error> {
        let output = &self.context.output;
        if matches!(outcome, Err(NotStarted::Declined)) {
            output.err("Nothing was written.\n");
            return Ok(Err(ExitStatus::Interrupted));
        }
        let (mut run, planned) = (outcome?.run, self.shown.into_inner().transpose()?);
        let written = planned.as_ref().map_or(0, |planned| planned.writes.written.load(Ordering::Relaxed));
        if let Some(failure) = run.failures.pop() {
            if let Some(planned) = planned
                && written > 0
            {
                output.err(&format!(
                    "{written} of {} keys were written; the same command writes the others\n",
                    planned.writes.keys
                ));
            }
            return Err(failure.source.into());
        }
        let Some(planned) = planned else {
            output.err(&format!(
                "the backup has no key{}\n`etcd-ha undelete` also finds keys that no backup has\n",
                described(&self.wanted.selection)
            ));
            return Ok(Err(ExitStatus::Failed));
        };
        if planned.unwritten().is_none() && run.exit() != ExitStatus::Done {
            output.err("Nothing was written.\n");
            return Ok(Err(run.exit()));
        }
        name_unwritten_keys(self.context, &planned)?;
        Ok(Ok(Written { keys: planned.unwritten().is_some().then_some(written), planned }))
    }
}

fn name_unwritten_keys(context: &Context, planned: &backup::PutBack) -> Result<(), Error> {
    let Some(unwritten) = planned.unwritten() else { return Ok(()) };
    let output = &context.output;
    for key in &unwritten.overtaken {
        output.warn(&format!(
            "`{}` was written by another client meanwhile, and stays; or its lease has just ended",
            escape(key)
        ));
    }
    for (key, error) in &unwritten.rejected {
        output.warn(&format!("etcd rejects `{}`: {error}", escape(key)));
        if context.is_json() {
            output.out(&json(&json!({ "v": 1, "rejected": BASE64.encode(key), "reason": error.to_string() })))?;
        }
    }
    if unwritten.rejected.iter().any(|(_, error)| !error.is_denied()) {
        output.err("raise `max-request-bytes` in `etcd.settings`, deploy, and run the same command again\n");
    }
    Ok(())
}

/// Names the keys of locks and elections, which are not written.
fn describe_locks(plan: &Plan) -> String {
    const SHOWN: usize = 10;
    let locks: Vec<&[u8]> = plan.keys().filter(|(_, fate)| *fate == Fate::Lock).map(|(key, _)| key).collect();
    if locks.is_empty() {
        return String::new();
    }
    let mut text = "locks and elections, which come back only if the prefix is their whole key:\n".to_owned();
    for key in locks.iter().take(SHOWN) {
        text += &format!("  {}\n", escape(key));
    }
    if locks.len() > SHOWN {
        text += &format!("  and {} more; `--dry-run -o json` lists all\n", locks.len() - SHOWN);
    }
    text
}

/// Prints the counts or, as JSON, each key's fate.
fn show(context: &Context, planned: &backup::PutBack, wanted: &Wanted) -> Result<(), Error> {
    let plan = &planned.plan;
    let column = |fate: Fate| FATES.iter().position(|(other, ..)| *other == fate).unwrap_or_default();
    if context.is_json() {
        for (key, fate) in plan.keys() {
            let line =
                json!({ "v": 1, "key": BASE64.encode(key), "state": FATES[column(fate)].1, "writes": fate.writes() });
            context.print(&json(&line))?;
        }
        for (revision, key) in &planned.added.oldest {
            let line =
                json!({ "v": 1, "key": BASE64.encode(key), "state": "added", "writes": false, "revision": revision });
            context.print(&json(&line))?;
        }
    } else {
        let keys = plan.keys().filter_map(|(key, fate)| Some((wanted.selection.registry.group(key)?, column(fate), 1)));
        let counts = FATES.iter().filter_map(|(fate, _, words)| {
            let keys = plan.keys().filter(|(_, own)| own == fate).count();
            let words = match (fate, &wanted.values) {
                (Fate::Changed, Values::Deleted(_)) => "written again since, and not overwritten",
                (Fate::Changed, _) if wanted.until_revision.is_some() => {
                    "written later or deleted, and left alone; to put those back too, leave out `--until-revision`"
                }
                (Fate::Orphaned, Values::Deleted(_)) => "skipped for an owner that was made anew",
                _ => words,
            };
            (keys > 0).then(|| format!("{} {words}\n", count(keys, "key")))
        });
        let table = by_group(&FATES.map(|(_, name, _)| name), keys);
        // The table above has the objects of Kubernetes.
        let is_plain_key = |key: &[u8]| wanted.selection.registry.group(key).is_none();
        let overwritten = plan.keys().filter(|(key, fate)| *fate == Fate::Overwrite && is_plain_key(key));
        let overwritten: Vec<&[u8]> = overwritten.map(|(key, _)| key).collect();
        let key_lists =
            describe_overwritten_keys(&overwritten) + &describe_added_keys(&planned.added) + &describe_locks(plan);
        context.print(&(table + &key_lists + &counts.collect::<String>()))?;
    }
    plan.warnings().for_each(|warning| context.output.warn(&visible(&warning)));
    Ok(())
}
