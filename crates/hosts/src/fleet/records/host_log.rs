//! The hosts' records of the runs that change them.
//!
//! A run appends a line when it first changes a host and another one when it ends. If it is killed, the second line is
//! missing. The file is the same for all controllers.

use crate::fleet::scripts::AppendNoteScript;
use crate::fleet::{HostHandle, TaskError};
use crate::host::{Script, VISIBLE};
use common::error::{ExitStatus, NewerFormat, StoredFormat};
use common::shell::quote;
use model::history::{Changes, Invocation, MAINTENANCE_COMMAND, SIZE_LIMIT};
use model::host::RunName;
use report::{cluster_folder, cut, one_line};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::Path;
use time::{OffsetDateTime, UtcOffset};

/// The number of bytes that are read from the end of a file. Earlier releases did not shorten it.
pub(super) const TAIL: usize = 7 << 19;
/// The maximum width of a text in a record, in columns.
const MAX_WIDTH: usize = 1000;
/// The most keys of a record, and the most actions.
const MAX_CHANGES: usize = 200;

/// The format of a record, which its key `format` has. Programs of several versions append to one file.
const FORMAT: StoredFormat = StoredFormat { name: "a log of runs", version: 1 };

/// Checks the formats of the records in a host's file.
///
/// # Errors
/// A newer program wrote one of them.
fn check_format(path: &str, file: &[u8]) -> Result<(), NewerFormat> {
    FORMAT.check(path, lines(file).filter_map(|line| line["format"].as_u64()).max())
}

fn lines(file: &[u8]) -> impl Iterator<Item = serde_json::Value> {
    file.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok())
}

/// A record of a run on a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    /// The time by the controller's clock.
    #[serde(with = "time::serde::rfc3339")]
    pub time: OffsetDateTime,
    /// The run's ID.
    pub run: String,
    /// The user, as `user@machine`.
    pub by: String,
    /// The subcommand.
    pub command: String,
    /// The etcd version in the inventory.
    pub version: String,
    /// The digest of the inventory, if the run deploys it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inventory: Option<String>,
    /// The digest of the members' specs, which have more keys than that one covers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub specs: Option<String>,
    /// For a deploy: when it began, in milliseconds since the epoch. A rollback compares that with the hosts' records of specs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deploy_begun: Option<i64>,
    /// The exit code for this host, once the run has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit: Option<u8>,
    /// The result as text, once the run has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub result: Option<String>,
    /// The controller's address, which the host adds.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub from: String,
    #[serde(flatten)]
    pub invocation: Invocation,
    /// The first record of a run has the keys that are planned, and the last one what has happened.
    #[serde(flatten)]
    pub changes: Changes,
    /// The users of etcd that the run deletes right after this record. A restore of an earlier backup deletes them again.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub removed_users: BTreeSet<String>,
    /// Whether the record only keeps the history whole, and is not about the host that has it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_copy: bool,
    /// The host that a copy is about, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
}

impl Note {
    /// Parses a host's file. Skips lines of a newer format, and invalid ones, because hosts are not trusted.
    #[must_use]
    pub fn all(file: &[u8]) -> Vec<Self> {
        let notes = lines(file).filter(|line| FORMAT.check("", line["format"].as_u64()).is_ok());
        let notes = notes.filter_map(|line| serde_json::from_value::<Self>(line).ok());
        notes
            .filter_map(|note| {
                Some(Self { time: note.time.checked_to_offset(UtcOffset::UTC)?, ..note.shorten_texts() })
            })
            .collect()
    }

    /// The record of a run that starts to change a host.
    #[must_use]
    pub fn begins(run: &RunName, version: &str, time: OffsetDateTime) -> Self {
        let note = Self {
            time,
            run: run.id.clone(),
            by: run.by.clone(),
            command: run.command.clone(),
            version: version.to_owned(),
            inventory: None,
            specs: None,
            deploy_begun: None,
            exit: None,
            result: None,
            from: String::new(),
            invocation: Invocation::default(),
            changes: Changes::default(),
            removed_users: BTreeSet::new(),
            is_copy: false,
            host: None,
        };
        note.shorten_texts()
    }

