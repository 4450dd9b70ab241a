//! Frees a large temporary file in pieces. A disk that discards a gigabyte at once holds up the syncs of a member for a second.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::time::Instant;

const PIECE: u64 = 32 << 20;

/// A file that no other process uses any more when this is dropped. It stays whole if it has a name, or another descriptor.
#[derive(Debug)]
pub(crate) struct Scratch(pub File);

impl Scratch {
    fn shrink(&self) -> io::Result<()> {
        let own = self.0.metadata()?;
        if own.nlink() > 0 || own.len() <= PIECE {
            return Ok(());
        }
        let open = fs::read_dir("/proc/self/fd")?.collect::<io::Result<Vec<_>>>()?;
        let open = open.iter().filter_map(|entry| fs::metadata(entry.path()).ok());
        if open.filter(|other| (other.dev(), other.ino()) == (own.dev(), own.ino())).count() != 1 {
            return Ok(());
        }
        let file = File::options().write(true).open(format!("/proc/self/fd/{}", self.0.as_raw_fd()))?;
        for pieces in (0..=own.len() / PIECE).rev() {
            let begun = Instant::now();
            file.set_len(pieces * PIECE)?;
            std::thread::sleep(begun.elapsed() / 2);
        }
        Ok(())
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // Closing the file frees the rest.
        let _ = self.shrink();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_that_nobody_can_read_any_more_shrinks() {
        let (file, name) = tempfile::NamedTempFile::new().unwrap().into_parts();
        file.set_len(3 * PIECE).unwrap();
        let scratch = Scratch(file);
        let size = || scratch.shrink().and_then(|()| scratch.0.metadata()).unwrap().len();
        assert_eq!(size(), 3 * PIECE);
        let reader = File::open(&name).unwrap();
        drop(name);
        assert_eq!(size(), 3 * PIECE);
        drop(reader);
        assert_eq!(size(), 0);
    }
}
