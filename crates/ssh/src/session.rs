//! An authenticated connection to a host.

use super::connection::Opened;
use common::boxed;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use std::{fmt, io};

use crate::timing::part;
use russh::{Channel, ChannelOpenFailure, Disconnect, client::Msg};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::timeout;

use super::connection::{Connection, NO_ANSWER, RAW, TERM, reason};
use crate::{Bandwidth, ErrorKind, Loss, Peer, SshError};
use common::ssh_target::host_port;

/// The time limit for closing a connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// An authenticated connection to a host. Clones share it. It closes when the last clone, pipe and tunnel is dropped.
#[derive(Clone)]
pub struct Session(pub(super) Arc<Connection>);

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Session").field(&self.0.peer.to_string()).finish()
    }
}

impl Session {
    /// The user who is logged in.
    #[must_use]
    pub fn user(&self) -> &str {
        &self.0.user
    }

    /// The host.
    #[must_use]
    pub fn peer(&self) -> &Peer {
        &self.0.peer
    }

    /// Checks that the host may get secrets.
    ///
    /// # Errors
    /// [`ErrorKind::HostKeyDistrusted`] if its host key has changed and `StrictHostKeyChecking` is off. With host key
    /// checking there would be no connection.
    pub fn trusted(&self) -> Result<(), SshError> {
        match self.0.events.changed_key() {
            Some(key) => Err(self.0.error(ErrorKind::HostKeyDistrusted(key))),
            None => Ok(()),
        }
    }

    /// Limits the bandwidth of all further uploads, together with all other sessions that share `bandwidth`. Only the
    /// first call has an effect.
    pub fn throttle(&self, bandwidth: &Bandwidth) {
        let _ = self.0.bandwidth.set(bandwidth.clone());
    }

    /// Whether the connection has ended. A dead link is detected after four times the target's `keepalive`.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.0.is_closed()
    }

    /// Whether the connection has ended because the host stopped answering.
    #[must_use]
    pub fn has_timed_out(&self) -> bool {
        matches!(*self.0.events.loss.borrow(), Some(Loss::Silent))
    }

    /// Waits for the host's answer to a request. Returns false if the connection ends first.
    pub async fn ping(&self) -> bool {
        self.0.handle.send_ping().await.is_ok() && !self.is_closed()
    }

    /// Whether ssh_config gives the host its own `ConnectTimeout`, or a `ProxyCommand`, whose delays are unknown.
    #[must_use]
    pub fn may_be_slow_to_answer(&self) -> bool {
        self.0.may_be_slow_to_answer
    }

    /// Ends the connection as if its keepalives had got no answer.
    pub fn end_as_timed_out(&self) {
        for connection in self.0.chain() {
            connection.monitor.time_out();
        }
    }

    /// Whether a round trip to the host, or to its jump host, takes as long as between cities. It then pays to send less, and to
    /// wait less often. Behind a `ProxyCommand`, no host counts as far.
    #[must_use]
    pub fn is_far(&self) -> bool {
        self.0.distance.is_far()
    }

    /// Opens a TCP connection from the host to `host` and `port`. The host resolves the name.
    ///
    /// # Errors
    /// [`ErrorKind::TunnelRefused`] if nothing listens there, or if the settings of sshd forbid it.
    #[boxed]
    pub async fn tunnel(&self, host: &str, port: u16) -> Result<Tunnel, SshError> {
        let connection = &self.0;
        let opening = connection.handle.channel_open_direct_tcpip(host, u32::from(port), "127.0.0.1", 0);
        let opening = connection.distance.measure(opening);
        let (prohibited, reason) = match part("tunnel", timeout(connection.limit, opening)).await {
            Ok(Ok(channel)) => return Ok(self.stream(channel)),
            Ok(Err(russh::Error::ChannelOpenFailure(failure))) => {
                (failure == ChannelOpenFailure::AdministrativelyProhibited, reason(&failure))
            }
            Ok(Err(_)) => return Err(connection.lost()),
            Err(_) => (false, NO_ANSWER),
        };
        Err(connection.error(ErrorKind::TunnelRefused { to: host_port(host, port), prohibited, reason }))
    }

    /// Starts `command` and returns its standard input and output, for a command that runs as long as its input is
    /// open, such as a relay. The command does not count towards the limit of [`exec`](Self::exec). Its
    /// standard error and exit status are lost. On a `terminal`, standard error is part of the output, and the input
    /// ends only with the channel.
    ///
    /// # Errors
    /// [`ErrorKind::ChannelRefused`] if the host opens no more sessions.
    pub async fn pipe(&self, command: &str, terminal: bool) -> Result<Pipe, SshError> {
        let Opened { channel, connection } = self.0.open_apart().await?;
        if terminal && channel.request_pty(false, TERM, 80, 24, 0, 0, RAW).await.is_err() {
            return Err(connection.lost());
        }
        channel.exec(false, command).await.map_err(|_| connection.lost())?;
        Ok(Self(connection).stream(channel))
    }

    fn stream(&self, channel: Channel<Msg>) -> ChannelStream {
        ChannelStream { channel: channel.into_stream(), connection: Arc::clone(&self.0) }
    }

    /// Closes the connection within a second, even if commands still run.
    #[boxed]
    pub async fn close(&self) {
        futures::future::join_all(self.0.chain().into_iter().map(|connection| Self(connection).close_one())).await;
    }

    async fn close_one(self) {
        let mut loss = self.0.events.loss.subscribe();
        let disconnect = async {
            if self.0.handle.disconnect(Disconnect::ByApplication, "", "").await.is_ok() {
                let _ = loss.wait_for(Option::is_some).await;
            }
        };
        let _ = timeout(CLOSE_TIMEOUT, disconnect).await;
        self.0.monitor.close();
    }
}

/// A TCP connection from the host to another address.
pub type Tunnel = ChannelStream;

/// The standard input and output of a command.
pub type Pipe = ChannelStream;

/// A channel as a byte stream. It keeps its session open, and closes the channel when dropped.
///
/// The owner must read all data: unread data blocks the other channels of the session.
pub struct ChannelStream {
    channel: russh::ChannelStream<Msg>,
    connection: Arc<Connection>,
}

impl fmt::Debug for ChannelStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ChannelStream").field(&self.connection.peer.to_string()).finish()
    }
}

impl AsyncRead for ChannelStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.channel).poll_read(cx, buf))?;
        // russh also reports the end of the stream if the connection breaks. The reader would mistake partial data for
        // complete data.
        if buf.filled().len() == before && buf.remaining() > 0 && self.connection.is_closed() {
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::ConnectionAborted, self.connection.lost())));
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ChannelStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.channel).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.channel).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.channel).poll_shutdown(cx)
    }
}
