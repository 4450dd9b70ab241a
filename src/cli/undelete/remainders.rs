//! The other deletions whose keys are still absent: as text, as JSON, and as choices at a terminal.

use super::SHOWN;
use super::commands::{Commands, category_name};
use crate::cli::backup::events::{event, event_json};
use backup::undelete::{Category, Found, Pick, Remainder};
use report::count;
use serde_json::{Value, json};

/// At least one deletion, all of one category, the newest first.
struct Group<'a>(&'a [Remainder]);

fn group_by_category(found: &Found) -> impl Iterator<Item = Group<'_>> {
    found.remainders.chunk_by(|one, next| one.category == next.category).map(Group)
}

fn describe_in_one_line(remainder: &Remainder) -> String {
    event(&remainder.deletion).replace("\n  ", ", ")
}

impl Group<'_> {
    fn category(&self) -> Category {
        self.0[0].category
    }

    fn absent_keys(&self) -> usize {
        self.0.iter().map(|one| one.absent).sum()
    }

    fn first_revision(&self) -> i64 {
        self.0.iter().map(|one| one.deletion.first).min().unwrap_or_default()
    }

    fn pick(&self) -> Pick {
        Pick::AbsentFrom(self.first_revision(), self.category())
    }

    fn command(&self, found: &Found, commands: &Commands) -> String {
        let leases = if self.category() == Category::Expired { " --without-leases" } else { "" };
        let yes = if found.doubt.is_some() && !commands.can_confirm { " --yes" } else { "" };
        commands.format_undelete(found, self.pick(), &format!("{leases}{yes}"))
    }

    fn describe(&self) -> String {
        let keys = count(self.absent_keys(), "key");
        let newest = describe_in_one_line(&self.0[0]);
        match self.category() {
            Category::Ordinary => {
                format!("still absent: {keys} of {}\n{}", count(self.0.len(), "other deletion"), self.list_deletions())
            }
            Category::Routine => format!("still absent: {keys} of routine deletions, last at {newest}\n"),
            Category::Expired => format!("still absent: {keys} whose lease has ended, last at {newest}\n"),
        }
    }

    fn list_deletions(&self) -> String {
        let mut text = String::new();
        for one in self.0.iter().take(SHOWN) {
            text += &format!("  {} ({} absent)\n", describe_in_one_line(one), one.absent);
        }
        if self.0.len() > SHOWN {
            let older = Group(&self.0[SHOWN..]);
            text += &format!(
                "  and {} ({} absent); `-o json` lists all\n",
                count(older.0.len(), "earlier deletion"),
                older.absent_keys()
            );
        }
        text
    }
}

/// The counts, without commands.
pub(super) fn describe(found: &Found) -> String {
    group_by_category(found).map(|group| group.describe()).collect()
}

/// The last lines of a run: the counts with their commands, and how far the search went.
pub(super) fn advise(found: &Found, commands: &Commands) -> String {
    let mut text = String::new();
    for group in group_by_category(found) {
        let purpose = match group.category() {
            Category::Ordinary => "to bring all of those back, including any that were deleted on purpose",
            Category::Routine => "to bring those back",
            Category::Expired => "to bring those back as keys that never expire",
        };
        text += &format!("{}{purpose}:\n  {}\n", group.describe(), group.command(found, commands));
    }
    if let Some(deletion) = found.deletions.first().filter(|_| found.deleted_beside > 0) {
        let keys = count(usize::try_from(found.deleted_beside).unwrap_or(usize::MAX), "more key");
        text += &format!(
            "the same request deleted {keys}; without a prefix, `etcd-ha undelete --revision {}` brings all back\n",
            deletion.first
        );
    }
    if let Some(searched) = &found.searched {
        text += &format!(
            "other deletions were looked for only between revisions {} and {}; to look further:\n  {}\n",
            searched.start(),
            searched.end(),
            commands.timeline()
        );
    }
    text
}

/// Adds the same facts to the summary in JSON.
pub(super) fn add_to_summary(summary: &mut Value, found: &Found, commands: &Commands) {
    let deletion = |one: &Remainder| {
        let mut value = event_json(&one.deletion);
        value["absent"] = one.absent.into();
        value
    };
    let group = |group: Group<'_>| {
        json!({ "category": category_name(group.category()), "keys": group.absent_keys(), "command": group.command(found, commands),
            "deletions": group.0.iter().map(deletion).collect::<Value>() })
    };
    summary["still_absent"] = group_by_category(found).map(group).collect();
    if let Some(searched) = &found.searched {
        summary["searched"] = json!({ "after_revision": searched.start(), "last_revision": searched.end() });
    }
}

/// What the user can take in place of the newest deletion, each with its words.
pub(super) fn list_alternatives(found: &Found) -> Vec<(Pick, String)> {
    let newest_begins = found.deletions.iter().map(|one| one.first).min().unwrap_or(i64::MAX);
    let mut alternatives = Vec::new();
    for group in group_by_category(found) {
        let keys = count(group.absent_keys(), "key");
        match group.category() {
            Category::Routine => alternatives.push((group.pick(), format!("only the {keys} of routine deletions"))),
            Category::Expired => {
                alternatives
                    .push((group.pick(), format!("only the {keys} whose lease has ended, never to expire again")));
            }
            Category::Ordinary => {
                // An accident with pauses is the newest few deletions, so each choice reaches one further back. The last has all.
                let all = group.0.len();
                for length in (1..all).take(SHOWN).chain([all]) {
                    let first = Group(&group.0[..length]).first_revision().min(newest_begins);
                    let words = format!("the absent keys of this and the other deletions from revision {first} on");
                    alternatives.push((Pick::AbsentFrom(first, Category::Ordinary), words));
                }
            }
        }
    }
    alternatives.dedup();
    alternatives
}
