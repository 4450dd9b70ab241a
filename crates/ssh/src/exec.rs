//! Runs a command to its end.

use common::boxed;
use std::time::Duration;
use tokio::time::timeout;

use bytes::Bytes;
use tokio::time::{Instant, sleep_until};

use super::connection::NO_ANSWER;
use super::input::{Activity, PacedWriter, Source};
use crate::{ErrorKind, Input, Running, Said, Session, SshError, Status};

/// The maximum output during a dialogue.
const MAX_DIALOGUE: usize = 64 << 10;
/// The time limit for sending a heartbeat.
const BEAT_LIMIT: Duration = Duration::from_millis(100);

/// The limits of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// The time limit for accepting more input. Output does not count, so that a command cannot extend its time.
    pub idle: Duration,
    /// The maximum number of bytes on standard output and standard error.
    pub max_output: usize,
}

impl Default for Limits {
    /// An hour, and 8 MiB of output. A dead connection is detected without a time limit.
    fn default() -> Self {
        Self { idle: Duration::from_secs(3600), max_output: 8 << 20 }
    }
}

/// Talks to a command before it gets its input. A program that asks for a password discards what arrives before its
/// question.
pub trait Dialogue: Send {
    /// Decides what to do next. `said` is the whole standard output so far.
    fn hear(&mut self, said: &[u8]) -> Turn;
}

/// The next step of a dialogue.
pub enum Turn {
    /// Wait for more output.
    Wait,
    /// Send this answer.
    Say(Bytes),
    /// Send the input: the dialogue is over.
    Begin,
    /// End the command.
    GiveUp,
}

/// How to talk to a command.
#[derive(Default)]
pub struct Manner<'a> {
    /// Whether it runs on a terminal, which passes all bytes unchanged. Standard error is then part of standard
    /// output, and the input has no end: the command has to know its length.
    pub terminal: bool,
    /// A dialogue before the input.
    pub dialogue: Option<&'a mut dyn Dialogue>,
    /// The end of an answer, after which the command waits for more input. The input then has no end either.
    pub until: Option<&'a str>,
    /// The time after which the input ends nevertheless, if there is no answer.
    pub patience: Option<Duration>,
    /// The interval of empty lines after the input, which then has no end. sshd may close a silent session (ChannelTimeout).
    pub heartbeat: Option<Duration>,
}

/// The result of a command, which may have failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Output {
    /// How the command ended.
    pub status: Status,
    /// The whole standard output.
    pub stdout: Vec<u8>,
    /// The whole standard error.
    pub stderr: Vec<u8>,
}

impl Output {
    /// Whether the command exited with status 0.
    #[must_use]
    pub fn success(&self) -> bool {
        self.status == Status::Exited(0)
    }
}

impl Session {
    /// Runs `command` with the user's login shell, and waits for its end. The command need not read its input.
    ///
    /// Four commands run at once on a session. Others wait, which does not count towards their time limit. A command
    /// that exceeds a limit, or whose future is dropped, gets SIGTERM. OpenSSH does not forward signals to commands of
    /// root, which need `timeout` on the host.
    ///
    /// # Errors
    /// The host did not start the command, the command exceeded a limit, or its end is unknown. A failed command is no
    /// error.
    pub async fn exec(&self, command: &str, input: Input, limits: &Limits) -> Result<Output, SshError> {
        let source = Source::open(input).await.map_err(|kind| self.0.error(kind))?;
        self.start(command, false).await?.talk(Manner::default(), source, limits).await
    }
}

