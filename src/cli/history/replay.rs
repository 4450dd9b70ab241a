//! `etcd-ha history show`: prints a run from its log.

use crate::cli::context::Context;
use crate::cli::history::local::Log;
use crate::cli::terminal::times;
use common::error::Error;
use report::{Event, Story, count, json};

/// The lines that the run printed, or its events as JSON.
pub(super) fn replay(context: &Context, number: usize, log: &Log) -> Result<String, Error> {
    let mut text = String::new();
    if context.is_json() {
        log.read(|_, event| text += &json(&event))?;
        return Ok(text);
    }
    let summary = log.summary()?;
    let by = summary.by.as_ref().map(|by| format!(" by {by}")).unwrap_or_default();
    let mut lines = vec![format!("run {number}: {}, {}{by}", log.command, times::local(log.time))];
    let mut story = Story::new(context.stdout_style(), context.around.symbols(), context.global.detail(), None);
    let mut previous = None;
    log.read(|time, event| {
        let Ok(event) = serde_json::from_value::<Event>(event) else { return };
        // The logs of earlier releases have the start of a pass under two names.
        if !matches!(event, Event::PassStarted { .. }) || previous.as_ref() != Some(&event) {
            lines.extend(story.tell(time, &event, usize::MAX));
        }
        previous = Some(event);
    })?;
    if summary.end.is_none() {
        lines.push(summary.result());
    }
    if summary.unreadable > 0 {
        lines.push(format!("{} of `{}` could not be read", count(summary.unreadable, "line"), log.path.display()));
    }
    Ok(lines.join("\n") + "\n")
}
