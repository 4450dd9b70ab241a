//! Runs `etcd-ha` on a terminal, with `script` from bsdutils.

use crate::site::Site;
use std::io::{Read as _, Write as _};
use std::process::{Child, ChildStdin, Command, Stdio};

/// A shell command on a terminal of its own.
pub struct Terminal {
    child: Child,
    keys: Option<ChildStdin>,
    screen: Vec<u8>,
}

impl Terminal {
    /// Runs a command line, in which `etcd-ha` is the tested binary.
    pub fn open(site: &Site, line: &str) -> Self {
        // Wide enough for progress bars.
        let line = format!("stty cols 100 rows 30; {line}").replace("etcd-ha", site.program().to_str().unwrap());
        let like = site.command("");
        let mut command = Command::new("timeout");
        // A test that waits for missing text fails after this time.
        command.args(["120", "script", "-qefc", &line, "/dev/null"]);
        command.env_clear().envs(like.get_envs().filter_map(|(name, value)| Some((name, value?))));
        command.env("TERM", "xterm").env("SHELL", "/bin/sh").current_dir(like.get_current_dir().unwrap());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let keys = child.stdin.take();
        Self { child, keys, screen: Vec::new() }
    }

    /// Waits until this text has appeared `times` times.
    #[track_caller]
    pub fn wait_for(&mut self, words: &str, times: usize) {
        let stdout = self.child.stdout.as_mut().unwrap();
        let mut byte = [0];
        while String::from_utf8_lossy(&self.screen).matches(words).count() < times {
            let read = stdout.read(&mut byte).unwrap();
            assert!(read > 0, "it ended before {words:?} was shown {times} times: {}", self.screen());
            self.screen.extend(byte);
        }
    }

    /// Waits for the question for the cluster's name, and declines it. Asserts that all up to the question fits into 24 lines, and
    /// returns it. The command needs `--plain`, so that no progress line is drawn.
    #[track_caller]
    pub fn decline_on_one_screen(mut self) -> String {
        self.wait_for("to continue: ", 1);
        let screen = self.screen();
        self.press("no\n");
        self.end();
        assert!(screen.lines().count() <= 24, "{screen}");
        screen
    }

    pub fn press(&mut self, keys: &str) {
        self.keys.as_mut().unwrap().write_all(keys.as_bytes()).unwrap();
    }

    /// Answers each question that ends with one of these words, until the command ends.
    pub fn answer(mut self, answers: &[(&str, &str)]) -> (Option<i32>, String) {
        let mut byte = [0];
        while self.child.stdout.as_mut().unwrap().read(&mut byte).unwrap() > 0 {
            self.screen.extend(byte);
            if let Some((_, keys)) = answers.iter().find(|(question, _)| self.screen.ends_with(question.as_bytes())) {
                self.press(keys);
            }
        }
        self.end()
    }

    /// Waits for the end. Returns the exit code and all output.
    pub fn end(mut self) -> (Option<i32>, String) {
        self.child.stdout.take().unwrap().read_to_end(&mut self.screen).unwrap();
        let code = self.child.wait().unwrap().code();
        drop(self.keys.take());
        (code, self.screen())
    }

    fn screen(&self) -> String {
        String::from_utf8_lossy(&self.screen).into_owned()
    }
}
