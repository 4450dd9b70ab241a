//! Reads the WAL files and the time marks of a host. It writes nothing there.

use super::marks::Mark;
use crate::scripts::DownloadLogScript;
use crate::workspace::{ByteProgress, Notifier, StateFolder, Workspace};
use common::boxed;
use common::shell::quote;
use data_encoding::BASE64;
use etcd::snapshot::NewSnapshot;
use etcd::wal::{FileEnd, Log, LogEntry, Scanner, last_entries};
use hosts::fleet::{HostHandle, TaskError};
use hosts::host::{Script, Stream};
use model::host::HostLayout;
use ssh::Said;
use std::cell::Cell;
use std::fs::File;
use std::time::Duration;
use storage::StorageError;

/// The last write to a file can make it larger than it was listed, by less than so many bytes.
const MAX_FILE_GROWTH: u64 = 128 << 20;
/// The time limit for the next part of a file.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// A smaller difference of clocks, in seconds, may be the time that an answer took.
const MAX_SKEW: u64 = 5;

/// A log on a host.
#[derive(Clone)]
pub(crate) struct LogPlace<'a> {
    pub host: HostHandle<'a>,
    /// The folder of the restore that has put it aside.
    pub aside: Option<String>,
}

impl<'a> LogPlace<'a> {
    pub fn of(host: HostHandle<'a>) -> Self {
        Self { host, aside: None }
    }

    /// The folder with the files, and the file with the time marks.
    fn paths(&self) -> (String, String) {
        let (layout, paths) = (HostLayout::of(&self.host), &self.host.paths);
        let Some(aside) = &self.aside else { return (layout.wal.clone(), layout.marks_file()) };
        let data = format!("{}/{aside}/old", paths.data);
        (
            paths.wal.as_ref().map_or_else(|| format!("{data}/wal"), |wal| format!("{wal}/{aside}/old")),
            format!("{data}/time-marks"),
        )
    }
}

pub(super) struct WalFile {
    pub name: String,
    size: u64,
    /// In seconds since the epoch.
    pub modified: i64,
    /// The index in its name.
    pub first: u64,
}

impl WalFile {
    fn read(line: &str) -> Option<Self> {
        let (mut words, name) = (line.split(' '), line.rsplit('/').next()?);
        let (size, modified) = (words.next()?.parse::<u32>().ok()?.into(), words.next()?.parse().ok()?);
        let first = u64::from_str_radix(name.strip_suffix(".wal")?.split_once('-')?.1, 16).ok()?;
        Some(Self { name: name.to_owned(), size, modified, first })
    }
}

/// The intact records of a member's files.
pub(super) struct Download {
    pub file: NewSnapshot,
    pub logs: Vec<Log>,
    /// A sentence for each file that could not be read to its end.
    pub damage: Vec<String>,
    /// Whether one log has all entries from the beginning of the oldest file on.
    pub is_whole: bool,
}

