//! Copies of the members' logs on the controller. They have deleted values, so they are protected and encrypted like backups.

use super::download::{Download, create_scanner};
use super::present::Present;
use crate::catalog::store::run_on_blocking_thread;
use crate::workspace::{StateFolder, Workspace};
use common::error::ExitStatus;
use etcd::snapshot::manifest::ENCRYPTED;
use etcd::snapshot::{SnapshotStore, timestamp};
use etcd::wal::{FileEnd, Log, Scanner};
use hosts::fleet::{TaskError, encrypt_backup_file};
use model::inventory::BackupSettings;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use storage::encryption::decrypt;
use storage::{SecretSource, StorageError};
use time::OffsetDateTime;

const FORMAT: u64 = 1;
/// The maximum size of a description, or of time marks, in bytes.
const MAX_SIZE: u64 = 32 << 20;
/// A rewind deletes the copies that are older than this, and that it did not need.
const KEPT: time::Duration = time::Duration::days(7);

/// The JSON file beside a copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Saved {
    format: u64,
    pub file: String,
    pub member: String,
    /// The indexes of its first and its last entry, and the fingerprint of the last one.
    first: u64,
    last: u64,
    fingerprint: Option<u32>,
    /// The entry that a backup must have applied at least; 0 if none is needed. Earlier releases did not note it.
    pub earliest_base: Option<u64>,
    pub present: Present,
}

impl Saved {
    /// Describes the intact `parts` of a member's write-ahead log, and names their copy. `None` if there are no parts.
    fn describe(member: &str, parts: &[Log], present: &Present) -> Option<Self> {
        let first = parts.iter().map(Log::first).min()?;
        let newest_part = parts.last()?;
        let last = newest_part.last().index;
        Some(Self {
            format: FORMAT,
            file: format!("{}-{:03}-{member}.wal", timestamp(present.time), present.time.millisecond()),
            member: member.to_owned(),
            first,
            last,
            fingerprint: newest_part.fingerprint(last),
            earliest_base: parts.iter().map(Log::earliest_base).min(),
            present: present.clone(),
        })
    }

    /// A backup that the log continues has applied one of these entries last.
    pub fn base_indexes(&self) -> std::ops::RangeInclusive<u64> {
        self.earliest_base.unwrap_or(self.first.saturating_sub(1))..=self.last
    }

    /// Whether a later copy, with this log, leaves no use for it.
    fn is_replaced_by(&self, log: &Log, present: &Present) -> bool {
        let is_contained = log.first() <= self.first && log.fingerprint(self.last) == self.fingerprint;
        let is_provable = !present.witnesses.is_empty() && log.last().index >= present.index;
        let is_as_good = (is_provable || self.present.witnesses.is_empty()) && log.upgrade() <= Some(self.last);
        self.present.cluster_id == present.cluster_id && is_contained && is_as_good
    }

    /// The description goes last, so that the next run finishes an interrupted deletion.
    fn delete(&self, folder: &SnapshotStore) -> std::io::Result<()> {
        ["", ".marks", ".json"].iter().try_for_each(|end| folder.delete(&format!("{}{end}", self.file)))
    }

    /// Reads the description of a saved log from the file `name`, which is the log's file name plus `.json`.
    /// `None` if the file has another kind of name, is unreadable, has an unknown format, or describes another log.
    fn read_description(folder: &SnapshotStore, name: &str) -> Option<Self> {
        let log_file = name.strip_suffix(".json")?;
        let json = folder.head(name, MAX_SIZE).ok()?;
        let saved: Self = serde_json::from_slice(&json).ok()?;
        if saved.format != FORMAT || saved.file != log_file {
            return None;
        }
        Some(saved)
    }

    /// Writes this description, a copy of the log at `log_path`, and the time marks into `folder`.
    fn write(&self, folder: &SnapshotStore, log_path: &Path, marks: &str) -> Result<(), StorageError> {
        // The description comes first, since a copy without one would never be deleted.
        folder.put(&format!("{}.json", self.file), format!("{:#}\n", serde_json::json!(self)).as_bytes())?;
        folder.copy(&self.file, log_path, |_progress| {})?;
        if !marks.is_empty() {
            folder.put(&format!("{}.marks", self.file), marks.as_bytes())?;
        }
        Ok(())
    }

