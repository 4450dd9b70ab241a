//! Questions on the terminal during a run: passphrases, passwords, and the questions of SSH servers.

use crate::cli::context::Context;
use crate::cli::failure::{Aborted, IoFailure};
use crate::cli::terminal::redirected::show_prompt;
use common::error::Error;
use futures::future::BoxFuture;
use report::{Hold, Output, Reporter};
use rustix::termios::{LocalModes, OptionalActions, QueueSelector, Termios, tcflush, tcgetattr, tcsetattr};
use ssh::{Prompt, Question};
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsFd as _;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::net::unix::pipe::Receiver;
use tokio::signal::unix::{SignalKind, signal};
use zeroize::Zeroizing;

/// The maximum length of a line, in bytes. A Linux terminal returns no longer ones (`N_TTY_BUF_SIZE`).
const MAX_LINE: usize = 4096;

/// Asks one question at a time. While a question is open, the reporter writes nothing to the terminal.
pub(crate) struct Asker {
    output: Output,
    reporter: Reporter,
    is_json: bool,
    turn: tokio::sync::Mutex<()>,
    state: Mutex<State>,
}

#[derive(Default)]
enum State {
    #[default]
    Idle,
    /// A question is open.
    Asking { echo: Option<Echo>, _quiet: Hold },
    /// The user interrupted a question. No other question follows.
    Cancelled,
}

impl Asker {
    /// `None` if there is no terminal.
    pub fn new(context: &Context, reporter: Reporter) -> Option<Arc<Self>> {
        context.is_interactive().then(|| {
            let (turn, state) = (tokio::sync::Mutex::default(), Mutex::default());
            Arc::new(Self { output: context.output.clone(), reporter, is_json: context.is_json(), turn, state })
        })
    }

    /// Cancels the open question and restores the terminal. Returns false if no question is open.
    pub fn cancel(&self) -> bool {
        let previous = std::mem::replace(&mut *self.state(), State::Cancelled);
        let asking = matches!(previous, State::Asking { .. });
        // Restore the terminal before anything else is written to it.
        drop(previous);
        if asking {
            self.output.err("\n");
        }
        asking
    }

    fn state(&self) -> std::sync::MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn one(&self, question: &Question) -> Option<Zeroizing<String>> {
        let terminal = terminal().ok()?;
        if !question.echo {
            let echo = Echo::off(&terminal).ok()?;
            match &mut *self.state() {
                State::Asking { echo: before, .. } => *before = Some(echo),
                State::Idle | State::Cancelled => return None,
            }
        }
        discard_earlier_input();
        self.output.err(&question.text);
        // If the caller gives up the question, no thread may be left that takes the next line.
        if let Ok(watched) = terminal.try_clone().and_then(Receiver::from_file_unchecked) {
            _ = watched.readable().await;
        }
        // The reading thread cannot be cancelled; it ends with the process.
        let typed = tokio::task::spawn_blocking(move || read_line(terminal)).await;
        if let State::Asking { echo, .. } = &mut *self.state()
            && echo.take().is_some()
        {
            self.output.err("\n");
        }
        typed.ok()?.ok()?
    }
}

impl Prompt for Asker {
    fn asks_about_host_keys(&self) -> bool {
        !self.is_json
    }

    fn ask<'a>(
        &'a self,
        notice: &'a [String],
        questions: &'a [Question],
    ) -> BoxFuture<'a, Option<Vec<Zeroizing<String>>>> {
        Box::pin(async move {
            let _turn = self.turn.lock().await;
            let quiet = self.reporter.hold();
            match &mut *self.state() {
                State::Cancelled => return None,
                state => *state = State::Asking { echo: None, _quiet: quiet },
            }
            let _reset = ResetState(self);
            for line in notice {
                self.output.err(&format!("{line}\n"));
            }
            let mut answers = Vec::new();
            for question in questions {
                answers.push(self.one(question).await?);
            }
            Some(answers)
        })
    }
}

/// Closes the question when it is dropped.
struct ResetState<'a>(&'a Asker);

