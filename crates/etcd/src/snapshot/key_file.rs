//! Keys with their values in a temporary file, since they can be as large as a database.

use super::contents::SnapshotError;
use super::keyspace::{KeyValue, Location};
use super::reader::Reader;
use prost::Message as _;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

#[derive(Debug)]
pub struct KeyFile {
    writer: File,
    reader: Reader,
    locations: Vec<Location>,
}

impl PartialEq for KeyFile {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl KeyFile {
    /// Uses an empty file, which no other user may be able to read. The file may be deleted afterwards.
    pub fn new(path: &Path) -> io::Result<Self> {
        Ok(Self { writer: File::options().write(true).open(path)?, reader: Reader::open(path)?, locations: Vec::new() })
    }

    pub fn push(&mut self, one: &KeyValue) -> io::Result<()> {
        let (bytes, offset) =
            (one.encode_to_vec(), self.locations.last().map_or(0, |last| last.offset + last.length as u64));
        self.writer.write_all_at(&bytes, offset)?;
        self.locations.push(Location { offset, length: bytes.len() });
        Ok(())
    }

    #[must_use]
    pub fn count(&self) -> usize {
        self.locations.len()
    }

    #[must_use]
    pub fn file(&self) -> &Reader {
        &self.reader
    }

    /// Visits each key with its location. An error of `visit` ends it.
    pub fn key_values(&self, mut visit: impl FnMut(KeyValue, Location) -> io::Result<()>) -> Result<(), SnapshotError> {
        let mut file = self.reader.clone();
        self.locations.iter().try_for_each(|location| Ok(visit(location.read(&mut file)?, *location)?))
    }
}
