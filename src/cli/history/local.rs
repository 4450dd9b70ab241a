//! `etcd-ha history --local` and `history show`: the runs from this machine.

use super::past_run::{LogError, LogFile, PastRun, logs};
use crate::cli::context::Context;
use crate::cli::terminal::times;
use common::error::{Error, ExitStatus};
use etcd_ha::report::{Detail, ReportError, cluster_folder, count, json, one_line, state_folder, table};
use serde_json::{Value, json};
use std::path::PathBuf;

fn folder(cluster: &str) -> Result<PathBuf, ReportError> {
    let state = state_folder(|name| std::env::var_os(name)).ok_or(ReportError::NoStateFolder)?;
    Ok(cluster_folder(&state, cluster).join("runs"))
}

/// Lists the runs, the newest first.
pub(super) fn list(context: &Context, cluster: &str) -> Result<ExitStatus, Error> {
    let folder = folder(cluster)?;
    let (mut runs, mut exit) = (Vec::new(), ExitStatus::Done);
    let mut rows = vec![["N", "WHEN", "COMMAND", "BY", "CHANGES", "RESULT"].map(str::to_owned).to_vec()];
    for (index, log) in logs(&folder)?.iter().enumerate().rev() {
        match log.read() {
            Ok(run) => {
                let summary = summary(index + 1, log, &run);
                let [number, command, by, changes] = ["run", "command", "by", "changes"].map(|key| text(&summary[key]));
                rows.push(vec![number, times::local(log.began), command, by, changes, result(&summary)]);
                runs.push(summary);
            }
            Err(error) => {
                let error = Error::from(error);
                context.output.warn(&error.line());
                exit = exit.max(error.exit());
            }
        }
    }
    context.output.out(&if context.is_json() {
        runs.iter().map(json).collect()
    } else if runs.is_empty() {
        format!("there is no log of a run in `{}`\n", folder.display())
    } else {
        table(&rows)
    })?;
    Ok(exit)
}

/// Prints the log of a run. The oldest has the number 1.
pub(super) fn show(context: &Context, cluster: &str, number: Option<usize>) -> Result<ExitStatus, Error> {
    let logs = logs(&folder(cluster)?)?;
    let number = number.unwrap_or(logs.len());
    let Some(log) = number.checked_sub(1).and_then(|index| logs.get(index)) else {
        return Err(LogError::NoSuchRun { number, cluster: cluster.to_owned(), all: logs.len() }.into());
    };
    let run = log.read()?;
    if run.unreadable > 0 {
        context.output.warn(&format!("{} of `{}` cannot be read", count(run.unreadable, "line"), log.path.display()));
    }
    if context.is_json() {
        context.output.out(&run.events.iter().map(json).collect::<String>())?;
        return Ok(ExitStatus::Done);
    }
    let summary = summary(number, log, &run);
    let head = format!("run {number}: {}, {} by {}", log.command, times::local(log.began), text(&summary["by"]));
    let verbose = context.global.detail() >= Detail::Tasks;
    let events = run.events.iter().filter_map(|event| line(event, verbose));
    let lines = std::iter::once(head).chain(events).chain([result(&summary)]);
    context.output.out(&lines.map(|line| line + "\n").collect::<String>())?;
    Ok(ExitStatus::Done)
}

fn summary(number: usize, log: &LogFile, run: &PastRun) -> Value {
    let end = run.last(&["run_finished"]);
    let last = if end.is_null() { run.last(&["task_started", "task_finished"]) } else { &Value::Null };
    json!({
        "v": 1, "run": number, "time": times::rfc3339(log.began), "command": log.command,
        "by": run.last(&["run_started"])["by"], "changes": run.changes(),
        "exit": end["exit"], "message": end["message"], "seconds": end["seconds"],
        "goes_on": end.is_null() && log.is_open(), "last_host": last["host"], "last_task": last["task"],
        "unreadable_lines": run.unreadable, "log": log.path.display().to_string(), "bytes": log.bytes,
    })
}

fn result(summary: &Value) -> String {
    let [exit, message, task, host] = ["exit", "message", "last_task", "last_host"].map(|key| text(&summary[key]));
    if !summary["exit"].is_null() {
        format!("{message} (exit code {exit})")
    } else if summary["goes_on"] == true {
        "still runs".to_owned()
    } else if summary["last_task"].is_null() {
        "not finished".to_owned()
    } else {
        format!("not finished, after `{task}` on {host}")
    }
}

/// An event as a line of text. Tasks without a change, and details of tasks, have one only if `verbose`.
fn line(event: &Value, verbose: bool) -> Option<String> {
    let field = |key: &str| text(&event[key]);
    let kind = event["event"].as_str()?;
    Some(match kind {
        "run_started" | "run_finished" => return None,
        "task_started" | "task_progress" | "round_trip" | "round_trips" if !verbose => return None,
        "task_finished" if !verbose && event["outcome"] == "ok" => return None,
        "play_started" => format!("{} ({})", field("play"), field("hosts")),
        "task_finished" => {
            let details = ["changes", "error", "reason", "hint"].into_iter().filter(|key| !event[*key].is_null());
            let details: String = details.map(|key| format!(": {}", field(key))).collect();
            format!("  {} {}: {}{details}", field("host"), field("task"), field("outcome"))
        }
        _ => {
            let fields = event.as_object()?.iter().filter(|(key, _)| !["v", "time", "event"].contains(&key.as_str()));
            let fields: Vec<String> = fields.map(|(key, value)| format!("{key}: {}", text(value))).collect();
            format!("  {}", one_line(&format!("{} ({})", kind.replace('_', " "), fields.join("; "))))
        }
    })
}

fn text(value: &Value) -> String {
    match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => one_line(text),
        Value::Array(items) => items.iter().map(text).collect::<Vec<_>>().join(", "),
        other => one_line(&other.to_string()),
    }
}
