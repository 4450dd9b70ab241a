//! Has a host compress its member's snapshot. etcd cannot do that, and neither can SSH, which sees only TLS.

use crate::fleet::scripts::CompressedSnapshotScript;
use crate::fleet::{TaskError, credentials_input};
use crate::host::{Connection, Stream};
use common::script::ScriptSection;
use etcd::snapshot::NewSnapshot;
use flate2::write::GzDecoder;
use model::desired::addresses::{own_address, ways_to};
use model::host::HostLayout;
use model::inventory::Host;
use rpc::Access;
use ssh::Said;
use std::io::{self, Write as _};
use std::time::Duration;
use storage::StorageError;

/// A snapshot that arrives compressed. It may end early without an error.
pub(super) struct CompressedSnapshot {
    stream: Stream,
    decoder: GzDecoder<Vec<u8>>,
    idle_limit: Duration,
    /// The size of the database just before the snapshot, in bytes.
    expected: u64,
    received: u64,
    /// Gets the bytes as they arrive.
    copy: Option<NewSnapshot>,
}

impl CompressedSnapshot {
    /// `idle_limit` is the maximum time between two parts. Without `access`, the member's own certificate is used.
    pub async fn start(
        connection: &Connection,
        host: &Host,
        access: Option<&Access>,
        expected: u64,
        idle_limit: Duration,
    ) -> Result<Self, TaskError> {
        // Only TLS shows a certificate's user.
        let endpoint = if access.is_some() { ways_to(host, false).swap_remove(0) } else { own_address(host) };
        let credentials = access.map(credentials_input::script).unwrap_or_default();
        let text = CompressedSnapshotScript { active: &HostLayout::of(host).active(), endpoint: &endpoint.url() }
            .preceded_by(ScriptSection::from_code(credentials));
        let mut stream = connection.stream_secrets("send a snapshot", &text).await?;
        if let Some(access) = access {
            connection.check_trust()?;
            stream.feed(io::Cursor::new(credentials_input::input(access))).await;
        }
        Ok(Self { stream, decoder: GzDecoder::new(Vec::new()), idle_limit, expected, received: 0, copy: None })
    }

    /// The next part, and about how many bytes remain; `None` at the end.
    pub async fn next(&mut self) -> Result<Option<(Vec<u8>, u64)>, TaskError> {
        let said = tokio::time::timeout(self.idle_limit, self.stream.next()).await;
        match said.map_err(|elapsed| StorageError::Io(elapsed.into()))?? {
            Some(Said::Out(bytes)) => Ok(Some(self.decode(&bytes).map_err(StorageError::Io)?)),
            // The script discards its stderr. If the snapshot ends early, the check of its SHA-256 fails.
            Some(Said::Err(_)) | None => Ok(None),
        }
    }

    /// Also writes the compressed bytes into this file, so that a backup need not compress the snapshot again.
    pub fn keep_copy_in(&mut self, file: NewSnapshot) {
        self.copy = Some(file);
    }

    /// Returns that file, if the stream has ended with gzip's checksum.
    pub fn into_complete_copy(mut self) -> Option<NewSnapshot> {
        self.decoder.try_finish().ok()?;
        self.copy
    }

    fn decode(&mut self, bytes: &[u8]) -> io::Result<(Vec<u8>, u64)> {
        self.decoder.write_all(bytes)?;
        if let Some(copy) = &mut self.copy {
            copy.write(bytes).map_err(io::Error::other)?;
        }
        self.decoder.flush()?;
        let part = std::mem::take(self.decoder.get_mut());
        self.received += part.len() as u64;
        // A malicious host must not fill the disk.
        if self.received / 2 > self.expected {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        Ok((part, self.expected.saturating_sub(self.received)))
    }
}
