//! Starts scripts as root. All kinds of scripts share this dialogue with sudo or doas.

use super::connection::Connection;
use super::error::HostError;
use super::framing::{Framed, Request, frame, frame_next};
use super::privilege::{ElevationFailure, Password, PasswordState};
use super::shared::Shared;
use bytes::Bytes;
use ssh::{Dialogue, Running, Said, Turn, timing};
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::sync::OwnedMutexGuard;
use tokio::time::{Instant, timeout_at};

/// The time limit for sudo or doas. sudo waits for DNS if a host cannot resolve its own name.
pub(super) const DIALOGUE_LIMIT: Duration = Duration::from_secs(60);
/// The maximum size of login messages, prompts and the script's first line.
const LONGEST: usize = 64 << 10;
/// The part of a round trip in which a session is opened.
const NEW_SHELL: &str = "new shell";

/// The shell in which a script runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Shell {
    /// The one that waits on the host. Without one, a new one.
    Waiting,
    /// A new one, as soon as the host has a session for it.
    New,
    /// A new one, which does not wait for a session.
    NewAtOnce,
}

/// A script that is about to run as root.
pub(super) struct Elevation<'a> {
    connection: &'a Connection,
    what: &'a str,
    request: Request<'a>,
    shell: Shell,
    /// The waiting shell, until the script is sent to it.
    resumed: Option<Running>,
    /// The command to run. It changes if the script has to be started again.
    pub framed: Framed,
    /// Locked until the host accepts or refuses the password, if this is the first script that may need it.
    state: Option<OwnedMutexGuard<PasswordState>>,
    progress: Progress,
}

/// The progress of the dialogue with sudo or doas.
#[derive(Debug, Default)]
struct Progress {
    /// Whether the password was sent.
    answered: bool,
    /// Whether the shell behind sudo or doas is ready for the script.
    ready: bool,
}

impl Progress {
    /// The reaction to all output so far.
    fn react(&mut self, framed: &Framed, password: Option<&Password>, output: &[u8]) -> Turn {
        if framed.is_ready(output) {
            self.ready = true;
            return Turn::Begin;
        }
        match (framed.prompts(output), self.answered, password) {
            (0, _, _) | (1, true, _) => Turn::Wait,
            (1, false, Some(password)) => {
                self.answered = true;
                Turn::Say(password.line())
            }
            // The password was wrong. Another attempt could lock the account.
            _ => Turn::GiveUp,
        }
    }
}

impl Connection {
    /// Prepares a script to run as root. Waits until the password is known to be right or wrong, if another script tries
    /// it now.
    ///
    /// # Errors
    /// The host has refused the password, or only gives endless output.
    pub(super) async fn elevate<'a>(
        &'a self,
        what: &'a str,
        request: Request<'a>,
        shell: Shell,
    ) -> Result<Elevation<'a>, HostError> {
        self.check_flooded()?;
        let mut state = None;
        if let Some(password) = self.password() {
            let lock =
                timing::part("waiting for the first use of the password", password.state(self.host()).lock_owned())
                    .await;
            match &*lock {
                PasswordState::Untried => state = Some(lock),
                PasswordState::Accepted => {}
                PasswordState::Refused(refusal, message) => return Err(self.refused(*refusal, message.clone())),
            }
        }
        let resumed = if shell == Shell::Waiting { self.session().resume().await } else { None };
        let (resumed, framed) = match resumed {
            Some((running, parts)) => (Some(running), frame_next(request, self.access(), Shared(parts))),
            None => (None, frame(request, self.access())),
        };
        Ok(Elevation { connection: self, what, request, shell, resumed, framed, state, progress: Progress::default() })
    }
}

