//! The standard input of a command.

use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::{Bytes, BytesMut};
use russh::ChannelWriteHalf;
use russh::client::Msg;
use tokio::fs::File;
use tokio::io::AsyncReadExt as _;
use tokio::time::Instant;

use super::transport::Monitor;
use crate::{Bandwidth, ErrorKind};

/// How much of a file is read at once.
const CHUNK: usize = 128 << 10;

/// The maximum packet size of OpenSSH.
const PACKET: usize = 32 << 10;

/// How much data may wait for TCP. The window of the server alone would allow 2 MiB per host, in two buffers. 1 and
/// 4 MiB made uploads no faster, with round trips of 0 and of 50 ms, but took more memory (`cargo bench --bench ssh`).
const BACKLOG: u64 = 256 << 10;

/// How data is handed to the SSH library.
#[derive(Clone, Copy)]
struct Pace {
    packet_size: usize,
    /// How many bytes may wait for TCP when the next packet is handed over.
    backlog: u64,
}

const FILE_PACE: Pace = Pace { packet_size: PACKET, backlog: BACKLOG };
/// A connection's two buffers never shrink. With one small packet at a time, a long script costs no more memory than a short one.
/// The wait counts bytes on the wire, so it relies on russh being built without compression.
const SCRIPT_PACE: Pace = Pace { packet_size: 8 << 10, backlog: 0 };

/// Gets the number of bytes of a file that were sent so far.
pub type Progress = Arc<dyn Fn(u64) + Send + Sync>;

/// The standard input of a command. Except on a terminal, the command sees its end.
#[derive(Clone, Default)]
pub struct Input {
    /// The data before the file, such as the script that reads it.
    pub head: Bytes,
    /// A file whose contents follow, and a function that is called after every packet of it. It should be fast.
    pub file: Option<(PathBuf, Progress)>,
}

impl fmt::Debug for Input {
    /// Without the contents, because scripts can contain keys.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Input({} + {:?})", self.head.len(), self.file.as_ref().map(|(path, _)| path))
    }
}

/// Records when data was last sent.
pub(super) struct Activity(Mutex<Instant>);

impl Activity {
    pub(super) fn start() -> Self {
        Self(Mutex::new(Instant::now()))
    }

    pub(super) fn record(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Instant::now();
    }

    pub(super) fn last(&self) -> Instant {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// An input whose file is open, so that a missing file is found before the command starts.
pub(super) struct Source {
    head: Bytes,
    file: Option<(File, PathBuf, Progress)>,
}

impl Source {
    pub(super) async fn open(Input { head, file }: Input) -> Result<Self, ErrorKind> {
        let Some((path, progress)) = file else { return Ok(Self { head, file: None }) };
        match File::open(&path).await {
            Ok(mut file) => {
                file.set_max_buf_size(CHUNK);
                Ok(Self { head, file: Some((file, path, progress)) })
            }
            Err(source) => Err(ErrorKind::File { action: "read", path, source }),
        }
    }

    /// Sends the input, and its end if `has_end`. Stops without an error if the command has ended.
    ///
    /// # Errors
    /// The file cannot be read. The command does not see an end of its input then.
    pub(super) async fn send(
        self,
        mut writer: PacedWriter<'_>,
        bandwidth: Option<&Bandwidth>,
        has_end: bool,
    ) -> Result<(), ErrorKind> {
        if writer.send(self.head, SCRIPT_PACE, None, |_| {}).await.is_none() {
            return Ok(());
        }
        if let Some((mut file, path, progress)) = self.file {
            let mut sent = 0;
            loop {
                let mut chunk = BytesMut::with_capacity(CHUNK);
                match file.read_buf(&mut chunk).await {
                    Ok(0) => break,
                    Ok(_) => {}
                    Err(source) => return Err(ErrorKind::File { action: "read", path, source }),
                }
                let report = |length: u64| {
                    sent += length;
                    progress(sent);
                };
                if writer.send(chunk.freeze(), FILE_PACE, bandwidth, report).await.is_none() {
                    return Ok(());
                }
            }
        }
        if has_end {
            let _ = writer.channel.eof().await;
        }
        Ok(())
    }
}

/// Sends packets as fast as TCP accepts them.
pub(super) struct PacedWriter<'a> {
    channel: &'a ChannelWriteHalf<Msg>,
    monitor: &'a Monitor,
    activity: &'a Activity,
    /// What [`Monitor::written`] will be at least after TCP has accepted all packets.
    expected: u64,
}

impl<'a> PacedWriter<'a> {
    pub(super) fn new(channel: &'a ChannelWriteHalf<Msg>, monitor: &'a Monitor, activity: &'a Activity) -> Self {
        Self { channel, monitor, activity, expected: monitor.written() }
    }

    /// Sends all bytes, and calls `report` with the size of each packet. Returns `None` if the command has ended.
    async fn send(
        &mut self,
        mut bytes: Bytes,
        pace: Pace,
        bandwidth: Option<&Bandwidth>,
        mut report: impl FnMut(u64),
    ) -> Option<()> {
        while !bytes.is_empty() {
            let limit = match bandwidth {
                Some(bandwidth) => bandwidth.acquire(bytes.len()).await,
                None => pace.packet_size,
            };
            self.monitor.until_written(self.expected.saturating_sub(pace.backlog)).await;
            let packet = bytes.split_to(bytes.len().min(limit).min(pace.packet_size));
            let length = packet.len() as u64;
            self.channel.data_bytes(packet).await.ok()?;
            self.expected += length;
            self.activity.record();
            report(length);
        }
        Some(())
    }
}