impl Running {
    /// Sends input, and reads the output up to the end of the command or of its answer.
    ///
    /// # Errors
    /// The errors of [`Session::exec`], and [`ErrorKind::TerminalRefused`].
    pub async fn exchange<'p>(
        &'p mut self,
        manner: Manner<'p>,
        input: Input,
        limits: &Limits,
    ) -> Result<Output, SshError> {
        let source = Source::open(input).await.map_err(|kind| self.connection.error(kind))?;
        self.talk(manner, source, limits).await
    }

    #[boxed]
    async fn talk<'p>(&'p mut self, manner: Manner<'p>, source: Source, limits: &Limits) -> Result<Output, SshError> {
        let Manner { terminal, mut dialogue, mut until, patience, heartbeat } = manner;
        let (connection, writer) = (self.connection.clone(), self.writer.clone());
        let error = |kind: ErrorKind| connection.error(kind);

        let activity = Activity::start();
        let paced = PacedWriter::new(&writer, &connection.monitor, &activity);
        let input = source.send(paced, connection.bandwidth.get(), !terminal && until.is_none() && heartbeat.is_none());
        tokio::pin!(input);
        let mut is_sent = false;
        let mut last_beat = Instant::now();
        let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
        loop {
            let is_silent = self.is_resumed && stdout.is_empty();
            tokio::select! {
                said = self.next() => {
                    let Some(said) = said? else { break };
                    let (stream, data) = match said {
                        Said::Out(data) => (&mut stdout, data),
                        Said::Err(data) => (&mut stderr, data),
                    };
                    stream.extend_from_slice(&data);
                    if stdout.len() + stderr.len() > limits.max_output {
                        return Err(error(ErrorKind::OutputTooLong(limits.max_output)));
                    }
                    if until.is_some_and(|end| stdout.ends_with(end.as_bytes())) {
                        let status = if is_sent { Status::Waiting } else { Status::GivenUp };
                        return Ok(Output { status, stdout, stderr });
                    }
                    match dialogue.as_mut().map(|dialogue| dialogue.hear(&stdout)) {
                        Some(Turn::Wait) if stdout.len() > MAX_DIALOGUE => {
                            return Err(error(ErrorKind::OutputTooLong(MAX_DIALOGUE)));
                        }
                        None | Some(Turn::Wait) => {}
                        Some(Turn::Say(answer)) => {
                            activity.record();
                            // Fails if the command has ended. Its status then tells why.
                            let _ = writer.data_bytes(answer).await;
                        }
                        Some(Turn::Begin) => dialogue = None,
                        Some(Turn::GiveUp) => return Ok(Output { status: Status::GivenUp, stdout, stderr }),
                    }
                }
                sent = &mut input, if !is_sent && dialogue.is_none() => {
                    sent.map_err(error)?;
                    is_sent = true;
                }
                () = sleep_until(activity.last() + patience.unwrap_or_default()), if is_sent && until.and(patience).is_some() => {
                    until = None;
                    let _ = writer.eof().await;
                }
                () = sleep_until(last_beat + heartbeat.unwrap_or_default()), if is_sent && heartbeat.is_some() => {
                    last_beat = Instant::now();
                    // A host that accepts no input must not keep the time limits from being checked.
                    let _ = timeout(BEAT_LIMIT, writer.data_bytes(Bytes::from_static(b"\n"))).await;
                }
                () = sleep_until(activity.last() + connection.limit), if is_sent && is_silent => {
                    return Err(error(ErrorKind::ChannelRefused(NO_ANSWER)));
                }
                () = sleep_until(activity.last() + limits.idle) => {
                    // Input may have been sent since the timer started.
                    if activity.last() + limits.idle <= Instant::now() {
                        return Err(error(ErrorKind::IdleTimeout(limits.idle)));
                    }
                }
            }
        }
        match self.status() {
            Some(status) => Ok(Output { status: status.clone(), stdout, stderr }),
            None if connection.is_closed() => Err(connection.lost()),
            // sshd has closed the idle session (ChannelTimeout) before the input arrived.
            None if self.is_resumed && stdout.is_empty() => Ok(Output { status: Status::GivenUp, stdout, stderr }),
            None => Err(error(ErrorKind::NoExitStatus)),
        }
    }
}
