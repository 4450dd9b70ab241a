//! Renders log entries as text and as JSON.

use super::entry::LogEntry;
use common::text::{Style, pad, width, wrap};
use etcd::log::Level;
use serde_json::json;
use time::format_description::BorrowedFormatItem;
use time::macros::format_description;
use time::{Date, OffsetDateTime};

const CLOCK: &[BorrowedFormatItem<'_>] = format_description!("[hour]:[minute]:[second].[subsecond digits:3]");
const DAY: &[BorrowedFormatItem<'_>] = format_description!("[year]-[month]-[day]");
const STAMP: &[BorrowedFormatItem<'_>] =
    format_description!("[year]-[month]-[day]T[hour]:[minute]:[second].[subsecond digits:3]Z");
/// With the precision of the journal.
const PRECISE: &[BorrowedFormatItem<'_>] =
    format_description!("[year]-[month]-[day]T[hour]:[minute]:[second].[subsecond digits:6]Z");
/// The minimum width for messages. On narrower terminals, continuation lines start further to the left.
const NARROWEST: usize = 40;

/// Renders the entries of several hosts one after the other.
#[derive(Debug)]
pub struct LogFormatter {
    json: bool,
    style: Style,
    /// The width of the terminal, if the output is one.
    terminal: Option<usize>,
    hosts: Vec<String>,
    /// The width of the longest host name.
    names: usize,
    /// The day of the last entry.
    day: Option<Date>,
}

impl LogFormatter {
    /// Creates a formatter for entries of `hosts`, as text or as JSON lines. On a terminal with this many columns, text
    /// is wrapped, and each day has a heading.
    #[must_use]
    pub fn new(json: bool, style: Style, terminal: Option<usize>, hosts: Vec<String>) -> Self {
        let names = hosts.iter().map(|host| width(host)).max().unwrap_or_default();
        Self { json, style, terminal, hosts, names, day: None }
    }

    /// Renders an entry, with a line feed at the end.
    #[must_use]
    pub fn render(&mut self, entry: &LogEntry) -> String {
        let host = self.hosts.get(entry.host).cloned().unwrap_or_default();
        if self.json { json(entry, &host) } else { self.text(entry, &host) }
    }

    /// Renders an entry with its message as it was written. Only a terminal gets control characters escaped.
    #[must_use]
    pub fn render_raw(&self, entry: &LogEntry) -> Vec<u8> {
        let host = self.hosts.get(entry.host).map_or("", String::as_str);
        let message = String::from_utf8_lossy(&entry.entry.message);
        if self.json {
            let mut line = json_head(entry, host);
            line["message"] = json!(message);
            return common::text::json(&line).into_bytes();
        }
        let mut line = Vec::new();
        if self.hosts.len() > 1 {
            line.extend(format!("{} ", self.style.tint(entry.host, pad(host, self.names))).into_bytes());
        }
        match self.terminal {
            Some(_) => line.extend(common::text::visible(&message).into_bytes()),
            None => line.extend(&entry.entry.message),
        }
        line.push(b'\n');
        line
    }

    fn text(&mut self, entry: &LogEntry, host: &str) -> String {
        let time = time(entry);
        let mut heading = String::new();
        let clock = if self.terminal.is_some() {
            if self.day.replace(time.date()) != Some(time.date()) {
                heading = self.style.dim(format!("{} UTC", time.format(DAY).unwrap_or_default())) + "\n";
            }
            time.format(CLOCK)
        } else {
            time.format(STAMP)
        };
        let clock = clock.unwrap_or_default();
        let level = pad(&entry.line.level.map(|level| level.name().to_uppercase()).unwrap_or_default(), 5);
        let begin = width(&clock) + 1 + self.names + 2 + 5 + 2;
        let level = match entry.line.level {
            Some(Level::Error | Level::Panic | Level::Fatal) => self.style.bad(level),
            Some(Level::Warn) => self.style.warn(level),
            Some(Level::Debug) => self.style.dim(level),
            Some(Level::Info) | None => level,
        };
        let name = self.style.tint(entry.host, pad(host, self.names));
        let message = entry.message();
        let (indent, lines) = match self.terminal {
            Some(columns) if columns >= begin + NARROWEST => (begin, wrap_behind(&message, columns - begin, 0)),
            Some(columns) => (4, wrap_behind(&message, columns.saturating_sub(4).max(1), begin.saturating_sub(4))),
            None => (begin, message.lines().map(str::to_owned).collect()),
        };
        let message = lines.join(&format!("\n{}", " ".repeat(indent)));
        let line = format!("{} {name}  {level}  {message}", self.style.dim(clock));
        format!("{heading}{}\n", line.trim_end())
    }
}

fn time(entry: &LogEntry) -> OffsetDateTime {
    OffsetDateTime::from_unix_timestamp_nanos(i128::from(entry.entry.micros) * 1000)
        .unwrap_or(OffsetDateTime::UNIX_EPOCH)
}

/// Wraps `text` at `columns`. The first line is shorter by `used` columns.
fn wrap_behind(text: &str, columns: usize, used: usize) -> Vec<String> {
    // A placeholder stands for the used part of the first line.
    let mut lines = wrap(&format!("{}{text}", "x".repeat(used)), columns);
    if let Some(first) = lines.first_mut() {
        first.drain(..used);
    }
    lines
}

fn json(entry: &LogEntry, host: &str) -> String {
    let mut line = json_head(entry, host);
    line["message"] = json!(entry.line.message);
    line["fields"] = json!(entry.line.fields);
    common::text::json(&line)
}

fn json_head(entry: &LogEntry, host: &str) -> serde_json::Value {
    json!({
        "v": 1,
        "time": time(entry).format(PRECISE).unwrap_or_default(),
        "host": host,
        "from": entry.entry.from,
        "level": entry.line.level.map(Level::name),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::host::Entry;

    fn entry(host: usize, micros: i64, from: &str, priority: Option<u8>, message: &[u8]) -> LogEntry {
        let micros = 1_795_661_605_997_157 + micros;
        let (from, message, cursor) = (from.to_owned(), message.to_vec(), String::new());
        LogEntry::new(host, Entry { micros, cursor, from, priority, message, cut: false })
    }

    /// Messages of etcd 3.5.16 and systemd 252.
    fn entries() -> Vec<LogEntry> {
        type Written = (usize, i64, &'static str, Option<u8>, &'static [u8]);
        let lines: [Written; 6] = [
            (0, 0, "systemd", Some(6), b"Started etcd.service - etcd."),
            (1, 3_000, "etcd", None, br#"{"level":"info","ts":"2026-11-26T02:53:25.999200Z","caller":"embed/etcd.go:600","msg":"serving peer traffic","address":"10.19.4.55:2380"}"#),
            (1, 3_000, "etcd", None, br#"{"level":"warn","ts":"2026-11-26T02:53:26.000357Z","caller":"wal/wal.go:805","msg":"slow fdatasync","took":"1.234567891s","expected-duration":"1s"}"#),
            (0, 5_000_000, "etcd", None, br#"{"level":"error","ts":"x","caller":"a.go:1","msg":"failed","tries":3,"empty":"","list":["a",1],"error":"dial tcp: refused","stacktrace":"main.main\n\t/a.go:12"}"#),
            (0, 5_000_001, "etcd", None, b"panic: \x1b[31mred\x07"),
            (1, 90_000_000_000, "systemd", Some(4), b"etcd.service: Failed with result 'exit-code'."),
        ];
        lines.into_iter().map(|(host, at, from, priority, text)| entry(host, at, from, priority, text)).collect()
    }

    #[test]
    fn raw_messages() {
        let raw = |json, terminal, hosts: &[&str]| {
            let hosts = hosts.iter().map(ToString::to_string).collect();
            LogFormatter::new(json, Style::new(false), terminal, hosts).render_raw(&entry(
                0,
                0,
                "etcd",
                None,
                b"a\x1b\xff",
            ))
        };
        assert_eq!(raw(false, None, &["n1"]), b"a\x1b\xff\n");
        assert_eq!(raw(false, None, &["n1", "node02"]), b"n1     a\x1b\xff\n");
        assert!(!raw(false, Some(80), &["n1"]).contains(&0x1b));
        let line: serde_json::Value = serde_json::from_slice(&raw(true, None, &["n1"])).unwrap();
        assert_eq!((&line["message"], line.get("fields")), (&json!("a\u{1b}\u{fffd}"), None));
    }

    fn render(json: bool, color: bool, terminal: Option<usize>, hosts: &[&str]) -> String {
        let hosts = hosts.iter().map(ToString::to_string).collect();
        let mut formatter = LogFormatter::new(json, Style::new(color), terminal, hosts);
        entries().iter().map(|entry| formatter.render(entry)).collect()
    }

    #[test]
    fn lines_in_a_pipe_have_the_full_time() {
        assert_eq!(
            render(false, false, None, &["node01", "n2"]),
            r#"2026-11-26T02:53:25.997Z node01  INFO   systemd: Started etcd.service - etcd.
2026-11-26T02:53:26.000Z n2      INFO   serving peer traffic  address=10.19.4.55:2380
2026-11-26T02:53:26.000Z n2      WARN   slow fdatasync  took=1.234567891s expected-duration=1s
2026-11-26T02:53:30.997Z node01  ERROR  failed  error="dial tcp: refused" tries=3 empty="" list=["a",1]
                                        main.main
                                         /a.go:12
2026-11-26T02:53:30.997Z node01         panic: red�
2026-11-27T03:53:25.997Z n2      WARN   systemd: etcd.service: Failed with result 'exit-code'.
"#
        );
    }

    #[test]
    fn lines_on_a_terminal_are_wrapped_below_a_heading_per_day() {
        assert_eq!(
            render(false, false, Some(72), &["node01", "n2"]),
            r#"2026-11-26 UTC
02:53:25.997 node01  INFO   systemd: Started etcd.service - etcd.
02:53:26.000 n2      INFO   serving peer traffic
                            address=10.19.4.55:2380
02:53:26.000 n2      WARN   slow fdatasync  took=1.234567891s
                            expected-duration=1s
02:53:30.997 node01  ERROR  failed  error="dial tcp: refused" tries=3
                            empty="" list=["a",1]
                            main.main
                             /a.go:12
02:53:30.997 node01         panic: red�
2026-11-27 UTC
03:53:25.997 n2      WARN   systemd: etcd.service: Failed with result
                            'exit-code'.
"#
        );
        let narrow = render(false, false, Some(50), &["node01", "n2"]);
        assert!(
            narrow
                .contains("\n02:53:26.000 n2      WARN   slow fdatasync\n    took=1.234567891s expected-duration=1s\n"),
            "{narrow}"
        );
    }

    #[test]
    fn hosts_and_levels_are_coloured() {
        let colored = render(false, true, Some(200), &["node01", "n2"]);
        assert!(colored.contains(
            "\n\u{1b}[2m02:53:26.000\u{1b}[0m \u{1b}[35mn2    \u{1b}[0m  \u{1b}[33mWARN \u{1b}[0m  slow fdatasync  took"
        ), "{colored:?}");
        assert!(colored.contains("\u{1b}[36mnode01\u{1b}[0m  \u{1b}[31mERROR\u{1b}[0m  failed"), "{colored:?}");
    }

    #[test]
    fn json_lines() {
        let json = render(true, true, Some(80), &["node01", "n2"]);
        let lines: Vec<_> = json.lines().collect();
        assert_eq!(
            lines[0],
            r#"{"v":1,"time":"2026-11-26T02:53:25.997157Z","host":"node01","from":"systemd","level":"info","message":"Started etcd.service - etcd.","fields":{}}"#
        );
        assert_eq!(
            lines[2],
            r#"{"v":1,"time":"2026-11-26T02:53:26.000157Z","host":"n2","from":"etcd","level":"warn","message":"slow fdatasync","fields":{"caller":"wal/wal.go:805","took":"1.234567891s","expected-duration":"1s"}}"#
        );
        assert!(lines[4].contains(r#""level":null,"message":"panic: \u001b[31mred\u0007","#), "{}", lines[4]);
    }
}
