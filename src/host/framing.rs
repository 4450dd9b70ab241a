//! How a script reaches a host's shell, and how its output is separated from other output.
//!
//! The command line is `sh -c 'eval "$(head -c N)"'`, which sh, bash, dash, zsh, fish and csh all understand as login
//! shells. The script itself is the first N bytes of stdin, followed by its input. Login profiles may print text first,
//! so only the output between two markers counts.
//!
//! sudo and doas may ask for a password or need a terminal, and discard input that arrives too early. In that case the
//! script is sent only once the shell behind them reports that it is ready, and all output comes on stdout, with the
//! script's stderr behind another marker.

use super::privilege::{Access, doas_prompts};
use super::script::with_parameters;
use crate::inventory::Become;
use bytes::Bytes;
use rand::Rng as _;

/// A script, framed for one execution.
#[derive(Debug, Clone)]
pub(super) struct Framed {
    /// The command line for the login shell.
    pub command: String,
    /// The beginning of stdin.
    pub head: String,
    /// How the script becomes root.
    pub access: Access,
    marker: String,
    prompt: String,
}

/// The script's input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Feed {
    /// This many bytes.
    Data(u64),
    /// A `.` at regular intervals, if at all, until the script is released: by the end of stdin or, on a terminal, by another
    /// byte.
    Held,
    /// Any input. The output is streamed, with stderr separate and the exit status of the program. On a terminal, whose
    /// input has no end, there is none.
    Stream,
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
    },
    /// The script started, but its output is incomplete.
    Cut,
    /// The script did not start.
    NeverRan,
}

/// Frames `script` for a host with this access.
pub(super) fn frame(script: &str, access: Access, feed: Feed) -> Framed {
    let secret = format!("{:032x}", rand::rng().random::<u128>());
    let (marker, prompt) = (format!("etcd-ha-{secret}"), format!("etcd-ha%{secret}: "));
    let yes = |is: bool| if is { "yes" } else { "" };
    let input = match feed {
        Feed::Data(length) => length.to_string(),
        Feed::Held => "held".to_owned(),
        Feed::Stream => "stream".to_owned(),
    };
    let head = with_parameters(
        &[
            ("MARKER", &marker),
            ("SCRIPT", &script),
            ("INPUT", &input),
            ("ON_TERMINAL", &yes(access.terminal)),
            ("HAS_DIALOGUE", &yes(access.has_dialogue())),
        ],
        include_str!("frame.sh"),
    );
    let length = head.len();
    let program = access.program(&prompt);
    let command = if access.has_dialogue() {
        // sudo may have created another terminal with other settings.
        let raw = if access.terminal { "stty raw -echo; " } else { "" };
        // In two parts, so that a shell that prints its command line does not seem to be ready.
        let ready = format!("etcd-ha-\"{secret}\"-ready");
        // The prompts come on stderr.
        let together = if feed == Feed::Stream { "" } else { " 2>&1" };
        format!(
            "sh -c 'exec env LC_ALL=C \"$@\"{together}' sh {program}sh -c '{raw}echo {ready}; eval \"$(head -c {length})\"'"
        )
    } else {
        without_dialogue(access, length)
    };
    Framed { command, head, access, marker, prompt }
}

/// The command line that runs the first `length` bytes of stdin, if no password and no terminal is needed.
fn without_dialogue(access: Access, length: usize) -> String {
    // The messages of sudo and doas are parsed, so they have to be in English.
    let english = if access.by == Become::No { "" } else { "env LC_ALL=C " };
    format!("{english}{}sh -c 'eval \"$(head -c {length})\"'", access.program(""))
}

/// The length in bytes of a script that only reads the real one.
const LOADER: usize = 32;

/// A command line that fits every script, and can therefore be started before the script is known. `None` with a dialogue.
pub(super) fn common_command(access: Access) -> Option<String> {
    (!access.has_dialogue()).then(|| without_dialogue(access, LOADER))
}

impl Framed {
    /// The same script for the [`common_command`], if there is one.
    pub fn with_loader(self) -> Self {
        let Some(command) = common_command(self.access) else { return self };
        let loader = format!("eval \"$(head -c {})\"", self.head.len());
        Self { command, head: format!("{loader:LOADER$}{}", self.head), ..self }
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
        let errors = if self.access.has_dialogue() {
            &errors[..find(errors, format!("\n{}\n", self.marker).as_bytes()).unwrap_or(errors.len())]
        } else {
            &[]
        };
        Reply::Ended { status, body: rest[..stop].to_vec(), errors: errors.trim_ascii().to_vec() }
    }
}

pub(super) fn find(haystack: &[u8], needle: &[u8]) -> Option<usize> {
    haystack.windows(needle.len()).position(|window| window == needle)
}

#[cfg(test)]
mod tests {
    use super::*;
    use common::testing::shells;
    use std::io::Write as _;
    use std::process::{Command, Stdio};

    const ROOT: Access = Access { by: Become::No, password: false, terminal: false };

    fn ended(status: i64, body: &[u8], errors: &[u8]) -> Reply {
        Reply::Ended { status, body: body.to_vec(), errors: errors.to_vec() }
    }

    fn run(shell: &str, script: &str, data: &[u8], noise: &str) -> Reply {
        run_framed(shell, &frame(script, ROOT, Feed::Data(data.len() as u64)), data, noise)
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
    fn one_command_runs_scripts_of_any_length() {
        for shell in shells(SHELLS) {
            for script in ["cat".to_owned(), format!("cat #{}", "x".repeat(100_000))] {
                let framed = frame(&script, ROOT, Feed::Data(4)).with_loader();
                assert_eq!(Some(&framed.command), common_command(ROOT).as_ref());
                assert_eq!(run_framed(shell, &framed, b"da\0a", ""), ended(0, b"da\0a", b""), "{shell}");
            }
        }
        assert_eq!(common_command(Access { by: Become::Sudo, password: true, terminal: false }), None);
    }

    #[test]
    fn a_stream_has_the_output_and_status_of_its_script() {
        for shell in shells(SHELLS) {
            let framed = frame("cat; echo oops >&2; exit 7", ROOT, Feed::Stream);
            let mut child = Command::new(shell)
                .args(["-c", &format!("echo welcome; {}", framed.command)])
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .unwrap();
            let mut stdin = child.stdin.take().unwrap();
            stdin.write_all(framed.head.as_bytes()).and_then(|()| stdin.write_all(b"da\0ta")).unwrap();
            drop(stdin);
            let output = child.wait_with_output().unwrap();
            let begin = framed.begin(&output.stdout).unwrap();
            assert_eq!(&output.stdout[begin..], b"da\0ta", "{shell}");
            assert_eq!((&output.stderr[..], output.status.code()), (&b"oops\n"[..], Some(7)), "{shell}");
        }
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
            let framed = frame("true", Access { by, password, terminal }, Feed::Data(0));
            assert!(framed.command.starts_with(begins), "{}", framed.command);
        }
    }

    #[test]
    fn a_script_cleans_up_even_if_its_output_is_not_read() {
        for shell in shells(SHELLS) {
            let folder = tempfile::tempdir().unwrap();
            let left = folder.path().join("left");
            let script = format!("trap 'rm -f {0}' EXIT\ntouch {0}\nread -r go\necho said\necho more", left.display());
            let framed = frame(&script, ROOT, Feed::Data(3));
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
