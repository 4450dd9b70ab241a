//! `etcd-ha history`

mod entry;
mod local;
mod replay;
mod text;

use crate::cli::context::Context;
use crate::cli::failure::usage;
use crate::cli::query::{Patience, Query};
use crate::cli::terminal::times;
use clap::{Args, ValueEnum};
use common::error::{self, Error, ExitStatus};
use entry::{Entry, merge_records};
use hosts::fleet::{Note, host_log_file};
use local::{Log, Summary};
use model::history::short_run_id;
use report::{ReportError, cluster_folder, json, one_line, state_folder, table_within};
use serde_json::json;
use std::path::PathBuf;
use std::time::Duration;
use time::macros::format_description;
use time::{OffsetDateTime, PrimitiveDateTime};

/// The time limit for the TCP connect to a host.
const CONNECT: Duration = Duration::from_secs(10);

/// Show who changed what, when, why, and with which result.
#[derive(Debug, Args)]
#[command(after_help = "\
The hosts record every run that changes them, whichever machine it comes from, and \
`etcd-ha history show ID` prints all that they know of a run. The machine of the run also has its \
complete log, as JSON lines. `--local` lists the logs on this machine, and \
`etcd-ha history show N` prints one of them.")]
pub(super) struct History {
    #[command(flatten)]
    query: Query,
    /// `show` prints one run.
    #[arg(value_enum, hide_possible_values = true, value_name = "show")]
    action: Option<Action>,
    /// The ID of a run in the history, or its number in the list of `--local`. The default is the last run of that list.
    #[arg(value_name = "ID|N", requires = "action", value_parser = parse_wanted_run)]
    wanted: Option<WantedRun>,
    /// List only the runs since this time: a duration such as `30d`, or a date and time.
    #[arg(long, value_name = "TIME", value_parser = times::typed, conflicts_with = "action")]
    since: Option<times::Typed>,
    /// List the runs of this machine from their logs, also those that changed nothing. No host is asked.
    #[arg(long)]
    local: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Action {
    Show,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum WantedRun {
    /// The whole ID, or its end as the list shows it.
    Id(String),
    LocalNumber(usize),
}

fn parse_wanted_run(text: &str) -> Result<WantedRun, &'static str> {
    /// The end of an ID may have only decimal digits, but no number of a log is that long.
    const SHORT_ID_LENGTH: usize = 8;
    if short_run_id(text).len() == SHORT_ID_LENGTH {
        return Ok(WantedRun::Id(text.to_owned()));
    }
    let number = text
        .parse()
        .map_err(|_| "an ID from `etcd-ha history`, or a number from `etcd-ha history --local`, is needed")?;
    Ok(WantedRun::LocalNumber(number))
}

impl History {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.query.target.load()?;
        let since = self.since.map(|since| since.echoed("--since", &context));
        let cluster = inventory.cluster.clone();
        let folder =
            state_folder(|name| std::env::var_os(name)).map(|state| cluster_folder(&state, &cluster).join("runs"));
        let wanted_id = if let Some(WantedRun::Id(id)) = &self.wanted { Some(id) } else { None };
        if wanted_id.is_none() && (self.local || self.action.is_some()) {
            let (text, exit) = self.read_logs(&context, folder.ok_or(ReportError::NoStateFolder)?)?;
            context.output.out(&text)?;
            return Ok(exit);
        }
        let answers = self.query.clone().ask(
            &context,
            inventory,
            Patience::allowing_slow_logins(CONNECT),
            async |hosts, _| hosts.history().await,
        )?;
        let (mut records, mut errors) = (Vec::new(), Vec::new());
        let mut exit = ExitStatus::Done;
        for (host, answer) in answers {
            match answer {
                Ok((notes, newer)) => {
                    if let Some(newer) = newer {
                        errors.push(format!("records of {host} are left out: {newer}\n"));
                        exit = ExitStatus::Refused;
                    }
                    records.push((host, notes));
                }
                Err(error) => {
                    errors.push(format!("{host} could not be asked: {}\n", one_line(&error::line(&error))));
                    exit = exit.max(ExitStatus::Failed);
                }
            }
        }
        let answered = records.len();
        let mut entries = merge_records(records);
        let has_any_entry = !entries.is_empty();
        entries.retain(|entry| since.is_none_or(|since| entry.first.time >= since));
        entries.retain(|entry| wanted_id.is_none_or(|id| entry.has_id(id)));
        if let Some(id) = wanted_id
            && entries.is_empty()
        {
            errors.iter().for_each(|line| context.output.err(line));
            let problem = format!("no host that has answered knows a run {}", one_line(id));
            return Err(usage(problem, "`etcd-ha history` lists the runs"));
        }
        if context.is_json() {
            let logs = folder.as_deref().and_then(|folder| local::list(folder).ok()).unwrap_or_default();
            context.output.out(&as_json(&entries, &logs))?;
        } else if wanted_id.is_some() {
            context.output.show(&entries.iter().map(text::describe_entry).collect::<String>())?;
        } else if !has_any_entry {
            context.output.show(&without_runs(&host_log_file(&cluster), answered, errors.is_empty()))?;
        } else if entries.is_empty() {
            context.output.show("no run was found since that time\n")?;
        } else {
            context.output.out(&text::list_entries(&entries, context.stdout_columns()))?;
        }
        errors.iter().for_each(|line| context.output.err(line));
        if let Some(logs) = folder.filter(|logs| logs.exists() && !context.is_json() && wanted_id.is_none()) {
            context.output.err(&format!("logs of the runs from this machine: {}\n", logs.display()));
        }
        Ok(exit)
    }

