//! The display in logs and pipes: the lines of the run, and a sign of life when nothing else is written.

use super::live::Live;
use super::pace::SECONDS_BETWEEN_LINES;
use super::{Event, ReportError, Sink, Story, output};
use std::io::Write;
use time::{Duration, OffsetDateTime};

/// After this time without a line, one says what the run is doing. CI systems end jobs that stay silent for long.
const SILENCE: Duration = Duration::seconds(30);

/// The rate of a younger transfer is still uncertain.
const SECONDS_BEFORE_FIRST_LINE: f64 = 3.0;

/// Writes lines of text.
#[derive(Debug)]
pub struct Plain<W> {
    story: Story,
    live: Live,
    /// `None` after the reader went away.
    out: Option<W>,
    last: Option<OffsetDateTime>,
    columns: usize,
}

impl<W: Write> Plain<W> {
    pub fn new(out: W, story: Story) -> Self {
        Self { story, live: Live::default(), out: Some(out), last: None, columns: usize::MAX }
    }

    /// Wraps the lines for a terminal of this width.
    pub(super) fn within(self, columns: Option<u16>) -> Self {
        Self { columns: columns.map_or(usize::MAX, usize::from), ..self }
    }

    fn write(&mut self, at: OffsetDateTime, lines: &[String]) -> Result<(), ReportError> {
        let Some(out) = &mut self.out else { return Ok(()) };
        if lines.is_empty() {
            return Ok(());
        }
        self.last = Some(at);
        let text = format!("{}\n", lines.join("\n"));
        if !output::write(out, "stderr", text.as_bytes())? {
            self.out = None;
        }
        Ok(())
    }
}

impl<W: Write + Send> Sink for Plain<W> {
    fn event(&mut self, at: OffsetDateTime, event: &Event) -> Result<(), ReportError> {
        self.live.note(at, event);
        self.last.get_or_insert(at);
        let lines = self.story.tell(at, event, self.columns);
        self.write(at, &lines)
    }

    fn tick(&mut self, now: OffsetDateTime) -> Result<(), ReportError> {
        let overdue_lines = self.story.take_overdue_lines(now, self.columns);
        self.write(now, &overdue_lines)?;
        let line = self.live.line(now);
        let is_transferring = self.live.has_transferred_for(now, SECONDS_BEFORE_FIRST_LINE);
        let silence = if is_transferring { Duration::seconds(SECONDS_BETWEEN_LINES.into()) } else { SILENCE };
        if line.is_empty() || self.story.is_quiet() || self.last.is_none_or(|last| now - last < silence) {
            return Ok(());
        }
        self.write(now, &[line])
    }

    fn hold(&mut self) {
        let lines = self.story.take_lines_before_question(self.columns);
        // If the stream is broken, the next line reports that.
        let _ = self.write(OffsetDateTime::now_utc(), &lines);
    }

    fn finish(&mut self) {
        self.hold();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Detail, Style, Symbols};

    #[test]
    fn a_transfer_shows_its_rate_and_the_time_left() {
        let mut text = Vec::new();
        let mut plain = Plain::new(&mut text, Story::new(Style::new(false), Symbols::ASCII, Detail::Normal, None));
        let begin = OffsetDateTime::UNIX_EPOCH;
        let play = Event::PlayStarted { play: "Stage".to_owned(), mode: "parallel".to_owned(), hosts: Vec::new() };
        plain.event(begin, &play).unwrap();
        plain.event(begin, &Event::TaskStarted { host: "a".to_owned(), task: "stage_data".to_owned() }).unwrap();
        for second in 0..9_u32 {
            let now = begin + Duration::seconds(second.into());
            let done = u64::from(second + 2) << 20;
            plain.event(now, &Event::progress("a", "stage_data", "uploading", Some(done), Some(40 << 20))).unwrap();
            plain.tick(now).unwrap();
        }
        let expected = "Stage: a: uploading (5 s), 7.00 MiB of 40.00 MiB, 1.00 MiB/s, 33 s left\n";
        assert_eq!(String::from_utf8(text).unwrap(), expected);
    }

    #[test]
    fn a_long_silence_is_broken() {
        let mut text = Vec::new();
        let mut plain = Plain::new(&mut text, Story::new(Style::new(false), Symbols::ASCII, Detail::Normal, None));
        let begin = OffsetDateTime::UNIX_EPOCH;
        let play = Event::PlayStarted { play: "Verify".to_owned(), mode: "controller".to_owned(), hosts: Vec::new() };
        plain.event(begin, &play).unwrap();
        for seconds in 1..=65 {
            plain.tick(begin + Duration::seconds(seconds)).unwrap();
        }
        assert_eq!(String::from_utf8(text).unwrap(), "Verify\nVerify\n");
    }
}
