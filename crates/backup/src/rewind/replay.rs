//! Applies a log to a base, step by step. etcd itself evaluates transactions, leases and permissions.

use super::bases::Base;
use super::logs::Chain;
use super::private::PrivateEtcd;
use crate::programs::require_local_arch;
use crate::snapshot::{LocalFile, Opened, index_keys, open_checked_snapshot, unreadable};
use crate::workspace::{ByteProgress, Workspace};
use bytes::Bytes;
use etcd::snapshot::{Keyspace, SnapshotError};
use etcd::wal::{Effect, LogEntry};
use hosts::fleet::{Controller, TaskError, blocking};
use semver::Version;
use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use storage::StorageError;

/// About so many bytes of entries are applied at once.
const BATCH: usize = 8 << 20;
/// The size of an entry in a WAL file without its data.
const OVERHEAD: usize = 32;
/// The size of the unpacked release, and of the private etcd's first WAL files.
const OWN_FILES: u64 = 256 << 20;
/// The compacted revision of a database without any compaction.
const NEVER_COMPACTED: i64 = -1;
const NAME: &str = "the replayed data";

pub(super) struct Replay<'a> {
    workspace: &'a Workspace<'a>,
    chain: &'a Chain,
    etcd: PrivateEtcd,
    next_entries: VecDeque<LogEntry>,
    /// The last entry that was applied, and the revision after it.
    pub index: u64,
    pub revision: i64,
    /// Whether compactions are left out.
    pub keeps_history: bool,
    compacted_revision: i64,
    /// The number of transactions that read a compacted revision.
    pub doubtful: usize,
    /// The bytes that were applied, and all that are to be.
    applied_bytes: Rc<Cell<u64>>,
    total_bytes: u64,
}

impl<'a> Replay<'a> {
    /// Starts a private etcd, a temporary one on this machine, with the data of `base`: a backup, or an empty database.
    /// The returned replay is ready to apply the later entries of the write-ahead log in `chain`.
    pub async fn start(
        controller: &Controller,
        workspace: &'a Workspace<'a>,
        chain: &'a Chain,
        base: &Base,
    ) -> Result<Self, TaskError> {
        let log_bytes = chain.log.size_after(base.index);
        let mut etcd = start_private_etcd(controller, workspace, &chain.present.version, base, log_bytes).await?;
        // An empty entry changes nothing, but makes etcd tell its revision.
        let revision = etcd.apply(vec![Bytes::new()]).await?;
        Ok(Self {
            workspace,
            chain,
            revision,
            etcd,
            next_entries: VecDeque::new(),
            index: base.index,
            keeps_history: false,
            compacted_revision: base.backup.as_ref().map_or(NEVER_COMPACTED, |backup| backup.keys.compacted),
            doubtful: 0,
            applied_bytes: Rc::default(),
            total_bytes: log_bytes,
        })
    }

    /// Shows a progress bar during `work`.
    pub async fn with_bar<T>(&mut self, work: impl AsyncFnOnce(&mut Self) -> T) -> T {
        let workspace = self.workspace;
        let done = self.applied_bytes.clone();
        let total = self.total_bytes;
        workspace
            .notifier
            .show_progress("replaying the log", || ByteProgress { done: done.get(), total }, work(self))
            .await
    }

    /// Applies a batch of the next entries, for as long as `takes` accepts them. Returns false if there was none.
    pub async fn step(&mut self, takes: &mut dyn FnMut(&LogEntry) -> bool) -> Result<bool, TaskError> {
        let mut batch = Vec::new();
        let mut size = 0;
        while size < BATCH && self.index < self.chain.log.last().index {
            if self.next_entries.is_empty() {
                self.next_entries = self.chain.log.entries_from(self.index + 1).map_err(StorageError::Io)?;
            }
            let Some(LogEntry { index, request, data }) = self.next_entries.pop_front_if(|entry| takes(entry)) else {
                break;
            };
            (self.index, size) = (index, size + OVERHEAD + data.len());
            self.doubtful += usize::from(request.reads_at.is_some_and(|revision| revision < self.compacted_revision));
            match request.effect {
                Effect::None => continue,
                Effect::Compaction(_) if self.keeps_history => continue,
                Effect::Compaction(revision) => self.compacted_revision = self.compacted_revision.max(revision),
                _ => {}
            }
            batch.push(data);
        }
        if !batch.is_empty() {
            self.revision = self.etcd.apply(batch).await?;
        }
        self.applied_bytes.set(self.applied_bytes.get() + size as u64);
        Ok(size > 0)
    }

    /// The same without passing a revision: it takes only as many entries that may write as revisions are missing.
    pub async fn step_towards(
        &mut self,
        revision: i64,
        takes: &mut dyn FnMut(&LogEntry) -> bool,
    ) -> Result<bool, TaskError> {
        let mut missing = revision - self.revision;
        self.step(&mut |entry| {
            let is_taken = missing > 0 && takes(entry);
            missing -= i64::from(entry.request.effect.may_write());
            is_taken
        })
        .await
    }

