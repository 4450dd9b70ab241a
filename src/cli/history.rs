//! `etcd-ha history`

mod local;
mod replay;

use crate::cli::context::Context;
use crate::cli::failure::usage;
use crate::cli::query::{Patience, Query};
use crate::cli::terminal::times;
use clap::{Args, ValueEnum};
use common::error::{self, Error, ExitStatus};
use hosts::fleet::{Note, host_log_file};
use local::{Log, Summary};
use report::{ReportError, cluster_folder, json, one_line, state_folder, table_within};
use serde_json::json;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use time::macros::format_description;
use time::{OffsetDateTime, PrimitiveDateTime};

/// The time limit for the TCP connect to a host.
const CONNECT: Duration = Duration::from_secs(10);

/// Show who changed the cluster, when, from which machine, and with which result.
#[derive(Debug, Args)]
#[command(after_help = "\
The hosts record every run that changes them, whichever machine it comes from. The machine of the \
run has a complete log of it, as JSON lines. `--local` lists the logs on this machine, and \
`etcd-ha history show N` prints one of them.")]
pub(super) struct History {
    #[command(flatten)]
    query: Query,
    /// `show` prints a run again from its log on this machine.
    #[arg(value_enum, hide_possible_values = true, value_name = "show")]
    action: Option<Action>,
    /// The number of the run in the list of `--local`. The default is the last one.
    #[arg(value_name = "N", requires = "action")]
    number: Option<usize>,
    /// List the runs of this machine from their logs, also those that changed nothing. No host is asked.
    #[arg(long)]
    local: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Action {
    Show,
}

/// A run, as the hosts recorded it.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Run {
    /// The earliest record of the run.
    first: Note,
    /// The exit code and the result on each host; `None` if the host has no record of the end.
    hosts: BTreeMap<String, Option<(u8, String)>>,
}

