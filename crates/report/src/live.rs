//! What a run is doing at the moment, for the progress line.

use super::pace::describe_transfer;
use super::{Event, Outcome};
use common::text::{one_line, whole_seconds};
use time::OffsetDateTime;

/// The tasks that are running in the current play.
#[derive(Debug, Clone, Default)]
pub(super) struct Live {
    play: String,
    tasks: Vec<Task>,
    failed: usize,
}

#[derive(Debug, Clone)]
struct Task {
    host: String,
    since: OffsetDateTime,
    message: String,
    /// Transferred bytes, and all bytes.
    bytes: Option<(u64, u64)>,
    /// When the present transfer first reported its progress, and its transferred bytes at that time.
    first_progress: Option<(OffsetDateTime, u64)>,
}

impl Live {
    pub fn note(&mut self, at: OffsetDateTime, event: &Event) {
        match event {
            Event::PlayStarted { play, .. } => *self = Self { play: one_line(play), ..Self::default() },
            Event::TaskStarted { host, .. } => {
                self.tasks.retain(|task| task.host != *host);
                self.tasks.push(Task {
                    host: host.clone(),
                    since: at,
                    message: String::new(),
                    bytes: None,
                    first_progress: None,
                });
            }
            Event::TaskProgress { host, message, done, total, .. } => {
                if let Some(task) = self.tasks.iter_mut().find(|task| task.host == *host) {
                    let message = one_line(message);
                    if message != task.message || task.first_progress.is_none() {
                        task.first_progress = done.map(|done| (at, done));
                    }
                    task.message = message;
                    task.bytes = done.zip(*total);
                }
            }
            Event::TaskFinished { host, outcome, .. } => {
                self.tasks.retain(|task| task.host != *host);
                self.failed += usize::from(matches!(outcome, Outcome::Failed { .. }));
            }
            Event::RunFinished { .. } => *self = Self::default(),
            _ => {}
        }
    }

    /// `Install etcd: node02 and 1 more: uploading etcd 3.5.33 (12 s)`. Empty before the first play.
    pub fn text(&self, now: OffsetDateTime) -> String {
        let mut text = self.play.clone();
        if self.failed > 0 {
            text += &format!(", {} failed", self.failed);
        }
        // The host that has been working longest is the one to wait for.
        let mut working = self.tasks.iter().filter(|task| !task.message.is_empty());
        let Some(first) = working.next() else { return text };
        text += &format!(": {}", first.host);
        let more = working.filter(|task| task.message == first.message).count();
        if more > 0 {
            text += &format!(" and {more} more");
        }
        text += &format!(": {}", first.message);
        let seconds = (now - first.since).as_seconds_f64();
        if seconds >= 1.0 {
            text += &format!(" ({})", whole_seconds(seconds.floor()));
        }
        text
    }

    /// The sums over all hosts: transferred bytes, and all bytes.
    pub fn bytes(&self) -> Option<(u64, u64)> {
        let sum = |(done, total): (u64, u64), (more, all)| (done + more, total + all);
        self.tasks.iter().filter_map(|task| task.bytes).reduce(sum)
    }

    /// Whether a transfer is unfinished, and has run for at least so many seconds.
    pub fn has_transferred_for(&self, now: OffsetDateTime, seconds: f64) -> bool {
        let is_unfinished = self.bytes().is_some_and(|(done, total)| done < total);
        is_unfinished && self.seconds_of_transfer(now) >= seconds
    }

    fn seconds_of_transfer(&self, now: OffsetDateTime) -> f64 {
        let first_reports = self.tasks.iter().filter_map(|task| task.first_progress);
        let begun = first_reports.map(|(at, _)| at).min().unwrap_or(now);
        (now - begun).as_seconds_f64()
    }

    /// The text and, during a transfer, its progress: for logs, which have no bar.
    pub fn line(&self, now: OffsetDateTime) -> String {
        let text = self.text(now);
        let Some((done, total)) = self.bytes() else { return text };
        let first_reports = self.tasks.iter().filter_map(|task| task.first_progress);
        let done_at_first: u64 = first_reports.map(|(_, done)| done).sum();
        let measured_bytes = done.saturating_sub(done_at_first);
        format!("{text}, {}", describe_transfer(done, total, measured_bytes, self.seconds_of_transfer(now)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use time::Duration;

    #[test]
    fn names_the_hosts_that_are_waited_for() {
        let mut live = Live::default();
        let mut at = OffsetDateTime::UNIX_EPOCH;
        let mut note = |live: &mut Live, event: Event| {
            at += Duration::seconds(1);
            live.note(at, &event);
            live.line(at)
        };
        let hosts: Vec<String> = ["node01", "node02"].map(str::to_owned).into();
        let play = Event::PlayStarted { play: "Install etcd".to_owned(), mode: "parallel".to_owned(), hosts };
        assert_eq!(note(&mut live, play), "Install etcd");
        for host in ["node01", "node02"] {
            note(&mut live, Event::TaskStarted { host: host.to_owned(), task: "stage_release".to_owned() });
        }
        let progress = |host: &str, done| Event::TaskProgress {
            host: host.to_owned(),
            task: "stage_release".to_owned(),
            message: "uploading".to_owned(),
            done: Some(done),
            total: Some(20 << 20),
        };
        note(&mut live, progress("node01", 1 << 20));
        let both = note(&mut live, progress("node02", 2 << 20));
        assert_eq!(both, "Install etcd: node01 and 1 more: uploading (3 s), 3.00 MiB of 40.00 MiB");
        let failed = Event::TaskFinished {
            host: "node01".to_owned(),
            task: "stage_release".into(),
            title: None,
            outcome: Outcome::Failed { kind: "failed".into(), error: "no space".to_owned(), hint: None },
            seconds: 1.0,
        };
        let one = note(&mut live, failed);
        assert_eq!(one, "Install etcd, 1 failed: node02: uploading (3 s), 2.00 MiB of 20.00 MiB");
    }
}
