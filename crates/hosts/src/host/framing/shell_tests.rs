//! One real shell runs several scripts.

use super::*;
use crate::host::script::MEMBER_FUNCTIONS;
use common::testing::{SHELLS, command, shells};
use model::host::ENTER;
use std::io::{Read as _, Write as _};
use std::process::{Child, Stdio};

const ROOT: Access = Access { by: Become::No, password: false, terminal: false };

struct Shell {
    child: Child,
    shared: Shared,
    /// The size of the last request.
    sent: usize,
}

impl Shell {
    fn start(shell: &str) -> Self {
        let framed = frame(Request::new("true", Feed::Part(0)), ROOT);
        let mut command = command(shell);
        command.args(["-c", &framed.head]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut shell = Self { child: command.spawn().unwrap(), shared: framed.shared, sent: 0 };
        assert_eq!(shell.reply(&framed), ended(0, "", "", None));
        shell
    }

    fn write(&mut self, bytes: &[u8]) {
        // A shell that has ended gives no reply.
        let _ = self.child.stdin.as_mut().unwrap().write_all(bytes);
    }

    fn reply(&mut self, framed: &Framed) -> Reply {
        let (mut output, mut part) = (Vec::new(), [0; 4096]);
        while !output.ends_with(framed.end().as_bytes())
            && let count @ 1.. = self.child.stdout.as_mut().unwrap().read(&mut part).unwrap()
        {
            output.extend_from_slice(&part[..count]);
        }
        framed.reply(&output)
    }

    fn run(&mut self, script: &str, then: &str, input: &str) -> Reply {
        let framed = frame_next(Request { script, then, feed: Feed::Part(input.len() as u64) }, ROOT, self.shared);
        (self.shared, self.sent) = (framed.shared, framed.head.len());
        self.write([&framed.head, input].concat().as_bytes());
        self.reply(&framed)
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        // This closes its input, with which it has to end.
        self.child.wait().unwrap();
    }
}

fn ended(status: i64, body: &str, errors: &str, then: Option<&str>) -> Reply {
    Reply::Ended { status, body: body.into(), errors: errors.into(), then: then.map(Vec::from) }
}

#[test]
fn scripts_leave_nothing_to_the_next_one() {
    let long = format!("cat #{}", "x".repeat(100_000));
    let state = "echo \"${A:-}\" \"$(umask)\" $#; [ \"$PWD\" != /dev ]; command -v own || :";
    for name in shells(&SHELLS) {
        let mut shell = Shell::start(name);
        for (script, then, input, expected) in [
            ("A=1; cd /dev; umask 077; own() { :; }; trap 'echo bye' EXIT", "", "", ended(0, "bye\n", "", None)),
            (state, "", "", ended(0, " 0022 0\n", "", None)),
            ("echo out; echo err >&2; false; echo never", "echo never", "", ended(1, "out\n", "err", None)),
            ("cat", "cat", "", ended(0, "", "", Some(""))),
            ("trap 'echo bye' EXIT; cat", "", "da\0ta", ended(0, "da\0tabye\n", "", None)),
            (&long, "", "data", ended(0, "data", "", None)),
            ("true", "", "echo unread\n", ended(0, "", "", None)),
            ("A=1; printf one; exit 0", state, "", ended(0, "one", "", Some(" 0022 0\n"))),
            ("echo done", "echo half; false; echo never", "", ended(0, "done\n", "", None)),
        ] {
            assert_eq!(shell.run(script, then, input), expected, "{name}: {script:.80}");
        }
        assert!(matches!(shell.run("if (", "", ""), Reply::Ended { status: 1.., .. }), "{name}");
        assert_eq!(shell.run("echo alive", "", ""), ended(0, "alive\n", "", None), "{name}");
    }
}

#[test]
fn a_background_job_does_not_hold_the_answer_back() {
    for name in shells(&SHELLS) {
        let (mut shell, folder) = (Shell::start(name), tempfile::tempdir().unwrap());
        let pipe = folder.path().join("pipe").display().to_string();
        let job = format!("mkfifo {pipe}; job() {{ exec >/dev/null 2>&1; echo waited >{pipe}; }}; job &");
        assert_eq!(shell.run(&job, "", ""), ended(0, "", "", None), "{name}");
        assert_eq!(shell.run(&format!("cat {pipe}"), "", ""), ended(0, "waited\n", "", None), "{name}");
    }
}

#[test]
fn shared_functions_are_sent_once() {
    let script = ["UNIT_FILE=\"it's\"\n", &MEMBER_FUNCTIONS, ENTER, "printf %s \"$SCRIPT\""].concat();
    for name in shells(&SHELLS) {
        let mut shell = Shell::start(name);
        for is_first in [true, false] {
            assert_eq!(shell.run(&script, "", ""), ended(0, &script, "", None), "{name}");
            assert_eq!(shell.sent > 300, is_first, "{name}: {} bytes", shell.sent);
        }
    }
}

#[test]
fn only_a_whole_request_runs() {
    let framed = frame_next(Request::new("echo ran", Feed::Part(0)), ROOT, Shared::default());
    let cut = (0..framed.head.len() - 1).step_by(7).map(|length| framed.head[..length].to_owned());
    for input in cut.chain([format!("left{}", framed.head), format!("9\necho ran\n{}", framed.head)]) {
        for name in shells(&SHELLS) {
            let mut shell = Shell::start(name);
            shell.write(input.as_bytes());
            drop(shell.child.stdin.take());
            let output = std::io::read_to_string(shell.child.stdout.take().unwrap()).unwrap();
            assert_eq!(output, "", "{name}: {input}");
        }
    }
}

#[test]
fn a_stream_ends_with_its_script_while_the_input_is_open() {
    for shell in shells(&SHELLS) {
        for terminal in [false, true] {
            let framed =
                frame(Request::new("read -r word; echo $word; exit 7", Feed::Stream), Access { terminal, ..ROOT });
            let mut command = command(shell);
            let mut child = command
                .args(["-c", &framed.head])
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .unwrap();
            let mut input = child.stdin.take().unwrap();
            input.write_all(&chunk(b"hello\n")).unwrap();
            let (ended, end) = std::sync::mpsc::channel();
            std::thread::spawn(move || ended.send(child.wait_with_output().unwrap()));
            let output = end
                .recv_timeout(Duration::from_secs(60))
                .unwrap_or_else(|_| panic!("{shell} waits, terminal: {terminal}"));
            assert!(output.stdout.ends_with(b"hello\n") && output.status.code() == Some(7), "{shell}: {output:?}");
        }
    }
}

#[test]
fn heartbeats_between_requests_are_skipped() {
    for name in shells(&SHELLS) {
        let mut shell = Shell::start(name);
        shell.write(b"\n\n");
        assert_eq!(shell.run("cat", "", "input"), ended(0, "input", "", None), "{name}");
    }
}
