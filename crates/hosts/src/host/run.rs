//! Runs scripts as root.

use super::connection::Connection;
use super::elevate::{Elevation, Shell};
use super::error::HostError;
use super::framing::HEARTBEAT;
use super::framing::{Feed, Reply, Request};
use super::lock_script::{LOST, LOST_STATUS};
use super::sudo_log::{REFUSED_LINE, REFUSED_STATUS};
use bytes::Bytes;
use common::boxed;
use common::words::find;
use model::inventory::Become;
use ssh::timing::round_trip;
use ssh::{Input, Limits, Manner, Output, Status};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use zeroize::Zeroizing;

/// The maximum output of a script. Ours print a few kilobytes.
const MAX_OUTPUT: usize = 4 << 20;

/// The default time limit of a script, counted from the end of its input.
const IDLE: Duration = Duration::from_secs(120);

/// A login profile may start a program that reads all input instead of the shell. Only the end of the input shows that, so the
/// first shell of a connection gets it after this time, and does not stay.
const FIRST_ANSWER: Duration = Duration::from_secs(3);

/// A script for a host's shell, and its input.
pub struct Script<'a> {
    /// What the script does, for messages: `unpack etcd 3.5.16`.
    pub what: &'a str,
    /// POSIX shell, run with `set -eu`.
    pub text: &'a str,
    stdin: Stdin<'a>,
    /// The time limit, counted from the last byte of input.
    limit: Duration,
    /// Whether the script may change something, so that the next run has to wait for its end.
    works: bool,
    /// A new shell ends with the script, unless it was started to wait for others.
    shell: Shell,
    prints_secrets: bool,
}

/// The output of a script, and that of the script after it if that succeeded.
type Outputs = (Vec<u8>, Option<Vec<u8>>);

/// The input of a script.
enum Stdin<'a> {
    Empty,
    Bytes(Bytes),
    File { path: &'a Path, progress: Arc<dyn Fn(u64) + Send + Sync> },
}

impl Stdin<'_> {
    /// The size of the input in bytes. An unreadable file is reported when it is sent.
    fn length(&self) -> u64 {
        match self {
            Self::Empty => 0,
            Self::Bytes(bytes) => bytes.len() as u64,
            Self::File { path, .. } => std::fs::metadata(path).map_or(0, |file| file.len()),
        }
    }
}

impl<'a> Script<'a> {
    /// A script without input.
    #[must_use]
    pub fn new(what: &'a str, text: &'a str) -> Self {
        Self { what, text, stdin: Stdin::Empty, limit: IDLE, works: true, shell: Shell::Waiting, prints_secrets: false }
    }

    /// A script without input that changes nothing.
    #[must_use]
    pub fn read_only(what: &'a str, text: &'a str) -> Self {
        Self { works: false, ..Self::new(what, text) }
    }

    /// Gives the script a shell of its own. A user's command may leave processes behind that print later.
    #[must_use]
    pub fn in_own_shell(self) -> Self {
        Self { shell: Shell::New, ..self }
    }

    /// Marks a script that prints private keys or etcd's data. It fails with [`HostError::OutputLogged`] where sudo would log them.
    #[must_use]
    pub fn printing_secrets(self) -> Self {
        Self { prints_secrets: true, ..self }
    }

    /// Extends the time limit.
    #[must_use]
    pub fn extend_limit(self, by: Duration) -> Self {
        Self { limit: self.limit + by, ..self }
    }

    /// Adds bytes as input. This is the only way in which secrets reach a host.
    #[must_use]
    pub fn with_bytes(self, bytes: Bytes) -> Self {
        Self { stdin: Stdin::Bytes(bytes), ..self }
    }

    /// Adds a file of the controller as input. `progress` receives the number of bytes sent.
    #[must_use]
    pub fn with_file(self, path: &'a Path, progress: Arc<dyn Fn(u64) + Send + Sync>) -> Self {
        Self { stdin: Stdin::File { path, progress }, ..self.in_own_shell() }
    }
}