    /// Reads the text of the time marks that the hosts had when this log was saved. Empty if there are none, or they are unreadable.
    pub fn read_marks(&self, folder: &StateFolder) -> String {
        let bytes = folder.saved_logs().head(&format!("{}.marks", self.file), MAX_SIZE).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Reads this saved write-ahead log, and decrypts it if needed. Returns its intact parts; damage is only a warning.
    /// Fails if the log is encrypted and `private_key` is missing.
    pub async fn open(
        &self,
        workspace: &Workspace<'_>,
        private_key: Option<&SecretSource>,
    ) -> Result<Vec<Log>, TaskError> {
        let Workspace { folder, notifier } = workspace;
        let path = folder.saved_logs().path(&self.file);
        let name = path.display().to_string();
        let is_encrypted = self.file.ends_with(ENCRYPTED);
        if is_encrypted && private_key.is_none() {
            let hint = "name the private key with `--identity FILE`";
            return Err(TaskError::problem(ExitStatus::Usage, format!("`{name}` is encrypted"), hint));
        }
        notifier.step(format!("reading {name}"));
        let log_bytes = path.metadata().map_or(0, |file| file.len());
        // The log needs room twice: in `intact_records`, which the scanner writes, and in `decrypted`.
        folder.require_space("the saved log", 2 * log_bytes)?;
        let intact_records = folder.create_temporary()?;
        let mut scanner = create_scanner(&intact_records)?;
        let decrypted = folder.create_temporary()?;
        let decryption_key = if is_encrypted { private_key.cloned() } else { None };
        let reading = run_on_blocking_thread(move || {
            let end = match decryption_key {
                Some(key) => {
                    decrypt(&key, &path, decrypted.path())?;
                    scan_file(&mut scanner, decrypted.path())?
                }
                None => scan_file(&mut scanner, &path)?,
            };
            Ok((end, scanner.finish()))
        });
        let (end, parts) = notifier.show_waiting("reading the saved log", reading).await?;
        if let FileEnd::Torn(offset) | FileEnd::Damaged(offset) = end {
            notifier.warn(format!("`{name}` is damaged at byte {offset}"));
        }
        Ok(parts)
    }
}

/// Feeds a local WAL file to `scanner`, and returns how the file ends. At the latest, the empty read at its end finishes the scan.
fn scan_file(scanner: &mut Scanner, path: &Path) -> std::io::Result<FileEnd> {
    const BUFFER_SIZE: usize = 1 << 20;
    let mut file = File::open(path)?;
    let mut buffer = vec![0; BUFFER_SIZE];
    loop {
        let length = file.read(&mut buffer)?;
        if let Some(end) = scanner.read(&buffer[..length])? {
            return Ok(end);
        }
    }
}

/// Says why the folder of the saved logs, or a description or time marks in it, cannot be read. `None` if all can.
pub(super) fn explain_unreadable_saved_logs(state: &StateFolder) -> Option<String> {
    let folder = state.saved_logs();
    let describe =
        |name: &str, error: std::io::Error| format!("cannot read `{}`: {error}", folder.path(name).display());
    let files = match folder.files() {
        Ok(files) => files,
        Err(error) => return Some(describe("", error)),
    };
    for name in files.keys().filter(|name| name.ends_with(".json") || name.ends_with(".marks")) {
        // Another run may have deleted the file since the listing.
        if let Err(error) = folder.head(name, 1)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            return Some(describe(name.as_str(), error));
        }
    }
    None
}

/// Lists the logs that earlier runs have saved, the newest first. Those of a newer format are left out, and so never deleted.
/// Unreadable ones are left out, too: [`explain_unreadable_saved_logs`] tells of them.
pub(super) fn list_saved_logs(state: &StateFolder) -> Vec<Saved> {
    let folder = state.saved_logs();
    let files = folder.files().unwrap_or_default();
    let mut logs: Vec<Saved> = files.keys().filter_map(|name| Saved::read_description(&folder, name)).collect();
    logs.sort_by_key(|saved| Reverse(saved.present.time));
    logs
}

/// Keeps the downloaded write-ahead log of a member on the controller, encrypted like a backup, since the member soon purges it.
/// Earlier copies that the new one contains are deleted.
pub(super) async fn save_log(
    backup_settings: &BackupSettings,
    workspace: &Workspace<'_>,
    member: &str,
    download: &Download,
    present: &Present,
    time_marks: String,
) -> Result<(), TaskError> {
    let intact_parts: &[Log] = &download.logs;
    let Some(newest_part) = intact_parts.last() else { return Ok(()) };
    let Some(mut saved) = Saved::describe(member, intact_parts, present) else { return Ok(()) };

    let encrypted = workspace.folder.create_temporary()?;
    let mut log_path = download.file.path().to_owned();
    let are_backups_encrypted = !backup_settings.recipients.is_empty();
    if are_backups_encrypted {
        let encrypting = encrypt_backup_file(backup_settings, &log_path, encrypted.path());
        workspace.notifier.show_waiting("encrypting the log", encrypting).await?;
        log_path = encrypted.path().to_owned();
        saved.file += ENCRYPTED;
    }

    // The old copies are listed before the new copy exists, which would otherwise count as replaced by itself.
    let mut replaced_logs = list_saved_logs(&workspace.folder);
    replaced_logs.retain(|old| old.is_replaced_by(newest_part, present));
    let saved_path = workspace.folder.saved_logs().path(&saved.file);
    replace_saved_logs(workspace, replaced_logs, saved, log_path, time_marks).await?;
    workspace.notifier.step(format!("saved the log of {member} as {}", saved_path.display()));
    Ok(())
}

/// Stores the write-ahead log at `log_path` with its description and its time marks. Only then are `old_logs` deleted.
async fn replace_saved_logs(
    workspace: &Workspace<'_>,
    old_logs: Vec<Saved>,
    description: Saved,
    log_path: PathBuf,
    time_marks: String,
) -> Result<(), TaskError> {
    let folder = workspace.folder.saved_logs();
    let writing = run_on_blocking_thread(move || {
        description.write(&folder, &log_path, &time_marks)?;
        for old_log in &old_logs {
            old_log.delete(&folder)?;
        }
        Ok(())
    });
    workspace.notifier.show_waiting("saving the log", writing).await?;
    Ok(())
}

/// Deletes the saved logs that are older than [`KEPT`], except `needed_files`. A failure is only a warning.
pub(super) fn delete_old_logs(workspace: &Workspace<'_>, needed_files: &[String]) {
    let folder = workspace.folder.saved_logs();
    let cutoff = OffsetDateTime::now_utc() - KEPT;
    for log in list_saved_logs(&workspace.folder) {
        if log.present.time >= cutoff || needed_files.contains(&log.file) {
            continue;
        }
        let path = folder.path(&log.file);
        match log.delete(&folder) {
            Ok(()) => workspace.notifier.step(format!("deleted the old log {}", path.display())),
            Err(error) => workspace.notifier.warn(format!("cannot delete the old log `{}`: {error}", path.display())),
        }
    }
}
