//! Parsed journal entries.

use common::text::visible;
use etcd::log::{Level, Line};
use model::host::{BINARIES, Entry};
use serde_json::Value;
use std::fmt::Write as _;

/// A parsed entry of a host's journal.
#[derive(Debug, Clone, PartialEq)]
pub struct LogEntry {
    /// The index of the host in the list of hosts.
    pub host: usize,
    pub entry: Entry,
    /// The parsed message.
    pub line: Line,
}

impl LogEntry {
    #[must_use]
    pub fn new(host: usize, entry: Entry) -> Self {
        let mut line = Line::read(&String::from_utf8_lossy(&entry.message));
        line.level = line.level.or(entry.priority.map(Level::of_priority));
        Self { host, entry, line }
    }

    /// Whether the entry has this level or a higher one. Entries without a level count as well, such as the lines of a
    /// stack trace.
    #[must_use]
    pub fn is_at_least(&self, level: Option<Level>) -> bool {
        level.is_none_or(|least| self.line.level.is_none_or(|level| level >= least))
    }

    /// Whether the message contains `text`, as it was written or as it is shown. `text` is in lower case.
    #[must_use]
    pub fn contains(&self, text: &str) -> bool {
        String::from_utf8_lossy(&self.entry.message).to_lowercase().contains(text)
            || self.message().to_lowercase().contains(text)
    }

    /// Whether another program than etcd wrote it, such as systemd.
    fn is_foreign(&self) -> bool {
        self.entry.from != BINARIES[0] && !self.entry.from.is_empty()
    }

    /// The message and its fields as readable text. A stack trace follows on lines of its own.
    #[must_use]
    pub fn message(&self) -> String {
        let mut message = String::new();
        if self.is_foreign() {
            let _ = write!(message, "{}: ", visible(&self.entry.from));
        }
        message += &visible(&self.line.message);
        let mut stack_trace = String::new();
        for (at, (name, value)) in self.line.fields.iter().filter(|(name, _)| *name != "caller").enumerate() {
            match value {
                Value::String(stack) if name == "stacktrace" => stack_trace = format!("\n{}", visible(stack)),
                value => {
                    let separator = if at == 0 { "  " } else { " " };
                    let _ = write!(message, "{separator}{}={}", visible(name), visible(&unquoted(value)));
                }
            }
        }
        message += &stack_trace;
        if self.entry.cut {
            message += " … (cut off)";
        }
        message
    }
}

/// A value without quotes, unless its end would be unclear.
fn unquoted(value: &Value) -> String {
    let needs_quotes = |c: char| c.is_whitespace() || c.is_control() || c == '"' || c == '=';
    match value {
        Value::String(text) if !text.is_empty() && !text.contains(needs_quotes) => text.clone(),
        value => value.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// etcd 3.4.23 with capnslog writes to the journal itself, and sets the priority.
    #[test]
    fn priorities_become_levels() {
        for (from, priority, foreign, level) in [
            ("etcd", Some(6), false, Some(Level::Info)),
            ("etcd", Some(4), false, Some(Level::Warn)),
            ("etcd", None, false, None),
            ("systemd", Some(3), true, Some(Level::Error)),
            ("(etcd)", Some(3), true, Some(Level::Error)),
        ] {
            let (from, message) = (from.to_owned(), b"recognized and used environment variable ETCD_LOGGER=capnslog");
            let entry =
                Entry { micros: 0, cursor: String::new(), from, priority, message: message.to_vec(), cut: false };
            let entry = LogEntry::new(0, entry);
            assert_eq!((entry.is_foreign(), entry.line.level), (foreign, level), "{entry:?}");
        }
    }

    #[test]
    fn entries_of_a_minimum_level() {
        let slow = r#"{"level":"warn","msg":"slow fdatasync","took":"1.2s"}"#;
        for (level, from, priority, text, expected) in [
            (None, "etcd", None, slow, true),
            (Some(Level::Warn), "etcd", None, slow, true),
            (Some(Level::Error), "etcd", None, slow, false),
            (Some(Level::Error), "etcd", None, "goroutine 1 [running]:", true),
            (Some(Level::Warn), "systemd", Some(6), "Started etcd.service.", false),
            (Some(Level::Warn), "systemd", Some(4), "etcd.service: Failed with result 'exit-code'.", true),
        ] {
            let entry = Entry {
                micros: 0,
                cursor: String::new(),
                from: from.to_owned(),
                priority,
                message: text.into(),
                cut: false,
            };
            assert_eq!(LogEntry::new(0, entry).is_at_least(level), expected, "{level:?} {text}");
        }
    }

    #[test]
    fn cut_messages_say_so() {
        let (cursor, from, message) = (String::new(), "etcd".to_owned(), b"much".to_vec());
        let entry = Entry { micros: 0, cursor, from, priority: None, message, cut: true };
        assert_eq!(LogEntry::new(0, entry).message(), "much … (cut off)");
    }
}
