//! Reads the member list from a database on a host, without fetching more of the file than the pages that lead to it.

use crate::fleet::scripts::ReadDatabaseScript;
use crate::host::{Connection, HostError, Script};
use etcd::snapshot::{StoredCluster, StoredRevisions};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};

/// The number of bytes per script.
const PART_SIZE: u64 = 1 << 17;
/// The maximum number of parts. The list of a real cluster takes fewer than ten.
const MAX_PARTS: usize = 32;
/// No database has more bytes than this, and the reader needs memory for each page.
const FILE_SIZE_LIMIT: u64 = 1 << 38;

/// The parts of a file that were fetched. Reading any other fails, and notes it.
#[derive(Default)]
struct Parts {
    parts: BTreeMap<u64, Vec<u8>>,
    position: u64,
    missing: Option<u64>,
}

impl Read for Parts {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(part) = self.parts.get(&(self.position / PART_SIZE)) else {
            self.missing = Some(self.position / PART_SIZE);
            return Err(ErrorKind::NotFound.into());
        };
        let offset = usize::try_from(self.position % PART_SIZE).unwrap_or_default();
        let length = part.get(offset..).unwrap_or_default().read(buffer)?;
        self.position += length as u64;
        Ok(length)
    }
}

impl Seek for Parts {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let SeekFrom::Start(position) = to else { return Err(ErrorKind::Unsupported.into()) };
        self.position = position;
        Ok(position)
    }
}

/// Reads the member list and the cluster's version from a member's database. `None` if the database is missing or damaged.
///
/// # Errors
/// The host cannot be reached.
pub async fn read_cluster_from_database(
    connection: &Connection,
    data_folder: &str,
) -> Result<Option<StoredCluster>, HostError> {
    read_cluster_from_file(connection, &format!("{data_folder}/member/snap/db")).await
}

/// Reads what the database at `path` says about its cluster.
///
/// # Errors
/// The host cannot be reached.
pub async fn read_cluster_from_file(connection: &Connection, path: &str) -> Result<Option<StoredCluster>, HostError> {
    parse_remote_file(connection, path, |file, size| StoredCluster::read(file, size)).await
}

/// The same with the revisions at which the database ends.
///
/// # Errors
/// The host cannot be reached.
pub async fn read_cluster_and_revisions_from_file(
    connection: &Connection,
    path: &str,
) -> Result<Option<(StoredCluster, StoredRevisions)>, HostError> {
    let parse =
        |file: &mut Parts, size| Ok((StoredCluster::read(&mut *file, size)?, StoredRevisions::read(file, size)?));
    parse_remote_file(connection, path, parse).await
}

/// To avoid downloading the whole file, this parses the parts that it has, fetches the part that the parser misses, and repeats.
/// `parse` also gets the size of the file.
async fn parse_remote_file<T>(
    connection: &Connection,
    path: &str,
    parse: impl Fn(&mut Parts, u64) -> io::Result<T>,
) -> Result<Option<T>, HostError> {
    let mut partial_file = Parts::default();
    let mut part_number = 0;
    for _ in 0..MAX_PARTS {
        let Some(part) = download_database_part(connection, path, part_number).await? else { return Ok(None) };
        partial_file.parts.insert(part_number, part.bytes);
        if let Ok(parsed) = parse(&mut partial_file, part.file_size) {
            return Ok(Some(parsed));
        }
        // `partial_file` notes which part the parser has missed. A failure without such a part means damage.
        let Some(missing_part) = partial_file.missing.take() else { return Ok(None) };
        part_number = missing_part;
    }
    Ok(None)
}

struct DatabasePart {
    /// The size of the whole file in bytes.
    file_size: u64,
    bytes: Vec<u8>,
}

/// Downloads one part of the database at `path`. The parts are numbered from 0. `None` if the host reports no plausible size.
async fn download_database_part(
    connection: &Connection,
    path: &str,
    part_number: u64,
) -> Result<Option<DatabasePart>, HostError> {
    let script = ReadDatabaseScript { file: &path, size: &PART_SIZE, part: &part_number }.text();
    let output = connection.run(Script::read_only("read the member list", &script).printing_secrets()).await?;
    Ok(parse_database_part(&String::from_utf8_lossy(&output)))
}

/// Parses a line with the file's size, and a part in Base64 after it, such as `20480\nAAAA`.
/// `None` if the size is missing or implausible. Invalid Base64 yields an empty part.
fn parse_database_part(output: &str) -> Option<DatabasePart> {
    let (size_line, base64) = output.split_once('\n')?;
    let file_size: u64 = size_line.parse().ok()?;
    if file_size >= FILE_SIZE_LIMIT {
        return None;
    }
    let bytes = data_encoding::BASE64.decode(base64.trim().as_bytes()).unwrap_or_default();
    Some(DatabasePart { file_size, bytes })
}
