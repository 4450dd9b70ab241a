//! A running command.

use common::boxed;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use russh::client::Msg;
use russh::{ChannelMsg, ChannelReadHalf, ChannelWriteHalf, Sig};
use tokio::io::AsyncWrite;

use super::connection::{Connection, RAW, Slot, TERM};
use super::text::printable;
use crate::{ErrorKind, Session, SshError};

/// Output of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Said {
    /// On standard output.
    Out(Bytes),
    /// On standard error.
    Err(Bytes),
}

/// How a command ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Status {
    /// With this exit status.
    Exited(u32),
    /// By this signal, such as `KILL`.
    Signaled(String),
    /// By the dialogue with it ([`Turn::GiveUp`](super::Turn::GiveUp)).
    GivenUp,
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exited(code) => write!(f, "exited with status {code}"),
            Self::Signaled(signal) => write!(f, "was ended by signal {signal}"),
            Self::GivenUp => f.write_str("was given up"),
        }
    }
}

/// A running command. If this is dropped before the command has ended, the command gets SIGTERM, and its channel is
/// closed. OpenSSH does not forward signals to commands of root.
///
/// The owner must read all output: unread output blocks the other channels of the session.
pub struct Running {
    reader: ChannelReadHalf,
    pub(super) writer: Arc<ChannelWriteHalf<Msg>>,
    connection: Arc<Connection>,
    /// `None` after the end of the command.
    slot: Option<Slot>,
    status: Option<Status>,
    /// Whether the host has not answered the request for a terminal yet.
    awaits_terminal: bool,
}

impl Session {
    /// Starts `command` with the user's login shell. It counts towards the limit of [`exec`](Self::exec) until it ends.
    /// On a `terminal`, standard error is part of standard output.
    ///
    /// # Errors
    /// The host does not start the command.
    #[boxed]
    pub async fn start(&self, command: &str, terminal: bool) -> Result<Running, SshError> {
        let connection = Arc::clone(&self.0);
        if command.contains('\0') {
            return Err(connection.error(ErrorKind::NulInCommand));
        }
        let (channel, slot, is_started) = connection.open_command((!terminal).then_some(command)).await?;
        let (reader, writer) = channel.split();
        let writer = Arc::new(writer);
        let running = Running { reader, writer, connection, slot: Some(slot), status: None, awaits_terminal: terminal };
        if terminal && running.writer.request_pty(true, TERM, 80, 24, 0, 0, RAW).await.is_err() {
            return Err(self.0.lost());
        }
        if !is_started {
            running.writer.exec(true, command).await.map_err(|_| self.0.lost())?;
        }
        Ok(running)
    }
}

impl Running {
    /// The next output. `None` after the end of the command.
    ///
    /// # Errors
    /// The host does not start the command, or the connection ended first.
    pub async fn next(&mut self) -> Result<Option<Said>, SshError> {
        loop {
            match self.reader.wait().await {
                Some(ChannelMsg::Data { data }) => return Ok(Some(Said::Out(data))),
                // The protocol defines no other type than standard error.
                Some(ChannelMsg::ExtendedData { data, .. }) => return Ok(Some(Said::Err(data))),
                Some(ChannelMsg::ExitStatus { exit_status }) => self.status = Some(Status::Exited(exit_status)),
                Some(ChannelMsg::ExitSignal { signal_name, .. }) => {
                    self.status = Some(Status::Signaled(signal_text(signal_name)));
                }
                Some(ChannelMsg::Success) => self.awaits_terminal = false,
                Some(ChannelMsg::Failure) if self.awaits_terminal => {
                    return Err(self.connection.error(ErrorKind::TerminalRefused));
                }
                Some(ChannelMsg::Failure) => return Err(self.connection.error(ErrorKind::ExecRefused)),
                Some(ChannelMsg::Close) => {
                    self.slot = None;
                    return Ok(None);
                }
                Some(_) => {}
                None => return Err(self.connection.lost()),
            }
        }
    }

    /// How the command ended. `None` while it runs, or if the host did not report it.
    #[must_use]
    pub fn status(&self) -> Option<&Status> {
        self.status.as_ref()
    }

    /// The standard input, which ends when the writer is shut down. `None` after the end of the command.
    #[must_use]
    pub fn input(&self) -> Option<impl AsyncWrite + Send + Unpin + 'static> {
        self.slot.as_ref().map(|_| Box::pin(self.writer.make_writer()))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let Some(slot) = self.slot.take().filter(|_| !self.connection.is_closed()) else { return };
        let writer = Arc::clone(&self.writer);
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move {
                let _ = writer.signal(Sig::TERM).await;
                let _ = writer.close().await;
                drop(slot);
            });
        }
    }
}

/// The signal names in RFC 4254, 6.10.
fn signal_text(signal: Sig) -> String {
    match signal {
        Sig::Custom(name) => printable(&name),
        signal => format!("{signal:?}"),
    }
}
