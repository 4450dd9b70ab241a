//! Reads local files with a size limit and a time limit. The file may be a pipe or a device.

mod ignored_folder;
#[cfg(test)]
mod tests;

pub use ignored_folder::create_ignored_folder;

use rustix::fs::OFlags;
use std::fs::{File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

/// The time limit for each read from a pipe.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// An open file. A pipe without a writer reads as empty. A pipe whose writer sends nothing for ten seconds is an error.
#[derive(Debug)]
pub struct Reader(File);

/// Opens a file for reading.
///
/// # Errors
/// The file cannot be opened.
pub fn open(path: &Path) -> io::Result<Reader> {
    let flags = i32::try_from(OFlags::NONBLOCK.bits()).unwrap_or_default();
    Ok(Reader(OpenOptions::new().read(true).custom_flags(flags).open(path)?))
}

/// Reads a file of at most `limit` bytes.
///
/// # Errors
/// The file cannot be read, or it is too large ([`io::ErrorKind::FileTooLarge`]).
pub fn read(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let file = open(path)?;
    // A growing vector would leave copies of a private key in freed memory.
    let mut bytes = Vec::with_capacity(file.size()?.min(limit).try_into().unwrap_or(0) + 1);
    file.take(limit.saturating_add(1)).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > limit {
        let problem = format!("it is larger than the {} MiB limit for such a file", limit.div_ceil(1 << 20));
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, problem));
    }
    Ok(bytes)
}

/// Reads a UTF-8 file of at most `limit` bytes.
///
/// # Errors
/// See [`read`]. Text that is not UTF-8 is an error, too.
pub fn text(path: &Path, limit: u64) -> io::Result<String> {
    String::from_utf8(read(path, limit)?)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error.utf8_error()))
}

/// The text without the byte order mark with which editors on Windows begin a file.
#[must_use]
pub fn without_byte_order_mark(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}

impl Reader {
    /// The current size in bytes; 0 for a pipe.
    ///
    /// # Errors
    /// The metadata cannot be read.
    pub fn size(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let start = Instant::now();
        loop {
            match self.0.read(buffer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    if start.elapsed() >= READ_TIMEOUT {
                        return Err(io::Error::new(io::ErrorKind::TimedOut, "timed out"));
                    }
                    std::thread::sleep(POLL_INTERVAL);
                }
                result => return result,
            }
        }
    }
}
