//! Monitors the byte stream beneath a connection.
//!
//! russh has two gaps. It sends no keepalives while it sends data, so that an upload over a dead link would hang until
//! TCP gives up after 15 minutes. And it keeps a connection open during the key exchange, even if the caller has gone.
//! This layer closes both. It also counts the bytes that TCP has accepted, so that uploads do not fill the memory.

use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::task::AtomicWaker;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio::time::Sleep;

use super::text::printable;

/// How many of the first bytes from the host are kept for messages.
const GREETING: usize = 512;

#[derive(Debug, Default)]
struct Shared {
    is_closed: AtomicBool,
    has_timed_out: AtomicBool,
    reader: AtomicWaker,
    writer: AtomicWaker,
    greeting: Mutex<Vec<u8>>,
    written: watch::Sender<u64>,
}

/// Observes a [`MonitoredStream`], and closes it when dropped.
#[derive(Debug)]
pub(super) struct Monitor(Arc<Shared>);

impl Drop for Monitor {
    fn drop(&mut self) {
        self.close();
    }
}

impl Monitor {
    /// Closes the stream: reads return its end, and writes fail.
    pub(super) fn close(&self) {
        self.0.is_closed.store(true, Ordering::SeqCst);
        self.0.reader.wake();
        self.0.writer.wake();
    }

    /// Makes reads fail with a timeout.
    pub(super) fn time_out(&self) {
        self.0.has_timed_out.store(true, Ordering::SeqCst);
        self.0.reader.wake();
    }

    /// The number of bytes that TCP has accepted.
    pub(super) fn written(&self) -> u64 {
        *self.0.written.borrow()
    }

    /// Waits until TCP has accepted `count` bytes.
    pub(super) async fn until_written(&self, count: u64) {
        // The sender exists as long as `self`.
        let _ = self.0.written.subscribe().wait_for(|written| *written >= count).await;
    }

    /// Whether the host has sent its SSH identification (RFC 4253, 4.2).
    pub(super) fn speaks_ssh(&self) -> bool {
        self.greeting().iter().any(|line| line.starts_with("SSH-"))
    }

    /// The first line that the host sent before its SSH identification.
    pub(super) fn first_line(&self) -> Option<String> {
        self.greeting().into_iter().find(|line| !line.starts_with("SSH-") && !line.is_empty())
    }

    fn greeting(&self) -> Vec<String> {
        let greeting = self.0.greeting.lock().unwrap_or_else(PoisonError::into_inner);
        let text = String::from_utf8_lossy(&greeting);
        // The data after the identification is binary.
        let end = text.find("SSH-").map_or(text.len(), |at| text[at..].find('\n').map_or(text.len(), |n| at + n));
        text[..end].lines().map(printable).collect()
    }
}

pub(super) struct MonitoredStream<S> {
    stream: S,
    shared: Arc<Shared>,
    write_timeout: Duration,
    /// The timeout of a pending write.
    stalled: Option<Pin<Box<Sleep>>>,
    has_greeting: bool,
}

impl<S> MonitoredStream<S> {
    /// A write fails if TCP accepts nothing for `write_timeout`.
    pub(super) fn new(stream: S, write_timeout: Duration) -> (Self, Monitor) {
        let shared = Arc::<Shared>::default();
        let monitor = Monitor(Arc::clone(&shared));
        (Self { stream, shared, write_timeout, stalled: None, has_greeting: false }, monitor)
    }

