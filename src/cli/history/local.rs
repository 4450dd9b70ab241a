//! The run logs on this machine. A log may come from a run that was killed, or from another release.

use crate::cli::failure::IoFailure;
use crate::cli::terminal::times;
use common::error::{Error, StoredFormat};
use report::{cut, human_seconds, one_line};
use rustix::process::{Pid, test_kill_process};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::{Path, PathBuf};
use time::format_description::well_known::Rfc3339;
use time::macros::format_description;
use time::{OffsetDateTime, PrimitiveDateTime};

/// The format of a line, which its key `v` has.
const FORMAT: StoredFormat = StoredFormat { name: "a run log", version: 1 };
/// The number of bytes that are read of a log, and of one line.
const MAX_SIZE: u64 = 256 << 20;
const MAX_LINE: u64 = 4 << 20;
/// The maximum width of a name or a message from a log, in columns.
const MAX_WIDTH: usize = 400;

/// A log, and what its name says.
#[derive(Debug)]
pub(super) struct Log {
    pub path: PathBuf,
    pub time: OffsetDateTime,
    pub command: String,
    bytes: u64,
    pid: u32,
}

/// The summary of a log.
#[derive(Debug, Default)]
pub(super) struct Summary {
    pub started: Option<OffsetDateTime>,
    pub by: Option<String>,
    pub changes: usize,
    /// Exit code, message and seconds.
    pub end: Option<(u64, String, f64)>,
    /// The last host and task.
    last: Option<(String, String)>,
    running: bool,
    pub unreadable: usize,
}

/// The logs in a folder, the oldest first.
pub(super) fn list(folder: &Path) -> Result<Vec<Log>, Error> {
    let entries = match fs::read_dir(folder) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(source) => return Err(cannot_read(folder, source).into()),
    };
    let mut logs: Vec<Log> = entries.flatten().filter_map(|entry| Log::at(entry.path())).collect();
    logs.sort_by(|a, b| (a.time, &a.path).cmp(&(b.time, &b.path)));
    Ok(logs)
}

fn cannot_read(path: &Path, source: io::Error) -> IoFailure {
    IoFailure::new(format!("cannot read `{}`", path.display()), source)
}

impl Log {
    /// Accepts a file with a name such as `20261122T101430.120Z-deploy-7.jsonl`.
    fn at(path: PathBuf) -> Option<Self> {
        let bytes = fs::symlink_metadata(&path).ok().filter(fs::Metadata::is_file)?.len();
        let (time, rest) = path.file_name()?.to_str()?.strip_suffix(".jsonl")?.split_once('-')?;
        let (command, pid) = rest.rsplit_once('-')?;
        let format = format_description!("[year][month][day]T[hour][minute][second].[subsecond digits:3]Z");
        let time = PrimitiveDateTime::parse(time, format).ok()?.assume_utc();
        Some(Self { time, command: one_line(command), bytes, pid: pid.parse().ok()?, path })
    }

    /// Passes every event and its time to `take`. Returns the number of lines that are not events.
    pub fn read(&self, mut take: impl FnMut(OffsetDateTime, Value)) -> Result<usize, Error> {
        let failed = |source| cannot_read(&self.path, source);
        let mut file = BufReader::new(File::open(&self.path).map_err(failed)?.take(MAX_SIZE));
        let (mut line, mut unreadable) = (Vec::new(), 0);
        while (&mut file).take(MAX_LINE).read_until(b'\n', &mut line).map_err(failed)? > 0 {
            let event = serde_json::from_slice::<Value>(&line).unwrap_or_default();
            FORMAT.check(self.path.display(), event["v"].as_u64())?;
            match event["time"].as_str().and_then(|time| OffsetDateTime::parse(time, &Rfc3339).ok()) {
                Some(time) if event["event"].is_string() => take(time, event),
                _ => unreadable += 1,
            }
            line.clear();
        }
        Ok(unreadable)
    }