    /// The record of the run's end. `failure` is the error on this host.
    #[must_use]
    pub fn ends(self, time: OffsetDateTime, exit: ExitStatus, failure: Option<&str>) -> Self {
        let result = failure.unwrap_or_else(|| exit.word()).to_owned();
        Self { time, exit: Some(exit.code()), result: Some(result), ..self }.shorten_texts()
    }

    /// Whether this is the record of a deploy that has failed before it changed any host.
    #[must_use]
    pub fn is_mere_attempt(&self) -> bool {
        self.deploy_begun.is_some() && self.inventory.is_none()
    }

    /// Whether the run has left the members' files and the member list alone, as far as etcd-ha knows.
    #[must_use]
    pub fn is_side_command(&self) -> bool {
        self.command.starts_with("backup")
            || ["connect", "certs issue", "etcdctl", "exec", MAINTENANCE_COMMAND].contains(&self.command.as_str())
    }

    /// The record from the log of `owner`, for the log of another host.
    #[must_use]
    pub fn into_copy(self, owner: &str) -> Self {
        if self.is_copy {
            return self;
        }
        Self { is_copy: true, host: Some(owner.to_owned()), ..self }
    }

    /// The record as a line of a log.
    pub(super) fn to_line(&self) -> String {
        // Serialization cannot fail: the keys of all maps are texts.
        let mut json = serde_json::to_value(self).unwrap_or_default();
        json["format"] = FORMAT.version.into();
        format!("{json}\n")
    }

    /// Makes every text a single line of limited width.
    pub(super) fn shorten_texts(mut self) -> Self {
        let shorten = |text: &str| cut(&one_line(text), MAX_WIDTH, "…");
        let Invocation { command_line, playbook, commit, reason } = &mut self.invocation;
        let commit_id = commit.as_mut().map(|commit| &mut commit.id);
        let optional_texts =
            [&mut self.inventory, &mut self.specs, &mut self.result, &mut self.host, command_line, playbook, reason];
        let texts = [&mut self.run, &mut self.by, &mut self.command, &mut self.version, &mut self.from];
        for text in texts.into_iter().chain(optional_texts.into_iter().flatten()).chain(commit_id) {
            *text = shorten(text);
        }
        self.changes.keys.truncate(MAX_CHANGES);
        let surplus_actions = self.changes.actions.len().saturating_sub(MAX_CHANGES);
        if surplus_actions > 0 {
            self.changes.actions.truncate(MAX_CHANGES - 1);
            self.changes.add_action(&format!("{} further changes", surplus_actions + 1), None);
        }
        self.changes.edit_texts(shorten);
        self
    }
}

/// The path of a cluster's file on its hosts.
#[must_use]
pub fn file(cluster: &str) -> String {
    format!("{}.log", cluster_folder(Path::new("/var/log"), cluster).display())
}

/// The script that appends a record.
pub(super) fn append(file: &str, note: &Note) -> String {
    let line = Note { from: String::new(), ..note.clone() }.to_line();
    make_append_script(file, line.strip_suffix("}\n").unwrap_or_default(), "")
}

/// The script that appends records of other hosts.
pub(super) fn append_copies(file: &str, copies: &[&Note]) -> String {
    let lines: String = copies.iter().map(|copy| copy.to_line()).collect();
    make_append_script(file, "", &lines)
}

fn make_append_script(file: &str, open_note: &str, copies: &str) -> String {
    let (folder, name) = file.rsplit_once('/').unwrap_or((".", file));
    let script = AppendNoteScript {
        file: &format!("./{name}"),
        folder: &format!("{folder}/"),
        note: &open_note,
        copies: &copies,
        size_limit: &SIZE_LIMIT,
    };
    script.text()
}

/// Reads the host's log of etcd-ha's runs on this cluster. Returns its records, the oldest first, and an error to show if
/// some were skipped because a newer etcd-ha wrote them.
///
/// # Errors
/// The host cannot be reached.
pub async fn read_host_log(
    cluster_name: &str,
    host: HostHandle<'_>,
) -> Result<(Vec<Note>, Option<NewerFormat>), TaskError> {
    let log_path = file(cluster_name);
    let script = make_tail_script(&log_path);
    let connection = host.connection().await?;
    let content = connection.run(Script::read_only("read the log of runs", &script)).await?;
    let records = Note::all(&content);
    let newer_format = check_format(&log_path, &content).err();
    Ok((records, newer_format))
}

