//! `etcd-ha undelete`

mod commands;
mod deletions;
mod remainders;
mod skipped;

use crate::cli::backup::replay_flags::ReplayFlags;
use crate::cli::backup::selection::{Keys, described, flags_for, prefix_flag};
use crate::cli::backup::writing::{Writer, Written, to_write, with_writer};
use crate::cli::backups::tell;
use crate::cli::context::Context;
use crate::cli::failure::usage;
use crate::cli::query::Query;
use crate::cli::terminal::confirm::require_terminal;
use crate::cli::terminal::times::{self, Typed};
use backup::rewind::Search;
use backup::undelete::{Category, Doubt, Found, Pick};
use backup::{Fate, Selection, Values, Wanted};
use clap::{ArgGroup, Args, value_parser};
use commands::{CategoryArgument, Commands};
use common::error::{Error, ExitStatus};
use deletions::{ask_for_item, choose, show_deletions, warn_of_doubts};
use hosts::fleet::TaskError;
use query::other_data::{SearchFor, find_other_data};
use report::json;
use serde_json::{Value, json};
use skipped::Skipped;
use std::ffi::OsString;
use std::sync::Arc;

/// A list in the text has so many deletions or keys.
const SHOWN: usize = 10;

/// Bring deleted keys back, also without a backup.
///
/// Each key of the newest matching deletion gets the value that it had just before. The last lines count the other deleted keys
/// that are still absent. Without an argument, the command lists the newest deletions.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("which"))]
pub(super) struct Undelete {
    /// What the keys begin with. `''` stands for all keys.
    #[arg(value_name = "PREFIX", conflicts_with = "prefix")]
    beginning: Option<OsString>,
    #[command(flatten)]
    keys: Keys,
    /// Take all matching deletions since this time, such as `1h` or `14:02Z`. Needs `backup: { rewind: true }` in the inventory.
    #[arg(long, value_name = "TIME", group = "which", value_parser = times::typed)]
    since: Option<Typed>,
    /// Take the deletion with this revision instead of the newest.
    #[arg(long, value_name = "REVISION", group = "which", value_parser = value_parser!(i64).range(2..))]
    revision: Option<i64>,
    /// Take all matching deletions from this revision on.
    #[arg(long, value_name = "REVISION", group = "which", value_parser = value_parser!(i64).range(2..), hide_short_help = true)]
    from_revision: Option<i64>,
    /// With `--from-revision`: take only the keys that are still absent, and only from deletions of this category.
    #[arg(long, value_name = "CATEGORY", requires = "from_revision", conflicts_with_all = ["since", "revision"], hide_short_help = true)]
    only_absent: Option<CategoryArgument>,
    #[command(flatten)]
    options: Options,
    #[command(flatten)]
    replay: ReplayFlags,
    #[command(flatten)]
    query: Query,
}

// What to do with the keys.
#[derive(Debug, Args)]
struct Options {
    /// Also write the keys that have a new value.
    #[arg(long, hide_short_help = true)]
    overwrite: bool,
    /// Also write the keys whose lease has ended. They get no lease, so they never expire.
    #[arg(long, hide_short_help = true)]
    without_leases: bool,
    /// Print the keys with their old values, without writing anything.
    #[arg(long, conflicts_with_all = ["overwrite", "without_leases"], hide_short_help = true)]
    show_values: bool,
    /// Accept values of Kubernetes that are encrypted with a key that no live value has.
    #[arg(long, hide_short_help = true)]
    other_encryption: bool,
    /// Show the deletion and the counts, without writing anything.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask. Without a terminal, this is needed for the newest deletion, for `--overwrite`, and for old or incomplete values.
    #[arg(short, long)]
    yes: bool,
}

impl Undelete {
    /// The deletions that a flag names.
    fn pick_by_flags(&mut self, context: &Context) -> Option<Pick> {
        if let Some(since) = self.since.take() {
            return Some(Pick::Since(since.echoed("--since", context).unix_timestamp()));
        }
        match (self.from_revision, self.only_absent) {
            (Some(first), Some(category)) => Some(Pick::AbsentFrom(first, category.into())),
            (Some(first), None) => Some(Pick::From(first)),
            (None, _) => self.revision.map(Pick::At),
        }
    }

