//! `etcd-ha lock`

use crate::cli::context::Context;
use crate::cli::flags::change::{ChangeFlags, would};
use crate::cli::query::{Patience, Query};
use crate::cli::terminal::confirm::{confirm, require_terminal};
use crate::cli::terminal::times;
use clap::{Args, Subcommand};
use common::error::{self, Error, ExitStatus};
use hosts::fleet::TaskError;
use model::host::LockHolder;
use query::{Hosts, PerHost};
use report::{one_line, table_within};
use serde_json::json;
use std::time::Duration;
use time::OffsetDateTime;
use tokio::sync::watch;

/// The time limit for the TCP connect to a host.
const CONNECT: Duration = Duration::from_secs(10);

/// Show which run holds the cluster's lock, or release the lock of a run that hangs.
#[derive(Debug, Args)]
#[command(hide = true)]
pub(super) struct Lock {
    #[command(subcommand)]
    command: LockCommand,
}

#[derive(Debug, Subcommand)]
enum LockCommand {
    /// Show which run holds the lock, since when, and from which machine.
    #[command(after_help = "Exit code: 0 if the lock is free, 5 if it is held, 1 if a host could not be asked.")]
    Status(Query),
    /// Release the lock of another run. That run stops before its next step on a host.
    #[command(after_help = "\
Use this for a run that hangs and cannot be ended on its own machine. The step that it is running \
on a host may still finish. The lock of a run that ended is released automatically, within a \
minute if the connection broke.")]
    Release(Release),
}

#[derive(Debug, Args)]
struct Release {
    #[command(flatten)]
    query: Query,
    #[command(flatten)]
    change: ChangeFlags,
}

/// The lock holder on each host.
type Answers = PerHost<Option<LockHolder>>;

impl Lock {
    pub(super) fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let patience = Patience::allowing_slow_logins(CONNECT);
        match self.command {
            LockCommand::Status(query) => {
                let inventory = query.target.load()?;
                let cluster = inventory.cluster.clone();
                let answers = query.ask(&context, inventory, patience, async |hosts, _| hosts.lock_holders().await)?;
                print(&context, &cluster, &answers)
            }
            LockCommand::Release(Release { query, change }) => {
                let inventory = query.target.load()?;
                if !change.yes && !change.dry_run {
                    require_terminal(&context, inventory.confirm, "lock release", "without a terminal, use `--yes`")?;
                }
                let cluster = inventory.cluster.clone();
                query.ask(&context, inventory, patience, async |hosts, stop| {
                    release(&context, &cluster, &hosts, change, stop).await
                })?
            }
        }
    }
}

/// Prints the lock holders on stdout, and errors on stderr.
fn print(context: &Context, cluster: &str, answers: &Answers) -> Result<ExitStatus, Error> {
    let now = OffsetDateTime::now_utc();
    context.print(&if context.is_json() {
        as_json(answers, now)
    } else {
        as_text(cluster, answers, now, context.stdout_columns())
    })?;
    let mut failed = false;
    for (host, answer) in answers {
        if let Err(error) = answer {
            failed = true;
            context.output.err(&format!("{host} could not be asked: {}\n", one_line(&error::line(error))));
        }
    }
    let held = answers.iter().any(|(_, answer)| matches!(answer, Ok(Some(_))));
    Ok(match (held, failed) {
        (true, _) => ExitStatus::Locked,
        (false, true) => ExitStatus::Failed,
        (false, false) => ExitStatus::Done,
    })
}

fn as_text(cluster: &str, answers: &Answers, now: OffsetDateTime, columns: Option<usize>) -> String {
    let held: Vec<_> =
        answers.iter().filter_map(|(host, answer)| Some((host, answer.as_ref().ok()?.as_ref()?))).collect();
    if held.is_empty() {
        let asked = answers.iter().filter(|(_, answer)| answer.is_ok()).count();
        let all = answers.len();
        return match all - asked {
            0 => format!("cluster {cluster}: nobody holds the lock, {asked} of {all} hosts asked\n"),
            _ if asked == 0 => format!("cluster {cluster}: who holds the lock is not known, no host could be asked\n"),
            rest => format!(
                "cluster {cluster}: nobody holds the lock of {asked} of {all} hosts; of {rest} it is not known\n"
            ),
        };
    }
    let or_dash = |text: &str| if text.is_empty() { "-".to_owned() } else { one_line(text) };
    let row = |(host, holder): &(&String, &LockHolder)| {
        let since = times::before(now, holder.age);
        let since = format!("{} ({})", times::local(since), times::age(now - since));
        vec![(*host).clone(), or_dash(&holder.run.command), or_dash(&holder.run.by), or_dash(&holder.from), since]
    };
    let head = ["HOST", "COMMAND", "BY", "FROM", "SINCE"].map(str::to_owned).to_vec();
    table_within(&std::iter::once(head).chain(held.iter().map(row)).collect::<Vec<_>>(), columns)
}