impl LogPlace<'_> {
    /// Builds the script that calls a function of `download.sh` for this log, as the user who owns the member's data.
    pub(super) async fn build_script(&self, call: &str) -> Result<String, TaskError> {
        let (wal_folder, marks_file) = self.paths();
        let user = self.host.facts().await?.data_user(&self.host);
        Ok(DownloadLogScript { account: &user, wal: &wal_folder, marks: &marks_file }.text() + call + "\n")
    }

    /// Calls a function of `download.sh` on the host, and returns its output. `purpose` names the step in errors.
    async fn run_function(&self, purpose: &str, call: &str) -> Result<String, TaskError> {
        let text = self.build_script(call).await?;
        let answer = self.host.connection().await?.run(Script::read_only(purpose, &text)).await?;
        Ok(String::from_utf8_lossy(&answer).into_owned())
    }

    /// Lists the files of this log, the oldest first.
    pub(super) async fn list_files(&self) -> Result<Vec<WalFile>, TaskError> {
        let answer = self.run_function("list the WAL files", "list").await?;
        Ok(answer.lines().filter_map(WalFile::read).collect())
    }

    /// Reads the host's time marks, which say how far its log had come at each time. Warns of a large clock skew.
    pub async fn read_marks(&self, notifier: Notifier<'_>) -> Result<Vec<Mark>, TaskError> {
        let seconds_ahead = self.host.facts().await?.system.clock_skew.unwrap_or_default().trunc() as i64;
        let text = self.run_function("read the time marks", "marks").await?;
        // Only a slow clock is corrected. Moving marks to earlier times could let a rewind include writes after the wanted time.
        let skew_to_correct = seconds_ahead.min(0);
        let marks = Mark::read_all(&text, skew_to_correct);
        let skew = seconds_ahead.unsigned_abs();
        if skew > MAX_SKEW && !marks.is_empty() {
            notifier.warn(format!(
                "the clocks of {} and of this machine differ by {skew} s, and so may the times",
                self.host.name
            ));
        }
        Ok(marks)
    }

    /// Reads only the first entries of a WAL file. `None` if it has no intact entry.
    pub(super) async fn read_first_entries(
        &self,
        folder: &StateFolder,
        file: &WalFile,
    ) -> Result<Option<Log>, TaskError> {
        let text = self.build_script(&format!("beginning {}", quote(&file.name))).await?;
        let script = Script::read_only("read the oldest WAL file", &text).printing_secrets();
        let answer = self.host.connection().await?.run(script).await?;
        // A garbled answer counts as a file without entries.
        let bytes = BASE64.decode(answer.trim_ascii()).unwrap_or_default();
        let copy = folder.create_temporary()?;
        let mut scanner = create_scanner(&copy)?;
        scanner.read(&bytes).map_err(StorageError::Io)?;
        let mut intact_parts = scanner.finish();
        Ok(intact_parts.pop())
    }

    /// Downloads the intact records of these WAL files, the oldest first. Damaged files are listed in the result, and split the
    /// log into several parts.
    pub(super) async fn download_files(
        &self,
        workspace: &Workspace<'_>,
        files: &[WalFile],
    ) -> Result<Download, TaskError> {
        let (wal_folder, _marks_file) = self.paths();
        let copy = workspace.folder.create_temporary()?;
        let mut scanner = create_scanner(&copy)?;
        let mut damage = Vec::new();
        let received = Cell::new(0);
        let downloading = async {
            for (position, file) in files.iter().enumerate() {
                let is_newest = position + 1 == files.len();
                let problem = match self.stream_file(file, &mut scanner, &received).await? {
                    Some(FileEnd::Complete) => continue,
                    // The member may be writing its last record right now.
                    Some(FileEnd::Torn(_)) if is_newest => continue,
                    Some(FileEnd::Torn(offset) | FileEnd::Damaged(offset)) => format!("is damaged at byte {offset}"),
                    None => "cannot be read, or was just purged".to_owned(),
                };
                damage.push(format!("`{wal_folder}/{}` on {} {problem}", file.name, self.host.name));
            }
            Ok::<_, TaskError>(())
        };
        let progress = || ByteProgress { done: received.get(), total: sum_file_sizes(files) };
        workspace.notifier.show_progress("downloading the log", progress, downloading).await?;
        let parts = scanner.finish();
        Ok(Download { is_whole: has_no_gap(&parts, files), file: copy, logs: parts, damage })
    }

    /// Downloads a WAL file into `scanner`, which parses its records, and counts the bytes in `received`.
    /// Returns whether the file's end is complete, torn or damaged. `None` if the transfer broke off before that was known.
    async fn stream_file(
        &self,
        file: &WalFile,
        scanner: &mut Scanner,
        received: &Cell<u64>,
    ) -> Result<Option<FileEnd>, TaskError> {
        let script = self.build_script(&format!("send {}", quote(&file.name))).await?;
        let mut stream = self.host.connection().await?.stream_secrets("send a WAL file", &script).await?;
        // The file may have grown since it was listed, but a host must not send without end.
        let byte_limit = received.get() + file.size + MAX_FILE_GROWTH;
        while received.get() < byte_limit {
            let Some(output) = read_unless_idle(&mut stream).await? else { break };
            // Error output counts towards the limit, too, but is no part of the file.
            let (Said::Out(bytes) | Said::Err(bytes)) = &output;
            received.set(received.get() + bytes.len() as u64);
            if matches!(output, Said::Err(_)) || bytes.is_empty() {
                continue;
            }
            // Stop as soon as the scanner finds the end of the records, since most of the newest file is padding.
            if let Some(file_end) = scanner.read(bytes).map_err(StorageError::Io)? {
                return Ok(Some(file_end));
            }
        }
        // The output has ended, stalled or reached the limit. In each case, the scanner has to finish this file.
        const END_OF_INPUT: &[u8] = &[];
        let file_end = scanner.read(END_OF_INPUT).map_err(StorageError::Io)?;
        let has_sent_whole_file = stream.status() == Some(0);
        Ok(if has_sent_whole_file { file_end } else { None })
    }
}

