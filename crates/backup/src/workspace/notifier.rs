//! Tells the user what is being done, and how far long steps have come.

use etcd::snapshot::Reader;
use std::path::Path;
use std::time::Duration;

const REDRAW_INTERVAL: Duration = Duration::from_millis(100);
/// A step that ends sooner shows no progress.
const DELAY_OF_BAR: Duration = Duration::from_millis(500);

/// A message for the user.
pub enum Notice {
    Step(String),
    Warning(String),
    /// How many bytes of a long step are done. A `total` of 0 is unknown.
    Progress {
        what: String,
        done: u64,
        total: u64,
    },
    ProgressEnded,
}

/// How far a step has come. A `total` of 0 is unknown.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ByteProgress {
    pub done: u64,
    pub total: u64,
}

/// Sends messages and progress to the user.
#[derive(Clone, Copy)]
pub struct Notifier<'a> {
    pub(crate) tell: &'a dyn Fn(Notice),
}

/// Removes the progress bar when a step ends, also by Ctrl-C.
struct BarGuard<'a> {
    tell: &'a dyn Fn(Notice),
}

impl Drop for BarGuard<'_> {
    fn drop(&mut self) {
        (self.tell)(Notice::ProgressEnded);
    }
}

impl Notifier<'_> {
    pub(crate) fn step(self, text: String) {
        (self.tell)(Notice::Step(text));
    }

    pub fn warn(self, text: String) {
        (self.tell)(Notice::Warning(text));
    }

    /// Waits for `work`, and meanwhile shows a progress bar with this label. `measure_progress` is polled for the bar.
    pub(crate) async fn show_progress<T>(
        self,
        label: &str,
        measure_progress: impl Fn() -> ByteProgress,
        work: impl Future<Output = T>,
    ) -> T {
        let draw_forever = async {
            // Work that ends quickly shows no bar.
            tokio::time::sleep(DELAY_OF_BAR).await;
            let _removes_bar = BarGuard { tell: self.tell };
            loop {
                let ByteProgress { done, total } = measure_progress();
                (self.tell)(Notice::Progress { what: label.to_owned(), done: done.min(total), total });
                tokio::time::sleep(REDRAW_INTERVAL).await;
            }
        };
        tokio::select! {
            result = Box::pin(work) => result,
            never = draw_forever => never,
        }
    }

    /// Shows `label` while it waits for work whose progress is unknown.
    pub(crate) async fn show_waiting<T>(self, label: &str, work: impl Future<Output = T>) -> T {
        self.show_progress(label, ByteProgress::default, work).await
    }

    /// Shows a progress bar while it waits for work that reads each of `files` once.
    pub(crate) async fn show_reading<T>(self, label: &str, files: &[&Reader], work: impl Future<Output = T>) -> T {
        let bytes_read = || files.iter().map(|file| file.bytes_read()).sum::<u64>();
        let read_before = bytes_read();
        // The sizes only scale the progress bar.
        let total = files.iter().filter_map(|file| file.size().ok()).sum();
        self.show_progress(label, || ByteProgress { done: bytes_read() - read_before, total }, work).await
    }

    /// Shows a progress bar while it waits for work that writes about `size` bytes to `file`.
    pub(crate) async fn show_writing<T>(self, label: &str, file: &Path, size: u64, work: impl Future<Output = T>) -> T {
        let progress = || ByteProgress { done: file.metadata().map_or(0, |file| file.len()), total: size };
        self.show_progress(label, progress, work).await
    }
}
