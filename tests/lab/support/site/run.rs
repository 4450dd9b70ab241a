//! Runs of `etcd-ha`, and checks of their output.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant, SystemTime};

#[track_caller]
fn host_before(text: &str, words: &str) -> usize {
    let host = text.split_once(words).and_then(|(before, _)| before.rsplit_once("node")?.1.trim().parse().ok());
    host.unwrap_or_else(|| panic!("no host before {words:?} in\n{text}"))
}

/// A running `etcd-ha`.
pub struct Running {
    words: String,
    child: Option<Child>,
    begun: Instant,
    /// What was read from its stderr so far.
    read: Vec<u8>,
    /// The operator's folder, if the logs of runs are there.
    pub(super) folder: Option<PathBuf>,
}

impl Running {
    pub fn of(words: String, child: Child) -> Self {
        Self { words, child: Some(child), begun: Instant::now(), read: Vec::new(), folder: None }
    }

    /// Sends a signal, for example `INT`.
    pub fn signal(&self, name: &str) {
        let pid = self.child.as_ref().unwrap().id();
        // The process may have ended already.
        let _ = Command::new("kill").args([format!("-{name}"), pid.to_string()]).stderr(Stdio::null()).status();
    }

    /// Kills the run, and checks that it had not ended before.
    #[track_caller]
    pub fn kill(mut self) -> Ran {
        self.child.as_mut().unwrap().kill().unwrap();
        let ran = self.wait();
        assert!(ran.code.is_none(), "it ended before the kill\n{}", ran.report());
        ran
    }

    /// Kills the run as soon as it prints this text.
    #[track_caller]
    pub fn kill_at(mut self, words: &str) -> Ran {
        self.read_until(words);
        self.kill()
    }

    /// Waits for the first line like `node02 activate: changed`, and returns its host.
    #[track_caller]
    pub fn first_host(&mut self, words: &str) -> usize {
        self.read_until(words);
        host_before(&String::from_utf8_lossy(&self.read), words)
    }

    /// Waits until stderr contains this text.
    #[track_caller]
    pub fn read_until(&mut self, words: &str) {
        let there = |read: &[u8]| read.windows(words.len()).any(|window| window == words.as_bytes());
        if !there(&self.read) {
            self.read_while(|read| !read.ends_with(words.as_bytes()));
        }
        assert!(there(&self.read), "it ended without {words:?}: {}", String::from_utf8_lossy(&self.read));
    }

    /// Waits until stdout has so many lines, and discards them.
    #[track_caller]
    pub fn skip_lines_of_stdout(&mut self, count: usize) {
        let stdout = BufReader::with_capacity(1, self.child.as_mut().unwrap().stdout.as_mut().unwrap());
        assert_eq!(stdout.lines().take(count).count(), count, "it ended too early");
    }

    fn read_while(&mut self, more: impl Fn(&[u8]) -> bool) {
        let stderr = self.child.as_mut().unwrap().stderr.as_mut().unwrap();
        let mut byte = [0];
        // Read single bytes, so that nothing is lost in a buffer.
        while more(&self.read) && stderr.read(&mut byte).unwrap() > 0 {
            self.read.extend(byte);
        }
    }