/// Whether the entries that were read from `files` form one log, which begins where the oldest file begins.
fn has_no_gap(parts: &[Log], files: &[WalFile]) -> bool {
    let [only_part] = parts else { return false };
    // The name of a cluster's first file has index 0, but entries begin at 1.
    files.first().is_some_and(|oldest| only_part.first() <= oldest.first.max(1))
}

/// Waits for a script's next output. `None` if the script has ended, or stays silent for too long.
async fn read_unless_idle(stream: &mut Stream) -> Result<Option<Said>, TaskError> {
    Ok(tokio::time::timeout(IDLE_TIMEOUT, stream.next()).await.unwrap_or(Ok(None))?)
}

/// Creates a parser of WAL files that keeps their intact records in the temporary file `copy`.
pub(super) fn create_scanner(copy: &NewSnapshot) -> Result<Scanner, TaskError> {
    let file = File::options().read(true).write(true).open(copy.path()).map_err(StorageError::Io)?;
    Ok(Scanner::new(file))
}

/// Reads the entries in about the last `size` bytes of a running member's write-ahead log.
pub(crate) async fn read_log_tail(host: HostHandle<'_>, size: usize) -> Result<Vec<LogEntry>, TaskError> {
    /// etcd pads its records to a multiple of so many bytes, and the tail has to keep that alignment.
    const RECORD_ALIGNMENT: usize = 8;
    let call = format!("last_bytes {}", size.next_multiple_of(RECORD_ALIGNMENT));
    let script = LogPlace::of(host).build_script(&call).await?;
    let mut stream = host.connection().await?.stream_secrets("send the end of the log", &script).await?;
    let mut bytes = Vec::new();
    while bytes.len() <= size {
        // The end of the output, a stall and an error message all end the reading. What has arrived is still used.
        let Some(Said::Out(part)) = read_unless_idle(&mut stream).await? else { break };
        bytes.extend_from_slice(&part);
    }
    Ok(last_entries(&bytes))
}

/// Downloads a member's write-ahead log from the file with the entry `index` on. `None` if those files are damaged, or have more
/// than `max_size` bytes.
///
/// # Errors
/// The files cannot be downloaded.
#[boxed(?Send)]
pub async fn download_log_since(
    workspace: &Workspace<'_>,
    host: &HostHandle<'_>,
    index: u64,
    max_size: u64,
) -> Result<Option<Log>, TaskError> {
    let place = LogPlace::of(*host);
    let all_files = place.list_files().await?;
    // If the member has purged that entry already, all remaining files are read.
    let first_needed = all_files.iter().rposition(|file| file.first <= index).unwrap_or(0);
    let needed_files = &all_files[first_needed..];
    if sum_file_sizes(needed_files) > max_size {
        return Ok(None);
    }
    let mut download = place.download_files(workspace, needed_files).await?;
    if !download.damage.is_empty() {
        return Ok(None);
    }
    // Even intact files have a gap where the member caught up by a snapshot.
    let part_after_last_gap = download.logs.pop();
    Ok(part_after_last_gap)
}

/// In bytes.
pub(super) fn sum_file_sizes(files: &[WalFile]) -> u64 {
    files.iter().map(|file| file.size).sum()
}
