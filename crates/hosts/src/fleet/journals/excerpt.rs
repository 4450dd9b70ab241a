//! Reads the symptoms in a member's log, of any size: from the journal, from a file, or from the log of a static pod.

use crate::fleet::scripts::ExcerptScript;
use crate::fleet::{HostHandle, TaskError};
use crate::host::{Lines, Stream};
use common::boxed;
use common::error::ExitStatus;
use etcd::symptom::{Event, WORDS};
use flate2::write::GzDecoder;
use model::host::{HostFacts, HostLayout};
use ssh::Said;
use std::io::Write as _;
use std::ops::Range;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

const LONGEST_LINE: usize = 256 << 10;
/// So many compressed bytes become at most a few megabytes.
const MAX_BYTES_TO_DECOMPRESS: usize = 4 << 10;
/// The line with which `excerpt.sh` reports that it could not read the whole log.
const FAILURE_MARKER: &[u8] = b"# failed";

/// What a host sends. Times are in seconds since 1970, by its clock.
#[derive(Debug, PartialEq)]
pub enum Excerpt {
    /// The time of the oldest line of a journal or a file.
    Begins(f64),
    Event(f64, Event),
}

impl Excerpt {
    fn read(line: &str) -> Option<Self> {
        if let Some(oldest) = line.strip_prefix("begins ") {
            return Some(Self::Begins(parse_log_line(oldest)?.time));
        }
        let LogLine { time, program, message } = parse_log_line(line)?;
        Some(Self::Event(time, Event::read(program, message)?))
    }
}

struct LogLine<'a> {
    /// In seconds since 1970.
    time: f64,
    program: &'a str,
    message: &'a str,
}

/// Parses a line of etcd's log file, of the journal, or of a pod's log. `None` if it has none of these formats.
fn parse_log_line(line: &str) -> Option<LogLine<'_>> {
    parse_file_line(line).or_else(|| parse_journal_line(line)).or_else(|| parse_pod_line(line))
}

/// Parses a line as etcd writes it, such as `{"ts":"2026-11-22T08:00:00Z","msg":"slow fdatasync"}`. All of it is the message.
fn parse_file_line(line: &str) -> Option<LogLine<'_>> {
    let time = find_etcd_timestamp(line)?;
    Some(LogLine { time, program: "etcd", message: line })
}

/// Parses a line of the journal, such as `1795334400.500000 etcd[812]: MESSAGE`.
fn parse_journal_line(line: &str) -> Option<LogLine<'_>> {
    let (timestamp, rest) = line.split_once(' ')?;
    let received_at: f64 = timestamp.parse().ok()?;
    if !received_at.is_finite() {
        return None;
    }
    let (program_with_pid, message) = rest.split_once(": ")?;
    let program = program_with_pid.split('[').next()?;
    // Prefer the time in the message: on a slow disk, the journal receives a line late.
    let time = find_etcd_timestamp(message).unwrap_or(received_at);
    Some(LogLine { time, program, message })
}

/// Parses a line of a pod's log, such as `2026-11-22T08:00:00.5Z stderr F MESSAGE`.
fn parse_pod_line(line: &str) -> Option<LogLine<'_>> {
    let (timestamp, rest) = line.split_once(' ')?;
    let (_stream, rest) = rest.split_once(' ')?;
    let (_flag, message) = rest.split_once(' ')?;
    Some(LogLine { time: parse_timestamp(timestamp)?, program: "etcd", message })
}

/// The time in a line of etcd, as JSON or in the console format.
fn find_etcd_timestamp(line: &str) -> Option<f64> {
    match line.strip_prefix('{') {
        Some(json) => parse_timestamp(json.split_once("\"ts\":\"")?.1.split('"').next()?),
        None => parse_timestamp(line.split([' ', '\t']).next().filter(|time| line[time.len()..].starts_with('\t'))?),
    }
}

/// Converts an RFC 3339 time to seconds since 1970. Also accepts an offset without a colon, as etcd writes it: `+0100`.
fn parse_timestamp(text: &str) -> Option<f64> {
    let with_colon = || {
        let (head, minutes) = text.split_at_checked(text.len().checked_sub(2)?)?;
        OffsetDateTime::parse(&format!("{head}:{minutes}"), &Rfc3339).ok()
    };
    Some(
        (OffsetDateTime::parse(text, &Rfc3339).ok().or_else(with_colon)? - OffsetDateTime::UNIX_EPOCH).as_seconds_f64(),
    )
}

