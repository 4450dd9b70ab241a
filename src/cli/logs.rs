//! `etcd-ha logs`

mod printer;

use crate::cli::context::Context;
use crate::cli::flags::common::select_hosts;
use crate::cli::query::{Patience, Query};
use crate::cli::terminal::interrupt::unless_stopped;
use crate::cli::terminal::times;
use clap::Args;
use clap::builder::{NonEmptyStringValueParser, PossibleValuesParser, TypedValueParser};
use common::error::{self, Error, ExitStatus, Explain as _};
use diagnosis::logs::LogFormatter;
use etcd::log::Level;
use hosts::host::{Begin, Part};
use printer::Printer;
use query::Position;
use report::Output;
use std::collections::BTreeSet;

/// The default number of lines that are read from each host.
const LINES: u32 = 200;
/// The same with `--level` or `--grep`, which show only some of the lines.
const LINES_TO_FILTER: u32 = 10_000;

/// Show the journals of all members, merged by time.
#[derive(Debug, Args)]
#[command(after_help = "\
Times are in UTC, and are those at which each host's journal received the line.

Exit codes: 1 if a host's journal could not be read, 130 after Ctrl-C, also with `--follow`.")]
pub(super) struct Logs {
    #[command(flatten)]
    query: Query,
    /// The hosts to read; by default all hosts of the inventory.
    #[arg(value_name = "HOST", value_delimiter = ',')]
    hosts: Vec<String>,
    /// Continue with new lines until Ctrl-C. Lost connections are restored.
    #[arg(short, long)]
    follow: bool,
    /// Read lines since this time: an age such as `30m`, `1h` or `2d`; `today`, `10:14`, `2026-11-26` or
    /// `2026-11-26T10:14:30Z`, in UTC unless it has an offset; or `boot` for each host's last boot.
    #[arg(long, value_name = "TIME", value_parser = since)]
    since: Option<Since>,
    /// Read lines until this time.
    #[arg(long, value_name = "TIME", value_parser = times::typed, conflicts_with = "follow")]
    until: Option<times::Typed>,
    /// Read only the last lines of each host. Without `--since`, the default is 200, or 10000 with `--level` or `--grep`.
    #[arg(short = 'n', long, value_name = "N")]
    lines: Option<u32>,
    /// Show only lines of this level or a more severe one, and those without a level, such as stack traces.
    #[arg(long, value_parser = level_parser())]
    level: Option<Level>,
    /// Show only lines that contain this text, in upper or lower case. It is not a regular expression.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    grep: Option<String>,
    /// Print the messages as they were written. With several hosts, each line starts with the name of its host.
    #[arg(long)]
    raw: bool,
}

#[derive(Debug, Clone, Copy)]
enum Since {
    Boot,
    Time(times::Typed),
}

fn since(text: &str) -> Result<Since, String> {
    if text == "boot" { Ok(Since::Boot) } else { times::typed(text).map(Since::Time) }
}

fn level_parser() -> impl TypedValueParser<Value = Level> {
    let levels = [Level::Debug, Level::Info, Level::Warn, Level::Error, Level::Panic, Level::Fatal];
    PossibleValuesParser::new(levels.map(Level::name))
        .map(move |name| levels.into_iter().find(|level| level.name() == name).unwrap_or(Level::Debug))
}

impl Logs {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        if let Some(Since::Time(since)) = self.since {
            since.echoed("--since", &context);
        }
        if let Some(until) = self.until {
            until.echoed("--until", &context);
        }
        let inventory = self.query.target.load()?;
        let hosts = select_hosts(&inventory, &self.hosts)?;
        let part = self.part();
        let terminal = context.around.stdout_tty.then(|| context.stdout_columns().unwrap_or(80));
        let names = hosts.iter().map(|host| host.name.clone()).collect();
        let renderer = LogFormatter::new(context.is_json(), context.stdout_style(), terminal, names);
        let output = &context.output;
        for host in &hosts {
            if let Some(file) = host.log_file() {
                output.err(&format!(
                    "note: the member on `{0}` logs to {file} (`log-outputs`), not to the journal: \
                     `etcd-ha exec -i {1} {0} -- tail {file}`\n",
                    host.name,
                    inventory.shell_path()
                ));
            }
        }
        let mut printer = Printer::new(output, renderer, self.level, self.grep.as_deref(), self.raw);
        self.query.ask(&context, inventory, Patience::default(), async |all, stop| {
            let work = async {
                // With `-n 0`, one entry is read and hidden, because following starts after a known entry.
                let shown = (self.lines != Some(0)).then_some(&mut printer);
                let positions = all.read_logs(&hosts, &part, shown).await?;
                report_errors(&positions, output);
                if self.follow && positions.iter().any(Position::can_follow) {
                    all.follow_logs(&hosts, &part, &positions, &|line| output.err(line), &mut printer).await?;
                }
                let complete = positions.iter().all(|position| position.error.is_none());
                Ok(if complete { ExitStatus::Done } else { ExitStatus::Failed })
            };
            unless_stopped(stop, work).await.unwrap_or(Ok(ExitStatus::Interrupted))
        })?
    }

    /// The part of the journals that is read before new lines are followed.
    fn part(&self) -> Part {
        let default = if self.level.is_some() || self.grep.is_some() { LINES_TO_FILTER } else { LINES };
        Part {
            begin: match self.since {
                None => Begin::Oldest,
                Some(Since::Boot) => Begin::Boot,
                Some(Since::Time(typed)) => Begin::Since(typed.time),
            },
            until: self.until.map(|until| until.time),
            last: self.lines.map(|lines| lines.max(1)).or(self.since.is_none().then_some(default)),
            follow: false,
        }
    }
}

/// Prints the errors of all hosts, and each hint once.
fn report_errors(positions: &[Position], output: &Output) {
    let mut hints = BTreeSet::new();
    for error in positions.iter().filter_map(|position| position.error.as_ref()) {
        output.err(&format!("error: {}\n", error::line(error)));
        hints.extend(error.hint());
    }
    for (index, hint) in hints.iter().enumerate() {
        output.err(&format!("{}hint: {hint}\n", if index == 0 { "\n" } else { "" }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;
    use time::macros::datetime;

    #[test]
    fn selects_a_part_of_the_journal() {
        #[derive(Parser)]
        struct CommandLine {
            #[command(flatten)]
            logs: Logs,
        }
        let since = || Begin::Since(datetime!(2026-11-26 09:14:30 UTC));
        for (line, begin, last) in [
            ("", Begin::Oldest, Some(200)),
            ("-f", Begin::Oldest, Some(200)),
            ("--level warn", Begin::Oldest, Some(10_000)),
            ("--level warn -n 7", Begin::Oldest, Some(7)),
            ("-n 0", Begin::Oldest, Some(1)),
            ("--since 2026-11-26T09:14:30Z", since(), None),
            ("--since 2026-11-26T09:14:30Z -n 5", since(), Some(5)),
        ] {
            let words = ["logs", "-i", "x.yaml"].into_iter().chain(line.split_whitespace());
            let logs = CommandLine::try_parse_from(words).unwrap().logs;
            assert_eq!(logs.part(), Part { begin, until: None, last, follow: false }, "{line}");
        }
    }
}
