//! Searches a host for the databases, logs and archives that no member uses.

use crate::fleet::scripts::FindUnusedFilesScript;
use crate::host::{Connection, HostError, Script};
use etcd::identity::{WalHead, read_wal_head};
use model::host::{HostFacts, HostLayout, OLD_DATA, RESTORE_DATA, TRASH_DIR};
use model::inventory::Host;

/// What a search looks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SearchFor {
    /// Only the databases in copies of a member's folder. That is quick enough for a cluster that serves.
    DataFolders,
    /// Also logs, snapshots and archives, by any name.
    Everything,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnusedKind {
    Database,
    Archive,
    /// A folder with a write-ahead log.
    Log(WalHead),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnusedFile {
    pub kind: UnusedKind,
    pub path: String,
    /// In seconds since the epoch.
    pub last_write: i64,
}

#[derive(Debug, Default)]
pub struct UnusedFiles {
    /// The one that was written last comes first.
    pub files: Vec<UnusedFile>,
    /// Whether a time limit has ended the search.
    pub is_cut_short: bool,
}

/// Searches the host.
///
/// # Errors
/// The host cannot be reached.
pub async fn find_unused_files(
    connection: &Connection,
    host: &Host,
    facts: &HostFacts,
    wanted: SearchFor,
) -> Result<UnusedFiles, HostError> {
    let (seconds, wants_snapshots) = match wanted {
        SearchFor::DataFolders => ("0.2", ""),
        SearchFor::Everything => ("2", "yes"),
    };
    let script = FindUnusedFilesScript {
        account: &facts.data_user(host),
        is_data_unused: &if runs_in_other_folder(host, facts) { "yes" } else { "" },
        data: &host.paths.data,
        wal: &HostLayout::of(host).wal,
        trash: &TRASH_DIR,
        old_data: &OLD_DATA,
        restore_data: &RESTORE_DATA,
        limit: &seconds,
        wants_snapshots: &wants_snapshots,
    };
    let output = connection.run(Script::read_only("search for unused data", &script.text())).await?;
    let mut files: Vec<UnusedFile> = Vec::new();
    let output = String::from_utf8_lossy(&output);
    for file in output.lines().filter_map(parse_line) {
        // Each file of a log names the same folder.
        if files.iter().all(|known| known.path != file.path) {
            files.push(file);
        }
    }
    Ok(UnusedFiles { files, is_cut_short: output.lines().any(|line| line == "cut-short") })
}

/// Whether the member's process has another data folder than the inventory.
fn runs_in_other_folder(host: &Host, facts: &HostFacts) -> bool {
    let mut variables = facts.process_variables().into_iter().flatten();
    let folder = variables.find_map(|variable| variable.strip_prefix("ETCD_DATA_DIR="));
    folder.is_some_and(|folder| folder.trim_end_matches('/') != host.paths.data)
}

/// Parses `KIND TIME|HEAD|PATH`. The head of a log is in base64.
fn parse_line(line: &str) -> Option<UnusedFile> {
    let (kind, fields) = line.split_once(' ')?;
    let (time, fields) = fields.split_once('|')?;
    let (head, path) = fields.split_once('|')?;
    let kind = match kind {
        "database" => UnusedKind::Database,
        "archive" => UnusedKind::Archive,
        "log" => {
            let head = data_encoding::BASE64.decode(head.as_bytes()).ok()?;
            UnusedKind::Log(read_wal_head(&head)?)
        }
        _ => return None,
    };
    Some(UnusedFile { kind, path: report::one_line(path), last_write: time.parse().ok()? })
}
