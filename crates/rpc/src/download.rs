//! The download of a snapshot.

use super::connection::{MemberClient, within};
use super::error::call_error;
use common::boxed;
use etcd::api::CallError;
use etcd_client::SnapshotStreaming;
use ssh::timing::round_trip;
use std::time::Duration;

const CALL: &str = "snapshot";

/// The maximum size of a snapshot in bytes. etcd recommends databases of 8 GiB at most.
const MAX_SIZE: u64 = 64 << 30;
/// The bytes that a member may send beyond the size that it announces, which leaves out the SHA-256 at the end.
const MAX_EXCESS: u64 = 64;

/// A snapshot that is downloaded in parts.
pub struct Download {
    stream: SnapshotStreaming,
    idle_limit: Duration,
    size: SizeCheck,
}

/// Compares a download with the size that the member announced, so that a malicious member cannot fill the disk.
#[derive(Debug, Default)]
struct SizeCheck {
    received: u64,
    announced: Option<u64>,
}

impl SizeCheck {
    fn add(&mut self, length: u64, remaining: u64) -> Result<(), CallError> {
        let announced = *self.announced.get_or_insert(length.saturating_add(remaining));
        self.received = self.received.saturating_add(length);
        let message = if announced > MAX_SIZE {
            format!("the member announced {announced} bytes, which is too large for a snapshot")
        } else if self.received > announced.saturating_add(MAX_EXCESS) {
            format!("the member sent more than the {announced} bytes that it announced")
        } else {
            return Ok(());
        };
        Err(CallError::Refused { call: CALL, message })
    }
}

impl MemberClient {
    /// Starts the download of a snapshot. `idle_limit` is the maximum time between two parts.
    ///
    /// # Errors
    /// The call failed.
    #[boxed]
    pub async fn snapshot(&self, idle_limit: Duration) -> Result<Download, CallError> {
        let mut maintenance = self.client.maintenance_client();
        let start =
            within(idle_limit, CALL, async { maintenance.snapshot().await.map_err(|error| call_error(CALL, &error)) });
        let stream = round_trip(&self.name, "begin a snapshot").of(start).await?;
        Ok(Download { stream, idle_limit, size: SizeCheck::default() })
    }
}

impl Download {
    /// The next part and the number of bytes that remain; `None` at the end.
    ///
    /// # Errors
    /// The connection broke, no part arrived in time, or the member sends more than it announced.
    pub async fn next(&mut self) -> Result<Option<(Vec<u8>, u64)>, CallError> {
        let message = async { self.stream.message().await.map_err(|error| call_error(CALL, &error)) };
        let Some(part) = within(self.idle_limit, CALL, message).await? else { return Ok(None) };
        self.size.add(part.blob().len() as u64, part.remaining_bytes())?;
        Ok(Some((part.blob().to_vec(), part.remaining_bytes())))
    }
}

#[cfg(test)]
mod tests {
    use super::{MAX_SIZE, SizeCheck};

    #[test]
    fn download_is_limited_to_the_announced_size() {
        for (parts, expected) in [
            // As etcd sends it: parts of 32 KiB, then the SHA-256.
            (&[(32_768, 65_536), (32_768, 32_768), (32_768, 0), (32, 0)][..], None),
            (&[(0, 0), (32, 0)], None),
            (
                &[(10, 10), (10, 10), (10, 10), (54, 10), (1, 10)],
                Some("the member sent more than the 20 bytes that it announced"),
            ),
            (
                &[(10, u64::MAX)],
                Some("the member announced 18446744073709551615 bytes, which is too large for a snapshot"),
            ),
            (&[(1, MAX_SIZE)], Some("the member announced 68719476737 bytes, which is too large for a snapshot")),
        ] {
            let mut size = SizeCheck::default();
            let error = parts.iter().find_map(|(length, remaining)| size.add(*length, *remaining).err());
            let expected = expected.map(|message| format!("`snapshot`: {message}"));
            assert_eq!(error.map(|error| error.to_string()), expected, "{parts:?}");
        }
    }
}