    /// Applies entries up to a revision or up to an index, whichever comes first.
    pub async fn advance(&mut self, revision: i64, index: u64) -> Result<(), TaskError> {
        self.with_bar(async |replay| {
            while replay.step_towards(revision, &mut |entry| entry.index <= index).await? {}
            Ok(())
        })
        .await
    }

    /// A snapshot of the data as it is now.
    pub async fn snapshot(&mut self) -> Result<Opened, TaskError> {
        let database = self.etcd.database().await?;
        let mut file = self.workspace.folder.create_temporary()?;
        let revision = self.revision;
        let source = database.clone();
        let write = move || Ok((file.write_database(source).and_then(|()| file.verify(revision))?, file));
        let written =
            self.workspace.notifier.show_reading("writing the snapshot", &[&database], blocking(write)).await?;
        let (contents, file) = written.map_err(|error: SnapshotError| unreadable(NAME, &error))?;
        open_checked_snapshot(self.workspace.notifier, NAME.to_owned(), LocalFile::temporary(file), contents).await
    }

    /// Ends the private etcd, and returns its data.
    pub async fn into_keys(mut self) -> Result<Keyspace, TaskError> {
        let database = self.etcd.database().await?;
        self.etcd.end().await;
        index_keys(self.workspace.notifier, NAME, database).await
    }

    pub async fn end(self) {
        self.etcd.end().await;
    }

    /// Continues to the present, and compares the data with the members' hashes. Returns the data, and the members that confirm it
    /// or how they contradict it.
    pub async fn prove(mut self) -> Result<(Keyspace, Result<Vec<String>, String>), TaskError> {
        let notifier = self.workspace.notifier;
        let present = &self.chain.present;
        let is_provable =
            |revision: &i64| !present.witnesses.is_empty() && (present.has_quorum || self.revision <= *revision);
        let Some(revision) = present.revision.filter(is_provable) else {
            return Ok((self.into_keys().await?, Ok(Vec::new())));
        };
        self.advance(revision, u64::MAX).await?;
        let reached = self.revision;
        let keys = self.into_keys().await?;
        if reached != revision {
            return Ok((keys, Err(format!("it ends at revision {reached}, and the members have {revision}"))));
        }
        let witnesses = present.witnesses.clone();
        let file = keys.file().clone();
        let compare = move || {
            let mut hashes = BTreeMap::new();
            let mut agreeing = Vec::new();
            let mut differing = Vec::new();
            for witness in witnesses.into_iter().filter(|witness| witness.compacted >= keys.compacted) {
                let known = hashes.get(&witness.compacted).copied();
                let hash = known.map_or_else(|| keys.hash(witness.compacted), Ok)?;
                hashes.insert(witness.compacted, hash);
                if hash == witness.hash { &mut agreeing } else { &mut differing }.push(witness.member);
            }
            Ok((keys, agreeing, differing))
        };
        let compared = notifier.show_reading("hashing the keys", &[&file], blocking(compare)).await?;
        let (keys, agreeing, differing) = compared.map_err(|error: SnapshotError| unreadable(NAME, &error))?;
        let difference = format!("at revision {revision}, its data differs from that of {}", differing.join(" and "));
        // If the members differ among themselves, the log decides a tie.
        if agreeing.len() < differing.len() {
            return Ok((keys, Err(difference)));
        }
        if !differing.is_empty() {
            notifier.warn(format!("{} confirms the replay, but {difference}", agreeing.join(" and ")));
        }
        Ok((keys, Ok(agreeing)))
    }
}

/// Starts a temporary etcd on this machine with the data of `base`: a backup, or an empty database.
/// Fails first if the disk lacks the space to replay `log_bytes` of write-ahead log on that data.
async fn start_private_etcd(
    controller: &Controller,
    workspace: &Workspace<'_>,
    member_version: &Version,
    base: &Base,
    log_bytes: u64,
) -> Result<PrivateEtcd, TaskError> {
    let Workspace { folder, notifier } = workspace;
    let hint_if_unsupported = "run this on Linux";
    let architecture = require_local_arch(hint_if_unsupported)?;
    let backup_bytes = base.backup.as_ref().map_or(0, |backup| backup.contents.size);
    folder.require_space("the replay", estimate_disk_space(backup_bytes, log_bytes))?;

    let etcd_release = controller.archive_for_data_of(member_version, architecture).await?;
    let work_folder = folder.scratch();
    let backup_path = base.backup.as_ref().map(|backup| backup.path.as_path());
    let revision = base.revision();
    notifier.step(format!("replaying the log from revision {revision} in a private etcd {}", etcd_release.version));
    let starting = PrivateEtcd::start(&work_folder, &etcd_release.path, backup_path);
    notifier.show_waiting("starting the private etcd", starting).await
}

/// Estimates the bytes on disk that are needed to replay a write-ahead log on a backup.
fn estimate_disk_space(backup_bytes: u64, log_bytes: u64) -> u64 {
    /// All data is stored twice: in etcd's database, and in the snapshot of that database.
    const BACKUP_FACTOR: u64 = 2;
    /// Log entries grow in those two files, and etcd also writes them to its own log.
    const LOG_FACTOR: u64 = 4;
    BACKUP_FACTOR * backup_bytes + LOG_FACTOR * log_bytes + OWN_FILES
}
