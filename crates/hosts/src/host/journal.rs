//! Reads a unit's journal as JSON, which keeps entries and fields apart.

use super::connection::Connection;
use super::error::HostError;
use super::scripts::{JournalScript, PodLogScript};
use super::stream::Stream;
use common::shell::quote;
use model::host::{Entry, HostLayout};
use model::inventory::Host;
use ssh::Said;
use std::collections::VecDeque;
use std::time::Duration;
use time::OffsetDateTime;
/// The maximum length of a JSON line. Binary messages take four characters per byte.
const LONGEST_LINE: usize = 512 << 10;
/// The maximum length of `journalctl`'s error messages.
const LONGEST_ERRORS: usize = 4 << 10;

/// A part of a journal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    /// Its begin.
    pub begin: Begin,
    /// Its end. `None` means the newest entry.
    pub until: Option<OffsetDateTime>,
    /// The maximum number of entries, counted from the end.
    pub last: Option<u32>,
    /// Whether to follow the journal.
    pub follow: bool,
}

/// The default time limit for the next existing entry.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// The begin of a part.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Begin {
    /// The oldest entry.
    Oldest,
    /// A time.
    Since(OffsetDateTime),
    /// The last boot of the host.
    Boot,
    /// After the entry with this [`Entry::cursor`].
    After(String),
}

/// The script that prints a part of the journal of `unit`.
fn script(unit: &str, part: &Part) -> String {
    let mut options = vec![format!("--unit={unit}")];
    match &part.begin {
        Begin::Oldest => {}
        Begin::Since(time) => options.push(format!("--since=@{}", time.unix_timestamp())),
        Begin::Boot => options.push("--boot".to_owned()),
        Begin::After(cursor) => options.push(format!("--after-cursor={cursor}")),
    }
    options.extend(part.until.map(|time| format!("--until=@{}", time.unix_timestamp())));
    options.extend(part.last.map(|last| format!("--lines={last}")));
    if part.follow {
        options.push("--follow".to_owned());
        // `--follow` alone would start with the last ten entries.
        options.extend(part.last.is_none().then(|| "--no-tail".to_owned()));
    }
    let options: Vec<String> = options.iter().map(|option| quote(option)).collect();
    format!("set -- {}\n{}", options.join(" "), JournalScript.text())
}

/// The script that prints the same of a static pod's log instead, if there is no such unit.
fn pod_script(unit: &str, part: &Part) -> String {
    let time = |time: &OffsetDateTime| time.unix_timestamp() * 1_000_000;
    let since = match &part.begin {
        Begin::Oldest | Begin::Boot => 0,
        Begin::Since(since) => time(since),
        Begin::After(cursor) => cursor.parse::<i64>().unwrap_or_default().saturating_add(1),
    };
    let script = PodLogScript {
        unit: &unit,
        since: &since,
        until: &part.until.as_ref().map_or(i64::MAX, time),
        last: &part.last.map_or("+1".to_owned(), |last| last.to_string()),
        follow: &if part.follow { "-F" } else { "" },
    };
    script.text()
}

/// Splits a stream of bytes into lines of limited length.
#[derive(Debug, Default)]
pub struct Lines {
    begun: Vec<u8>,
    /// Whether the current line is too long.
    skips: bool,
}

impl Lines {
    /// The lines that end with these bytes. `None` stands for a line that is too long.
    pub fn take(&mut self, mut bytes: &[u8], longest: usize) -> Vec<Option<Vec<u8>>> {
        let mut lines = Vec::new();
        while let Some(end) = bytes.iter().position(|byte| *byte == b'\n') {
            self.add(&bytes[..end], longest);
            let line = std::mem::take(&mut self.begun);
            lines.push(if std::mem::take(&mut self.skips) { None } else { Some(line) });
            bytes = &bytes[end + 1..];
        }
        self.add(bytes, longest);
        lines
    }

    fn add(&mut self, bytes: &[u8], longest: usize) {
        if self.skips || self.begun.len() + bytes.len() > longest {
            self.skips = true;
            self.begun = Vec::new();
        } else {
            self.begun.extend_from_slice(bytes);
        }
    }
}

