//! `etcd-ha backup timeline`

use super::escapes::escape;
use super::events::{event, event_json, time, undelete_command};
use super::replay_flags::ReplayFlags;
use super::selection::{Keys, described};
use super::selection::{flags_for, prefix_flag};
use crate::cli::backups::with_backups;
use crate::cli::context::Context;
use crate::cli::query::Query;
use backup::Selection;
use backup::rewind::Overwrite;
use backup::rewind::{Actor, Column, Deletion, KeyWrite, Timeline};
use clap::Args;
use common::error::{Error, ExitStatus};
use hosts::fleet::TaskError;
use report::{Symbols, count, json, one_line};
use serde_json::{Value, json};

/// The text has so many of the largest deletions, and so many of the newest deletions and overwrites.
const LARGEST: usize = 7;
const NEWEST: usize = 3;
/// With `--prefix`, it also has so many single writes.
const LAST_WRITES: usize = 5;

#[derive(Debug, Args)]
pub(super) struct ShowTimeline {
    #[command(flatten)]
    keys: Keys,
    #[command(flatten)]
    replay: ReplayFlags,
    #[command(flatten)]
    query: Query,
}

impl ShowTimeline {
    pub fn run(self, context: &Context) -> Result<ExitStatus, Error> {
        let (selection, replay, identity) = (self.keys.selection()?, self.replay.text(), self.replay.identity.flag());
        let (inventory, mut search) = self.replay.applied_to(self.query.target.load()?);
        search.joins_folders = !selection.prefix.is_empty();
        let file = format!(" -i {}", inventory.shell_path());
        let past = with_backups(self.query, context, inventory, async |backups| {
            Ok(backups.read_past(&selection, &search).await?)
        })?;
        let timelines = || past.periods.iter().map(|period| &period.timeline);
        let shown = timelines().map(|timeline| {
            let id = timeline.earlier_cluster.map(|id| format!(" --cluster-id {id}")).unwrap_or_default();
            let commands = Commands {
                selection: &selection,
                replay: format!("{replay}{id}{file}"),
                put_back: format!("{identity}{file}"),
            };
            if context.is_json() {
                json(&as_json(timeline, &commands))
            } else {
                text(timeline, &commands, context.around.symbols())
            }
        });
        context.print(&shown.collect::<Vec<_>>().join(if context.is_json() { "" } else { "\n" }))?;

        let has_deletions = timelines().any(|timeline| !timeline.deletions.is_empty());
        let has_writes = timelines().any(|timeline| !timeline.last_writes.is_empty());
        let has_events = has_deletions || has_writes || timelines().any(|timeline| !timeline.overwrites.is_empty());
        match past.unseen {
            Some(unseen) if unseen.is_fixable || !has_events => return Err(TaskError::from(unseen).into()),
            Some(unseen) => context.output.warn(&one_line(&TaskError::from(unseen).to_string())),
            None if has_deletions || has_writes || context.is_json() => {}
            None => context.print(&format!("no key was deleted{}\n", described(&selection)))?,
        }
        Ok(ExitStatus::Done)
    }
}

/// The commands for the events of a period. Each text has the flags of a subcommand.
struct Commands<'a> {
    selection: &'a Selection,
    replay: String,
    put_back: String,
}

impl Commands<'_> {
    fn rewind(&self, revision: i64) -> String {
        format!("etcd-ha backup rewind --before-revision {revision}{}", self.replay)
    }

    fn undelete(&self, deletion: &Deletion) -> String {
        undelete_command(deletion, &(flags_for(self.selection) + &self.replay))
    }

    fn revert(&self, burst: &Overwrite) -> [String; 2] {
        let keys = flags_for(&Selection { prefix: Vec::new(), ..self.selection.clone() }) + &prefix_flag(&burst.prefix);
        [
            self.rewind(burst.first),
            format!(
                "etcd-ha backup put-back rewound{keys} --overwrite --until-revision {}{}",
                burst.last, self.put_back
            ),
        ]
    }

    /// The commands that give a key the value that it had before this write.
    fn revert_write(&self, write: &KeyWrite) -> [String; 2] {
        let prefix = write.key.clone();
        self.revert(&Overwrite { first: write.revision, last: write.last_revision_of_key, keys: 1, prefix })
    }
}

fn as_json(timeline: &Timeline, commands: &Commands<'_>) -> Value {
    let column = |one: &Column| json!({ "last_revision": one.revision, "until": time(one.time), "written": one.written, "deleted": one.deleted });
    let deletion = |one: &Deletion| {
        let mut value = event_json(one);
        (value["command"], value["undelete"]) = (commands.rewind(one.first).into(), commands.undelete(one).into());
        value
    };
    let overwrite = |one: &Overwrite| {
        json!({ "first_revision": one.first, "last_revision": one.last, "keys": one.keys, "prefix": escape(&one.prefix),
            "commands": commands.revert(one) })
    };
    let write = |one: &KeyWrite| json!({ "revision": one.revision, "key": escape(&one.key), "commands": commands.revert_write(one) });
    json!({ "v": 1, "first_revision": timeline.first, "last_revision": timeline.last, "replayed_from": timeline.replayed_from,
        "since": time(timeline.start.time), "base": timeline.base, "confirmed_by": timeline.confirmed_by,
        "activity": timeline.columns.iter().map(column).collect::<Value>(),
        "overwrites": timeline.overwrites.iter().map(overwrite).collect::<Value>(),
        "last_writes": timeline.last_writes.iter().map(write).collect::<Value>(),
        "deletions": timeline.deletions.iter().map(deletion).collect::<Value>() })
}