    pub fn wait(mut self) -> Ran {
        let mut output = self.child.take().unwrap().wait_with_output().unwrap();
        output.stderr.splice(0..0, std::mem::take(&mut self.read));
        let ran = Ran::new(&self.words, &output, self.begun.elapsed());
        match &self.folder {
            Some(folder) => ran.with_run_logs(folder),
            None => ran,
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// A finished run of `etcd-ha`.
#[derive(Debug)]
pub struct Ran {
    pub words: String,
    /// `None` if a signal ended it.
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
    pub took: Duration,
    /// The events in the logs of its runs, as JSON lines.
    logged: String,
}

#[allow(clippy::wrong_self_convention, reason = "the checks are chained")]
impl Ran {
    pub fn new(words: &str, output: &Output, took: Duration) -> Self {
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).expect("the output is not UTF-8");
        let (stdout, stderr) = (text(&output.stdout), text(&output.stderr));
        Self { words: words.to_owned(), code: output.status.code(), stdout, stderr, took, logged: String::new() }
    }

    /// Adds the logs that runs have written below the operator's folder since this one began.
    pub(super) fn with_run_logs(mut self, operators_folder: &Path) -> Self {
        let begun = SystemTime::now() - self.took;
        let state = operators_folder.join("state/etcd-ha");
        let clusters = fs::read_dir(state).into_iter().flatten();
        for log in clusters.filter_map(|cluster| fs::read_dir(cluster.unwrap().path().join("runs")).ok()).flatten() {
            let log = log.unwrap();
            if log.metadata().unwrap().modified().unwrap() > begun {
                self.logged += &String::from_utf8_lossy(&fs::read(log.path()).unwrap());
            }
        }
        self
    }

    /// The `kind` of each failure, refusal or finding: from the output with `-o json`, and from the logs of runs.
    fn list_kinds(&self) -> Vec<String> {
        let lines = self.stdout.lines().chain(self.logged.lines());
        let objects = lines.filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
        objects.filter_map(|object| Some(object["kind"].as_str()?.to_owned())).collect()
    }

    /// Checks the exit code, and the `kind` of a failure or a refusal. A command that makes no run needs `-o json`.
    #[track_caller]
    pub fn fails(self, code: i32, kind: &str) -> Self {
        let kinds = self.list_kinds();
        assert!(kinds.iter().any(|found| found == kind), "expected the kind {kind} in {kinds:?}\n{}", self.report());
        self.exits(code)
    }

    /// The arguments, the exit code and the whole output.
    pub fn report(&self) -> String {
        let Self { words, code, stdout, stderr, took, .. } = self;
        format!("etcd-ha {words}: exit code {code:?} after {took:?}\n--- stdout\n{stdout}--- stderr\n{stderr}---")
    }

    /// Whether the output contains this text, even if it is wrapped.
    pub fn contains(&self, words: &str) -> bool {
        let unwrapped = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
        [&self.stdout, &self.stderr].iter().any(|output| output.contains(words) || unwrapped(output).contains(words))
    }

    /// The first line that contains this text. Returns the text if it is wrapped.
    pub fn line_with(&self, words: &str) -> String {
        let mut lines = self.stderr.lines().chain(self.stdout.lines());
        lines.find(|line| line.contains(words)).unwrap_or(words).trim().to_owned()
    }

    #[track_caller]
    pub fn exits(self, code: i32) -> Self {
        assert!(self.code == Some(code), "expected exit code {code}\n{}", self.report());
        self
    }

    /// The position of this text in stderr.
    #[track_caller]
    pub fn position(&self, words: &str) -> usize {
        self.stderr.find(words).unwrap_or_else(|| panic!("expected {words:?}\n{}", self.report()))
    }

    /// Checks that the output contains each of these texts.
    #[track_caller]
    pub fn says(self, words: &[&str]) -> Self {
        for words in words {
            let said = self.stdout.contains(words) || self.stderr.contains(words);
            assert!(said, "expected {words:?}\n{}", self.report());
        }
        self
    }

    /// Checks that the output contains none of these texts.
    #[track_caller]
    pub fn never_says(self, words: &[&str]) -> Self {
        for words in words {
            let said = self.stdout.contains(words) || self.stderr.contains(words);
            assert!(!said, "unexpected {words:?}\n{}", self.report());
        }
        self
    }

    /// The last line that is not indented. Indented lines are notes.
    fn last_line(&self) -> &str {
        self.stderr.lines().rfind(|line| !line.starts_with(' ')).unwrap_or_default()
    }

    /// Checks that the last line contains this text.
    #[track_caller]
    pub fn ends(self, words: &str) -> Self {
        assert!(self.last_line().contains(words), "expected {words:?} in the last line\n{}", self.report());
        self
    }

    /// Checks that the run reported all members as healthy.
    #[track_caller]
    pub fn is_healthy(self, members: usize) -> Self {
        let (all, last) = (format!("{members} of {members} members"), self.last_line());
        assert!(
            (last.starts_with("ok: ") || last.starts_with("✓ ")) && last.contains(&all),
            "expected that {all} are healthy\n{}",
            self.report()
        );
        self
    }

    /// The number of writes of `--probe` that failed.
    #[track_caller]
    pub fn failed_writes(&self) -> usize {
        let (before, _) = self.stderr.split_once(" failed, ").unwrap_or_else(|| panic!("no probe\n{}", self.report()));
        before.rsplit(' ').next().and_then(|failed| failed.parse().ok()).unwrap()
    }

    /// Checks that the client of `--probe` could write. For tests in `quiet`: beside other labs, a write can time out.
    #[track_caller]
    pub fn served_clients(self) -> Self {
        assert!(self.failed_writes() <= 3, "{}", self.report());
        self
    }

    /// The host of the first line like `node02 activate: changed`.
    #[track_caller]
    pub fn first_host(&self, words: &str) -> usize {
        host_before(&self.stderr, words)
    }

    /// Checks that the run changed nothing, and reported all members as healthy.
    #[track_caller]
    pub fn is_unchanged(self, members: usize) -> Self {
        let ran = self.is_healthy(members);
        let unchanged = ["is up to date", "nothing to do"].iter().any(|words| ran.last_line().contains(words));
        assert!(unchanged, "expected no change\n{}", ran.report());
        ran
    }
}
