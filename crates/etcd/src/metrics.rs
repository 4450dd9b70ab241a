//! The metrics that show why a member is slow. etcd 3.4 to 3.7 have all of them.

/// A sync that takes longer than this many seconds is slow. It is the limit of a bucket.
pub const SLOW_SYNC: f64 = 0.064;

/// Counters since the start of the process. Times are in seconds.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Metrics {
    /// The start, by the host's clock.
    pub started: f64,
    /// The number of syncs of the write-ahead log, and their time.
    pub syncs: f64,
    pub sync_time: f64,
    /// An estimate of the time of the slow ones.
    pub slow_sync_time: f64,
    /// The bytes that were sent to clients.
    pub sent: f64,
}

impl Metrics {
    #[must_use]
    pub fn read(page: &str) -> Option<Self> {
        let parse = |text: &str| text.parse::<f64>().ok().filter(|number| number.is_finite());
        let number = |name: &str| page.lines().find_map(|line| parse(line.strip_prefix(name)?.strip_prefix(' ')?));
        let bucket = |line: &str| {
            let (limit, count) =
                line.strip_prefix("etcd_disk_wal_fsync_duration_seconds_bucket{le=\"")?.split_once("\"} ")?;
            Some((limit.parse::<f64>().ok()?, parse(count)?))
        };
        let buckets: Vec<(f64, f64)> =
            page.lines().filter_map(bucket).filter(|(limit, _)| *limit >= SLOW_SYNC).collect();
        // Each limit is twice the one before.
        let slow: f64 = buckets.windows(2).map(|pair| 1.5 * pair[0].0 * (pair[1].1 - pair[0].1)).sum();
        let sync_time = number("etcd_disk_wal_fsync_duration_seconds_sum")?;
        Some(Self {
            started: number("process_start_time_seconds").unwrap_or_default(),
            syncs: number("etcd_disk_wal_fsync_duration_seconds_count")?,
            sync_time,
            slow_sync_time: slow.min(sync_time),
            sent: number("etcd_network_client_grpc_sent_bytes_total").unwrap_or_default(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_buckets_above_the_limit_are_slow() {
        let lines = [
            r#"bucket{le="0.032"} 5"#,
            r#"bucket{le="0.064"} 90"#,
            r#"bucket{le="0.128"} 100"#,
            r#"bucket{le="+Inf"} 100"#,
            "sum 5.5",
            "count 100",
        ];
        let page = lines.map(|line| format!("etcd_disk_wal_fsync_duration_seconds_{line}\n")).concat();
        let metrics = Metrics::read(&format!("{page}process_start_time_seconds 1.7e+09")).unwrap();
        assert_eq!((metrics.started, metrics.syncs, metrics.sync_time), (1.7e9, 100.0, 5.5));
        assert!((metrics.slow_sync_time - 0.96).abs() < 1e-9, "{metrics:?}");
        assert_eq!((Metrics::read("404 page not found"), Metrics::read(&page.replace("5.5", "NaN"))), (None, None));
    }
}
