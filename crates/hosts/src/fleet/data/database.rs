//! Reads the member list from a database on a host, without fetching more of the file than the pages that lead to it.

use crate::fleet::scripts::ReadDatabaseScript;
use crate::host::{Connection, HostError, Script};
use etcd::snapshot::StoredCluster;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom};

/// The number of bytes per script.
const PART: u64 = 1 << 17;
/// The maximum number of parts. The list of a real cluster takes fewer than ten.
const PARTS: usize = 32;
/// No database has more bytes than this, and the reader needs memory for each page.
const LARGEST: u64 = 1 << 38;

/// The parts of a file that were fetched. Reading any other fails, and notes it.
#[derive(Default)]
struct Parts {
    parts: BTreeMap<u64, Vec<u8>>,
    position: u64,
    missing: Option<u64>,
}

impl Read for Parts {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(part) = self.parts.get(&(self.position / PART)) else {
            self.missing = Some(self.position / PART);
            return Err(ErrorKind::NotFound.into());
        };
        let offset = usize::try_from(self.position % PART).unwrap_or_default();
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

/// The cluster of the member with this data folder. `None` if the database is missing or damaged.
///
/// # Errors
/// The host cannot be reached.
pub async fn read_cluster_from_database(
    connection: &Connection,
    data: &str,
) -> Result<Option<StoredCluster>, HostError> {
    let (file, mut parts, mut next) = (format!("{data}/member/snap/db"), Parts::default(), 0);
    for _ in 0..PARTS {
        let text = ReadDatabaseScript { file: &file, size: &PART, part: &next }.text();
        let answer = connection.run(Script::read_only("read the member list", &text).printing_secrets()).await?;
        let answer = String::from_utf8_lossy(&answer);
        let Some((Ok(size @ ..LARGEST), bytes)) = answer.split_once('\n').map(|(size, rest)| (size.parse(), rest))
        else {
            break;
        };
        parts.parts.insert(next, data_encoding::BASE64.decode(bytes.trim().as_bytes()).unwrap_or_default());
        match (StoredCluster::read(&mut parts, size), parts.missing.take()) {
            (Err(_), Some(missing)) => next = missing,
            (stored, _) => return Ok(stored.ok()),
        }
    }
    Ok(None)
}
