//! Prints journal entries.

use crate::cli::terminal::passthrough::write;
use common::error::Error;
use diagnosis::logs::{LogEntry, LogFormatter};
use etcd::log::Level;
use query::LogPrinter;
use report::Output;
use ssh::Said;

/// The number of bytes that are collected before they are written.
const BUFFER: usize = 64 << 10;

pub(super) struct Printer<'a> {
    output: &'a Output,
    renderer: LogFormatter,
    /// The minimum level.
    level: Option<Level>,
    /// The text that a message must contain, in lower case.
    text: Option<String>,
    raw: bool,
    buffer: Vec<u8>,
}

impl<'a> Printer<'a> {
    pub fn new(
        output: &'a Output,
        renderer: LogFormatter,
        level: Option<Level>,
        text: Option<&str>,
        raw: bool,
    ) -> Self {
        Self { output, renderer, level, text: text.map(str::to_lowercase), raw, buffer: Vec::new() }
    }
}

impl LogPrinter for Printer<'_> {
    /// Prints an entry, unless a filter hides it.
    async fn print(&mut self, entry: &LogEntry) -> Result<bool, Error> {
        if entry.is_at_least(self.level) && self.text.as_ref().is_none_or(|text| entry.contains(text)) {
            let line =
                if self.raw { self.renderer.render_raw(entry) } else { self.renderer.render(entry).into_bytes() };
            self.buffer.extend(line);
        }
        if self.buffer.len() < BUFFER { Ok(true) } else { self.flush().await }
    }

    async fn flush(&mut self) -> Result<bool, Error> {
        write(self.output, Said::Out(std::mem::take(&mut self.buffer).into())).await
    }
}
