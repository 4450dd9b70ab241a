//! Scripts whose output is streamed, such as journals that are followed and programs of the user.
//!
//! OpenSSH does not end a process when its channel is closed, and a script without a reader may run on for a long time.
//! A second script therefore watches each of them, and kills it when the controller stops reading or dies.

use super::connection::Connection;
use super::elevate::{DIALOGUE_LIMIT, Shell, write};
use super::error::HostError;
use super::framing::{Feed, Request};
use super::held::Held;
use super::sudo_log::REFUSED_LINE;
use bytes::Bytes;
use model::host::with_parameters;
use ssh::{Running, Said, Status};
use tokio::io::AsyncWrite;

/// A running script. Dropping it kills the script on the host.
pub struct Stream {
    running: Running,
    connection: Connection,
    /// Output that arrived together with the first line.
    early: Option<Bytes>,
    _watch: Option<Held>,
}

impl Connection {
    /// Starts a script whose output is streamed. Its stdin is [`Stream::input`]. If the host needs a terminal, there is
    /// no stdin, and stderr comes with stdout.
    ///
    /// # Errors
    /// The script did not start, or the host cannot be reached.
    pub async fn stream(&self, what: &str, script: &str) -> Result<Stream, HostError> {
        self.start_stream(what, "", script).await
    }

    /// Starts a [`Connection::stream`] of private keys or of etcd's data.
    ///
    /// # Errors
    /// sudo would log them, the script did not start, or the host cannot be reached.
    pub async fn stream_secrets(&self, what: &str, script: &str) -> Result<Stream, HostError> {
        self.start_stream(what, &self.output_guard(), script).await
    }

    async fn start_stream(&self, what: &str, guard: &str, script: &str) -> Result<Stream, HostError> {
        let script = [guard, include_str!("stream.sh"), script].concat();
        let mut elevation = self.elevate(what, Request::new(&script, Feed::Stream), Shell::New).await?;
        loop {
            let mut running = elevation.shell().await?;
            if let Some((process, early)) = elevation.begin(&mut running, DIALOGUE_LIMIT).await? {
                if process == REFUSED_LINE {
                    return Err(self.output_logged(what));
                }
                let watch = self.watch(&process).await;
                // The script waits for this.
                write(&running, b"\n").await;
                let early = Some(early).filter(|early| !early.is_empty());
                return Ok(Stream { running, connection: self.clone(), early, _watch: watch });
            }
        }
    }

    /// Makes the host kill a process and its group once this is dropped. Without a second session, the process ends
    /// with its next output.
    async fn watch(&self, process: &str) -> Option<Held> {
        let mut words = process.split(' ').map(|word| word.parse::<u64>().unwrap_or_default());
        let (process, group, started) = (words.next()?, words.next()?, words.next()?);
        if process < 2 || group < 2 {
            return None;
        }
        let script = with_parameters(
            &[("PROCESS", &process), ("GROUP", &group), ("STARTED", &started)],
            include_str!("watch.sh"),
        );
        Some(self.hold("watch over a command", &script).await.ok()?.0)
    }
}

impl Stream {
    /// The next output. `None` after the end of the script.
    ///
    /// # Errors
    /// The connection ended first.
    pub async fn next(&mut self) -> Result<Option<Said>, HostError> {
        match self.early.take() {
            Some(early) => Ok(Some(Said::Out(early))),
            None => self.running.next().await.map_err(|source| self.connection.ssh(source)),
        }
    }

    /// The script's stdin, if there is one. Closing it ends the script.
    #[must_use]
    pub fn input(&self) -> Option<impl AsyncWrite + Send + Unpin + 'static> {
        if self.connection.access().terminal { None } else { self.running.input() }
    }

    /// The exit status, as in shells: 128 plus the number of the signal that ended the script. `None` if the host did
    /// not report it.
    #[must_use]
    pub fn status(&self) -> Option<u32> {
        Some(match self.running.status()? {
            Status::Exited(status) => *status,
            Status::Signaled(signal) => 128 + signal_number(signal),
            Status::GivenUp | Status::Waiting => 128,
        })
    }
}

/// The numbers of the signals that SSH can name (RFC 4254, 6.10; signal(7)).
fn signal_number(signal: &str) -> u32 {
    match signal {
        "HUP" => 1,
        "INT" => 2,
        "QUIT" => 3,
        "ILL" => 4,
        "ABRT" => 6,
        "FPE" => 8,
        "KILL" => 9,
        "USR1" => 10,
        "SEGV" => 11,
        "PIPE" => 13,
        "ALRM" => 14,
        "TERM" => 15,
        _ => 0,
    }
}
