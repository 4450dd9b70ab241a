//! A running command.

use super::connection::Opened;
use common::boxed;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use russh::client::Msg;
use russh::{Channel, ChannelMsg, ChannelReadHalf, ChannelWriteHalf, Sig};
use tokio::io::AsyncWrite;

use super::connection::{Connection, RAW, Slot, TERM};
use super::parked::Idle;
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
    /// By the dialogue with it ([`Turn::GiveUp`](super::Turn::GiveUp)), or before it had all its input.
    GivenUp,
    /// Not at all: it has [answered](super::Manner::until), and waits for more input.
    Waiting,
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exited(code) => write!(f, "exited with status {code}"),
            Self::Signaled(signal) => write!(f, "was ended by signal {signal}"),
            Self::GivenUp => f.write_str("was given up"),
            Self::Waiting => f.write_str("waits for input"),
        }
    }
}

/// A running command. If this is dropped before the command has ended, the command gets SIGTERM, and its channel is
/// closed. OpenSSH does not forward signals to commands of root.
///
/// The owner must read all output: unread output blocks the other channels of the session.
pub struct Running {
    /// `None` after the end of the command.
    reader: Option<ChannelReadHalf>,
    pub(super) writer: Arc<ChannelWriteHalf<Msg>>,
    pub(super) connection: Arc<Connection>,
    /// `None` if no other command waits for this one.
    slot: Option<Slot>,
    status: Option<Status>,
    /// Whether the host has not answered the request for a terminal yet.
    awaits_terminal: bool,
    /// Whether the command was parked. No request for a session has then shown that the host still answers.
    pub(super) is_resumed: bool,
}

impl Session {
    /// Starts `command` with the user's login shell. It counts towards the limit of [`exec`](Self::exec) until it ends.
    /// On a `terminal`, standard error is part of standard output.
    ///
    /// # Errors
    /// The host does not start the command.
    #[boxed]
    pub async fn start(&self, command: &str, terminal: bool) -> Result<Running, SshError> {
        if command.contains('\0') {
            return Err(self.0.error(ErrorKind::NulInCommand));
        }
        let (Opened { channel, connection }, slot) = self.0.open_command().await?;
        Self(connection).start_on(channel, Some(slot), command, terminal).await
    }

    /// Like [`start`](Self::start), but the command neither waits for others nor counts towards their limit.
    ///
    /// # Errors
    /// [`ErrorKind::ChannelRefused`] if the host opens no more sessions.
    #[boxed]
    pub async fn start_apart(&self, command: &str, terminal: bool) -> Result<Running, SshError> {
        let Opened { channel, connection } = self.0.open_apart().await?;
        Self(connection).start_on(channel, None, command, terminal).await
    }

    async fn start_on(
        &self,
        channel: Channel<Msg>,
        slot: Option<Slot>,
        command: &str,
        terminal: bool,
    ) -> Result<Running, SshError> {
        let (reader, writer) = channel.split();
        let mut running = self.running(reader, Arc::new(writer), slot);
        running.awaits_terminal = terminal;
        if terminal && running.writer.request_pty(true, TERM, 80, 24, 0, 0, RAW).await.is_err() {
            return Err(self.0.lost());
        }
        running.writer.exec(true, command).await.map_err(|_| self.0.lost())?;
        Ok(running)
    }

    fn running(&self, reader: ChannelReadHalf, writer: Arc<ChannelWriteHalf<Msg>>, slot: Option<Slot>) -> Running {
        let connection = Arc::clone(&self.0);
        Running {
            reader: Some(reader),
            writer,
            connection,
            slot,
            status: None,
            awaits_terminal: false,
            is_resumed: false,
        }
    }

    /// The command that was [parked](Running::park) last and still waits, and its note. It must begin to answer its
    /// next input within the time limit for opening a session.
    pub async fn resume(&self) -> Option<(Running, u64)> {
        for connection in self.0.chain() {
            if let Some(Idle { reader, writer, note }) = connection.parked.take().await {
                let mut running = Self(connection).running(reader, writer, Some(self.0.slot(None)));
                running.is_resumed = true;
                return Some((running, note));
            }
        }
        None
    }

    /// The number of parked commands.
    #[must_use]
    pub fn parked(&self) -> usize {
        self.0.chain().iter().map(|connection| connection.parked.count()).sum()
    }
}

impl Running {
    /// Leaves a command that waits for input to the session, until [`Session::resume`] returns it with this note. The command
    /// must end with its input, and is ended if it prints something or if the host has no session for another one.
    pub fn park(mut self, note: u64) {
        if let Some(reader) = self.reader.take() {
            self.connection.parked.add(Idle { reader, writer: Arc::clone(&self.writer), note });
        }
    }

    /// From now on, no other command waits for the end of this one.
    pub fn set_apart(&mut self) {
        self.slot = None;
    }

    /// The next output. `None` after the end of the command.
    ///
    /// # Errors
    /// The host does not start the command, or the connection ended first.
    pub async fn next(&mut self) -> Result<Option<Said>, SshError> {
        while let Some(reader) = &mut self.reader {
            match reader.wait().await {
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
                Some(ChannelMsg::Close) => (self.reader, self.slot) = (None, None),
                Some(_) => {}
                None => return Err(self.connection.lost()),
            }
        }
        Ok(None)
    }

    /// How the command ended. `None` while it runs, or if the host did not report it.
    #[must_use]
    pub fn status(&self) -> Option<&Status> {
        self.status.as_ref()
    }

    /// The standard input, which ends when the writer is shut down. `None` after the end of the command.
    #[must_use]
    pub fn input(&self) -> Option<impl AsyncWrite + Send + Unpin + 'static> {
        self.reader.as_ref().map(|_| Box::pin(self.writer.make_writer()))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if self.reader.is_none() || self.connection.is_closed() {
            return;
        }
        let (writer, slot) = (Arc::clone(&self.writer), self.slot.take());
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