fn as_json(answers: &Answers, now: OffsetDateTime) -> String {
    let line = |(host, answer): &(String, Result<Option<LockHolder>, TaskError>)| {
        let line = match answer {
            Err(error) => json!({ "v": 1, "host": host, "error": one_line(&error::line(error)) }),
            Ok(None) => json!({ "v": 1, "host": host, "held": false }),
            Ok(Some(LockHolder { run, from, age })) => {
                let since = times::rfc3339(times::before(now, *age));
                json!({
                    "v": 1, "host": host, "held": true, "run": run.id, "command": run.command, "by": run.by,
                    "from": from, "since": since, "seconds": age.as_secs(),
                })
            }
        };
        report::json(&line)
    };
    answers.iter().map(line).collect()
}

/// Releases the lock on every host, after the user agreed.
async fn release(
    context: &Context,
    cluster: &str,
    hosts: &Hosts,
    change: ChangeFlags,
    stop: watch::Receiver<bool>,
) -> Result<ExitStatus, Error> {
    let answers = hosts.lock_holders().await;
    let exit = print(context, cluster, &answers)?;
    if exit != ExitStatus::Locked {
        return Ok(exit);
    }
    if change.dry_run {
        return would(context, "release the lock");
    }
    let question = "Take the lock away? The run that holds it stops before its next step. [y/N] ";
    if !change.yes && !confirm(&context.output, question, stop.clone()).await {
        context.output.err("nothing was changed\n");
        return Ok(if *stop.borrow() { ExitStatus::Interrupted } else { ExitStatus::Locked });
    }
    let mut exit = ExitStatus::Done;
    for (host, answer) in answers {
        let host = hosts.inventory().hosts.iter().find(|other| other.name == host);
        let (Some(host), Ok(Some(holder))) = (host, answer) else { continue };
        let (name, holder_is) = (&host.name, one_line(&holder.to_string()));
        match hosts.break_lock(host, &holder.run).await {
            Ok(true) => context.output.err(&format!("{name}: taken away from {holder_is}\n")),
            Ok(false) => context.output.err(&format!("{name}: already let go by {holder_is}\n")),
            Err(error) => {
                exit = ExitStatus::Failed;
                context.output.err(&format!("{name}: {}\n", one_line(&error::line(&error))));
            }
        }
    }
    Ok(exit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::host::RunName;
    use time::macros::datetime;

    fn answers() -> Answers {
        let holder = |from: &str| LockHolder {
            run: RunName { id: "r1".into(), by: "ada@desk\u{202e}".into(), command: "deploy".into() },
            from: from.into(),
            age: Duration::from_secs(40),
        };
        vec![
            ("node01".into(), Ok(Some(holder("10.19.0.1")))),
            ("node02".into(), Ok(None)),
            ("node03".into(), Err(TaskError::Interrupted)),
            ("node04".into(), Ok(Some(holder("")))),
        ]
    }

    #[test]
    fn accepts_any_age() {
        for seconds in [0, 1 << 40, i64::MAX as u64, u64::MAX] {
            let mut answers = answers();
            if let Ok(Some(holder)) = &mut answers[0].1 {
                holder.age = Duration::from_secs(seconds);
            }
            let now = datetime!(2026-11-22 10:15:10 UTC);
            assert!(as_text("prod", &answers, now, None).starts_with("HOST "), "{seconds}");
            assert!(as_json(&answers, now).contains(&format!("\"seconds\":{seconds}")), "{seconds}");
        }
    }

    #[test]
    fn shows_the_holders() {
        let now = datetime!(2026-11-22 10:15:10 UTC);
        let text = as_text("prod", &answers(), now, None);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[0], "HOST    COMMAND  BY        FROM       SINCE");
        assert!(lines[1].starts_with("node01  deploy   ada@desk  10.19.0.1  2026-11-22 "), "{text}");
        assert!(lines[1].ends_with(" (40 s ago)"), "{text}");
        assert!(lines[2].starts_with("node04  deploy   ada@desk  -          2026-11-22 "), "{text}");
        assert_eq!(lines.len(), 3);
        let mut free = answers();
        free.retain(|(host, _)| ["node02", "node03"].contains(&host.as_str()));
        assert_eq!(
            as_text("prod", &free, now, None),
            "cluster prod: nobody holds the lock of 1 of 2 hosts; of 1 it is not known\n"
        );
        let json: Vec<serde_json::Value> =
            as_json(&answers(), now).lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!((&json[0]["since"], &json[0]["seconds"]), (&"2026-11-22T10:14:30Z".into(), &40.into()));
        assert_eq!((&json[1]["held"], &json[2]["error"]), (&false.into(), &"interrupted".into()));
    }
}
