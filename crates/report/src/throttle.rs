//! Limits how often progress is reported. An upload reports every few kilobytes; a person, a log and a program that reads
//! the events need a few of them per second.

use super::Event;
use std::collections::HashMap;
use std::time::{Duration, Instant};
use time::OffsetDateTime;

/// The shortest time between two progress events of one transfer.
const INTERVAL: Duration = Duration::from_millis(300);

/// An event, and when it happened.
pub(super) type Timed = (OffsetDateTime, Event);

/// What was reported last of each transfer: of a host, a task and a message.
#[derive(Debug, Default)]
pub(super) struct Throttle(HashMap<(String, String, String), Last>);

#[derive(Debug)]
struct Last {
    sent: Instant,
    /// The latest event that was not sent. It is sent before the task ends, so that the last one always is.
    held: Option<Timed>,
}

impl Throttle {
    /// What to report now that `event` has happened, in this order.
    pub(super) fn pass(&mut self, now: Instant, (at, event): Timed) -> Vec<Timed> {
        let mut passed = match &event {
            Event::TaskProgress { host, task, message, done, total } => {
                let complete = done.is_some() && done == total;
                let key = (host.clone(), task.clone(), message.clone());
                let last = self.0.get_mut(&key);
                if let Some(last) = last.filter(|last| !complete && now.duration_since(last.sent) < INTERVAL) {
                    last.held = Some((at, event));
                    return Vec::new();
                }
                self.0.insert(key, Last { sent: now, held: None });
                Vec::new()
            }
            Event::TaskFinished { host, task, .. } => self.held(|key| key.0 == *host && key.1 == task.as_str()),
            Event::RunFinished { .. } => self.held(|_| true),
            _ => Vec::new(),
        };
        passed.push((at, event));
        passed
    }

    /// Forgets transfers, and gives what was held of them.
    fn held(&mut self, is_over: impl Fn(&(String, String, String)) -> bool) -> Vec<Timed> {
        let mut held: Vec<Timed> = self.0.extract_if(|key, _| is_over(key)).filter_map(|(_, last)| last.held).collect();
        held.sort_by_key(|(at, _)| *at);
        held
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Outcome;

    fn progress(host: &str, message: &str, done: u64, total: Option<u64>) -> Event {
        let (host, task, message) = (host.to_owned(), "stage_release".to_owned(), message.to_owned());
        Event::TaskProgress { host, task, message, done: Some(done), total }
    }

    #[test]
    fn a_few_progress_events_per_second_pass_and_the_last_one_always() {
        let mut throttle = Throttle::default();
        let (begin, at) = (Instant::now(), OffsetDateTime::UNIX_EPOCH);
        let mut pass = |milliseconds: u64, event: Event| -> Vec<String> {
            let passed = throttle.pass(begin + Duration::from_millis(milliseconds), (at, event));
            let text = |event: Event| match event {
                Event::TaskProgress { host, message, done, .. } => format!("{host} {message} {}", done.unwrap_or(0)),
                Event::TaskFinished { host, .. } => format!("{host} finished"),
                other => format!("{other:?}"),
            };
            passed.into_iter().map(|(_, event)| text(event)).collect()
        };
        // 2,000 events in ten seconds, with a known end.
        let sent: usize = (0..2000).map(|n| pass(n * 5, progress("a", "up", n, Some(2000))).len()).sum();
        assert!((30..=40).contains(&sent), "{sent}");
        assert_eq!(pass(10_000, progress("a", "up", 2000, Some(2000))), ["a up 2000"]);
        // Other hosts and other transfers have their own turns. The end of the task tells what was held.
        assert_eq!(pass(20_000, progress("a", "down", 1, None)), ["a down 1"]);
        assert_eq!(pass(20_001, progress("b", "down", 1, None)), ["b down 1"]);
        assert_eq!(pass(20_002, progress("a", "other", 1, None)), ["a other 1"]);
        assert!(pass(20_003, progress("a", "down", 2, None)).is_empty());
        assert!(pass(20_004, progress("a", "down", 3, None)).is_empty());
        let finished = |host: &str| Event::TaskFinished {
            host: host.to_owned(),
            task: "stage_release".into(),
            title: None,
            outcome: Outcome::Ok,
            seconds: 0.0,
        };
        assert_eq!(pass(20_005, finished("b")), ["b finished"]);
        assert_eq!(pass(20_006, finished("a")), ["a down 3", "a finished"]);
    }
}
