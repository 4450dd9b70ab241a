//! The run log: the events of each run, in the user's state folder.

use super::encoder::Encoder;
use super::json::json_lines;
use super::{Event, ReportError, Sink};
use std::ffi::OsString;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use time::macros::format_description;
use time::{OffsetDateTime, UtcOffset};

/// The folder for this user's state: `$XDG_STATE_HOME`, or `.local/state` in the home folder.
/// Ignores relative paths, as the XDG Base Directory Specification requires.
#[must_use]
pub fn state_folder(variable: impl Fn(&str) -> Option<OsString>) -> Option<PathBuf> {
    let folder = |name| variable(name).map(PathBuf::from).filter(|path| path.is_absolute());
    folder("XDG_STATE_HOME").or_else(|| Some(folder("HOME")?.join(".local/state")))
}

/// The log file of a run: `STATE/etcd-ha/CLUSTER/runs/TIME-COMMAND-PID.jsonl`, with the time in UTC.
#[must_use]
pub fn run_log_path(state: &Path, cluster: &str, command: &str, at: OffsetDateTime, pid: u32) -> PathBuf {
    let format = format_description!("[year][month][day]T[hour][minute][second].[subsecond digits:3]Z");
    let time = at.to_offset(UtcOffset::UTC).format(format).unwrap_or_default();
    let name = format!("{time}-{}-{pid}.jsonl", component(command));
    cluster_folder(state, cluster).join("runs").join(name)
}

/// The folder for everything that is stored about a cluster: `STATE/etcd-ha/CLUSTER`.
#[must_use]
pub fn cluster_folder(state: &Path, cluster: &str) -> PathBuf {
    state.join("etcd-ha").join(component(cluster))
}

/// Makes `name` a single path component that stays in its folder and is not hidden.
fn component(name: &str) -> String {
    let safe = name.chars().map(|c| match c {
        '/' | '\\' => '_',
        c if c.is_control() => '_',
        c => c,
    });
    let safe: String = safe.collect();
    match safe.strip_prefix('.') {
        Some(rest) => format!("_{rest}"),
        None if safe.is_empty() => "_".to_string(),
        None => safe,
    }
}

/// Appends every event as a JSON line to a file that only its owner can read.
///
/// Each line is one write, so that a killed run leaves complete lines, except perhaps for the last one. Only the last
/// progress of each task is kept.
#[derive(Debug)]
pub struct RunLog {
    path: PathBuf,
    file: File,
    encoder: Encoder,
    /// The last progress of each running task.
    progress: Vec<(OffsetDateTime, Event)>,
}

impl RunLog {
    /// Creates the file and the folders above it.
    ///
    /// # Errors
    ///
    /// [`ReportError::RunLog`] with the folder or file that cannot be created.
    pub fn create(path: PathBuf) -> Result<Self, ReportError> {
        let fault = |path: &Path| {
            let path = path.to_path_buf();
            move |source| ReportError::RunLog { path, source }
        };
        if let Some(folder) = path.parent() {
            let mut private = DirBuilder::new();
            private.recursive(true).mode(0o700);
            private.create(folder).map_err(fault(folder))?;
        }
        let mut private = OpenOptions::new();
        private.append(true).create_new(true).mode(0o600);
        let file = private.open(&path).map_err(fault(&path))?;
        Ok(Self { path, file, encoder: Encoder::default(), progress: Vec::new() })
    }

    fn write(&mut self, at: OffsetDateTime, event: &Event) -> Result<(), ReportError> {
        let line = json_lines(&mut self.encoder, at, event);
        self.file.write_all(line.as_bytes()).map_err(|source| ReportError::RunLog { path: self.path.clone(), source })
    }

    /// Writes the stored progress of the tasks that `chosen` accepts.
    fn release(&mut self, chosen: impl Fn(&Event) -> bool) -> Result<(), ReportError> {
        let held = std::mem::take(&mut self.progress);
        let (out, keep) = held.into_iter().partition(|(_, event)| chosen(event));
        self.progress = keep;
        let out: Vec<(OffsetDateTime, Event)> = out;
        out.iter().try_for_each(|(at, event)| self.write(*at, event))
    }
}

/// The host and task that a progress event is about.
fn subject(event: &Event) -> Option<(&str, &str)> {
    match event {
        Event::TaskProgress { host, task, .. } => Some((host, task)),
        _ => None,
    }
}

impl Sink for RunLog {
    fn event(&mut self, at: OffsetDateTime, event: &Event) -> Result<(), ReportError> {
        match event {
            Event::TaskProgress { .. } => {
                self.progress.retain(|(_, held)| subject(held) != subject(event));
                self.progress.push((at, event.clone()));
                return Ok(());
            }
            Event::TaskFinished { host, task, .. } => {
                self.release(|held| subject(held) == Some((host, task.as_str())))?;
            }
            Event::RunFinished { .. } => self.release(|_| true)?,
            _ => {}
        }
        self.write(at, event)
    }

    fn finish(&mut self) {
        // If this fails, no sink is left that could report it.
        let _ = self.release(|_| true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use time::macros::datetime;

    #[test]
    fn state_folders() {
        let folder = |xdg: Option<&str>, home: Option<&str>| {
            state_folder(|name| match name {
                "XDG_STATE_HOME" => xdg.map(OsString::from),
                _ => home.map(OsString::from),
            })
        };
        assert_eq!(folder(Some("/s"), Some("/h")), Some("/s".into()));
        assert_eq!(folder(Some("s"), Some("/h")), Some("/h/.local/state".into()));
        assert_eq!(folder(Some(""), Some("/h")), Some("/h/.local/state".into()));
        assert_eq!(folder(None, Some("")), None);
        assert_eq!(folder(None, None), None);
    }

    #[test]
    fn names_stay_in_their_folder() {
        let at = datetime!(2026-11-22 11:14:30.12 +1);
        let path = |cluster| run_log_path(Path::new("/s"), cluster, "deploy", at, 7);
        let name = "20261122T101430.120Z-deploy-7.jsonl";
        for (cluster, folder) in [("prod", "prod"), ("..", "_."), ("a/../b", "a_.._b"), ("", "_")] {
            assert_eq!(path(cluster), Path::new("/s/etcd-ha").join(folder).join("runs").join(name));
        }
    }
}