impl Drop for ResetState<'_> {
    fn drop(&mut self) {
        let state = &mut *self.0.state();
        if matches!(state, State::Asking { .. }) {
            *state = State::Idle;
        }
    }
}

/// Asks for a secret before a run starts. Returns `None` if the input ends or cannot be read.
pub(crate) fn secret(output: &Output, question: &str) -> Result<Option<Zeroizing<String>>, Error> {
    let read = async {
        let terminal = terminal()?;
        // Install the handlers before disabling the echo, so that an interrupt restores it.
        let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        let echo = Echo::off(&terminal)?;
        show_prompt(output, question);
        let typed = tokio::select! {
            typed = tokio::task::spawn_blocking(move || read_line(terminal)) => Some(typed.map_err(io::Error::other)?),
            _ = interrupt.recv() => None,
            _ = terminate.recv() => None,
        };
        drop(echo);
        show_prompt(output, "\n");
        Ok::<_, io::Error>(typed)
    };
    let failed = |source| IoFailure::new("cannot ask on the terminal", source);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
    let typed = runtime.block_on(read);
    // The reading thread cannot be cancelled.
    runtime.shutdown_background();
    match typed.map_err(failed)? {
        Some(typed) => Ok(typed.ok().flatten()),
        None => Err(Aborted::Interrupted.into()),
    }
}

/// Drops what the user has typed so far. Keys that were pressed while waiting are no answer to the next question.
pub(super) fn discard_earlier_input() {
    // This fails only without a terminal, and then no answer can be read.
    let _ = tcflush(io::stdin(), QueueSelector::IFlush);
}

/// The terminal on stdin, without the buffer of `std::io::stdin`, which would keep a copy of the secret.
pub(super) fn terminal() -> io::Result<File> {
    Ok(File::from(io::stdin().as_fd().try_clone_to_owned()?))
}

/// Reads a line without a buffer that would keep a copy of it. Returns `None` at the end of the input.
pub(crate) fn read_line(mut input: impl Read) -> io::Result<Option<Zeroizing<String>>> {
    let mut buffer = Zeroizing::new([0; MAX_LINE]);
    let mut length = 0;
    while !buffer[..length].contains(&b'\n') {
        match input.read(&mut buffer[length..]) {
            Ok(0) if length == MAX_LINE => return Err(io::Error::other("the line is too long")),
            Ok(0) if length == 0 => return Ok(None),
            Ok(0) => break,
            Ok(count) => length += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    let end = buffer[..length].iter().position(|byte| *byte == b'\n').unwrap_or(length);
    let text = std::str::from_utf8(&buffer[..end]).map_err(io::Error::other)?;
    Ok(Some(Zeroizing::new(text.trim_end_matches('\r').to_owned())))
}

/// Disables the echo of a terminal until it is dropped.
struct Echo {
    terminal: File,
    before: Termios,
}

impl Echo {
    /// Also discards earlier input, which does not belong to this question.
    fn off(terminal: &File) -> io::Result<Self> {
        let before = tcgetattr(terminal)?;
        let mut quiet = before.clone();
        quiet.local_modes.remove(LocalModes::ECHO);
        tcsetattr(terminal, OptionalActions::Flush, &quiet)?;
        Ok(Self { terminal: terminal.try_clone()?, before })
    }
}

impl Drop for Echo {
    fn drop(&mut self) {
        // A terminal that was closed needs no restoring.
        let _ = tcsetattr(&self.terminal, OptionalActions::Now, &self.before);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_one_line() {
        for (text, expected) in [
            (&b"secret\nmore\n"[..], Some("secret")),
            (b"no end", Some("no end")),
            (b" with spaces \r\n", Some(" with spaces ")),
            (b"\nsecond", Some("")),
            (b"", None),
            (&[b'x'; MAX_LINE - 1], Some(&"x".repeat(MAX_LINE - 1))),
        ] {
            assert_eq!(read_line(text).unwrap().as_deref().map(String::as_str), expected, "{text:?}");
        }
        for invalid in [&b"\xff\xfe\n"[..], &[b'x'; MAX_LINE]] {
            assert!(read_line(invalid).is_err());
        }
    }
}