/// A journal that is being read.
pub struct Journal {
    stream: Stream,
    connection: Connection,
    lines: Lines,
    read: VecDeque<Entry>,
    errors: Vec<u8>,
    /// The number of entries that are still to be read. `None` means all.
    remaining: Option<u64>,
    /// How long to wait for the next entry. `None` means without limit.
    patience: Option<Duration>,
    /// The number of entries that were too long.
    pub left_out: u64,
}

impl Connection {
    /// Reads a part of the journal of the host's member, the oldest entry first. Unless the journal is followed, waits at most
    /// `patience` for each entry.
    ///
    /// # Errors
    /// The host cannot be reached, or scripts cannot become root.
    pub async fn journal(&self, host: &Host, part: &Part, patience: Duration) -> Result<Journal, HostError> {
        let unit = HostLayout::of(host).unit;
        let may_be_pod = host.supervisor().stays_with_other_tool();
        let pod = if may_be_pod { pod_script(&unit, part) } else { String::new() };
        let stream = self.stream(WHAT, &(pod + &script(&unit, part))).await?;
        let (lines, read) = Default::default();
        Ok(Journal {
            stream,
            connection: self.clone(),
            lines,
            read,
            errors: Vec::new(),
            remaining: part.last.filter(|_| !part.follow).map(u64::from),
            patience: (!part.follow).then_some(patience),
            left_out: 0,
        })
    }
}

/// The purpose of the script, for messages.
const WHAT: &str = "read the journal";

impl Journal {
    /// The next entry. `None` after the last one.
    ///
    /// # Errors
    /// The connection ended, `journalctl` failed, or the host sent too much or nothing.
    pub async fn next(&mut self) -> Result<Option<Entry>, HostError> {
        let entry = match self.patience {
            Some(patience) => tokio::time::timeout(patience, self.read_next()).await.map_err(|_| {
                self.connection.garbled(WHAT, &format!("no entry came for {} s", patience.as_secs_f64()))
            })??,
            None => self.read_next().await?,
        };
        if entry.is_some() {
            if let Some(remaining) = &mut self.remaining {
                // Otherwise a host that never stops would block the others.
                let too_many = || self.connection.garbled(WHAT, "it gives more entries than it was asked for");
                *remaining = remaining.checked_sub(1).ok_or_else(too_many)?;
            }
            return Ok(entry);
        }
        match self.stream.status() {
            Some(0) => Ok(None),
            Some(status) => Err(self.connection.failed(WHAT, status.into(), &self.errors)),
            None => Err(self.connection.garbled(WHAT, "it ends early")),
        }
    }

    /// The next entry, as soon as it arrives.
    async fn read_next(&mut self) -> Result<Option<Entry>, HostError> {
        while self.read.is_empty() {
            match self.stream.next().await? {
                Some(Said::Out(bytes)) => self.take(&bytes),
                Some(Said::Err(bytes)) => self.add_error(&bytes),
                None => return Ok(None),
            }
        }
        Ok(self.read.pop_front())
    }

    fn take(&mut self, bytes: &[u8]) {
        for line in self.lines.take(bytes, LONGEST_LINE) {
            match line.as_deref().map(|line| (line, Entry::read(line))) {
                Some((_, Some(entry))) => self.read.push_back(entry),
                // On a terminal, error messages come with the output.
                Some((line, None)) => self.add_error(&[line, b"\n"].concat()),
                None => self.left_out += 1,
            }
        }
    }

