//! Reads the newest WAL files of the members.

use crate::fleet::scripts::ReadWalScript;
use crate::fleet::{FactsCache, HostHandle, TaskError};
use crate::host::{Connection, Script, should_compress_download};
use data_encoding::HEXLOWER;
use etcd::snapshot::gzip;
use etcd::wal::Wal;
use futures::future::join_all;
use model::host::HostLayout;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::io::Read as _;

/// The number of bytes per script. In Base64, they stay below the maximum output of a script.
const PART_SIZE: usize = 1 << 20;
/// The maximum number of parts of a file. etcd starts a new file after 64 MiB.
const MAX_PARTS: usize = 128;

/// The size in bytes of a full WAL file.
const USUAL_FILE_SIZE: u64 = 64 << 20;

/// The newest file of each member's write-ahead log.
#[derive(Default)]
pub struct MemberWals {
    pub by_host: BTreeMap<String, Wal>,
    /// The error of a host that has withheld its file, because sudo would log it. That file may be the newest of all.
    pub refusal: Option<TaskError>,
    /// A warning for each other host that was observed, but whose file could not be read.
    pub warnings: Vec<String>,
}

/// The whole parts of a WAL file that have been read. A recovery reads a file several times, and downloads these only once.
#[derive(Clone)]
pub(crate) struct WalProgress {
    file_name: String,
    parts: usize,
    digest: Sha256,
    wal: Wal,
}

struct WalFilePart {
    file_name: String,
    bytes: Vec<u8>,
}

/// Reads the newest file of each member's write-ahead log, and skips those that cannot be read. If hosts withhold their files,
/// the result also has the first such refusal.
pub async fn read_all_wals(facts_cache: &FactsCache) -> MemberWals {
    let hosts = facts_cache.hosts();
    let results = join_all(hosts.iter().map(|host| read_member_wal(facts_cache.at(host)))).await;
    let mut wals = MemberWals::default();
    for (host, result) in hosts.iter().zip(results) {
        match result {
            Ok(Some(wal)) => {
                wals.by_host.insert(host.name.clone(), wal);
            }
            // The host has a file, but withholds it because sudo would log it. The caller has to know that.
            Err(error) if error.is_output_logged() => {
                wals.refusal.get_or_insert(error);
            }
            Err(error) if facts_cache.current_facts_by_host().contains_key(host.name.as_str()) => {
                wals.warnings.push(format!(
                    "the write-ahead log of {} could not be read: {}",
                    host.name,
                    common::error::line(&error)
                ));
            }
            // The observation has the error of a host that does not answer.
            Ok(None) | Err(_) => {}
        }
    }
    wals
}

/// Reads the newest file of the write-ahead log of the host's member. `None` if the host has no such file.
pub async fn read_member_wal(host: HostHandle<'_>) -> Result<Option<Wal>, TaskError> {
    let facts = host.facts().await?;
    if facts.data.is_none() {
        return Ok(None);
    }
    read_wal_in_folder(host, &HostLayout::of(&host).wal).await
}

/// Reads the newest write-ahead log file in a folder of the host, in parts, since a script's output is limited.
/// `None` if the folder has no such file, or its name or the host's output is malformed.
pub async fn read_wal_in_folder(host: HostHandle<'_>, folder: &str) -> Result<Option<Wal>, TaskError> {
    let connection = host.connection().await?;
    let link = host.facts_cache.connections.find_link(&host).ok_or_else(|| TaskError::unobserved(&host))?;
    let file = NewestWalFile { connection: &connection, folder };
    let mut progress = link.known_wal.lock().await.clone();
    if let Some(known) = &progress
        && !file.begins_with(known).await?
    {
        progress = None;
    }
    let wal = file.read_rest(&mut progress).await?;
    *link.known_wal.lock().await = progress;
    Ok(wal)
}

/// The newest write-ahead log file in a folder of a host.
struct NewestWalFile<'a> {
    connection: &'a Connection,
    folder: &'a str,
}

