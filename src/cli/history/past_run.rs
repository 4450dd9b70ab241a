//! Reads the run logs on this machine.
//!
//! Events are read as plain JSON: every release has written other kinds and fields, and a log has to open whole.

use common::error::{ExitStatus, Explain, NewerFormat, StoredFormat};
use etcd_ha::report::one_line;
use serde_json::Value;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::{Path, PathBuf};
use time::macros::format_description;
use time::{OffsetDateTime, PrimitiveDateTime};

/// The format of a line, which its key `v` has.
const FORMAT: StoredFormat = StoredFormat { name: "a run log", version: 1 };

/// The number of bytes that are read of a log.
const MAX_SIZE: u64 = 256 << 20;

#[derive(Debug, thiserror::Error)]
pub(super) enum LogError {
    #[error("cannot read `{path}`")]
    Read { path: PathBuf, source: io::Error },
    #[error("there is no run {number} of cluster `{cluster}`; this machine has the logs of {all}")]
    NoSuchRun { number: usize, cluster: String, all: usize },
    #[error(transparent)]
    Newer(#[from] NewerFormat),
}

impl Explain for LogError {
    fn exit(&self) -> ExitStatus {
        match self {
            Self::Read { .. } => ExitStatus::Failed,
            Self::NoSuchRun { .. } => ExitStatus::Usage,
            Self::Newer(newer) => newer.exit(),
        }
    }
}

/// A run log, and what its name says.
pub(super) struct LogFile {
    pub path: PathBuf,
    pub bytes: u64,
    pub began: OffsetDateTime,
    pub command: String,
    pid: u32,
}

/// The content of a run log.
pub(super) struct PastRun {
    pub events: Vec<Value>,
    /// The number of lines that are not events. A killed run may leave one.
    pub unreadable: usize,
}

/// The logs in a folder, the oldest first.
pub(super) fn logs(folder: &Path) -> Result<Vec<LogFile>, LogError> {
    let entries = match fs::read_dir(folder) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(source) => return Err(LogError::Read { path: folder.to_owned(), source }),
    };
    let mut logs: Vec<LogFile> = entries.flatten().filter_map(|entry| LogFile::at(entry.path())).collect();
    logs.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(logs)
}

impl LogFile {
    /// `None` unless it is a file with a name like `20261122T101430.120Z-deploy-7.jsonl`.
    fn at(path: PathBuf) -> Option<Self> {
        let bytes = fs::symlink_metadata(&path).ok().filter(fs::Metadata::is_file)?.len();
        let (time, rest) = path.file_name()?.to_str()?.strip_suffix(".jsonl")?.split_once('-')?;
        let (command, pid) = rest.rsplit_once('-')?;
        let format = format_description!("[year][month][day]T[hour][minute][second].[subsecond digits:3]Z");
        let began = PrimitiveDateTime::parse(time, format).ok()?.assume_utc();
        Some(Self { bytes, began, command: one_line(command), pid: pid.parse().ok()?, path })
    }

    pub fn read(&self) -> Result<PastRun, LogError> {
        let failed = |source| LogError::Read { path: self.path.clone(), source };
        let mut run = PastRun { events: Vec::new(), unreadable: 0 };
        for line in BufReader::new(File::open(&self.path).map_err(failed)?.take(MAX_SIZE)).split(b'\n') {
            let event: Value = serde_json::from_slice(&line.map_err(failed)?).unwrap_or_default();
            FORMAT.check(self.path.display(), event["v"].as_u64())?;
            if event["event"].is_string() {
                run.events.push(event);
            } else {
                run.unreadable += 1;
            }
        }
        Ok(run)
    }

    /// Whether the process that writes it still runs.
    pub fn is_open(&self) -> bool {
        fs::read_to_string(format!("/proc/{}/comm", self.pid)).is_ok_and(|name| name.trim() == "etcd-ha")
    }
}

impl PastRun {
    /// The last event of one of these kinds, or null.
    pub fn last(&self, kinds: &[&str]) -> &Value {
        self.events.iter().rfind(|event| kinds.iter().any(|kind| event["event"] == *kind)).unwrap_or(&Value::Null)
    }

    /// The number of changes that its tasks made.
    pub fn changes(&self) -> usize {
        let tasks = self.events.iter().filter(|event| event["event"] == "task_finished");
        tasks.filter_map(|event| event["changes"].as_array()).map(Vec::len).sum()
    }
}
