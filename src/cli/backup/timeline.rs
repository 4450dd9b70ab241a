//! `etcd-ha backup timeline`

use super::escapes::escape;
use super::replay_flags::ReplayFlags;
use super::selection::{Keys, described};
use crate::cli::backups::with_backups;
use crate::cli::context::Context;
use crate::cli::query::Query;
use crate::cli::terminal::times::rfc3339;
use clap::Args;
use common::error::{Error, ExitStatus};
use etcd_ha::backup::Selection;
use etcd_ha::backup::rewind::{Actor, Column, Deletion, Timeline};
use etcd_ha::report::{Symbols, count, json, one_line};
use serde_json::{Value, json};
use time::OffsetDateTime;

/// The text has so many of the largest deletions.
const SHOWN: usize = 7;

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
        let (selection, flags) = (self.keys.selection()?, self.replay.text());
        let (inventory, search) = self.replay.applied_to(self.query.target.load()?);
        let flags = format!("{flags} -i {}", inventory.shell_path());
        let periods = with_backups(self.query, context, inventory, async |backups| {
            Ok(backups.timeline(&selection, &search).await?)
        })?;
        context.output.out(&if context.is_json() {
            periods.iter().map(|period| json(&as_json(period, &flags))).collect()
        } else {
            let symbols = context.around.symbols();
            periods.iter().map(|period| text(period, &selection, &flags, symbols)).collect::<Vec<_>>().join("\n")
        })?;
        Ok(ExitStatus::Done)
    }
}

fn time(seconds: Option<i64>) -> Option<String> {
    OffsetDateTime::from_unix_timestamp(seconds?).ok().map(rfc3339)
}

fn command(deletion: &Deletion, flags: &str) -> String {
    format!("etcd-ha backup rewind --before-revision {}{flags}", deletion.first)
}

fn as_json(timeline: &Timeline, flags: &str) -> Value {
    let column = |one: &Column| json!({ "last_revision": one.revision, "until": time(one.time), "written": one.written, "deleted": one.deleted });
    let deletion = |one: &Deletion| {
        let user = if let Actor::User(name) = &one.actor { Some(name) } else { None };
        json!({ "first_revision": one.first, "last_revision": one.last, "keys": one.keys, "prefix": escape(&one.prefix),
            "namespace": one.namespace, "definition": one.definition,
            "user": user, "by_lease": one.actor == Actor::Lease, "after": time(one.after),
            "before": time(one.before), "command": command(one, flags) })
    };
    json!({ "v": 1, "first_revision": timeline.first, "last_revision": timeline.last, "replayed_from": timeline.replayed_from,
        "since": time(timeline.start.time), "base": timeline.base, "confirmed_by": timeline.confirmed_by,
        "activity": timeline.columns.iter().map(column).collect::<Value>(),
        "deletions": timeline.deletions.iter().map(deletion).collect::<Value>() })
}

/// One line of bars with their sum. Only a column without any change is empty.
fn bars(name: &str, values: &[u64], symbols: Symbols) -> String {
    let (heights, most) = (symbols.heights.chars().count() as u64, values.iter().copied().fold(1, u64::max));
    let bar =
        |value: &u64| [' '].into_iter().chain(symbols.heights.chars()).nth((value * heights).div_ceil(most) as usize);
    format!("{name} |{}| {}\n", values.iter().filter_map(bar).collect::<String>(), values.iter().sum::<u64>())
}

fn event(deletion: &Deletion) -> String {
    let Deletion { first, last, keys, .. } = *deletion;
    let revisions = if first == last { format!("revision {first}") } else { format!("revisions {first} to {last}") };
    let (many, prefix) = (count(keys as usize, "key"), escape(&deletion.prefix[..deletion.prefix.len().min(200)]));
    let what = match &deletion.namespace {
        _ if keys == 1 => format!("the key `{prefix}`"),
        Some(name) => format!("{many} in the namespace `{}`", escape(name.as_bytes())),
        None if prefix.is_empty() => many.clone(),
        None => format!("{many} with the prefix `{prefix}`"),
    };
    let what = match &deletion.definition {
        Some(name) => format!("{many} of the definition `{}`", escape(name.as_bytes())),
        None => what,
    };
    let by = match &deletion.actor {
        Actor::Unknown => String::new(),
        Actor::User(name) => format!(" by the user `{}`", escape(name.as_bytes())),
        Actor::Lease => " at the end of a lease".to_owned(),
    };
    let when = match (time(deletion.after), time(deletion.before)) {
        (Some(after), Some(before)) => format!("\n  between {after} and {before}"),
        (Some(after), None) => format!("\n  after {after}"),
        (None, Some(before)) => format!("\n  before {before}"),
        (None, None) => String::new(),
    };
    format!("{revisions}: {what} deleted{by}{when}")
}

fn text(timeline: &Timeline, selection: &Selection, flags: &str, symbols: Symbols) -> String {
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
    let mut text = format!("a rewind reaches revisions {first} to {last}, {proof}\n{source}\n\n");
    text += &bars("written", &columns.iter().map(|column| column.written).collect::<Vec<_>>(), symbols);
    text += &bars("deleted", &columns.iter().map(|column| column.deleted).collect::<Vec<_>>(), symbols);
    let label = |column: &Column| time(column.time).unwrap_or_else(|| format!("revision {}", column.revision));
    text += &format!("        {} to {}\n\n", label(&timeline.start), columns.last().map(label).unwrap_or_default());
    let mut largest: Vec<&Deletion> = timeline.deletions.iter().take(SHOWN).collect();
    largest.sort_by_key(|deletion| deletion.first);
    for deletion in largest {
        text += &format!("{}\n  {}\n", event(deletion), one_line(&command(deletion, flags)));
    }
    match timeline.deletions.len() {
        0 => text + &format!("no key was deleted{}\n", described(selection)),
        1..=SHOWN => text,
        _ => {
            text + "smaller deletions are left out; `--prefix` and `--namespace` narrow the search, and `-o json` has more\n"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_change_is_visible_beside_many() {
        assert_eq!(bars("deleted", &[0, 1, 5000, 10_000], Symbols::ASCII), "deleted | _-#| 15001\n");
    }

    #[test]
    fn keys_and_users_stay_text() {
        let (prefix, actor) = (b"\x1b[2J\xff".to_vec(), Actor::User("a\nb".to_owned()));
        assert_eq!(
            event(&Deletion { first: 5, last: 9, keys: 3, prefix, actor, ..Deletion::default() }),
            r"revisions 5 to 9: 3 keys with the prefix `\x1b[2J\xff` deleted by the user `a\x0ab`"
        );
    }
}