/// One line of bars with their sum. Only a column without any change is empty.
fn bars(name: &str, values: &[u64], symbols: Symbols) -> String {
    let (heights, most) = (symbols.heights.chars().count() as u64, values.iter().copied().fold(1, u64::max));
    let bar =
        |value: &u64| [' '].into_iter().chain(symbols.heights.chars()).nth((value * heights).div_ceil(most) as usize);
    format!("{name} |{}| {}\n", values.iter().filter_map(bar).collect::<String>(), values.iter().sum::<u64>())
}

fn text(timeline: &Timeline, commands: &Commands<'_>, symbols: Symbols) -> String {
    let Timeline { first, last, columns, .. } = timeline;
    let proof = match &timeline.confirmed_by[..] {
        [] => "unconfirmed".to_owned(),
        members => format!("confirmed by {}", members.join(" and ")),
    };
    let source = match (timeline.replayed_from, timeline.base.as_deref().map(one_line)) {
        (Some(_), None) => "the log has all writes since the cluster was created".to_owned(),
        (Some(from), Some(base)) => format!("the log continues {base} from revision {from}"),
        (None, _) => {
            "no log was replayed onto a backup, so this is only etcd's history since its last compaction".to_owned()
        }
    };
    let when = if timeline.earlier_cluster.is_some() { "before a restore: " } else { "" };
    let mut text = format!("{when}a rewind reaches revisions {first} to {last}, {proof}\n{source}\n\n");
    text += &bars("written", &columns.iter().map(|column| column.written).collect::<Vec<_>>(), symbols);
    text += &bars("deleted", &columns.iter().map(|column| column.deleted).collect::<Vec<_>>(), symbols);
    let label = |column: &Column| time(column.time).unwrap_or_else(|| format!("revision {}", column.revision));
    text += &format!("        {} to {}\n\n", label(&timeline.start), columns.last().map(label).unwrap_or_default());
    let mut smaller: Vec<&Deletion> = timeline.deletions.iter().skip(LARGEST).collect();
    smaller.sort_by_key(|deletion| {
        (deletion.actor == Actor::Lease || deletion.is_churn, std::cmp::Reverse(deletion.last))
    });
    let mut events = Vec::new();
    for deletion in timeline.deletions.iter().take(LARGEST).chain(smaller.into_iter().take(NEWEST)) {
        let (undelete, rewind) = (one_line(&commands.undelete(deletion)), one_line(&commands.rewind(deletion.first)));
        events.push((
            deletion.first,
            format!(
                "{}\n  {undelete}\n  or all data of the moment before, for a restore:\n  {rewind}\n",
                event(deletion)
            ),
        ));
    }
    for burst @ Overwrite { first, last, keys, prefix } in timeline.overwrites.iter().take(NEWEST) {
        let [rewind, put_back] = commands.revert(burst).map(|line| one_line(&line));
        let what = format!(
            "revisions {first} to {last}: {} with the prefix `{}` overwritten",
            count(*keys, "key"),
            escape(prefix)
        );
        events.push((
            *first,
            format!("{what}\n  {rewind}\n  then, to undo these writes, but no later ones:\n  {put_back}\n"),
        ));
    }
    let single_writes = list_writes_outside_bursts(timeline);
    for write in single_writes.iter().take(LAST_WRITES) {
        events.push((write.revision, describe_write(write, commands)));
    }
    events.sort();
    text.extend(events.into_iter().map(|(_, lines)| lines));
    if timeline.deletions.len() > LARGEST + NEWEST
        || timeline.overwrites.len() > NEWEST
        || single_writes.len() > LAST_WRITES
    {
        text += "smaller and older events are left out; `--prefix` and `--namespace` narrow the search, and `-o json` has more\n";
    }
    text
}

/// Lists the last writes that are no part of a burst in the text, the newest first.
fn list_writes_outside_bursts(timeline: &Timeline) -> Vec<&KeyWrite> {
    let is_in_burst = |write: &KeyWrite| {
        let mut bursts = timeline.overwrites.iter().take(NEWEST);
        bursts.any(|burst| (burst.first..=burst.last).contains(&write.revision) && write.key.starts_with(&burst.prefix))
    };
    timeline.last_writes.iter().filter(|write| !is_in_burst(write)).collect()
}

fn describe_write(write: &KeyWrite, commands: &Commands<'_>) -> String {
    let [rewind, put_back] = commands.revert_write(write).map(|line| one_line(&line));
    let what = format!("revision {}: `{}` overwritten", write.revision, escape(&write.key));
    format!("{what}\n  {rewind}\n  then, to return to the value before that write:\n  {put_back}\n")
}
