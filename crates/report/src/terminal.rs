//! The display on a terminal: the lines of the run, and below them what it is doing now.

use super::live::Live;
use super::{Event, ReportError, Sink, Story};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle, TermLike};
use time::OffsetDateTime;

/// The number of redraws per second.
pub(super) const REFRESH: u8 = 10;

pub(super) const WAITING: &str = "{spinner:.cyan} {wide_msg}";
pub(super) const TRANSFERRING: &str =
    "{spinner:.cyan} {wide_msg} {bar:20.cyan/dim} {binary_bytes}/{binary_total_bytes} {binary_bytes_per_sec} {eta}";

/// Draws a run on a terminal.
#[derive(Debug)]
pub struct Terminal {
    story: Story,
    live: Live,
    bar: ProgressBar,
    screen: Box<dyn TermLike>,
    /// The width in columns.
    columns: usize,
    template: &'static str,
}

impl Terminal {
    /// Draws on stderr.
    #[must_use]
    pub fn stderr(story: Story) -> Self {
        Self::new(story, ProgressDrawTarget::stderr_with_hz(REFRESH), Box::new(console::Term::stderr()))
    }

    fn new(story: Story, target: ProgressDrawTarget, screen: Box<dyn TermLike>) -> Self {
        let columns = console::Term::stderr().size_checked().map_or(80, |(_, columns)| columns.into());
        let bar = ProgressBar::with_draw_target(Some(1), target);
        let mut terminal = Self { story, live: Live::default(), bar, screen, columns, template: "" };
        terminal.choose(WAITING);
        terminal
    }

    fn choose(&mut self, template: &'static str) {
        if self.template == template {
            return;
        }
        self.template = template;
        if let Ok(style) = ProgressStyle::with_template(template) {
            self.bar.set_style(self.story.style_bar(style));
        }
    }

    fn write(&self, lines: &[String]) {
        if !lines.is_empty() {
            // The bar's own `println` ends lines with spaces, so a copied command would include the next line.
            _ = self.bar.suspend(|| self.screen.write_line(&lines.join("\n")));
        }
    }

    fn draw(&mut self, now: OffsetDateTime) {
        let text = self.live.text(now);
        if text.is_empty() || self.story.is_quiet() {
            return;
        }
        if self.bar.is_finished() {
            self.bar.reset();
        }
        match self.live.bytes() {
            Some((done, total)) => {
                if self.template != TRANSFERRING {
                    self.bar.reset_eta();
                }
                self.choose(TRANSFERRING);
                self.bar.set_length(total);
                self.bar.set_position(done);
            }
            None => self.choose(WAITING),
        }
        self.bar.set_message(text);
        self.bar.tick();
    }
}

impl Sink for Terminal {
    fn event(&mut self, at: OffsetDateTime, event: &Event) -> Result<(), ReportError> {
        let lines = self.story.tell(at, event, self.columns);
        self.live.note(at, event);
        if let Event::RunFinished { .. } = event {
            self.bar.finish_and_clear();
        }
        self.write(&lines);
        Ok(())
    }

    fn tick(&mut self, now: OffsetDateTime) -> Result<(), ReportError> {
        let overdue_lines = self.story.take_overdue_lines(now, self.columns);
        self.write(&overdue_lines);
        self.draw(now);
        Ok(())
    }

    fn hold(&mut self) {
        self.bar.finish_and_clear();
        let lines = self.story.take_lines_before_question(self.columns);
        self.write(&lines);
    }

    fn finish(&mut self) {
        self.hold();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Detail, Style, Symbols};
    use indicatif::InMemoryTerm;

    #[test]
    fn lines_stay_above_the_progress() {
        let screen = InMemoryTerm::new(10, 80);
        let target = ProgressDrawTarget::term_like_with_hz(Box::new(screen.clone()), 200);
        let story = Story::new(Style::new(false), Symbols::UNICODE, Detail::Normal, None);
        let mut terminal = Terminal::new(story, target, Box::new(screen.clone()));
        let now = OffsetDateTime::now_utc();
        let play = "Install etcd".to_owned();
        let events = [
            Event::PlayStarted { play, mode: "parallel".to_owned(), hosts: vec!["node01".to_owned()] },
            Event::TaskStarted { host: "node01".to_owned(), task: "stage_release".to_owned() },
            Event::Warning { host: None, message: "the clock is slow".to_owned() },
        ];
        for event in &events {
            terminal.event(now, event).unwrap();
        }
        terminal.tick(now).unwrap();
        let shown = screen.contents();
        let lines: Vec<&str> = shown.lines().map(str::trim_end).collect();
        assert_eq!(lines[0], "! the clock is slow");
        assert!(lines[1].ends_with(" Install etcd"), "{shown}");
        // A question has the line to itself, and the progress comes back after it.
        terminal.hold();
        assert_eq!(screen.contents().trim_end(), "! the clock is slow");
        terminal.tick(now).unwrap();
        assert!(screen.contents().contains("Install etcd"));
        terminal.finish();
        assert_eq!(screen.contents().trim_end(), "! the clock is slow");
    }
}