    fn add_error(&mut self, bytes: &[u8]) {
        let room = LONGEST_ERRORS - self.errors.len();
        self.errors.extend_from_slice(&bytes[..bytes.len().min(room)]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::host::LONGEST_MESSAGE;
    use time::macros::datetime;

    #[test]
    fn options_of_journalctl() {
        let part = |begin, last, follow| Part { begin, until: None, last, follow };
        let since = || Begin::Since(datetime!(2026-11-26 02:53:25 UTC));
        for (part, expected) in [
            (part(Begin::Oldest, None, false), ""),
            (part(Begin::Boot, None, false), " --boot"),
            (part(Begin::Oldest, Some(200), false), " '--lines=200'"),
            (part(since(), Some(1), false), " '--since=@1795661605' '--lines=1'"),
            (
                Part { until: Some(datetime!(2026-11-26 03:00 UTC)), ..part(since(), None, false) },
                " '--since=@1795661605' '--until=@1795662000'",
            ),
            (
                part(Begin::After("s=8a9e;i=6e".to_owned()), None, true),
                " '--after-cursor=s=8a9e;i=6e' --follow --no-tail",
            ),
            (
                part(Begin::After("' $(rm x)".to_owned()), None, true),
                " '--after-cursor='\\'' $(rm x)' --follow --no-tail",
            ),
            (part(Begin::Oldest, Some(3), true), " '--lines=3' --follow"),
        ] {
            let script = script("etcd.service", &part);
            let line = script.lines().next().unwrap();
            assert_eq!(line.strip_prefix("set -- '--unit=etcd.service'"), Some(expected));
        }
    }

    fn entry(from: &str, priority: Option<u8>, message: &[u8]) -> Option<Entry> {
        let (micros, cursor) = (1_795_661_606_000_566, "s=8a9e;i=6e".to_owned());
        Some(Entry { micros, cursor, from: from.to_owned(), priority, message: message.to_vec(), cut: false })
    }

    #[test]
    fn entries_are_parsed() {
        let line = |fields: &str| {
            format!(r#"{{"__CURSOR":"s=8a9e;i=6e","__REALTIME_TIMESTAMP":"1795661606000566","_PID":"260",{fields}}}"#)
        };
        for (fields, expected) in [
            (
                r#""MESSAGE":"{\"level\":\"info\"}","PRIORITY":"6","SYSLOG_IDENTIFIER":"etcd","_COMM":"etcd","_TRANSPORT":"stdout""#,
                entry("etcd", None, br#"{"level":"info"}"#),
            ),
            (
                r#""MESSAGE":"Started etcd.service.","PRIORITY":"6","SYSLOG_IDENTIFIER":"systemd","_TRANSPORT":"journal""#,
                entry("systemd", Some(6), b"Started etcd.service."),
            ),
            (
                r#""MESSAGE":[97,27,255],"PRIORITY":"3","_COMM":"etcd","_TRANSPORT":"journal""#,
                entry("etcd", Some(3), b"a\x1b\xff"),
            ),
            (r#""MESSAGE":["one","two"],"PRIORITY":"9""#, entry("", None, b"one")),
            (r#""MESSAGE":[[104,105],"two"]"#, entry("", None, b"hi")),
            (r#""MESSAGE":null"#, entry("", None, b"")),
            (r#""PRIORITY":6"#, entry("", None, b"")),
        ] {
            assert_eq!(Entry::read(line(fields).as_bytes()), expected, "{fields}");
        }
        for line in ["", "{}", "-- No entries --", "[1]", r#"{"__REALTIME_TIMESTAMP":"soon"}"#, "{\"a\":\"\u{7f}"] {
            assert_eq!(Entry::read(line.as_bytes()), None, "{line}");
        }
        let long =
            Entry::read(line(&format!(r#""MESSAGE":"{}""#, "x".repeat(LONGEST_MESSAGE + 1))).as_bytes()).unwrap();
        assert_eq!((long.message.len(), long.cut), (LONGEST_MESSAGE, true));
    }

    #[test]
    fn long_lines_are_skipped() {
        let text = b"one\n\nthree\nfar too long\nfive\nsi";
        let expected: Vec<Option<Vec<u8>>> = [Some("one"), Some(""), Some("three"), None, Some("five")]
            .map(|line| Some(line?.as_bytes().to_vec()))
            .into();
        for size in 1..text.len() {
            let mut lines = Lines::default();
            let taken: Vec<_> = text.chunks(size).flat_map(|chunk| lines.take(chunk, 5)).collect();
            assert_eq!((taken, &lines.begun[..]), (expected.clone(), &b"si"[..]), "in pieces of {size}");
        }
        let mut endless = Lines::default();
        for _ in 0..1000 {
            assert_eq!(endless.take(&[b'x'; 100], 250), []);
            assert!(endless.begun.len() <= 250);
        }
    }
}
