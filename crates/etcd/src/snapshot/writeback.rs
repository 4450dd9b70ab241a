//! Syncs a file while it grows, so that the sync at its end has little left to do.

use std::fs::File;
use std::io;
use std::thread::{Builder, JoinHandle};

/// The least number of bytes between two syncs.
const INTERVAL: usize = 32 << 20;

#[derive(Debug, Default)]
pub(super) struct Writeback {
    unsynced: usize,
    running: Option<JoinHandle<io::Result<()>>>,
}

impl Writeback {
    /// Notes that the file has grown. Waits for the disk only if that falls behind.
    pub fn add(&mut self, file: &File, bytes: usize) -> io::Result<()> {
        self.unsynced += bytes;
        let is_idle = self.running.as_ref().is_none_or(JoinHandle::is_finished);
        if self.unsynced >= if is_idle { INTERVAL } else { 2 * INTERVAL } {
            self.join()?;
            let file = file.try_clone()?;
            *self = Self { unsynced: 0, running: Some(Builder::new().spawn(move || file.sync_data())?) };
        }
        Ok(())
    }

    /// Writes the whole file to the disk.
    pub fn sync_all(&mut self, file: &File) -> io::Result<()> {
        self.join()?;
        file.sync_all()
    }

    /// The kernel reports a failed write only once, so the result of each sync counts.
    fn join(&mut self) -> io::Result<()> {
        self.running.take().map_or(Ok(()), |sync| sync.join().unwrap_or(Err(io::ErrorKind::Other.into())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::fd::OwnedFd;

    #[test]
    fn an_early_sync_that_fails_fails_the_last_one() {
        let (pipe, file) = (File::from(OwnedFd::from(io::pipe().unwrap().1)), tempfile::tempfile().unwrap());
        for (first, bytes, succeeds) in [(&file, INTERVAL, true), (&pipe, INTERVAL, false), (&pipe, 1, true)] {
            let mut writeback = Writeback::default();
            writeback.add(first, bytes).unwrap();
            assert_eq!(writeback.sync_all(&file).is_ok(), succeeds);
        }
    }
}
