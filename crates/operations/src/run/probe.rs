//! `--probe`: writes to the cluster during the run, and reports what a client noticed.

use hosts::fleet::Fleet;
use hosts::probe::{Tally, Writer};
use report::{Activity, Event, Reporter, Waits};
use std::sync::Arc;
use std::time::{Duration, Instant};
use time::OffsetDateTime;

/// The number of bars in the chart.
const PARTS: u32 = 60;

fn waits(tally: &Tally) -> Waits {
    // Further digits would only fill the run log.
    let seconds = |gap: Duration| (gap.as_secs_f64() * 1000.0).round() / 1000.0;
    let longest = tally.gaps_in(PARTS).into_iter().map(seconds).collect();
    Waits { longest, seconds: tally.duration().as_secs_f64() }
}

/// A client that writes, and the record of tasks that explains its longest wait.
pub(crate) struct Probe {
    writer: Writer,
    activity: Activity,
}

impl Probe {
    pub(crate) fn start(fleet: Arc<Fleet>, activity: Activity) -> Self {
        Self { writer: Writer::start(fleet), activity }
    }

    /// Stops the client and reports its result.
    pub(crate) async fn end(self, reporter: &Reporter) -> Waits {
        let (begun, now) = (Instant::now(), OffsetDateTime::now_utc());
        let tally = self.writer.stop().await.unwrap_or_else(|| Tally::new(begun, 0));
        let (waits, (from, to)) = (waits(&tally), tally.longest_gap());
        let clock = |instant| now - begun.saturating_duration_since(instant);
        reporter.emit(Event::Probed {
            writes: tally.writes,
            failed: tally.failed,
            retried: tally.retried,
            longest_gap: to.saturating_duration_since(from).as_secs_f64(),
            during: self.activity.during(clock(from), clock(to)),
            leader_changes: tally.leader_changes,
            waits: waits.clone(),
        });
        waits
    }
}
