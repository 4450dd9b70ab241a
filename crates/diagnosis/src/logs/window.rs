//! Sorts the new entries of several hosts. They arrive at different times, so each entry is held for a short time.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The time at which an entry was written, and a counter for entries with the same time.
type Position = (i64, u64);

/// Entries that are held for a limited time.
#[derive(Debug)]
pub struct Window<T> {
    span: Duration,
    most: usize,
    count: u64,
    held: BTreeMap<Position, T>,
    /// The arrivals in order. Some of the entries may be gone already.
    arrivals: VecDeque<(Duration, Position)>,
}

impl<T> Window<T> {
    /// Holds each entry for `span`, and at most `most` entries.
    #[must_use]
    pub fn new(span: Duration, most: usize) -> Self {
        Self { span, most, count: 0, held: BTreeMap::new(), arrivals: VecDeque::new() }
    }

    /// Adds an entry that was written at `micros` and arrived at `now`, on any monotonic clock.
    pub fn put(&mut self, now: Duration, micros: i64, entry: T) {
        let position = (micros, self.count);
        self.count += 1;
        self.held.insert(position, entry);
        self.arrivals.push_back((now, position));
    }

    /// When the next entry is due. `None` if no entry is held.
    #[must_use]
    pub fn due(&self) -> Option<Duration> {
        if self.held.is_empty() { None } else { self.arrivals.front().map(|(arrived, _)| *arrived + self.span) }
    }

    /// Removes the entries that were held long enough, and all that were written before them.
    pub fn take(&mut self, now: Duration) -> Vec<T> {
        let mut last: Option<Position> = None;
        while let Some((arrived, position)) = self.arrivals.front().copied() {
            if arrived + self.span > now && self.arrivals.len() <= self.most {
                break;
            }
            self.arrivals.pop_front();
            last = last.max(Some(position));
        }
        let Some((micros, count)) = last else { return Vec::new() };
        let rest = self.held.split_off(&(micros, count + 1));
        std::mem::replace(&mut self.held, rest).into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    #[test]
    fn late_entries_are_sorted() {
        let mut window = Window::new(ms(300), 100);
        assert_eq!(window.due(), None);
        window.put(ms(0), 20, "b");
        window.put(ms(100), 10, "a");
        window.put(ms(200), 20, "c");
        window.put(ms(250), 40, "d");
        assert_eq!((window.due(), window.take(ms(299))), (Some(ms(300)), vec![]));
        // "c" was written at the same time as "b", but arrived later, so it is held longer.
        assert_eq!(window.take(ms(300)), ["a", "b"]);
        window.put(ms(310), 30, "e");
        assert_eq!(window.take(ms(500)), ["c"]);
        assert_eq!(window.take(ms(550)), ["e", "d"]);
        assert_eq!((window.due(), window.take(ms(10_000))), (None, vec![]));
        // An entry that arrives too late is out of order.
        window.put(ms(600), 1, "f");
        assert_eq!(window.take(ms(900)), ["f"]);
    }

    #[test]
    fn a_host_with_a_slow_clock_does_not_delay_others() {
        let mut window = Window::new(ms(300), 100);
        let mut taken = Vec::new();
        for n in 0..100 {
            window.put(ms(n * 10), 1_000_000 + n as i64, ("right", n * 10));
            window.put(ms(n * 10), n as i64, ("behind", n * 10));
            for (host, arrived) in window.take(ms(n * 10)) {
                assert!(n * 10 - arrived <= 300, "{host} waited {} ms", n * 10 - arrived);
                taken.push(host);
            }
        }
        assert!(taken.iter().filter(|host| **host == "right").count() >= 69, "{}", taken.len());
    }

    #[test]
    fn the_number_of_held_entries_is_limited() {
        let mut window = Window::new(ms(300), 10);
        let mut taken = Vec::new();
        for n in 0..1000 {
            window.put(ms(0), n, n);
            taken.extend(window.take(ms(0)));
            assert!(window.held.len() <= 10 && window.arrivals.len() <= 10);
        }
        assert_eq!(taken, (0..990).collect::<Vec<_>>());
    }
}
