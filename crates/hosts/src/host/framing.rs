//! How a script reaches a host's shell, and how its output is separated from other output.
//!
//! The command line is `sh -c 'eval "$(head -c N)"'`, which sh, bash, dash, zsh, fish and csh all understand as login
//! shells. The script itself is the first N bytes of stdin, followed by its input. Login profiles may print text first,
//! so only the output between two markers counts.
//!
//! sudo and doas may ask for a password or need a terminal, and discard input that arrives too early. In that case the
//! script is sent only once the shell behind them reports that it is ready.
//!
//! The shell can stay for further scripts, which `frame.sh` describes. Then, and after such a dialogue, all output comes on stdout,
//! with the script's stderr behind another marker.

use super::privilege::{Access, doas_prompts};
use super::scripts::FrameScript;
use super::shared::Shared;
use bytes::Bytes;
use common::words::find;
use model::inventory::Become;
use rand::RngExt as _;
use std::time::Duration;

/// The interval at which a running script gets input. sshd may close a silent session (ChannelTimeout).
pub(super) const HEARTBEAT: Duration = Duration::from_secs(5);

/// A script, framed for one execution.
#[derive(Debug, Clone)]
pub(super) struct Framed {
    /// The command line for the login shell. Empty for a shell that runs already.
    pub command: String,
    /// The beginning of stdin.
    pub head: String,
    /// How the script becomes root.
    pub access: Access,
    /// The parts that the shell has after it has read `head`.
    pub shared: Shared,
    marker: String,
    prompt: String,
}

/// The script's input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Feed {
    /// This many bytes. The shell ends with the script.
    Data(u64),
    /// This many bytes, after which the shell waits for the next script.
    Part(u64),
    /// A `.` at regular intervals, until the script is released: by the end of stdin or, on a terminal, by another
    /// byte.
    Held,
    /// Any input, in [`chunk`]s. The output is streamed, with the exit status of the program. Except on a terminal, stderr is separate.
    Stream,
}

/// A part of the input of a [`Feed::Stream`]. An empty one ends the input.
pub(super) fn chunk(bytes: &[u8]) -> Vec<u8> {
    [format!("{}\n", bytes.len()).as_bytes(), bytes].concat()
}

/// A framed script's output.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Reply {
    /// The script completed.
    Ended {
        /// Its exit status.
        status: i64,
        /// Its stdout.
        body: Vec<u8>,
        /// Its stderr, if that came with stdout.
        errors: Vec<u8>,
        /// The stdout of the script that followed, if that succeeded.
        then: Option<Vec<u8>>,
    },
    /// The script started, but its output is incomplete.
    Cut,
    /// The script did not start.
    NeverRan,
}

/// What a shell is asked to run.
#[derive(Debug, Clone, Copy)]
pub(super) struct Request<'a> {
    pub script: &'a str,
    /// A script without input that follows if the first one succeeds. May be empty.
    pub then: &'a str,
    pub feed: Feed,
}

impl<'a> Request<'a> {
    pub fn new(script: &'a str, feed: Feed) -> Self {
        Self { script, then: "", feed }
    }

    /// The parameters of `frame.sh`.
    fn parameters(&self, marker: &str, access: Access, shared: &mut Shared) -> String {
        let yes = |is: bool| if is { "yes" } else { "" };
        let input = match self.feed {
            Feed::Data(length) | Feed::Part(length) => length.to_string(),
            Feed::Held => "held".to_owned(),
            Feed::Stream => "stream".to_owned(),
        };
        let script = FrameScript {
            marker: &marker,
            input: &input,
            on_terminal: &yes(access.terminal),
            has_dialogue: &yes(access.has_dialogue()),
            stays: &yes(matches!(self.feed, Feed::Part(_))),
        };
        script.assignments() + &shared.assign("SCRIPT", self.script) + &shared.assign("THEN", self.then)
    }
}

/// A text that no other user of a host can guess.
pub(super) fn random_text() -> String {
    format!("{:032x}", rand::rng().random::<u128>())
}

/// Frames a request for a shell that waits, and has these parts.
pub(super) fn frame_next(request: Request<'_>, access: Access, mut shared: Shared) -> Framed {
    let marker = format!("etcd-ha-{}", random_text());
    let parameters = request.parameters(&marker, access, &mut shared) + "COMPLETE=yes\n";
    let head = format!("etcd-ha-request {}\n{parameters}", parameters.len());
    Framed { command: String::new(), head, access, shared, marker, prompt: String::new() }
}

