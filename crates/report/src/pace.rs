//! The rate of a transfer and its remaining time, for logs, which have no bar.

use common::text::{human_bytes, one_line, whole_seconds};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

/// The seconds between two lines about a transfer.
pub(super) const SECONDS_BETWEEN_LINES: u32 = 5;

/// Describes a transfer, as in `3.00 MiB of 40.00 MiB, 1.00 MiB/s, 37 s left`. The rate comes from the time in which the transfer
/// was watched: `measured_bytes` have moved in `measured_seconds`.
pub(super) fn describe_transfer(done: u64, total: u64, measured_bytes: u64, measured_seconds: f64) -> String {
    let amount = format!("{} of {}", human_bytes(done), human_bytes(total));
    if measured_bytes == 0 || measured_seconds <= 0.0 || done >= total {
        return amount;
    }
    let rate = measured_bytes as f64 / measured_seconds;
    let time_left = whole_seconds((total - done) as f64 / rate);
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the rate is positive, and shown rounded"
    )]
    let rate = human_bytes(rate as u64);
    format!("{amount}, {rate}/s, {time_left} left")
}

/// Turns the progress of work outside of a play into a line now and then.
#[derive(Debug, Default)]
pub struct ProgressLines(Mutex<Option<Followed>>);

#[derive(Debug)]
struct Followed {
    begun: Instant,
    done_at_first: u64,
    last_line: Instant,
}

impl ProgressLines {
    /// Notes that `done` of `total` bytes are done, and returns a line if one is due. Work that has not advanced gets none.
    pub fn note(&self, now: Instant, what: &str, done: u64, total: u64) -> Option<String> {
        let mut followed = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let followed = followed.get_or_insert(Followed { begun: now, done_at_first: done, last_line: now });
        let measured_bytes = done.saturating_sub(followed.done_at_first);
        if measured_bytes == 0 || (now - followed.last_line).as_secs() < u64::from(SECONDS_BETWEEN_LINES) {
            return None;
        }
        followed.last_line = now;
        let seconds = (now - followed.begun).as_secs_f64();
        Some(format!("{}: {}", one_line(what), describe_transfer(done, total, measured_bytes, seconds)))
    }

    /// Forgets the work, which has ended.
    pub fn end(&self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_long_download_gets_a_line_every_few_seconds() {
        let lines = ProgressLines::default();
        let begin = Instant::now();
        let note =
            |second: u64, mib: u64| lines.note(begin + Duration::from_secs(second), "downloading", mib << 20, 30 << 20);
        let printed: Vec<String> = (0..12).filter_map(|second| note(second, 2 * second)).collect();
        assert_eq!(
            printed,
            [
                "downloading: 10.00 MiB of 30.00 MiB, 2.00 MiB/s, 10 s left",
                "downloading: 20.00 MiB of 30.00 MiB, 2.00 MiB/s, 5 s left"
            ]
        );
        lines.end();
        assert_eq!([note(20, 1), note(24, 9)], [None, None]);
    }
}
