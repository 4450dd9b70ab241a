//! Measures the link to a host with random bytes. A round trip says little about the rate, as behind a `ProxyCommand` or a VPN.

use super::connection::Connection;
use super::error::HostError;
use super::run::Script;
use model::cluster::transfer::is_compressed_download_faster;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

const WHAT: &str = "measure the link";
/// A sample has at most this fraction of the transfer that follows.
const LARGEST_SHARE: u64 = 8;
/// A fast link gets the largest sample several times, since a busy machine slows single ones down.
const UPLOAD_SAMPLES: [u64; 6] = [256 << 10, 1 << 20, 4 << 20, 16 << 20, 16 << 20, 16 << 20];
/// These stay below the maximum output of a script.
const DOWNLOAD_SAMPLES: [u64; 2] = [1 << 20, 3 << 20];
/// The smallest download in bytes for which it pays to start gzip on a host.
const MIN_DOWNLOAD_TO_COMPRESS: u64 = 4 << 20;

/// Returns the bytes per second that a host receives. `None` if an upload of `transfer_size` bytes is too small to measure that first.
/// `write_sample` returns a file with the given number of random bytes.
///
/// # Errors
/// The sample cannot be written or sent.
pub async fn measure_upload_rate<'p, E: From<HostError>>(
    connection: &Connection,
    transfer_size: u64,
    write_sample: impl Fn(u64) -> Result<&'p Path, E>,
) -> Result<Option<f64>, E> {
    let time_upload = async |bytes: u64| {
        let script = Script::read_only(WHAT, "cat >/dev/null\n").with_file(write_sample(bytes)?, Arc::new(|_sent| {}));
        Ok(time_script(connection, script).await?)
    };
    measure_rate(&UPLOAD_SAMPLES, transfer_size, time_upload).await
}

/// Whether a host should compress a download of `size` bytes.
///
/// # Errors
/// The link cannot be measured.
pub async fn should_compress_download(connection: &Connection, size: u64) -> Result<bool, HostError> {
    if size < MIN_DOWNLOAD_TO_COMPRESS {
        return Ok(false);
    }
    // The window of SSH limits the rate of a long round trip, so no sample is needed.
    if connection.session().is_far() {
        return Ok(true);
    }
    let time_download = async |bytes: u64| {
        let text = format!("head -c {bytes} /dev/urandom\n");
        // Where sudo logs the output, the download is refused anyway, and the samples would only fill that log.
        time_script(connection, Script::read_only(WHAT, &text).printing_secrets()).await
    };
    let rate = measure_rate(&DOWNLOAD_SAMPLES, size, time_download).await?;
    Ok(rate.is_some_and(is_compressed_download_faster))
}

async fn time_script(connection: &Connection, script: Script<'_>) -> Result<Duration, HostError> {
    let begun = Instant::now();
    connection.run(script).await?;
    Ok(begun.elapsed())
}

/// Transfers growing samples until one takes long enough to be trusted, and returns its bytes per second. `None` if all samples
/// are too large for a transfer of `transfer_size` bytes.
async fn measure_rate<E>(
    sample_sizes: &[u64],
    transfer_size: u64,
    time_transfer: impl AsyncFn(u64) -> Result<Duration, E>,
) -> Result<Option<f64>, E> {
    let largest_size = transfer_size / LARGEST_SHARE;
    let affordable_sizes: Vec<u64> = sample_sizes.iter().copied().filter(|size| *size <= largest_size).collect();
    if affordable_sizes.is_empty() {
        return Ok(None);
    }
    let overhead = time_transfer(0).await?;
    let mut best_size = 0;
    let mut best_time = Duration::MAX;
    for size in affordable_sizes {
        let time = time_transfer(size).await?.saturating_sub(overhead);
        // Of samples with one size, the fastest counts.
        if size > best_size || time < best_time {
            best_size = size;
            best_time = time;
        }
        if best_time >= trusted_time(transfer_size) {
            break;
        }
    }
    Ok(Some(best_size as f64 / best_time.as_secs_f64()))
}

/// How long a sample has to take before a busy host cannot pass for a slow link. An error costs more in a large transfer.
fn trusted_time(transfer_size: u64) -> Duration {
    let megabytes = transfer_size / 1_000_000;
    Duration::from_millis((megabytes / 2).clamp(100, 1000))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[tokio::test]
    async fn a_busy_moment_does_not_make_a_link_slow() {
        for busy_sample in 1..=UPLOAD_SAMPLES.len() {
            let samples = Cell::new(0);
            let time_transfer = async |bytes: u64| {
                let delay = if samples.replace(samples.get() + 1) == busy_sample { 0.15 } else { 0.0 };
                Ok::<_, ()>(Duration::from_secs_f64(delay + bytes as f64 / 3e8))
            };
            let measured = measure_rate(&UPLOAD_SAMPLES, 500 << 20, time_transfer).await.unwrap().unwrap();
            assert!(measured > 2.9e8, "{measured} if sample {busy_sample} is delayed");
        }
    }

    #[tokio::test]
    async fn the_rate_leaves_out_the_round_trip_and_costs_little() {
        for (rate, transfer_size, most_sent) in
            [(6e6, 100 << 20, 2 << 20), (1e5, 1 << 30, 256 << 10), (1e9, 1 << 30, 54 << 20)]
        {
            let sent = Cell::new(0);
            let time_transfer = async |bytes: u64| {
                sent.set(sent.get() + bytes);
                Ok::<_, ()>(Duration::from_secs_f64(0.3 + bytes as f64 / rate))
            };
            let measured = measure_rate(&UPLOAD_SAMPLES, transfer_size, time_transfer).await.unwrap().unwrap();
            assert!((measured / rate - 1.0).abs() < 0.01, "{measured} for {rate}");
            assert!(sent.get() <= most_sent, "{} bytes at {rate}", sent.get());
        }
        assert_eq!(
            measure_rate(&UPLOAD_SAMPLES, 1 << 20, async |_| Err("a small transfer needs no sample")).await,
            Ok(None)
        );
    }
}
