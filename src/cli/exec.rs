//! `etcd-ha exec`

use crate::cli::context::Context;
use crate::cli::flags::change::{ChangeFlags, would};
use crate::cli::flags::common::{FORKS, select_hosts};
use crate::cli::flags::duration::up_to;
use crate::cli::query::{Patience, Query};
use crate::cli::terminal::interrupt::unless_stopped;
use crate::cli::terminal::passthrough::{Passthrough, write};
use clap::Args;
use common::error::{Error, ExitStatus, Explain as _};
use futures::{StreamExt as _, TryStreamExt as _};
use model::inventory::Host;
use query::Status;
use report::{json, visible};
use serde_json::json;
use ssh::Said;
use std::time::{Duration, Instant};

/// The longest line that is kept in memory, in bytes. Longer ones are split.
const MAX_LINE: usize = 64 << 10;
/// The number of bytes of stdout, and of stderr, in the last JSON object of a host.
const MAX_KEPT: usize = 4 << 20;

/// Run a command on hosts, as root and in parallel.
#[derive(Debug, Args)]
#[command(after_help = "\
The words after `--` are passed to the command unchanged. To use pipes, run a shell: \
`-- sh -c 'ls /var/lib/etcd | wc -l'`. The command runs as root, and its stdin is empty.

The output of one host is passed on unchanged. With several hosts, each line starts with the name \
of its host. With `-o json`, each line is an object. A last object for each host has its `status`, \
and again all of its `stdout` and `stderr`, up to 4 MiB of each.

Exit code: the highest exit code of the command on any host; 124 if `--timeout` ended it, 255 if a \
host could not be reached or did not report an exit code, 130 after Ctrl-C, which ends it on all \
hosts.")]
pub(super) struct Exec {
    #[command(flatten)]
    query: Query,
    /// The hosts to run it on; by default all hosts of the inventory.
    #[arg(value_name = "HOST", value_delimiter = ',')]
    hosts: Vec<String>,
    /// The maximum number of hosts to run it on at once.
    #[arg(long, value_name = "N", default_value_t = FORKS, value_parser = clap::value_parser!(u16).range(1..))]
    forks: u16,
    /// End the command on a host after this time.
    #[arg(long, value_name = "DURATION", value_parser = up_to::<604_800>)]
    timeout: Option<Duration>,
    /// The command and its arguments.
    #[arg(value_name = "COMMAND", last = true, required = true)]
    command: Vec<String>,
    #[command(flatten)]
    change: ChangeFlags,
}

impl Exec {
    pub fn run(self, context: Context) -> Result<ExitStatus, Error> {
        let inventory = self.query.target.load()?;
        let hosts = select_hosts(&inventory, &self.hosts)?;
        if self.change.dry_run {
            let names: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
            // The arguments may have secrets.
            return would(&context, &format!("run `{}` as root on {}", self.command[0], names.join(", ")));
        }
        let (context, command) = (&context, &self.command);
        let query = Query { command: Some("exec"), ..self.query };
        query.ask(context, inventory, Patience::needing_all_hosts(), async |all, stop| {
            let labelled = context.is_json() || hosts.len() > 1;
            let limit = self.timeout.unwrap_or(Duration::MAX);
            let all = &all;
            let runs = hosts.iter().map(|host| async move {
                let mut printer = Printer::new(context, host, labelled);
                let warn = |text: &str| context.output.warn(text);
                let status = all.exec(host, command, limit, warn, async |said| printer.print(said).await).await?;
                printer.finish(&status).await?;
                Ok::<_, Error>((host.name.as_str(), status.code()))
            });
            let runs = futures::stream::iter(runs).buffer_unordered(self.forks.into()).try_collect::<Vec<_>>();
            let Some(codes) = unless_stopped(stop, runs).await.transpose()? else { return Ok(ExitStatus::Interrupted) };
            let mut failed: Vec<String> =
                codes.iter().filter(|(_, code)| *code != 0).map(|(host, code)| format!("{host} ({code})")).collect();
            failed.sort();
            if !failed.is_empty() && hosts.len() > 1 {
                let (count, all) = (failed.len(), hosts.len());
                context.output.err(&format!("failed on {count} of {all} hosts: {}\n", failed.join(", ")));
            }
            Ok(ExitStatus::Command(codes.iter().map(|(_, code)| *code).max().unwrap_or_default()))
        })?
    }
}