impl Elevation<'_> {
    /// The shell for the script.
    ///
    /// # Errors
    /// The host does not start one.
    pub async fn shell(&mut self) -> Result<Running, HostError> {
        let (session, Framed { command, access, .. }) = (self.connection.session(), &self.framed);
        let started = match (self.resumed.take(), self.shell) {
            (Some(running), _) => return Ok(running),
            (None, Shell::NewAtOnce) => timing::part(NEW_SHELL, session.start_apart(command, access.terminal)).await,
            (None, _) => timing::part(NEW_SHELL, session.start(command, access.terminal)).await,
        };
        started.map_err(|source| self.connection.ssh(source))
    }

    /// Answers sudo or doas, sends the script, and waits for its first line, at most `limit` after it was sent. Returns
    /// the line and the output after it. `None` means that the script has to be started again.
    ///
    /// # Errors
    /// The script did not start, or the connection broke.
    pub async fn begin(
        &mut self,
        command: &mut Running,
        limit: Duration,
    ) -> Result<Option<(String, Bytes)>, HostError> {
        let (mut stdout, mut output) = (Vec::new(), Vec::new());
        let mut deadline = Instant::now() + DIALOGUE_LIMIT;
        let mut input = Bytes::new();
        let mut sent = false;
        loop {
            if !sent && (self.progress.ready || !self.framed.has_dialogue()) {
                sent = true;
                deadline = Instant::now() + limit;
                input = Bytes::from(self.framed.head.clone());
            }
            let exchange = async {
                if !input.is_empty() {
                    write(command, &std::mem::take(&mut input)).await;
                }
                command.next().await.map_err(|source| self.connection.ssh(source))
            };
            let part = match timeout_at(deadline, exchange).await {
                Ok(part) => part?,
                Err(_) => return Err(self.connection.garbled(self.what, "none came in time")),
            };
            let ended = part.is_none();
            if let Some(Said::Out(bytes) | Said::Err(bytes)) = &part {
                output.extend_from_slice(bytes);
            }
            if let Some(Said::Out(bytes)) = part {
                stdout.extend_from_slice(&bytes);
            }
            if let Some(first) = self.framed.first_line(&stdout) {
                self.connection.set_elevated();
                return Ok(Some(first));
            }
            let turn = if sent { Turn::Wait } else { self.hear(&output) };
            match turn {
                Turn::Say(answer) => input = answer,
                Turn::Wait | Turn::Begin if !ended && output.len() <= LONGEST => {}
                Turn::Wait | Turn::Begin | Turn::GiveUp if self.framed.begin(&stdout).is_some() => {
                    return Err(self.connection.garbled(self.what, "it ends early"));
                }
                Turn::Wait | Turn::Begin | Turn::GiveUp => {
                    self.restart(&String::from_utf8_lossy(&output), command.status().map(ToString::to_string)).await?;
                    return Ok(None);
                }
            }
        }
    }

    /// Handles a command that ended before the script started: with this output and, if it is known, this status.
    /// Returns if the script has to be started again, since sudo needs a terminal, or the waiting shell had ended.
    ///
    /// # Errors
    /// Any other reason.
    pub async fn restart(&mut self, output: &str, status: Option<String>) -> Result<(), HostError> {
        let (connection, access) = (self.connection, self.framed.access);
        if self.framed.is_next() {
            self.framed = frame(self.request, connection.access());
            return Ok(());
        }
        let refusal = if self.progress.ready {
            None
        } else if self.framed.prompts(output.as_bytes()) > 1 {
            Some((ElevationFailure::PasswordRefused, String::new()))
        } else {
            let output = self.framed.without_prompts(output);
            let last = || (ElevationFailure::Other, output.lines().next_back().unwrap_or_default().to_owned());
            ElevationFailure::read(&output, access.by, self.progress.answered)
                .or_else(|| self.progress.answered.then(last))
        };
        match refusal {
            Some((ElevationFailure::TerminalRequired, _)) if !access.terminal && !self.progress.answered => {
                connection.require_terminal();
                self.framed = frame(self.request, connection.access());
                Ok(())
            }
            Some((refusal, message)) => {
                let message = connection.shorten(&message);
                if let Some(password) = connection.password().filter(|_| self.progress.answered) {
                    let mut state = match self.state.take() {
                        Some(state) => state,
                        None => password.state(connection.host()).lock_owned().await,
                    };
                    *state = PasswordState::Refused(refusal, message.clone());
                }
                Err(connection.refused(refusal, message))
            }
            None => Err(match status {
                Some(status) => connection.no_shell(status, output),
                None => connection.garbled(self.what, "it ends early"),
            }),
        }
    }
}

impl Dialogue for Elevation<'_> {
    fn hear(&mut self, output: &[u8]) -> Turn {
        let turn = self.progress.react(&self.framed, self.connection.password(), output);
        if let Some(mut state) = self.state.take_if(|_| self.progress.ready) {
            *state = PasswordState::Accepted;
        }
        turn
    }
}

impl Drop for Elevation<'_> {
    fn drop(&mut self) {
        // The host has the password and did not react: do not send it again.
        if let Some(state) = self.state.as_mut().filter(|_| self.progress.answered) {
            **state = PasswordState::Refused(ElevationFailure::Other, "there was no answer to the password".to_owned());
        }
    }
}

