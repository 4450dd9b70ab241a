//! Judges how fast a disk syncs small writes.

use super::finding::{CheckResult, Source, Verdict};
use common::text::count;

/// The p99 of WAL syncs from which a disk is too slow, in seconds (etcd's FAQ).
const SLOW: f64 = 0.010;

/// The median and the 99th percentile of some durations. `None` without any.
pub fn percentiles(times: &[f64]) -> Option<(f64, f64)> {
    let mut sorted = times.to_vec();
    sorted.sort_by(f64::total_cmp);
    let nth = |percent: usize| sorted.get((sorted.len() * percent).div_ceil(100).max(1) - 1).copied();
    Some((nth(50)?, nth(99)?))
}

/// Judges the durations of synced writes, in seconds. `heartbeat` is the interval between heartbeats, in milliseconds.
///
/// A leader syncs its log in the same loop that sends its heartbeats. If one write in a hundred takes as long as the
/// interval, followers keep missing heartbeats, so the verdict is [`Verdict::Failed`].
pub fn judge(times: &Result<Vec<f64>, String>, heartbeat: u64) -> CheckResult {
    const SUBJECT: &str = "disk";
    let threshold = format!("p99 under 10 ms; fails from {heartbeat} ms, the heartbeat-interval");
    let times = match times {
        Ok(times) => times,
        Err(why) => return CheckResult::new(SUBJECT, Verdict::Warning, format!("not measured: {why}")),
    };
    let Some((p50, p99)) = percentiles(times) else {
        return CheckResult::new(SUBJECT, Verdict::Failed, "no write was synced in time")
            .expected(threshold, Source::FAQ);
    };
    #[allow(clippy::cast_precision_loss)]
    let heartbeat = heartbeat as f64 / 1000.0;
    let verdict = match p99 {
        _ if p99 >= heartbeat => Verdict::Failed,
        _ if p99 >= SLOW => Verdict::Warning,
        _ => Verdict::Ok,
    };
    let writes = count(times.len(), "write");
    let measured = format!("p50 {} ms, p99 {} ms of {writes}", milliseconds(p50), milliseconds(p99));
    CheckResult::new(SUBJECT, verdict, measured)
        .expected(threshold, Source::FAQ)
        .number("p50_ms", p50 * 1000.0)
        .number("p99_ms", p99 * 1000.0)
        .whole("writes", times.len() as u64)
        .hint("use a separate disk for etcd's data, an SSD if possible")
}

/// A duration in milliseconds with two digits: `0.04`, `4.2`, `42`.
fn milliseconds(seconds: f64) -> String {
    let ms = seconds * 1000.0;
    match ms {
        ..0.0995 => format!("{ms:.2}"),
        ..9.95 => format!("{ms:.1}"),
        _ => format!("{ms:.0}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_measured_values() {
        assert_eq!(percentiles(&[]), None);
        assert_eq!(percentiles(&[0.3]), Some((0.3, 0.3)));
        let hundred: Vec<f64> = (1..=100).rev().map(f64::from).collect();
        assert_eq!(percentiles(&hundred), Some((50.0, 99.0)));
        let more: Vec<f64> = (1..=101).map(f64::from).collect();
        assert_eq!(percentiles(&more), Some((51.0, 100.0)));
    }

    #[test]
    fn thresholds() {
        for (ms, heartbeat, verdict, measured) in [
            (0.04, 100, Verdict::Ok, "p50 0.04 ms, p99 0.04 ms of 3 writes"),
            (9.9, 100, Verdict::Ok, "p50 9.9 ms, p99 9.9 ms of 3 writes"),
            (10.0, 100, Verdict::Warning, "p50 10 ms, p99 10 ms of 3 writes"),
            (99.0, 100, Verdict::Warning, "p50 99 ms, p99 99 ms of 3 writes"),
            (100.0, 100, Verdict::Failed, "p50 100 ms, p99 100 ms of 3 writes"),
            (100.0, 500, Verdict::Warning, "p50 100 ms, p99 100 ms of 3 writes"),
        ] {
            let finding = judge(&Ok(vec![ms / 1000.0; 3]), heartbeat);
            assert_eq!((finding.verdict, finding.measured.as_str()), (verdict, measured), "{ms}");
            assert_eq!(finding.hint.is_some(), verdict != Verdict::Ok, "{ms}");
        }
        assert_eq!(judge(&Ok(vec![]), 100).verdict, Verdict::Failed);
        let unknown = judge(&Err("no room".to_owned()), 100);
        assert_eq!((unknown.verdict, unknown.measured.as_str()), (Verdict::Warning, "not measured: no room"));
    }

    #[test]
    fn milliseconds_have_two_digits() {
        for (seconds, text) in [
            (0.0, "0.00"),
            (0.000_04, "0.04"),
            (0.000_099_4, "0.10"),
            (0.000_1, "0.1"),
            (0.004_21, "4.2"),
            (0.009_94, "9.9"),
            (0.009_96, "10"),
            (1.5, "1500"),
        ] {
            assert_eq!(milliseconds(seconds), text, "{seconds}");
        }
    }
}