/// Prints the output of one host.
struct Printer<'a> {
    context: &'a Context,
    host: &'a str,
    /// For output without labels.
    passthrough: Option<Passthrough>,
    /// Unfinished lines of stdout and stderr.
    lines: [Vec<u8>; 2],
    /// For JSON: the start of both streams, and the number of bytes after that.
    kept: [Vec<u8>; 2],
    left_out: usize,
    started: Instant,
}

impl<'a> Printer<'a> {
    fn new(context: &'a Context, host: &'a Host, labelled: bool) -> Self {
        let passthrough = (!labelled).then(|| Passthrough::new(context));
        Self {
            context,
            host: &host.name,
            passthrough,
            lines: Default::default(),
            kept: Default::default(),
            left_out: 0,
            started: Instant::now(),
        }
    }

    /// Prints what is complete. Returns false once stdout is closed.
    async fn print(&mut self, said: Said) -> Result<bool, Error> {
        if let Some(passthrough) = &mut self.passthrough {
            return passthrough.write(said).await;
        }
        let (stream, bytes) = match said {
            Said::Out(bytes) => (0, bytes),
            Said::Err(bytes) => (1, bytes),
        };
        if self.context.is_json() {
            let room = bytes.len().min(MAX_KEPT - self.kept[stream].len());
            self.kept[stream].extend_from_slice(&bytes[..room]);
            self.left_out += bytes.len() - room;
        }
        let buffer = &mut self.lines[stream];
        buffer.extend_from_slice(&bytes);
        let end = buffer.iter().rposition(|byte| *byte == b'\n').map(|end| end + 1);
        let Some(end) = end.or((buffer.len() > MAX_LINE).then_some(buffer.len())) else { return Ok(true) };
        let rest = buffer.split_off(end);
        let complete = std::mem::replace(buffer, rest);
        self.print_lines(stream, &complete).await
    }

    async fn print_lines(&self, stream: usize, lines: &[u8]) -> Result<bool, Error> {
        let lines = lines.strip_suffix(b"\n").unwrap_or(lines).split(|byte| *byte == b'\n');
        let text = lines.map(|line| {
            let line = String::from_utf8_lossy(line);
            if self.context.is_json() {
                json(&json!({ "v": 1, "host": self.host, ["stdout", "stderr"][stream]: line }))
            } else {
                format!("{}: {}\n", self.host, visible(&line))
            }
        });
        let text = text.collect::<String>().into();
        let said = if stream == 0 || self.context.is_json() { Said::Out(text) } else { Said::Err(text) };
        write(&self.context.output, said).await
    }

    /// Prints the last lines and the status.
    async fn finish(&self, status: &Status) -> Result<(), Error> {
        for (stream, line) in self.lines.iter().enumerate().filter(|(_, line)| !line.is_empty()) {
            self.print_lines(stream, line).await?;
        }
        if self.context.is_json() {
            let code = if let Status::Exited(code) = status { Some(code) } else { None };
            let [stdout, stderr] = self.kept.each_ref().map(|bytes| String::from_utf8_lossy(bytes));
            let seconds = (self.started.elapsed().as_secs_f64() * 1000.0).round() / 1000.0;
            let line = json!({
                "v": 1, "host": self.host, "status": code, "error": status.error(), "stdout": stdout, "stderr": stderr,
                "left_out": self.left_out, "seconds": seconds,
            });
            return Ok(self.context.output.out(&json(&line))?);
        }
        let Some(error) = status.error() else { return Ok(()) };
        // Errors of a connection name the host themselves.
        let (label, hint) = match status {
            Status::Failed(error) => (String::new(), error.hint()),
            _ => (format!("host `{}`: ", self.host), None),
        };
        let hint = hint.map(|hint| format!("hint: {hint}\n")).unwrap_or_default();
        self.context.output.err(&format!("error: {label}{error}\n{hint}"));
        Ok(())
    }
}
