//! Encodes the events of one run as JSON objects, and adds what only programs read: totals per host.

use super::{Event, Outcome};
use serde::Serialize;
use serde_json::{Value, json};

/// The tasks of one host: an item of `recap` in `run_finished`.
#[derive(Debug, Default, Serialize)]
struct Tasks {
    host: String,
    ok: usize,
    changed: usize,
    failed: usize,
    seconds: f64,
}

/// The round trips to one host: an item of `hosts` in `round_trips`.
#[derive(Debug, Default, Serialize)]
struct RoundTrips {
    host: String,
    round_trips: usize,
    seconds: f64,
    slowest_seconds: f64,
    slowest: String,
}

/// Both lists start with the inventory's hosts, in their order.
#[derive(Debug, Default)]
pub(super) struct Encoder {
    tasks: Vec<Tasks>,
    round_trips: Vec<RoundTrips>,
}

impl Encoder {
    /// One or two objects, without version and time.
    pub fn objects(&mut self, event: &Event) -> Vec<Value> {
        self.count(event);
        let mut object = json!(event);
        if !matches!(event, Event::RunFinished { .. }) {
            return vec![object];
        }
        object["recap"] = json!(self.tasks);
        let hosts: Vec<_> = self.round_trips.iter().filter(|host| host.round_trips > 0).collect();
        let totals = (!hosts.is_empty()).then(|| json!({ "event": "round_trips", "hosts": hosts }));
        totals.into_iter().chain([object]).collect()
    }

    fn count(&mut self, event: &Event) {
        match event {
            Event::RunStarted { hosts, .. } => {
                for host in hosts {
                    self.tasks_of(host);
                    self.round_trips_to(host);
                }
            }
            Event::TaskFinished { host, outcome, seconds, .. } => {
                let total = self.tasks_of(host);
                total.seconds = rounded(total.seconds + seconds);
                match outcome {
                    Outcome::Ok => total.ok += 1,
                    Outcome::Changed { .. } => total.changed += 1,
                    Outcome::Failed { .. } => total.failed += 1,
                }
            }
            Event::RoundTrip { host, what, seconds, .. } => {
                let total = self.round_trips_to(host);
                total.round_trips += 1;
                total.seconds = rounded(total.seconds + seconds);
                if rounded(*seconds) >= total.slowest_seconds {
                    (total.slowest_seconds, total.slowest) = (rounded(*seconds), what.clone());
                }
            }
            _ => {}
        }
    }

    fn tasks_of(&mut self, host: &str) -> &mut Tasks {
        let new = || Tasks { host: host.to_owned(), ..Tasks::default() };
        find_or_push(&mut self.tasks, |total| total.host == host, new)
    }

    fn round_trips_to(&mut self, host: &str) -> &mut RoundTrips {
        let new = || RoundTrips { host: host.to_owned(), ..RoundTrips::default() };
        find_or_push(&mut self.round_trips, |total| total.host == host, new)
    }
}

fn find_or_push<T>(items: &mut Vec<T>, matches: impl Fn(&T) -> bool, new: impl FnOnce() -> T) -> &mut T {
    let index = items.iter().position(matches).unwrap_or_else(|| {
        items.push(new());
        items.len() - 1
    });
    &mut items[index]
}

/// Rounds to the millisecond.
fn rounded(seconds: f64) -> f64 {
    (seconds * 1000.0).round() / 1000.0
}