    pub fn run(mut self, context: Context) -> Result<ExitStatus, Error> {
        let context = &context;
        let chosen = self.pick_by_flags(context);
        self.keys.prefix = self.keys.prefix.or(self.beginning);
        let has_prefix = self.keys.prefix.is_some();
        let selection = self.keys.selection()?;
        let has_keys = has_prefix || selection.namespace.is_some();
        let pick = chosen.unwrap_or(if has_keys { Pick::Newest } else { Pick::List });
        let lists = !has_keys && matches!(pick, Pick::List | Pick::Since(_));
        let mut flags = flags_for(&selection) + &self.replay.text();
        // Even an empty prefix changes which deletions belong together, so printed commands need it.
        if has_prefix && selection.prefix.is_empty() {
            flags += &prefix_flag(b"");
        }
        let (inventory, search) = self.replay.applied_to(self.query.target.load()?);

        let options = self.options;
        let is_dry = options.dry_run || options.show_values;
        let must_ask = options.overwrite && !options.yes && !is_dry;
        if must_ask {
            require_terminal(context, inventory.confirm, "undelete --overwrite", "without a terminal, use `--yes`")?;
        }
        // In a script, an empty prefix may be an unset variable.
        let has_all_keys = selection.prefix.is_empty() && selection.namespace.is_none();
        if options.overwrite && options.yes && has_all_keys && pick == Pick::Newest {
            return Err(usage("the prefix is empty", "name the keys to overwrite, or the deletion with `--revision`"));
        }
        let commands = Commands {
            common_flags: format!("{flags} -i {}", inventory.shell_path()),
            other_encryption: options.other_encryption,
            can_confirm: context.can_confirm(inventory.confirm),
        };
        let search = Search { is_dry, joins_folders: has_prefix, ..search };
        let may_ask = must_ask || context.may_ask(inventory.confirm, options.yes);
        let asks = may_ask && !is_dry;
        let mut run = Run { context, options, selection, search, pick, commands, asks };

        with_writer("undelete", self.query, context, inventory, async |writer| {
            let searched = run.find(&writer).await;
            let has_nothing =
                searched.as_ref().map_or(true, |found| found.values.is_none() && found.deletions.is_empty());
            // A restore by hand drops keys without a deletion.
            if has_nothing {
                let other_data = Box::pin(find_other_data(&writer.hosts, SearchFor::Everything)).await;
                other_data.unread.iter().for_each(|sentence| context.output.warn(sentence));
                for notice in other_data.notices {
                    context.output.err(&notice.text(&writer.hosts.inventory().shell_path()));
                }
            }
            let mut found = searched?;
            if lists {
                if found.deletions.is_empty() {
                    run.report_no_deletion(&found)?;
                    return Ok(ExitStatus::Done);
                }
                let flags = run.commands.flags(&found);
                let Some(revision) = choose(context, &found, &flags, may_ask, writer.stop.clone()).await? else {
                    return Ok(ExitStatus::Done);
                };
                found = run.find_instead(Pick::At(revision), &found, &writer).await?;
            }
            run.show(&found)?;
            if let Some(other) = run.offer_alternatives(&found, &writer).await? {
                found = run.find_instead(other, &found, &writer).await?;
                run.show(&found)?;
            }
            run.bring_back(&found, writer).await
        })
    }
}

/// What the user has asked for, by flags or by answers.
struct Run<'a> {
    context: &'a Context,
    options: Options,
    selection: Selection,
    search: Search,
    pick: Pick,
    commands: Commands,
    /// Whether the user confirms the writes.
    asks: bool,
}

