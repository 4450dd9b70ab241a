//! Helpers for tests: shell scripts, and time limits.
#![allow(clippy::expect_used, clippy::print_stderr, reason = "only tests use it")]

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

/// Only tests read this variable, so the program's help leaves it out.
const TIMED: &str = "ETCD_HA_TIMED";

/// Shells that hosts have as `sh`.
pub const SHELLS: [&str; 4] = ["sh", "dash", "bash", "busybox sh"];

/// Starts a command line with a shell, which may be two words.
#[must_use]
pub fn command(shell: &str) -> Command {
    let mut words = shell.split(' ');
    let mut command = Command::new(words.next().unwrap_or_default());
    command.args(words);
    command
}

/// Returns the shells in `names` that are installed.
///
/// # Panics
/// `sh` is not installed.
#[must_use]
pub fn shells<'a>(names: &[&'a str]) -> Vec<&'a str> {
    let is_installed = |shell: &&str| command(shell).args(["-c", ":"]).output().is_ok();
    let (found, missing): (Vec<_>, Vec<_>) = names.iter().copied().partition(is_installed);
    missing.iter().for_each(|shell| eprintln!("skipped: {shell} is not installed"));
    assert!(found.contains(&"sh"), "{found:?}");
    found
}

/// Whether a program is in `PATH`. If not, prints that the test is skipped, which the runner counts as a failure in CI.
#[must_use]
pub fn installed(program: &str) -> bool {
    let search_path = std::env::var_os("PATH").unwrap_or_default();
    let is_installed = std::env::split_paths(&search_path).any(|folder| folder.join(program).exists());
    if !is_installed {
        eprintln!("skipped: {program} is not installed");
    }
    is_installed
}

/// The result of a script.
#[derive(Debug)]
pub struct Ran {
    /// The exit status, or -1 after a signal.
    pub status: i32,
    /// The error output.
    pub stderr: String,
}

/// Runs a script in `sh`: see [`run_in`].
///
/// # Panics
/// `sh` is not installed.
#[must_use]
pub fn sh(script: &str, stdin: &[u8], programs: Option<&Path>) -> Ran {
    run_in("sh", script, stdin, programs)
}

/// Runs a script with `set -eu`, as on a host. The folder `programs` comes first in `PATH`.
///
/// # Panics
/// The shell is not installed.
#[must_use]
pub fn run_in(shell: &str, script: &str, stdin: &[u8], programs: Option<&Path>) -> Ran {
    let mut command = command(shell);
    command.args(["-c", &format!("set -eu\n{script}")]).stdin(Stdio::piped()).stderr(Stdio::piped());
    if let Some(programs) = programs {
        let path = std::env::var("PATH").unwrap_or_default();
        command.env("PATH", format!("{}:{path}", programs.display()));
    }
    let mut child = command.spawn().expect("the shell starts");
    // Writing fails if the script ends before it reads everything.
    let _ = child.stdin.take().map(|mut pipe| pipe.write_all(stdin));
    let output = child.wait_with_output().expect("the output is readable");
    Ran { status: output.status.code().unwrap_or(-1), stderr: String::from_utf8_lossy(&output.stderr).into_owned() }
}

/// Whether time limits apply. The wall clock says something about etcd-ha only on an idle machine, so `make bench-limits` checks
/// them. The printed line lets the runner verify that this benchmark includes the test.
#[must_use]
pub fn is_timed() -> bool {
    eprintln!("{HAS_TIME_LIMIT}");
    std::env::var_os(TIMED).is_some()
}

/// What a test prints when it reaches a time limit.
pub const HAS_TIME_LIMIT: &str = "(a time limit of `make bench-limits`)";

/// Checks a time limit, if the run [`is_timed`].
///
/// # Panics
/// The limit is exceeded.
#[track_caller]
pub fn in_time(took: Duration, seconds: impl Into<f64>) {
    let seconds = seconds.into();
    assert!(!is_timed() || took.as_secs_f64() < seconds, "it took {took:?}, more than {seconds} s");
}

/// The CPU time of this thread. It does not depend on other processes.
#[allow(clippy::unwrap_used, reason = "only tests call it")]
pub fn busy() -> Duration {
    let stat = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    Duration::from_nanos(stat.split_whitespace().next().unwrap().parse().unwrap())
}