impl Connection {
    /// Runs a script as root and returns its output.
    ///
    /// # Errors
    /// The script failed or did not start, or the connection broke.
    pub async fn run<'p>(&'p self, script: Script<'p>) -> Result<Vec<u8>, HostError> {
        Ok(self.run_and(script, "").await?.0)
    }

    /// Runs a script and, if it succeeds, the read-only script `then`, in one round trip.
    #[boxed]
    pub(super) async fn run_and<'p>(&'p self, script: Script<'p>, then: &str) -> Result<Outputs, HostError> {
        if !matches!(script.stdin, Stdin::Empty) {
            self.check_trust()?;
        }
        let trip = round_trip(self.host(), script.what);
        trip.sent(script.stdin.length());
        let answer = trip.of(self.run_once(script, then)).await;
        if let Err(HostError::Script { .. } | HostError::Garbled { .. }) = &answer
            && self.is_guarded()
        {
            // Another run that took the lock may have ended the script.
            self.check_lock().await?;
        }
        let answer = answer?;
        trip.got(answer.0.len() + answer.1.as_ref().map_or(0, Vec::len));
        Ok(answer)
    }

    /// Checks whether the run still holds the lock, if it took it. Needed before a call to a member, which does not
    /// check it.
    ///
    /// # Errors [`HostError::LockLost`], or the host cannot be reached.
    pub async fn check_lock(&self) -> Result<(), HostError> {
        const WHAT: &str = "check the lock";
        let script = self.run_once(Script::read_only(WHAT, "true\n"), "");
        round_trip(self.host(), WHAT).of(script).await.map(drop)
    }

    /// Starts a shell that waits for scripts.
    ///
    /// # Errors
    /// Scripts do not run, or the connection broke.
    pub async fn start_shell(&self) -> Result<(), HostError> {
        self.run(Script { shell: Shell::NewAtOnce, ..Script::read_only("start a shell", "true\n") }).await.map(drop)
    }

    async fn run_once(&self, script: Script<'_>, then: &str) -> Result<Outputs, HostError> {
        let output_guard = if script.prints_secrets { self.output_guard() } else { String::new() };
        let text = self.guarded(&(output_guard + script.text), script.works);
        let length = script.stdin.length();
        let feed = if script.shell == Shell::New { Feed::Data(length) } else { Feed::Part(length) };
        let mut elevation = self.elevate(script.what, Request { script: &text, then, feed }, script.shell).await?;
        loop {
            let output = self.send(&script, &mut elevation).await?;
            let framed = &elevation.framed;
            // With a dialogue, all output comes on stdout.
            let together = framed.access.has_dialogue();
            let before = if together { framed.before(&output.stdout) } else { &output.stderr };
            if framed.access.by == Become::Sudo && find(before, b"unable to resolve host").is_some() {
                self.set_own_name_unknown();
            }
            match framed.reply(&output.stdout) {
                Reply::Ended { status: 0, body, then, .. } => {
                    self.set_elevated();
                    return Ok((body, then));
                }
                Reply::Ended { status: REFUSED_STATUS, body, .. } if body.trim_ascii() == REFUSED_LINE.as_bytes() => {
                    return Err(self.output_logged(script.what));
                }
                Reply::Ended { status, errors, .. } => {
                    let errors = if errors.is_empty() { output.stderr } else { errors };
                    if self.is_guarded() && status == LOST_STATUS && errors.trim_ascii_end().ends_with(LOST.as_bytes())
                    {
                        return Err(HostError::LockLost { host: self.host().to_owned() });
                    }
                    return Err(self.failed(script.what, status, &errors));
                }
                Reply::Cut => return Err(self.garbled(script.what, "it ends early")),
                Reply::NeverRan => {
                    let all = [output.stdout, vec![b'\n'], output.stderr].concat();
                    elevation.restart(&String::from_utf8_lossy(&all), Some(output.status.to_string())).await?;
                }
            }
        }
    }

    async fn send(&self, script: &Script<'_>, elevation: &mut Elevation<'_>) -> Result<Output, HostError> {
        let head = Bytes::from(elevation.framed.head.clone());
        let input = match &script.stdin {
            Stdin::Empty => Input { head, file: None },
            // The input may contain keys, so no copy is left in memory.
            Stdin::Bytes(bytes) => {
                Input { head: Bytes::from_owner(Zeroizing::new([&head[..], &bytes[..]].concat())), file: None }
            }
            Stdin::File { path, progress } => Input { head, file: Some(((*path).to_owned(), progress.clone())) },
        };
        let limits = Limits { idle: script.limit, max_output: MAX_OUTPUT };
        let (mut shell, end) = (elevation.shell().await?, elevation.framed.end());
        let (terminal, shared) = (elevation.framed.access.terminal, elevation.framed.shared);
        let patience = (!self.has_run_script() && !elevation.framed.has_dialogue()).then_some(FIRST_ANSWER);
        let heartbeat = patience.is_none().then_some(HEARTBEAT);
        let mut manner = Manner {
            terminal,
            dialogue: None,
            until: (script.shell != Shell::New).then_some(&end),
            patience,
            heartbeat,
        };
        if elevation.framed.has_dialogue() {
            manner.dialogue = Some(elevation);
        }
        let output = shell.exchange(manner, input, &limits).await.map_err(|source| self.ssh(source))?;
        if output.status == Status::Waiting {
            shell.park(shared.0);
        }
        Ok(output)
    }
}
