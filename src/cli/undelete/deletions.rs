//! Shows the deletions that were found, and lets the user choose one.

use super::SHOWN;
use crate::cli::backup::escapes::escape;
use crate::cli::backup::events::{event, event_json, undelete_command};
use crate::cli::context::Context;
use crate::cli::terminal::confirm::answer;
use crate::cli::terminal::times;
use backup::rewind::Deletion;
use backup::undelete::{Doubt, Found};
use common::error::{Error, Explain as _};
use hosts::fleet::TaskError;
use report::{count, json, one_line};
use serde_json::json;
use time::OffsetDateTime;
use tokio::sync::watch;

fn with_samples(deletion: &Deletion) -> String {
    let mut text = event(deletion) + "\n";
    if deletion.keys > 1 {
        text.extend(deletion.samples.iter().map(|key| format!("  {}\n", escape(&key[..key.len().min(200)]))));
        if let more @ 1.. = deletion.keys - deletion.samples.len() as u64 {
            text += &format!("  and {more} more\n");
        }
    }
    text
}

fn as_json(deletion: &Deletion, flags: &str) -> String {
    json(&json!({ "v": 1, "deletion": event_json(deletion), "command": undelete_command(deletion, flags) }))
}

/// Lists the deletions. Returns a revision of the one that the user chooses.
pub(super) async fn choose(
    context: &Context,
    found: &Found,
    flags: &str,
    asks: bool,
    stop: watch::Receiver<bool>,
) -> Result<Option<i64>, Error> {
    for (index, deletion) in found.deletions.iter().enumerate().rev() {
        // Keys that a search has chosen count for no remainder, so their absence is unknown.
        let may_be_absent =
            found.values.is_some() || found.remainders.iter().any(|one| one.deletion.last == deletion.last);
        let hint = if may_be_absent {
            one_line(&undelete_command(deletion, flags))
        } else {
            "all of its keys were written again".to_owned()
        };
        let text = format!("{}. {}  {hint}\n", index + 1, with_samples(deletion));
        context.print(&if context.is_json() { as_json(deletion, flags) } else { text })?;
    }
    context.output.err("`etcd-ha undelete PREFIX` and `etcd-ha backup timeline` look further back\n");
    if !asks {
        return Ok(None);
    }
    let question = format!("Which deletion? [1-{}, or Enter for none] ", found.deletions.len());
    let chosen = ask_for_item(context, &question, &found.deletions, stop).await?;
    Ok(chosen.map(|deletion| deletion.last))
}

/// Asks until the answer is empty, or the number of an item, from 1.
pub(super) async fn ask_for_item<'a, T>(
    context: &Context,
    question: &str,
    items: &'a [T],
    stop: watch::Receiver<bool>,
) -> Result<Option<&'a T>, Error> {
    loop {
        let typed = answer(&context.output, question, stop.clone()).await.ok_or(TaskError::Interrupted)?;
        if typed.trim().is_empty() {
            return Ok(None);
        }
        let chosen = typed.trim().parse::<usize>().ok().and_then(|number| items.get(number.checked_sub(1)?));
        if chosen.is_some() {
            return Ok(chosen);
        }
    }
}

pub(super) fn show_deletions(context: &Context, found: &Found, flags: &str) -> Result<(), Error> {
    let output = &context.output;
    if context.is_json() {
        found.deletions.iter().try_for_each(|deletion| output.out(&as_json(deletion, flags)))?;
    } else {
        if let more @ 1.. = found.deletions.len().saturating_sub(SHOWN) {
            output.out(&format!("{}, and:\n", count(more, "earlier deletion")))?;
        }
        found.deletions.iter().take(SHOWN).rev().try_for_each(|deletion| output.show(&with_samples(deletion)))?;
    }
    Ok(())
}

pub(super) fn warn_of_doubts(context: &Context, found: &Found) {
    let output = &context.output;
    if found.earlier_cluster.is_some() {
        output.warn("the deletion is from before a restore");
    }
    if let Some(error) = found.unseen.clone().map(TaskError::from) {
        output.warn(&one_line(&format!("{error}; {}", error.hint().unwrap_or_default())));
    }
    match &found.doubt {
        None => {}
        Some(Doubt::MayHaveBegunBy(revision)) => {
            output.warn(&format!("more keys may have been deleted up to revision {revision}"))
        }
        Some(Doubt::MayNotBeNewest) => output.warn("a later deletion may lie in the time that cannot be read"),
        Some(Doubt::Older { backup, taken }) => {
            let age = taken
                .map(|taken| format!(", taken {}", times::age(OffsetDateTime::now_utc() - taken)))
                .unwrap_or_default();
            output.warn(&one_line(&format!("the values come from the older backup {backup}{age}; it lacks later writes, and has the keys that were deleted \
                 on purpose since")));
        }
    }
}