    pub fn summary(&self) -> Result<Summary, Error> {
        let mut summary = Summary::default();
        summary.unreadable = self.read(|time, event| {
            let text = |name: &str| event[name].as_str().map(|text| cut(&one_line(text), MAX_WIDTH, "…"));
            match event["event"].as_str() {
                Some("run_started") => (summary.started, summary.by) = (Some(time), text("by")),
                Some("task_started" | "task_finished") => {
                    summary.changes += event["changes"].as_array().map_or(0, Vec::len);
                    summary.last = text("host").zip(text("task"));
                }
                Some("run_finished") => {
                    let (message, seconds) = (text("message"), event["seconds"].as_f64());
                    let end = |exit| (exit, message.unwrap_or_default(), seconds.unwrap_or_default());
                    summary.end = event["exit"].as_u64().map(end);
                }
                _ => {}
            }
        })?;
        summary.running = summary.end.is_none() && self.has_process();
        Ok(summary)
    }

    /// Whether the run's process exists. Where there is a `/proc`, another program with the same ID does not count.
    fn has_process(&self) -> bool {
        let pid = i32::try_from(self.pid).ok().and_then(Pid::from_raw);
        let name = fs::read_to_string(format!("/proc/{}/comm", self.pid)).ok();
        pid.is_some_and(|pid| test_kill_process(pid).is_ok()) && name.is_none_or(|name| name.trim() == "etcd-ha")
    }
}

impl Summary {
    /// How the run ended, or how far it came.
    pub fn result(&self) -> String {
        match (&self.end, &self.last) {
            (Some((0, message, _)), _) => message.clone(),
            (Some((exit, message, _)), _) => format!("exit code {exit}: {message}"),
            (None, _) if self.running => "still running".to_owned(),
            (None, Some((host, task))) => format!("not finished; the last task was `{task}` on {host}"),
            (None, None) => "not finished; no task was started".to_owned(),
        }
    }
}

/// The table of runs, the newest first.
pub(super) fn rows(runs: &[(Log, Summary)], now: OffsetDateTime) -> Vec<Vec<String>> {
    let head = ["N", "WHEN", "AGE", "COMMAND", "BY", "CHANGES", "TOOK", "RESULT"].map(str::to_owned).to_vec();
    let row = |(index, (log, summary)): (usize, &(Log, Summary))| {
        vec![
            (index + 1).to_string(),
            times::local(log.time),
            times::age(now - log.time),
            log.command.clone(),
            summary.by.clone().unwrap_or_else(|| "-".to_owned()),
            summary.changes.to_string(),
            summary.end.as_ref().map_or_else(|| "-".to_owned(), |(.., seconds)| human_seconds(*seconds)),
            summary.result(),
        ]
    };
    std::iter::once(head).chain(runs.iter().enumerate().rev().map(row)).collect()
}

/// Adds the JSON fields that only a log has to `line`. Without a log, they are null.
pub(super) fn with_details(mut line: Value, run: Option<(&Log, &Summary)>) -> Value {
    let (log, summary) = run.unzip();
    let end = summary.and_then(|summary| summary.end.as_ref());
    let last = summary.and_then(|summary| summary.last.as_ref()).filter(|_| end.is_none());
    line["changes"] = json!(summary.map(|summary| summary.changes));
    line["exit"] = json!(end.map(|(exit, ..)| exit));
    line["message"] = json!(end.map(|(_, message, _)| message));
    line["seconds"] = json!(end.map(|(.., seconds)| seconds));
    line["goes_on"] = json!(summary.map(|summary| summary.running));
    line["last_host"] = json!(last.map(|(host, _)| host));
    line["last_task"] = json!(last.map(|(_, task)| task));
    line["unreadable_lines"] = json!(summary.map(|summary| summary.unreadable));
    line["log"] = json!(log.map(|log| log.path.to_string_lossy()));
    line["bytes"] = json!(log.map(|log| log.bytes));
    line
}
