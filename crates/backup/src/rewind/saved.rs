//! Copies of the members' logs on the controller. They have deleted values, so they are protected and encrypted like backups.

use super::download::Download;
use super::present::Present;
use crate::catalog::store::on_thread;
use crate::session::Backups;
use common::error::ExitStatus;
use etcd::snapshot::{ENCRYPTED, SnapshotStore, timestamp};
use etcd::wal::{FileEnd, Log};
use hosts::fleet::TaskError;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::fs::File;
use std::io::Read as _;
use storage::encryption::decrypt;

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
}

impl Backups<'_> {
    fn log_folder(&self) -> SnapshotStore {
        SnapshotStore::new(self.state.join("wal"))
    }

    /// The newest first. Copies of a newer format are neither read nor deleted.
    pub(super) fn saved_logs(&self) -> Vec<Saved> {
        let folder = self.log_folder();
        let read = |name: String| {
            let file = name.strip_suffix(".json")?;
            let saved: Saved = serde_json::from_slice(&folder.head(&name, MAX_SIZE).ok()?).ok()?;
            (saved.format == FORMAT && saved.file == file).then_some(saved)
        };
        let mut all: Vec<Saved> = folder.files().unwrap_or_default().into_keys().filter_map(read).collect();
        all.sort_by_key(|saved| Reverse(saved.present.time));
        all
    }

    /// Keeps a download, and deletes the copies that it replaces.
    pub(super) async fn save_log(
        &self,
        member: &str,
        download: &Download,
        present: &Present,
        marks: String,
    ) -> Result<(), TaskError> {
        let (Some(first), Some(log)) = (download.logs.iter().map(Log::first).min(), download.logs.last()) else {
            return Ok(());
        };
        let mut file = format!("{}-{:03}-{member}.wal", timestamp(present.time), present.time.millisecond());
        let (encrypted, mut path) = (self.temporary()?, download.file.path().to_owned());
        if !self.fleet.inventory.backup.recipients.is_empty() {
            self.waiting("encrypting the log", self.fleet.encrypt(&path, encrypted.path())).await?;
            (path, file) = (encrypted.path().to_owned(), file + ENCRYPTED);
        }
        let (folder, last, mut replaced) = (self.log_folder(), log.last().index, self.saved_logs());
        replaced.retain(|old| old.is_replaced_by(log, present));
        let text = format!("saved the log of {member} as {}", folder.path(&file).display());
        let (member, fingerprint) = (member.to_owned(), log.fingerprint(last));
        let earliest_base = download.logs.iter().map(Log::earliest_base).min();
        let saved =
            Saved { format: FORMAT, file, member, first, last, fingerprint, earliest_base, present: present.clone() };
        let write = move || {
            // A copy without a description would never be deleted.
            folder.put(&format!("{}.json", saved.file), format!("{:#}\n", serde_json::json!(saved)).as_bytes())?;
            folder.copy(&saved.file, &path, drop)?;
            if !marks.is_empty() {
                folder.put(&format!("{}.marks", saved.file), marks.as_bytes())?;
            }
            Ok(replaced.iter().try_for_each(|old| old.delete(&folder))?)
        };
        self.waiting("saving the log", on_thread(write)).await?;
        self.step(text);
        Ok(())
    }

    /// Deletes the old copies that have none of these names.
    pub(super) fn expire_logs(&self, needed: &[String]) {
        let (folder, limit) = (self.log_folder(), time::OffsetDateTime::now_utc() - KEPT);
        for old in self.saved_logs().iter().filter(|old| old.present.time < limit && !needed.contains(&old.file)) {
            let path = folder.path(&old.file);
            match old.delete(&folder) {
                Ok(()) => self.step(format!("deleted the old log {}", path.display())),
                Err(error) => self.warn(format!("cannot delete the old log `{}`: {error}", path.display())),
            }
        }
    }

    /// The text of the time marks that the hosts had.
    pub(super) fn saved_marks(&self, saved: &Saved) -> String {
        let bytes = self.log_folder().head(&format!("{}.marks", saved.file), MAX_SIZE).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    pub(super) async fn open_saved(&self, saved: &Saved) -> Result<Vec<Log>, TaskError> {
        let path = self.log_folder().path(&saved.file);
        let (name, is_encrypted) = (path.display().to_string(), saved.file.ends_with(ENCRYPTED));
        let identity = self.fleet.inventory.backup.identity.clone().filter(|_| is_encrypted);
        if is_encrypted && identity.is_none() {
            let hint = "name the private key with `--identity FILE`";
            return Err(TaskError::problem(ExitStatus::Usage, format!("`{name}` is encrypted"), hint));
        }
        self.step(format!("reading {name}"));
        self.require_space("the saved log", 2 * path.metadata().map_or(0, |file| file.len()))?;
        let ((mut scanner, _copy), plain) = (self.scanner()?, self.temporary()?);
        let read = move || {
            identity.map_or(Ok(()), |identity| decrypt(&identity, &path, plain.path()))?;
            let (mut file, mut buffer) =
                (File::open(if is_encrypted { plain.path() } else { &path })?, vec![0; 1 << 20]);
            loop {
                let length = file.read(&mut buffer)?;
                if let Some(end) = scanner.read(&buffer[..length])? {
                    return Ok((end, scanner.finish()));
                }
            }
        };
        let (end, logs) = self.waiting("reading the saved log", on_thread(read)).await?;
        if let FileEnd::Torn(at) | FileEnd::Damaged(at) = end {
            self.warn(format!("`{name}` is damaged at byte {at}"));
        }
        Ok(logs)
    }
}