impl Run<'_> {
    async fn find(&self, writer: &Writer<'_>) -> Result<Found, Error> {
        let notify = |notice| tell(self.context, notice);
        let search = writer.hosts.with_backups(&notify, writer.stop.clone(), async |backups| {
            let mut found = backups.find_deleted(&self.selection, self.pick, &self.search).await?;
            if self.options.without_leases
                && let Some(values) = &mut found.values
            {
                *values = Arc::new(backups.drop_ended_leases(values, &self.selection).await?);
            }
            Ok(found)
        });
        Box::pin(search).await
    }

    /// Finds what the user has chosen among the results of an earlier search.
    async fn find_instead(&mut self, pick: Pick, earlier: &Found, writer: &Writer<'_>) -> Result<Found, Error> {
        self.pick = pick;
        self.options.without_leases |= matches!(pick, Pick::AbsentFrom(_, Category::Expired));
        self.search.cluster_id = earlier.earlier_cluster.or(self.search.cluster_id);
        let found = self.find(writer).await?;
        Ok(Found { earlier_cluster: found.earlier_cluster.or(earlier.earlier_cluster), ..found })
    }

    fn show(&self, found: &Found) -> Result<(), Error> {
        if found.values.is_none() {
            return Ok(());
        }
        if !self.options.show_values {
            show_deletions(self.context, found, &self.commands.flags(found))?;
        }
        warn_of_doubts(self.context, found);
        Ok(())
    }

    /// The newest deletion is only a guess, so a user at a terminal can take others before anything is written.
    async fn offer_alternatives(&self, found: &Found, writer: &Writer<'_>) -> Result<Option<Pick>, Error> {
        if !self.asks || self.pick != Pick::Newest || found.remainders.is_empty() {
            return Ok(None);
        }
        let alternatives = remainders::list_alternatives(found);
        self.context.output.err(&remainders::describe(found));
        for (number, (_, words)) in (1..).zip(&alternatives) {
            self.context.output.err(&format!("{number}. {words}\n"));
        }
        let default = if found.values.is_some() { "this deletion alone" } else { "none" };
        let question = format!("Which keys? [1-{}, or Enter for {default}] ", alternatives.len());
        let chosen = ask_for_item(self.context, &question, &alternatives, writer.stop.clone()).await?;
        Ok(chosen.map(|(pick, _)| *pick))
    }

    async fn bring_back(&self, found: &Found, writer: Writer<'_>) -> Result<ExitStatus, Error> {
        let Options { overwrite, show_values, other_encryption, dry_run, yes, .. } = self.options;
        let Some(values) = &found.values else {
            self.report_no_deletion(found)?;
            return Ok(ExitStatus::Failed);
        };
        if show_values {
            skipped::print_values(self.context, values)?;
            return Ok(ExitStatus::Done);
        }
        let is_unattended = !self.asks && !yes && !dry_run;
        if found.doubt.is_some() && is_unattended {
            self.context.output.err(&remainders::advise(found, &self.commands));
            let problem = "nothing was written, since the keys may be old or incomplete";
            let hint = "`--yes` writes them nevertheless, and `--dry-run` counts them";
            return Err(TaskError::problem(ExitStatus::Refused, problem, hint).into());
        }
        if self.pick == Pick::Newest && is_unattended {
            self.context.output.err(&remainders::advise(found, &self.commands));
            let problem = "nothing was written, since the deletion above is only a guess";
            let hint = format!(
                "`{}` writes its keys, and so does `--yes`",
                self.commands.format_undelete(found, self.pick, "")
            );
            return Err(TaskError::problem(ExitStatus::Refused, problem, hint).into());
        }
        if values.count() == 0 && matches!(self.pick, Pick::AbsentFrom(..)) {
            self.context.output.err("no key is still absent because of these deletions\n");
            self.report_absent_keys(found, self.summary_without_keys(found))?;
            return Ok(if found.doubt.is_none() { ExitStatus::Done } else { ExitStatus::Failed });
        }
        let wanted = Wanted {
            values: Values::Deleted(Arc::clone(values)),
            selection: self.selection.clone(),
            overwrite,
            until_revision: None,
            other_cluster: false,
            other_encryption,
        };
        let outcome = writer.put_back(wanted, dry_run, self.asks).await?;
        match outcome {
            Ok(written) => self.conclude(found, &written),
            // The run has stopped early, and has told the user why.
            Err(exit) => Ok(exit),
        }
    }

    /// Fails if the deletion may lie in a time that cannot be read.
    fn report_no_deletion(&self, found: &Found) -> Result<(), Error> {
        let output = &self.context.output;
        if found.unseen.is_none() {
            let when = if matches!(self.pick, Pick::List | Pick::Newest) { "" } else { " then" };
            output.err(&format!("no key was deleted{when}{}\n", described(&self.selection)));
            output.err("the ends of leases and of pods do not count; `etcd-ha backup timeline` shows those; with `--prefix`, also overwritten keys\n");
        }
        if !found.remainders.is_empty() {
            self.report_absent_keys(found, self.summary_without_keys(found))?;
        }
        match &found.unseen {
            Some(unseen) => Err(TaskError::from(unseen.clone()).into()),
            None => Ok(()),
        }
    }

    /// A key that has its old value already counts as back, so that a second run ends like the first.
    fn conclude(&self, found: &Found, written: &Written) -> Result<ExitStatus, Error> {
        let output = &self.context.output;
        let plan = &written.planned.plan;
        // Leaving a lock is no accident.
        let all = plan.keys().filter(|(_, fate)| *fate != Fate::Lock).count();
        let back = plan.keys().filter(|(_, fate)| *fate == Fate::Same).count()
            + written.keys.unwrap_or_else(|| to_write(plan));
        let skipped = Skipped::new(plan, &self.selection.registry, found, self.pick, &self.commands);
        output.err(&skipped.describe());
        output.err(&written.way_to_overwritten_values().unwrap_or_default());
        let verb = if self.options.dry_run { "would be" } else { "are" };
        let is_older = matches!(found.doubt, Some(Doubt::Older { .. }));
        let values = if is_older { ", with the values of an older backup" } else { "" };
        output.err(&format!("{back} of {all} keys {verb} back{values}\n"));
        let mut summary = self.summary(found, all, back);
        summary["commands"] = skipped.commands_by_name().into();
        self.report_absent_keys(found, summary)?;
        let is_partial = matches!(found.doubt, Some(Doubt::MayHaveBegunBy(_)));
        Ok(if back == all && !is_partial { ExitStatus::Done } else { ExitStatus::Failed })
    }

    fn summary(&self, found: &Found, all: usize, back: usize) -> Value {
        json!({ "v": 1, "keys": all, "back": back, "exact": found.doubt.is_none(), "dry_run": self.options.dry_run })
    }

    fn summary_without_keys(&self, found: &Found) -> Value {
        self.summary(found, 0, 0)
    }

    /// Tells the user which deleted keys are still absent. With `-o json`, it also adds them to `summary`, and prints that.
    fn report_absent_keys(&self, found: &Found, mut summary: Value) -> Result<(), Error> {
        if self.context.is_json() {
            remainders::add_to_summary(&mut summary, found, &self.commands);
            self.context.output.out(&json(&summary))?;
        }
        self.context.output.err(&remainders::advise(found, &self.commands));
        Ok(())
    }
}