/// Frames a request for a new shell on a host with this access.
pub(super) fn frame(request: Request<'_>, access: Access) -> Framed {
    let (secret, mut shared) = (random_text(), Shared::default());
    let (marker, prompt) = (format!("etcd-ha-{secret}"), format!("etcd-ha%{secret}: "));
    let head = request.parameters(&marker, access, &mut shared) + &FrameScript::DEFINITION.code();
    let length = head.len();
    let program = access.program(&prompt);
    let command = if access.has_dialogue() {
        // sudo may have created another terminal with other settings.
        let raw = if access.terminal { "stty raw -echo; " } else { "" };
        // In two parts, so that a shell that prints its command line does not seem to be ready.
        let ready = format!("etcd-ha-\"{secret}\"-ready");
        // The prompts come on stderr.
        let together = if request.feed == Feed::Stream { "" } else { " 2>&1" };
        format!(
            "sh -c 'exec env LC_ALL=C \"$@\"{together}' sh {program}sh -c '{raw}echo {ready}; eval \"$(head -c {length})\"'"
        )
    } else {
        // The messages of sudo and doas are parsed, so they have to be in English.
        let english = if access.by == Become::No { "" } else { "env LC_ALL=C " };
        format!("{english}{program}sh -c 'eval \"$(head -c {length})\"'")
    };
    Framed { command, head, access, shared, marker, prompt }
}

impl Framed {
    /// Whether the script goes to a shell that runs already.
    pub fn is_next(&self) -> bool {
        self.command.is_empty()
    }

    /// Whether sudo or doas has to be answered before the script is sent.
    pub fn has_dialogue(&self) -> bool {
        self.access.has_dialogue() && !self.is_next()
    }

    /// The end of the answer.
    pub fn end(&self) -> String {
        format!("\n{}-end\n", self.marker)
    }

    /// Whether the shell waits for the script.
    pub fn is_ready(&self, output: &[u8]) -> bool {
        find(output, format!("{}-ready", self.marker).as_bytes()).is_some()
    }

    /// The output without the prompts, which do not end with a line break.
    pub fn without_prompts(&self, output: &str) -> String {
        output.replace(&self.prompt, "\n")
    }

    /// The number of times that a password was requested.
    pub fn prompts(&self, output: &[u8]) -> usize {
        match self.access.by {
            Become::No => 0,
            Become::Sudo => {
                output.windows(self.prompt.len()).filter(|window| *window == self.prompt.as_bytes()).count()
            }
            Become::Doas => doas_prompts(output),
        }
    }

    /// The output before that of the script.
    pub fn before<'a>(&self, stdout: &'a [u8]) -> &'a [u8] {
        &stdout[..find(stdout, self.marker.as_bytes()).unwrap_or(stdout.len())]
    }

    /// The first line of a running script, if it is complete, and the output after it.
    pub fn first_line(&self, stdout: &[u8]) -> Option<(String, Bytes)> {
        let rest = &stdout[self.begin(stdout)?..];
        let end = rest.iter().position(|byte| *byte == b'\n')?;
        Some((String::from_utf8_lossy(&rest[..end]).into_owned(), Bytes::copy_from_slice(&rest[end + 1..])))
    }

    /// Where the script's output begins.
    pub fn begin(&self, stdout: &[u8]) -> Option<usize> {
        let begin = format!("{}\n", self.marker);
        Some(find(stdout, begin.as_bytes())? + begin.len())
    }

    /// Finds the script's output.
    pub fn reply(&self, stdout: &[u8]) -> Reply {
        let Some(begin) = self.begin(stdout) else { return Reply::NeverRan };
        let rest = &stdout[begin..];
        let end = format!("\n{} ", self.marker);
        let Some(stop) = find(rest, end.as_bytes()) else { return Reply::Cut };
        let status = &rest[stop + end.len()..];
        let (status, errors) = status.split_at(status.iter().position(|byte| *byte == b'\n').unwrap_or(status.len()));
        let Ok(status) = String::from_utf8_lossy(status).trim().parse() else { return Reply::Cut };
        let errors = errors[..find(errors, self.end().as_bytes()).unwrap_or(errors.len())].trim_ascii().to_vec();
        let separator = format!("\n{}-then\n", self.marker).into_bytes();
        let (body, then) = rest[..stop].split_at(find(&rest[..stop], &separator).unwrap_or(stop));
        let then = then.strip_prefix(&*separator).and_then(|then| then.strip_suffix(&*separator));
        Reply::Ended { status, body: body.to_vec(), errors, then: then.map(<[u8]>::to_vec) }
    }
}

#[cfg(test)]
mod shell_tests;

#[cfg(test)]
mod tests {
    use super::*;
    use common::testing::shells;
    use std::io::Write as _;
    use std::process::{Command, Stdio};

    const ROOT: Access = Access { by: Become::No, password: false, terminal: false };

    fn ended(status: i64, body: &[u8], errors: &[u8]) -> Reply {
        Reply::Ended { status, body: body.to_vec(), errors: errors.to_vec(), then: None }
    }

    fn run(shell: &str, script: &str, data: &[u8], noise: &str) -> Reply {
        run_framed(shell, &frame(Request::new(script, Feed::Data(data.len() as u64)), ROOT), data, noise)
    }

