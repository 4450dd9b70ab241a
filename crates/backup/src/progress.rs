//! Tells the user how far long steps have come.

use crate::session::{Backups, Notice};
use etcd::snapshot::Reader;
use std::path::Path;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_millis(100);
/// A step that ends sooner shows no progress.
const SHORT: Duration = Duration::from_millis(500);

/// Ends the display when a step ends, also by Ctrl-C.
struct Shown<'a>(&'a dyn Fn(Notice));

impl Drop for Shown<'_> {
    fn drop(&mut self) {
        (self.0)(Notice::ProgressEnded);
    }
}

impl Backups<'_> {
    /// Waits for `work`. `bytes` returns how many are done, and how many there are.
    pub(super) async fn with_progress<T>(
        &self,
        what: &str,
        bytes: impl Fn() -> (u64, u64),
        work: impl Future<Output = T>,
    ) -> T {
        let show = async {
            tokio::time::sleep(SHORT).await;
            let _shown = Shown(self.tell);
            loop {
                let (done, total) = bytes();
                (self.tell)(Notice::Progress { what: what.to_owned(), done: done.min(total), total });
                tokio::time::sleep(INTERVAL).await;
            }
        };
        tokio::select! {
            done = Box::pin(work) => done,
            never = show => never,
        }
    }

    /// The same for work of another program, which does not tell how far it is.
    pub(super) async fn waiting<T>(&self, what: &str, work: impl Future<Output = T>) -> T {
        self.with_progress(what, || (0, 0), work).await
    }

    /// The same for work that reads each of these files once.
    pub(super) async fn reading<T>(&self, what: &str, files: &[&Reader], work: impl Future<Output = T>) -> T {
        let read = || files.iter().map(|file| file.bytes_read()).sum::<u64>();
        let (before, total) = (read(), files.iter().filter_map(|file| file.size().ok()).sum());
        self.with_progress(what, || (read() - before, total), work).await
    }

    /// The same for work that writes a file of about `size` bytes.
    pub(super) async fn writing<T>(&self, what: &str, file: &Path, size: u64, work: impl Future<Output = T>) -> T {
        self.with_progress(what, || (file.metadata().map_or(0, |file| file.len()), size), work).await
    }
}