/// Reads the records of the runs that have changed the host, the oldest first. Leaves out copies, and deploys that failed before any
/// change.
///
/// # Errors
/// The host cannot be reached.
pub async fn read_past_runs(cluster_name: &str, host: HostHandle<'_>) -> Result<Vec<Note>, TaskError> {
    let (mut records, _newer_format) = read_host_log(cluster_name, host).await?;
    records.retain(|record| !record.is_mere_attempt() && !record.is_copy);
    Ok(records)
}

/// The script that prints the last records.
fn make_tail_script(file: &str) -> String {
    let file = quote(file);
    format!("{VISIBLE}require_visible {file}\nif [ -f {file} ]; then tail -c {TAIL} {file}; fi\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use common::testing::sh;
    use time::macros::datetime;

    const AT: OffsetDateTime = datetime!(2026-11-22 10:14:30 UTC);

    fn note() -> Note {
        let run = RunName { id: "20261122T101430Z-7f".into(), by: "ada@desk".into(), command: "deploy".into() };
        Note::begins(&run, "3.5.16", AT)
    }

    #[test]
    fn appends_and_reads_records() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("etcd-ha/it's.log").display().to_string();
        let end = note().ends(AT, ExitStatus::Failed, Some("it \"broke\"\n'$(id)' `x` \u{1b}[31m"));
        for (connection, note) in [("10.19.0.1 4 10.19.0.55 22", &note()), ("$(id)' 1 2 3", &end)] {
            let script = format!("SSH_CONNECTION={}\n{}", quote(connection), append(&file, note));
            let ran = sh(&script, b"", None);
            assert_eq!((ran.status, ran.stderr.as_str()), (0, ""));
        }
        let text = std::fs::read(&file).unwrap();
        let from = |from: &str, note: Note| Note { from: from.into(), ..note };
        assert_eq!(Note::all(&text), [from("10.19.0.1", note()), from("", end.clone())]);
        assert_eq!(end.result.as_deref(), Some("it \"broke\" / '$(id)' `x`"));
        let mode = std::os::unix::fs::PermissionsExt::mode(&std::fs::metadata(&file).unwrap().permissions());
        assert_eq!(mode & 0o777, 0o640);
        let ran = sh(&format!("{{\n{}}} >{}", make_tail_script(&file), quote(&format!("{file}.tail"))), b"", None);
        assert_eq!((ran.status, std::fs::read(format!("{file}.tail")).unwrap()), (0, text));
    }

    #[test]
    fn a_full_log_loses_old_side_commands_first() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("prod.log").display().to_string();
        let line = |run: &str, command: &str| Note { run: run.into(), command: command.into(), ..note() }.to_line();
        let filled_with = |command: &str| {
            let filler = line("filler", command);
            std::fs::write(&file, line("first", "deploy") + &filler.repeat(SIZE_LIMIT / filler.len())).unwrap();
            let ran = sh(&append(&file, &note()), b"", None);
            assert_eq!((ran.status, ran.stderr.as_str()), (0, ""));
            let text = std::fs::read(&file).unwrap();
            let notes = Note::all(&text);
            assert!((SIZE_LIMIT / 4..SIZE_LIMIT).contains(&text.len()), "{}", text.len());
            assert_eq!(notes.len(), text.iter().filter(|byte| **byte == b'\n').count(), "a line was cut");
            assert_eq!(notes.last(), Some(&note()));
            notes[0].run.clone()
        };
        assert_eq!(filled_with("backup prune"), "first");
        assert_eq!(filled_with("deploy"), "filler");
    }

    #[test]
    fn skips_or_limits_invalid_records() {
        let mut beyond = note();
        beyond.time = datetime!(9999-12-31 23:59:59 -23:59);
        let beyond = serde_json::to_vec(&beyond).unwrap();
        for bytes in [&beyond[..], b"", b"\n\n", b"{}", b"\xff", b"{\"time\":1}", &[b'{'; 5000]] {
            assert_eq!(Note::all(bytes), [], "{bytes:?}");
        }
        let evil = Note { by: "\u{1b}[2Jx".into(), command: "y".repeat(5000), ..note() };
        let read = Note::all(serde_json::to_string(&evil).unwrap().as_bytes());
        assert_eq!((read[0].by.as_str(), read[0].command.chars().count()), ("x", MAX_WIDTH));
        assert_eq!(file("../x"), "/var/log/etcd-ha/_._x.log");
    }
}