/// Writes to the stdin of a command. A command that does not accept it prints the reason, or ends.
pub(super) async fn write(command: &Running, input: &[u8]) {
    if let Some(mut stdin) = command.input() {
        let _ = stdin.write_all(input).await;
        let _ = stdin.flush().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::framing::{Feed, Reply};
    use crate::host::privilege::Access;
    use common::testing::shells;
    use model::inventory::Become;
    use std::io::{Read as _, Write as _};
    use std::process::{Command, Stdio};

    fn ended(status: i64, body: &[u8], errors: &[u8]) -> Reply {
        Reply::Ended { status, body: body.to_vec(), errors: errors.to_vec(), then: None }
    }

    /// Stand-ins for sudo and doas. They ask for the password `right`, and log what they get.
    const PROGRAM: &str = r#"#!/bin/sh
prompt='doas (ops@node01) password: '
while :; do
  case $1 in
    -S|-n) shift;;
    -p) prompt=$(printf "$2"); shift 2;;
    *) break;;
  esac
done
echo 'We trust you have received the usual lecture.' >&2
printf '%s' "$prompt" >&2
read -r password
echo "$password" >>"${0%/*}/log"
if [ "$password" != right ]; then printf 'Sorry, try again.\n%s' "$prompt" >&2; read -r password; exit 1; fi
exec "$@"
"#;

    fn programs() -> tempfile::TempDir {
        use std::os::unix::fs::PermissionsExt as _;
        let folder = tempfile::tempdir().unwrap();
        for name in ["sudo", "doas"] {
            let path = folder.path().join(name);
            std::fs::write(&path, PROGRAM).unwrap();
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
        }
        folder
    }

    /// Runs a script behind such a program, as a connection does. Returns the reply, whether the shell was ready, and how
    /// many passwords the program got.
    fn talk(
        shell: &str,
        access: Access,
        password: &str,
        script: &str,
        data: &[u8],
        noise: &str,
    ) -> (Reply, bool, usize) {
        let folder = programs();
        let framed = frame(Request::new(script, Feed::Data(data.len() as u64)), access);
        let path = format!("{}:{}", folder.path().display(), std::env::var("PATH").unwrap());
        let mut command = Command::new(shell);
        command.args(["-c", &format!("{noise}{}", framed.command)]).env("PATH", path);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut stdin = child.stdin.take();
        let mut stdout = child.stdout.take().unwrap();
        let password = Password::new(zeroize::Zeroizing::new(password.to_owned()));
        let mut progress = Progress::default();
        let (mut output, mut part, mut begun) = (Vec::new(), [0; 1024], false);
        while let n @ 1.. = stdout.read(&mut part).unwrap() {
            output.extend_from_slice(&part[..n]);
            if begun {
                continue;
            }
            match progress.react(&framed, Some(&password), &output) {
                Turn::Wait => {}
                Turn::Say(line) => stdin.as_mut().unwrap().write_all(&line).unwrap(),
                Turn::Begin => {
                    begun = true;
                    let mut input = stdin.take().unwrap();
                    input.write_all(framed.head.as_bytes()).and_then(|()| input.write_all(data)).unwrap();
                    if access.terminal {
                        // The input of a terminal has no end.
                        stdin = Some(input);
                    }
                }
                Turn::GiveUp => stdin = None,
            }
        }
        child.wait().unwrap();
        let log = std::fs::read_to_string(folder.path().join("log")).unwrap_or_default();
        (framed.reply(&output), progress.ready, log.lines().count())
    }

    #[test]
    fn the_script_runs_after_the_password() {
        for shell in shells(&["sh", "bash", "dash", "zsh", "fish", "tcsh"]) {
            for by in [Become::Sudo, Become::Doas] {
                for terminal in [false, true] {
                    let access = Access { by, password: true, terminal };
                    let script = "cat; echo oops >&2; printf '$%s' \"it's\"; exit 7";
                    let got = talk(shell, access, "right", script, b"da\0ta\xff", "");
                    assert_eq!(got, (ended(7, b"da\0ta\xff$it's", b"oops"), true, 1), "{shell} {access:?}");
                    let got = talk(shell, access, "right", "cat; echo more", b"", "echo noise; ");
                    assert_eq!(got, (ended(0, b"more\n", b""), true, 1), "{shell} {access:?}");
                }
            }
        }
    }

    #[test]
    fn a_wrong_password_is_sent_once() {
        for by in [Become::Sudo, Become::Doas] {
            let access = Access { by, password: true, terminal: false };
            assert_eq!(talk("sh", access, "wrong", "echo own", b"", ""), (Reply::NeverRan, false, 1), "{by:?}");
        }
    }

    #[test]
    fn a_shell_that_prints_its_commands_does_not_count_as_a_prompt() {
        for shell in ["sh", "bash"] {
            for terminal in [false, true] {
                let access = Access { by: Become::Sudo, password: true, terminal };
                let got = talk(shell, access, "right", "echo own", b"", "exec 2>&1; set -xv; ");
                assert_eq!(got, (ended(0, b"own\n", b""), true, 1), "{shell} {access:?}");
            }
        }
    }
}
