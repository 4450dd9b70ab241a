//! Reads a file that several threads share, and counts the bytes for a progress bar.

use crate::scratch::Scratch;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Clones share the file and the count. Each has its own position.
#[derive(Debug, Clone)]
pub struct Reader {
    file: Arc<File>,
    position: u64,
    count: Arc<AtomicU64>,
    _scratch: Option<Arc<Scratch>>,
}

impl Reader {
    /// # Errors
    /// The file cannot be opened.
    pub fn open(path: &Path) -> io::Result<Self> {
        Ok(Self { file: Arc::new(File::open(path)?), position: 0, count: Arc::default(), _scratch: None })
    }

    /// Opens a temporary file of this run. If that is deleted meanwhile, the last clone frees it in pieces.
    ///
    /// # Errors
    /// The file cannot be opened.
    pub fn open_temporary(path: &Path) -> io::Result<Self> {
        Ok(Self { _scratch: Some(Arc::new(Scratch(File::open(path)?))), ..Self::open(path)? })
    }

    /// The size of the file in bytes.
    ///
    /// # Errors
    /// The file system does not tell it.
    pub fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    /// The number of bytes that all clones have read.
    #[must_use]
    pub fn bytes_read(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.file.read_at(buffer, self.position)?;
        self.position += length as u64;
        self.count.fetch_add(length as u64, Ordering::Relaxed);
        Ok(length)
    }
}

impl Seek for Reader {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::End(offset) => self.size()?.checked_add_signed(offset),
            SeekFrom::Current(offset) => self.position.checked_add_signed(offset),
        };
        self.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.position)
    }
}