impl History {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.query.target.load()?;
        let cluster = inventory.cluster.clone();
        let folder =
            state_folder(|name| std::env::var_os(name)).map(|state| cluster_folder(&state, &cluster).join("runs"));
        if self.local || self.action.is_some() {
            let (text, exit) = self.read_logs(&context, folder.ok_or(ReportError::NoStateFolder)?)?;
            context.output.out(&text)?;
            return Ok(exit);
        }
        let answers =
            self.query.ask(&context, inventory, Patience::allowing_slow_logins(CONNECT), async |hosts, _| {
                hosts.history().await
            })?;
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
        let runs = merge(records);
        if context.is_json() {
            let logs = folder.as_deref().and_then(|folder| local::list(folder).ok()).unwrap_or_default();
            context.output.out(&as_json(&runs, &logs))?;
        } else if runs.is_empty() {
            context.output.show(&without_runs(&host_log_file(&cluster), answered, errors.is_empty()))?;
        } else {
            context.output.out(&table_within(&rows(&runs, OffsetDateTime::now_utc()), context.stdout_columns()))?;
        }
        errors.iter().for_each(|line| context.output.err(line));
        if let Some(logs) = folder.filter(|logs| logs.exists() && !context.is_json()) {
            context.output.err(&format!("logs of the runs from this machine: {}\n", logs.display()));
        }
        Ok(exit)
    }

    /// The output of `show` or `--local`, and the exit status. The list has a row also for a log that cannot be read.
    fn read_logs(&self, context: &Context, folder: PathBuf) -> Result<(String, ExitStatus), Error> {
        let logs = local::list(&folder)?;
        if self.action.is_some() {
            let number = self.number.unwrap_or(logs.len().max(1));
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
        let text = if context.is_json() {
            let lines = runs.iter().enumerate().rev().map(|(index, (log, summary))| {
                let time = times::rfc3339(summary.started.unwrap_or(log.time));
                let line = json!({ "v": 1, "run": index + 1, "time": time, "command": log.command, "by": summary.by });
                json(&local::with_details(line, Some((log, summary))))
            });
            lines.collect()
        } else if runs.is_empty() {
            format!("there is no log of a run in `{}`\n", folder.display())
        } else {
            table_within(&local::rows(&runs, OffsetDateTime::now_utc()), context.stdout_columns())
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

/// Combines the records of all hosts, the newest run first.
fn merge(records: Vec<(String, Vec<Note>)>) -> Vec<Run> {
    let mut runs: BTreeMap<String, Run> = BTreeMap::new();
    for (host, notes) in records {
        for note in notes {
            let run =
                runs.entry(note.run.clone()).or_insert_with(|| Run { first: note.clone(), hosts: BTreeMap::new() });
            if note.time < run.first.time {
                run.first = note.clone();
            }
            let end = run.hosts.entry(host.clone()).or_default();
            if let Some(exit) = note.exit {
                *end = Some((exit, note.result.unwrap_or_default()));
            }
        }
    }
    let mut runs: Vec<Run> = runs.into_values().collect();
    runs.sort_by(|a, b| (b.first.time, &b.first.run).cmp(&(a.first.time, &a.first.run)));
    runs
}

/// The results on all hosts: `done (node01, node03); failed (node02)`.
fn results(run: &Run) -> String {
    let mut hosts_by_result: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (host, end) in &run.hosts {
        let result = end.as_ref().map_or("not finished", |(_, result)| result);
        hosts_by_result.entry(result).or_default().push(host);
    }
    let results = hosts_by_result.into_iter().map(|(result, hosts)| format!("{result} ({})", hosts.join(", ")));
    results.collect::<Vec<_>>().join("; ")
}

fn rows(runs: &[Run], now: OffsetDateTime) -> Vec<Vec<String>> {
    let head = ["WHEN", "AGE", "COMMAND", "BY", "FROM", "ETCD", "RESULT"].map(str::to_owned).to_vec();
    let or_dash = |text: &str| if text.is_empty() { "-".to_owned() } else { text.to_owned() };
    let row = |run: &Run| {
        let Note { time, by, from, command, version, .. } = &run.first;
        let (when, age) = (times::local(*time), times::age(now - *time));
        vec![when, age, or_dash(command), or_dash(by), or_dash(from), or_dash(version), results(run)]
    };
    std::iter::once(head).chain(runs.iter().map(row)).collect()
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

fn as_json(runs: &[Run], logs: &[Log]) -> String {
    let line = |run: &Run| {
        let host = |(host, end): (&String, &Option<(u8, String)>)| {
            let end = end.as_ref();
            json!({ "host": host, "exit": end.map(|(exit, _)| exit), "result": end.map(|(_, result)| result) })
        };
        let Note { time, run: id, by, from, command, version, .. } = &run.first;
        let line = json!({
            "v": 1, "run": id, "time": times::rfc3339(*time), "command": command, "by": by, "from": from,
            "version": version, "hosts": run.hosts.iter().map(host).collect::<Vec<_>>(),
        });
        let log = log_of(&run.first, logs);
        json(&local::with_details(line, log.as_ref().map(|(log, summary)| (*log, summary))))
    };
    runs.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use time::macros::datetime;

    fn note(run: &str, minute: u8, end: Option<(u8, &str)>) -> Note {
        Note {
            time: datetime!(2026-11-22 10:00:00 UTC) + Duration::from_secs(60 * u64::from(minute)),
            run: run.into(),
            by: "ada@desk".into(),
            command: "deploy".into(),
            version: "3.5.16".into(),
            inventory: None,
            specs: None,
            deploy_begun: None,
            exit: end.map(|(exit, _)| exit),
            result: end.map(|(_, result)| result.into()),
            from: "10.0.0.1".into(),
        }
    }

    #[test]
    fn combines_the_records_of_all_hosts() {
        let done = Some((0, "done"));
        let runs = merge(vec![
            ("node01".into(), vec![note("a", 1, None), note("a", 2, done), note("b", 5, None)]),
            ("node02".into(), vec![note("a", 1, None), note("a", 3, Some((1, "`start`: it broke")))]),
            // Only the end of a host's file is read, so the first record of a run can be missing.
            ("node03".into(), vec![note("a", 3, done)]),
        ]);
        let results: Vec<_> = runs.iter().map(|run| (run.first.run.as_str(), results(run))).collect();
        assert_eq!(
            results,
            [
                ("b", "not finished (node01)".to_owned()),
                ("a", "`start`: it broke (node02); done (node01, node03)".to_owned()),
            ]
        );
        let now = datetime!(2026-11-22 11:05:00 UTC);
        let cells: Vec<_> = rows(&runs, now).into_iter().map(|row| row[1..6].join(" ")).collect();
        let row = "1 h ago deploy ada@desk 10.0.0.1 3.5.16";
        assert_eq!(cells, ["AGE COMMAND BY FROM ETCD", row, row]);
        assert_eq!(
            as_json(&runs[..1], &[]),
            "{\"v\":1,\"run\":\"b\",\"time\":\"2026-11-22T10:05:00Z\",\"command\":\"deploy\",\"by\":\"ada@desk\",\
             \"from\":\"10.0.0.1\",\"version\":\"3.5.16\",\"hosts\":[{\"host\":\"node01\",\"exit\":null,\"result\":null}],\
             \"changes\":null,\"exit\":null,\"message\":null,\"seconds\":null,\"goes_on\":null,\"last_host\":null,\
             \"last_task\":null,\"unreadable_lines\":null,\"log\":null,\"bytes\":null}\n"
        );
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