    fn run_framed(shell: &str, framed: &Framed, data: &[u8], noise: &str) -> Reply {
        let mut child = Command::new(shell)
            .args(["-c", &format!("{noise}{}", framed.command)])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut stdin = child.stdin.take().unwrap();
        // A shell that runs nothing has closed its stdin already.
        let _ = stdin.write_all(framed.head.as_bytes()).and_then(|()| stdin.write_all(data));
        drop(stdin);
        framed.reply(&child.wait_with_output().unwrap().stdout)
    }

    const SHELLS: &[&str] = &["sh", "bash", "dash", "zsh", "fish", "tcsh"];

    #[test]
    fn all_login_shells_run_a_script_with_input() {
        for shell in shells(SHELLS) {
            let reply = run(shell, "cat; printf '$%s' \"it's\"", b"da\0ta\xff", "");
            assert_eq!(reply, ended(0, b"da\0ta\xff$it's", b""), "{shell}");
        }
    }

    #[test]
    fn a_stream_has_the_output_and_status_of_its_script() {
        for shell in shells(SHELLS) {
            let framed = frame(Request::new("cat; echo oops >&2; exit 7", Feed::Stream), ROOT);
            let mut child = Command::new(shell)
                .args(["-c", &format!("echo welcome; {}", framed.command)])
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .unwrap();
            let mut stdin = child.stdin.take().unwrap();
            stdin
                .write_all(framed.head.as_bytes())
                .and_then(|()| stdin.write_all(&[chunk(b"da\0"), b"\n".to_vec(), chunk(b"ta"), chunk(b"")].concat()))
                .unwrap();
            drop(stdin);
            let output = child.wait_with_output().unwrap();
            let begin = framed.begin(&output.stdout).unwrap();
            assert_eq!(&output.stdout[begin..], b"da\0ta", "{shell}");
            assert_eq!((&output.stderr[..], output.status.code()), (&b"oops\n"[..], Some(7)), "{shell}");
        }
    }

    #[test]
    fn a_users_command_may_leave_a_process_that_keeps_stderr_open() {
        let folder = tempfile::tempdir().unwrap();
        let pipe = folder.path().join("pipe");
        let script = format!("mkfifo {0}; cat {0} >/dev/null &", pipe.display());
        assert_eq!(run("sh", &script, b"", ""), ended(0, b"", b""));
        std::fs::write(pipe, "").unwrap();
    }

    #[test]
    fn output_of_login_profiles_is_ignored() {
        let reply = run("sh", "echo own", b"", "echo welcome; echo '\u{1b}[31mback'; ");
        assert_eq!(reply, ended(0, b"own\n", b""));
    }

    #[test]
    fn a_shell_that_runs_nothing_differs_from_a_killed_script() {
        assert_eq!(run("sh", "true", b"", "exit 1; "), Reply::NeverRan);
        assert_eq!(run("sh", "kill -9 $$", b"", ""), Reply::Cut);
    }

    #[test]
    fn command_lines() {
        for (by, password, terminal, begins) in [
            (Become::No, false, false, "sh -c 'eval \"$(head -c "),
            (Become::Sudo, false, false, "env LC_ALL=C sudo -n sh -c 'eval \"$(head -c "),
            (Become::Doas, false, false, "env LC_ALL=C doas -n sh -c 'eval \"$(head -c "),
            (Become::Sudo, true, false, "sh -c 'exec env LC_ALL=C \"$@\" 2>&1' sh sudo -S -p 'etcd-ha%%"),
            (
                Become::Sudo,
                false,
                true,
                "sh -c 'exec env LC_ALL=C \"$@\" 2>&1' sh sudo -n sh -c 'stty raw -echo; echo ",
            ),
            (Become::Doas, true, true, "sh -c 'exec env LC_ALL=C \"$@\" 2>&1' sh doas sh -c 'stty raw -echo; echo "),
        ] {
            let framed = frame(Request::new("true", Feed::Data(0)), Access { by, password, terminal });
            assert!(framed.command.starts_with(begins), "{}", framed.command);
        }
    }

    #[test]
    fn a_script_cleans_up_even_if_its_output_is_not_read() {
        for shell in shells(SHELLS) {
            let folder = tempfile::tempdir().unwrap();
            let left = folder.path().join("left");
            let script = format!("trap 'rm -f {0}' EXIT\ntouch {0}\nread -r go\necho said\necho more", left.display());
            let framed = frame(Request::new(&script, Feed::Data(3)), ROOT);
            let mut command = Command::new(shell);
            command.args(["-c", &framed.command]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
            let mut child = command.spawn().unwrap();
            let mut stdin = child.stdin.take().unwrap();
            stdin.write_all(framed.head.as_bytes()).unwrap();
            while !left.exists() {
                std::thread::sleep(std::time::Duration::from_millis(5));
            }
            drop(child.stdout.take());
            stdin.write_all(b"go\n").unwrap();
            child.wait().unwrap();
            assert!(!left.exists(), "{shell}");
        }
    }
}
