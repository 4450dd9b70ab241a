//! Statistics about the writes of a [`Writer`](super::Writer).

use std::time::{Duration, Instant};

/// The result of one write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ended {
    /// The raft term, if the write was acknowledged.
    pub acknowledged: Option<u64>,
    /// Whether it was retried.
    pub retried: bool,
}

/// Counts writes, and measures the longest time without an acknowledgement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tally {
    /// All writes.
    pub writes: usize,
    /// The writes that failed, also after the retry.
    pub failed: usize,
    /// The writes that were retried, successful or not.
    pub retried: usize,
    /// How often the raft term increased: elections and leadership transfers.
    pub leader_changes: usize,
    started: Instant,
    /// Start and end of each time without an acknowledgement.
    gaps: Vec<(Instant, Instant)>,
    term: u64,
}

impl Tally {
    /// Starts with the first acknowledgement, in this term.
    #[must_use]
    pub fn new(now: Instant, term: u64) -> Self {
        Self { writes: 0, failed: 0, retried: 0, leader_changes: 0, started: now, gaps: Vec::new(), term }
    }

    /// Counts a write.
    pub fn note(&mut self, now: Instant, ended: Ended) {
        self.writes += 1;
        self.retried += usize::from(ended.retried);
        let Some(term) = ended.acknowledged else {
            self.failed += 1;
            return;
        };
        // A member that lags behind still reports the old term.
        if term > self.term {
            self.leader_changes += 1;
            self.term = term;
        }
        self.end(now);
    }

    /// Counts the time since the last acknowledgement.
    pub fn end(&mut self, now: Instant) {
        self.gaps.push((self.last(), now));
    }

    /// The last acknowledgement, or the end of the writes.
    fn last(&self) -> Instant {
        self.gaps.last().map_or(self.started, |gap| gap.1)
    }

    /// How long the writes took altogether.
    #[must_use]
    pub fn duration(&self) -> Duration {
        self.last().saturating_duration_since(self.started)
    }

    /// The longest gap that lies in each of `parts` equal parts of the time.
    #[must_use]
    pub fn gaps_in(&self, parts: u32) -> Vec<Duration> {
        if self.gaps.is_empty() {
            return Vec::new();
        }
        let part = self.duration() / parts;
        let within = |number: u32| {
            let (from, to) = (self.started + part * number, self.started + part * (number + 1));
            self.gaps.iter().filter(|gap| gap.0 < to && gap.1 > from).map(length).max().unwrap_or_default()
        };
        (0..parts).map(within).collect()
    }

    /// Start and end of the longest gap, the first of several.
    #[must_use]
    pub fn longest_gap(&self) -> (Instant, Instant) {
        let longer = |one, other| if length(&other) > length(&one) { other } else { one };
        self.gaps.iter().copied().reduce(longer).unwrap_or((self.started, self.started))
    }
}

fn length((from, to): &(Instant, Instant)) -> Duration {
    to.saturating_duration_since(*from)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Writes as `(ms, term or 0 for none, retried)`; counts as `(writes, failed, retried, leader changes)`,
    /// and the longest gap in ms from when to when.
    fn tally(writes: &[(u64, u64, bool)], end: u64) -> ((usize, usize, usize, usize), (u64, u64)) {
        let zero = Instant::now();
        let at = |ms| zero + Duration::from_millis(ms);
        let mut tally = Tally::new(zero, 4);
        for &(ms, term, retried) in writes {
            tally.note(at(ms), Ended { acknowledged: (term > 0).then_some(term), retried });
        }
        tally.end(at(end));
        let ms = |instant: Instant| u64::try_from((instant - zero).as_millis()).unwrap();
        let counts = (tally.writes, tally.failed, tally.retried, tally.leader_changes);
        let (from, to) = tally.longest_gap();
        (counts, (ms(from), ms(to)))
    }

    #[test]
    fn counts_and_gaps() {
        let (first, again) = (false, true);
        for (what, writes, end, want) in [
            ("nothing was written", &[][..], 15, ((0, 0, 0, 0), (0, 15))),
            ("an even pace", &[(20, 4, first), (40, 4, first), (60, 4, first)], 70, ((3, 0, 0, 0), (0, 20))),
            (
                "the first of the longest",
                &[(20, 4, first), (104, 4, again), (188, 4, first)],
                190,
                ((3, 0, 1, 0), (20, 104)),
            ),
            (
                "a failure ends no gap",
                &[(20, 4, first), (1020, 0, again), (1040, 4, first)],
                1050,
                ((3, 1, 1, 0), (20, 1040)),
            ),
            ("nor does the run's end", &[(20, 4, first), (1020, 0, again)], 1500, ((2, 1, 1, 0), (20, 1500))),
            ("a leader goes, two terms are one change", &[(20, 6, first), (40, 6, first)], 50, ((2, 0, 0, 1), (0, 20))),
            ("a member lags", &[(20, 5, first), (40, 4, first), (60, 5, first)], 60, ((3, 0, 0, 1), (0, 20))),
            ("and back again", &[(20, 5, first), (40, 6, first)], 40, ((2, 0, 0, 2), (0, 20))),
        ] {
            assert_eq!(tally(writes, end), want, "{what}");
        }
    }

    #[test]
    fn gaps_in_parts_of_the_time() {
        let zero = Instant::now();
        let at = |ms| zero + Duration::from_millis(ms);
        let mut tally = Tally::new(zero, 4);
        for ms in [20, 40, 240, 260, 280, 300] {
            tally.note(at(ms), Ended { acknowledged: Some(4), retried: false });
        }
        let gaps = |parts| tally.gaps_in(parts).iter().map(Duration::as_millis).collect::<Vec<_>>();
        assert_eq!(gaps(3), [200, 200, 200]);
        assert_eq!(gaps(10), [20, 200, 200, 200, 200, 200, 200, 200, 20, 20]);
        assert!(Tally::new(zero, 4).gaps_in(3).is_empty());
    }

    proptest! {
        #[test]
        fn no_gap_is_missed(writes in prop::collection::vec((1u64..500, 0u64..9, any::<bool>()), 0..40), rest in 0u64..500) {
            let mut now = 0;
            let writes: Vec<_> = writes.into_iter().map(|(after, term, retried)| { now += after; (now, term, retried) }).collect();
            let end = now + rest;
            let ((count, failed, retried, _), (from, to)) = tally(&writes, end);
            let mut marks: Vec<u64> = writes.iter().filter(|write| write.1 > 0).map(|write| write.0).collect();
            prop_assert_eq!((count, failed), (writes.len(), writes.len() - marks.len()));
            prop_assert_eq!(retried, writes.iter().filter(|write| write.2).count());
            marks.insert(0, 0);
            marks.push(end);
            prop_assert_eq!(to - from, marks.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap());
        }
    }
}