/// Searches the log of the host's member for known symptoms, and passes each to `on_excerpt` as it arrives.
/// `period` is in seconds since 1970, by the host's clock. A log file, unlike the journal, may also yield lines outside of it.
#[boxed(?Send)]
pub async fn read_log_excerpts(
    host: &HostHandle<'_>,
    facts: &HostFacts,
    period: Range<f64>,
    on_excerpt: &mut dyn FnMut(Excerpt),
) -> Result<(), TaskError> {
    let script = ExcerptScript {
        unit: &HostLayout::of(host).unit,
        file: &host.log_file().unwrap_or_default(),
        account: &facts.data_user(host),
        may_be_pod: &host.supervisor().stays_with_other_tool(),
        since: &period.start.max(0.0).floor(),
        until: &period.end.max(0.0).ceil(),
        words: &WORDS.join("\n"),
    }
    .text();
    let stream = host.connection().await?.stream("read the journal", &script).await?;
    decode_excerpts(stream, on_excerpt).await
}

/// Decompresses a gzip stream of log lines, in small steps to limit the memory, and passes each known line to `on_excerpt`.
///
/// # Errors
/// The stream is damaged or ends early, or the host reports that it could not read the whole log.
async fn decode_excerpts(mut stream: Stream, on_excerpt: &mut dyn FnMut(Excerpt)) -> Result<(), TaskError> {
    let mut decoder = GzDecoder::new(Vec::new());
    let mut line_splitter = Lines::default();
    let mut has_host_failed = false;
    while let Some(output) = stream.next().await? {
        let Said::Out(stdout) = output else { continue };
        for compressed in stdout.chunks(MAX_BYTES_TO_DECOMPRESS) {
            for line in &decompress_lines(compressed, &mut decoder, &mut line_splitter)? {
                has_host_failed |= line == FAILURE_MARKER;
                if let Some(excerpt) = Excerpt::read(&String::from_utf8_lossy(line)) {
                    on_excerpt(excerpt);
                }
            }
        }
        // Lets the other hosts and the time limit take their turns.
        tokio::task::yield_now().await;
    }
    if has_host_failed || decoder.try_finish().is_err() {
        return Err(incomplete_log_error());
    }
    Ok(())
}

/// Decompresses the next piece of a gzip stream, and returns the lines that end in it. Skips lines over [`LONGEST_LINE`] bytes.
/// `line_splitter` keeps an unfinished line for the next call.
fn decompress_lines(
    compressed: &[u8],
    decoder: &mut GzDecoder<Vec<u8>>,
    line_splitter: &mut Lines,
) -> Result<Vec<Vec<u8>>, TaskError> {
    decoder.write_all(compressed).map_err(|_| incomplete_log_error())?;
    decoder.flush().map_err(|_| incomplete_log_error())?;
    let decompressed = decoder.get_mut();
    let lines = line_splitter.take(decompressed, LONGEST_LINE).into_iter().flatten().collect();
    decompressed.clear();
    Ok(lines)
}

fn incomplete_log_error() -> TaskError {
    TaskError::problem(ExitStatus::Failed, "the log was not read to its end", "try `etcd-ha logs`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_journals_pods_and_files_have_their_times() {
        let json = r#"{"level":"warn","ts":"1970-01-01T01:00:07.500+0100","msg":"slow fdatasync","took":"2s"}"#;
        for line in [
            json.to_owned(),
            format!("99.000000 etcd[3]: {json}"),
            format!("1970-01-01T00:00:07.500000000Z stderr F {json}"),
            "1970-01-01T00:00:07.5Z\twarn\twal.go:1\tslow fdatasync\t{\"took\": \"2s\"}".to_owned(),
            "7.500000 etcd[3]: sync duration of 2s, expected less than 1s".to_owned(),
        ] {
            assert_eq!(Excerpt::read(&line), Some(Excerpt::Event(7.5, Event::read("etcd", json).unwrap())), "{line}");
            assert_eq!(Excerpt::read(&format!("begins {line}")), Some(Excerpt::Begins(7.5)));
        }
        // The journal indents the further lines of a message.
        for line in ["   7.5 systemd[1]: Starting etcd", "NaN systemd[1]: Starting etcd", "begins ", "é\t", ""] {
            assert_eq!(Excerpt::read(line), None, "{line}");
        }
    }
}