    fn keep_greeting(&mut self, read: &[u8]) {
        let mut greeting = self.shared.greeting.lock().unwrap_or_else(PoisonError::into_inner);
        let missing = GREETING - greeting.len();
        greeting.extend_from_slice(&read[..read.len().min(missing)]);
        self.has_greeting = greeting.len() == GREETING;
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for MonitoredStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.shared.reader.register(cx.waker());
        if self.shared.has_timed_out.load(Ordering::SeqCst) {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        if self.shared.is_closed.load(Ordering::SeqCst) {
            return Poll::Ready(Ok(()));
        }
        let before = buf.filled().len();
        let polled = Pin::new(&mut self.stream).poll_read(cx, buf);
        if !self.has_greeting && polled.is_ready() {
            self.keep_greeting(&buf.filled()[before..]);
        }
        polled
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for MonitoredStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.shared.writer.register(cx.waker());
        if self.shared.is_closed.load(Ordering::SeqCst) {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        let polled = Pin::new(&mut self.stream).poll_write(cx, buf);
        if polled.is_ready() {
            self.stalled = None;
            if let Poll::Ready(Ok(count)) = polled {
                self.shared.written.send_modify(|written| *written += count as u64);
            }
            return polled;
        }
        let timeout = self.write_timeout;
        let stalled = self.stalled.get_or_insert_with(|| Box::pin(tokio::time::sleep(timeout)));
        if stalled.as_mut().poll(cx).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        Poll::Pending
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::MonitoredStream;

    #[tokio::test]
    async fn the_monitor_knows_the_greeting() {
        for (greeting, speaks_ssh, first_line) in [
            (&b"SSH-2.0-OpenSSH_9.2\r\n\x00\x00\x01\xff"[..], true, None),
            (b"Exceeded MaxStartups\r\n", false, Some("Exceeded MaxStartups")),
            (b"welcome\x1b[2J\r\nSSH-2.0-x\r\nabc\n", true, Some("welcome [2J")),
            (b"", false, None),
        ] {
            let (ours, mut theirs) = tokio::io::duplex(4096);
            let (mut stream, monitor) = MonitoredStream::new(ours, Duration::from_secs(1));
            theirs.write_all(greeting).await.unwrap();
            drop(theirs);
            stream.read_to_end(&mut Vec::new()).await.unwrap();
            assert_eq!((monitor.speaks_ssh(), monitor.first_line().as_deref()), (speaks_ssh, first_line));
        }
    }

    #[tokio::test]
    async fn a_stalled_write_fails_and_a_slow_one_does_not() {
        let (ours, mut theirs) = tokio::io::duplex(8);
        let (mut stream, _monitor) = MonitoredStream::new(ours, Duration::from_millis(400));
        let slow_reader = tokio::spawn(async move {
            let mut buffer = [0; 8];
            for _ in 0..8 {
                tokio::time::sleep(Duration::from_millis(100)).await;
                theirs.read_exact(&mut buffer).await.unwrap();
            }
            theirs
        });
        stream.write_all(&[0; 64]).await.unwrap();
        let _theirs = slow_reader.await.unwrap();
        let error = stream.write_all(&[0; 64]).await.unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::TimedOut);
    }

    #[tokio::test]
    async fn the_monitor_counts_written_bytes() {
        let (ours, mut theirs) = tokio::io::duplex(8);
        let (mut stream, monitor) = MonitoredStream::new(ours, Duration::from_secs(5));
        let writer = tokio::spawn(async move { stream.write_all(&[0; 20]).await });
        monitor.until_written(8).await;
        let more = tokio::time::timeout(Duration::from_millis(50), monitor.until_written(9)).await;
        assert!(more.is_err(), "{}", monitor.written());
        theirs.read_exact(&mut [0; 20]).await.unwrap();
        monitor.until_written(20).await;
        writer.await.unwrap().unwrap();
        assert_eq!(monitor.written(), 20);
    }

    #[tokio::test]
    async fn dropping_the_monitor_ends_a_pending_read() {
        let (ours, _theirs) = tokio::io::duplex(8);
        let (mut stream, monitor) = MonitoredStream::new(ours, Duration::from_secs(1));
        let reader = tokio::spawn(async move { stream.read(&mut [0; 8]).await });
        tokio::task::yield_now().await;
        drop(monitor);
        assert_eq!(reader.await.unwrap().unwrap(), 0);
    }
}