    /// The output of `show` or `--local`, and the exit status. The list has a row also for a log that cannot be read.
    fn read_logs(&self, context: &Context, folder: PathBuf) -> Result<(String, ExitStatus), Error> {
        let logs = local::list(&folder)?;
        if self.action.is_some() {
            let number =
                if let Some(WantedRun::LocalNumber(number)) = self.wanted { number } else { logs.len().max(1) };
            let log = number.checked_sub(1).and_then(|index| logs.get(index)).ok_or_else(|| {
                usage(format!("there is no run {number} on this machine"), "`etcd-ha history --local` lists the runs")
            })?;
            return Ok((replay::replay(context, number, log)?, ExitStatus::Done));
        }
        let (mut runs, mut exit) = (Vec::new(), ExitStatus::Done);
        for log in logs {
            let summary = log.summary().unwrap_or_else(|error| {
                context.output.warn(&error.line());
                exit = exit.max(error.exit());
                Summary::default()
            });
            runs.push((log, summary));
        }
        let older_runs =
            runs.iter().take_while(|(log, _)| self.since.is_some_and(|since| log.time < since.time)).count();
        let text = if context.is_json() {
            let lines = runs.iter().enumerate().skip(older_runs).rev().map(|(index, (log, summary))| {
                let time = times::rfc3339(summary.started.unwrap_or(log.time));
                let line = json!({ "v": 1, "run": index + 1, "time": time, "command": log.command, "by": summary.by });
                json(&local::with_details(line, Some((log, summary))))
            });
            lines.collect()
        } else if runs.is_empty() {
            format!("there is no log of a run in `{}`\n", folder.display())
        } else {
            // The newest run comes first, and each keeps its number.
            let mut rows = local::rows(&runs, OffsetDateTime::now_utc());
            rows.truncate(rows.len() - older_runs);
            table_within(&rows, context.stdout_columns())
        };
        Ok((text, exit))
    }
}

/// The output if no run was found. `is_complete` says whether all records of all hosts were read.
fn without_runs(file: &str, answered: usize, is_complete: bool) -> String {
    if is_complete {
        format!("the hosts have no record of a run in `{file}`\n")
    } else if answered == 0 {
        "the history is not known: no host could be asked\n".to_owned()
    } else {
        format!("no run was found in `{file}`, but not all records could be read\n")
    }
}

/// The log of a run, if it ran on this machine. The ID of a run starts with the second in which its log was created, or the next.
fn log_of<'a>(run: &Note, logs: &'a [Log]) -> Option<(&'a Log, local::Summary)> {
    let format = format_description!("[year][month][day]T[hour][minute][second]Z");
    let second = PrimitiveDateTime::parse(run.run.split_once('-')?.0, format).ok()?.assume_utc().unix_timestamp();
    let fits = |log: &&Log| log.command == run.command && (0..=1).contains(&(second - log.time.unix_timestamp()));
    let mut runs = logs.iter().filter(fits).filter_map(|log| Some((log, log.summary().ok()?)));
    // Two runs in the same second cannot be told apart.
    runs.next().filter(|(_, summary)| summary.by.as_ref() == Some(&run.by) && runs.next().is_none())
}

fn as_json(entries: &[Entry], logs: &[Log]) -> String {
    let line = |entry: &Entry| {
        let log = log_of(&entry.first, logs);
        json(&local::with_details(entry.to_json(), log.as_ref().map(|(log, summary)| (*log, summary))))
    };
    entries.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_told_from_a_number() {
        assert_eq!(parse_wanted_run("12"), Ok(WantedRun::LocalNumber(12)));
        for id in ["00001234", "1a2b3c4d", "20270105T101500Z-1a2b3c4d"] {
            assert_eq!(parse_wanted_run(id), Ok(WantedRun::Id(id.to_owned())));
        }
        assert!(parse_wanted_run("last").is_err());
    }

    #[test]
    fn only_complete_records_prove_an_empty_history() {
        for (answered, is_complete, words) in
            [(3, true, "have no record"), (2, false, "not all records could be read"), (0, false, "is not known")]
        {
            assert!(without_runs("prod.log", answered, is_complete).contains(words), "{words}");
        }
    }
}
