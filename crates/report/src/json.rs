//! Events as JSON lines, for programs and for the run log.

use super::encoder::Encoder;
use super::{Event, ReportError, Sink, output};
use common::text::json;
use serde::Serialize;
use std::io::Write;
use time::format_description::BorrowedFormatItem;
use time::macros::format_description;
use time::{OffsetDateTime, UtcOffset};

/// The version of the line format. It changes when a field is removed or changes its meaning.
const VERSION: u8 = 1;

/// RFC 3339 in UTC, to the millisecond, always of the same width.
const RFC3339: &[BorrowedFormatItem<'_>] =
    format_description!("[year]-[month]-[day]T[hour]:[minute]:[second].[subsecond digits:3]Z");

#[derive(Serialize)]
struct Line<'a, T> {
    v: u8,
    time: String,
    #[serde(flatten)]
    event: &'a T,
}

/// `event` as one line of JSON with its line end: `{"v":1,"time":"…","event":"…",…}`.
#[must_use]
pub fn json_line(at: OffsetDateTime, event: &Event) -> String {
    stamped(at, event)
}

/// The lines for the next event of a run.
pub(super) fn json_lines(encoder: &mut Encoder, at: OffsetDateTime, event: &Event) -> String {
    encoder.objects(event).iter().map(|object| stamped(at, object)).collect()
}

/// The fields of `event` after the version and the time, as one line.
fn stamped(at: OffsetDateTime, event: &impl Serialize) -> String {
    let line = Line {
        v: VERSION,
        // A date that cannot be formatted leaves the time empty.
        time: at.checked_to_offset(UtcOffset::UTC).and_then(|at| at.format(RFC3339).ok()).unwrap_or_default(),
        event,
    };
    json(&line)
}

/// Writes every event as a JSON line. The last one is `run_finished`.
#[derive(Debug)]
pub struct JsonLines<W> {
    out: Option<W>,
    encoder: Encoder,
}

impl<W: Write> JsonLines<W> {
    /// On any writer.
    pub fn new(out: W) -> Self {
        Self { out: Some(out), encoder: Encoder::default() }
    }
}

impl<W: Write + Send> Sink for JsonLines<W> {
    fn event(&mut self, at: OffsetDateTime, event: &Event) -> Result<(), ReportError> {
        let Some(out) = &mut self.out else {
            return Ok(());
        };
        if !output::write(out, "stdout", json_lines(&mut self.encoder, at, event).as_bytes())? {
            // The reader has ended, as with `| head -1`. The run continues.
            self.out = None;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use common::text::json;

    #[test]
    fn what_would_paint_a_terminal_is_written_otherwise_and_means_the_same() {
        for (text, want) in [
            ("a\n\u{1b}[2J", r#""a\n\u001b[2J""#),
            ("\u{7f}\u{9b}31m\u{202e}\u{feff}é国", r#""\u007f\u009b31m\u202e\ufeffé国""#),
        ] {
            let line = json(&text);
            assert_eq!(line, format!("{want}\n"));
            assert_eq!(serde_json::from_str::<String>(&line).unwrap(), text);
        }
    }
}