impl NewestWalFile<'_> {
    /// Whether the file has the name and the parts that were read before.
    async fn begins_with(&self, known: &WalProgress) -> Result<bool, TaskError> {
        let Some(answer) = self.read_through(0, known.parts, "sha256sum").await? else { return Ok(false) };
        let known_digest = HEXLOWER.encode(&known.digest.clone().finalize());
        Ok(answer.file_name == known.file_name && answer.bytes.starts_with(known_digest.as_bytes()))
    }

    /// Reads the parts after `progress`, and advances that up to the part in which the log ends. `None` if there is no such file.
    async fn read_rest(&self, progress: &mut Option<WalProgress>) -> Result<Option<Wal>, TaskError> {
        let mut downloaded_parts = 0;
        let mut is_compressed = false;
        loop {
            // Most logs end within a part or two, for which it does not pay to measure the link.
            if downloaded_parts == 2 {
                is_compressed = should_compress_download(self.connection, USUAL_FILE_SIZE).await?;
            }
            let part_number = progress.as_ref().map_or(0, |known| known.parts);
            let Some(part) = self.download_part(part_number, is_compressed).await? else { return Ok(None) };
            downloaded_parts += 1;
            let mut next = match progress {
                Some(known) => known.clone(),
                None => {
                    let Some(wal) = Wal::named(&part.file_name) else { return Ok(None) };
                    WalProgress { file_name: part.file_name, parts: 0, digest: Sha256::new(), wal }
                }
            };
            let needs_next_part = next.wal.read(&part.bytes);
            next.parts += 1;
            if !needs_next_part || next.parts == MAX_PARTS {
                return Ok(Some(next.wal));
            }
            next.digest.update(&part.bytes);
            *progress = Some(next);
        }
    }

    /// Downloads one part. The parts are numbered from 0. `None` if there is no such file, or the host's output is malformed.
    async fn download_part(&self, number: usize, is_compressed: bool) -> Result<Option<WalFilePart>, TaskError> {
        if is_compressed
            && let Some(compressed) = self.read_through(number, 1, "gzip -1").await?
            && let Some(part) = decompress_part(compressed)
        {
            return Ok(Some(part));
        }
        // A failure of gzip must not pass for a missing log, so it also leads here.
        self.read_through(number, 1, "cat").await
    }

    /// Has the host pipe `count` parts of the file, from the part `first` on, through the shell command `filter`. Returns the
    /// command's output, or `None` if the host's answer is malformed.
    async fn read_through(&self, first: usize, count: usize, filter: &str) -> Result<Option<WalFilePart>, TaskError> {
        let script =
            ReadWalScript { folder: &self.folder, size: &PART_SIZE, part: &first, count: &count, filter: &filter };
        let output = self
            .connection
            .run(Script::read_only("read the newest WAL file", &script.text()).printing_secrets())
            .await?;
        Ok(parse_wal_part(&output))
    }
}

/// `None` unless the part is a whole gzip stream.
fn decompress_part(compressed: WalFilePart) -> Option<WalFilePart> {
    if compressed.bytes.is_empty() {
        return None;
    }
    let mut bytes = Vec::new();
    gzip::decoder(compressed.bytes.as_slice()).take(PART_SIZE as u64).read_to_end(&mut bytes).ok()?;
    Some(WalFilePart { file_name: compressed.file_name, bytes })
}

/// Parses a line with the file's name, and the bytes in Base64 after it.
fn parse_wal_part(output: &[u8]) -> Option<WalFilePart> {
    let (file_name, base64) = str::from_utf8(output).ok()?.split_once('\n')?;
    let bytes = data_encoding::BASE64.decode(base64.trim().as_bytes()).ok()?;
    Some(WalFilePart { file_name: file_name.to_owned(), bytes })
}

#[cfg(test)]
mod tests {
    use crate::host::WAL_HEAD;
    use common::testing::{SHELLS, command, shells};
    use etcd::identity::read_wal_head;

    const WITH_LEADER: &[u8] = include_bytes!("../../../../etcd/src/identity/3.5.16.wal");
    const WITHOUT_LEADER: &[u8] = include_bytes!("../../../../etcd/src/identity/3.4.23-without-quorum.wal");

    #[test]
    fn the_output_of_a_failed_gzip_is_no_part() {
        let whole = command("sh").args(["-c", "seq 10000 | gzip -1"]).output().unwrap().stdout;
        for (length, is_part) in [(whole.len(), true), (whole.len() - 1, false), (whole.len() / 2, false), (0, false)] {
            let compressed = super::WalFilePart { file_name: String::new(), bytes: whole[..length].to_vec() };
            assert_eq!(super::decompress_part(compressed).is_some(), is_part, "{length} bytes");
        }
    }

    #[test]
    fn a_wal_head_without_data_says_the_same_as_the_file() {
        let ids = &WITH_LEADER[..24 + usize::from(WITH_LEADER[16]).next_multiple_of(8)];
        // An entry of term 300, without a type.
        let write = b"\x18\0\0\0\0\0\0\0\x08\x02\x10\x81\x01\x1a\x11\x10\xac\x02\x22\x0csecret-value";
        let file = tempfile::NamedTempFile::new().unwrap();
        for (what, bytes, had_leader) in [
            ("a first file", WITH_LEADER.to_vec(), Some(true)),
            ("no leader yet", WITHOUT_LEADER.to_vec(), Some(false)),
            ("a later file", [ids, write].concat(), Some(true)),
            ("a part of a write", [ids, &write[..30]].concat(), Some(false)),
            ("damage after the IDs", [ids, b"secret-value"].concat(), None),
            ("another file", b"secret-value".to_vec(), None),
            ("zeros", vec![0; 2000], None),
            ("an empty file", Vec::new(), None),
        ] {
            std::fs::write(&file, &bytes).unwrap();
            assert_eq!(read_wal_head(&bytes).map(|head| head.had_leader), had_leader, "{what}");
            for shell in shells(&SHELLS) {
                let script = format!("set -eu\n{WAL_HEAD}wal_head_without_data 16384 \"$1\"");
                let ran = command(shell).args(["-c", &script, "sh"]).arg(file.path()).output().unwrap();
                assert!(ran.status.success(), "{shell}, {what}: {ran:?}");
                assert_eq!(read_wal_head(&ran.stdout), read_wal_head(&bytes), "{shell}, {what}");
                assert_eq!(ran.stdout.is_empty(), bytes.is_empty(), "{shell}, {what}");
                assert!(!String::from_utf8_lossy(&ran.stdout).contains("secret"), "{shell}, {what}");
            }
        }
    }
}
