//! Runs a script on a fake host, step by step.

use crate::disk::Inode;
use crate::host::{FakeHost, Quirk, TOP};
use crate::programs::{
    FAKE_PROGRAMS, INCOMING_SNAPSHOT, INITIAL_CPU_TICKS, ProgramCall, REAL_PROGRAMS, SEPARATOR, STAND_IN,
    STAND_IN_FUNCTIONS, WRAPPED_PROGRAMS, answer_call, locate_program, write_cpu_time,
};
use crate::systemd::{MEMBER_PID, UPTIME_SECONDS};
use common::testing::{SHELLS, command, sh, shells};
use model::host::SYNC;
use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;

/// What every script gets as its input.
pub const SNAPSHOT: &str = "restored";
/// A script with more calls is in an endless loop.
const MOST_CALLS: usize = 1000;
/// The trace shows the text of a written file up to this length.
const LONGEST_SHOWN_TEXT: usize = 200;

/// Panics if the host is in a forbidden state, or if the next step is forbidden in this state. At the end there is no next step.
pub type Invariants<'a> = &'a dyn Fn(&FakeHost, Option<&ProgramCall>);

/// A temporary folder with the files and the programs of a fake host.
pub struct Sandbox {
    top: PathBuf,
    _folder: TempDir,
}

/// What a script has done.
pub struct ScriptRun {
    pub host: FakeHost,
    /// `None` if the script was killed.
    pub status: Option<i32>,
    /// The steps, the written files, the output and the status.
    pub trace: String,
    /// The numbers of the calls before which the host has reached a new state.
    pub kill_points: Vec<usize>,
}

impl ScriptRun {
    #[track_caller]
    pub fn expect_success(self) -> FakeHost {
        assert_eq!(self.status, Some(0), "{}", self.trace);
        self.host
    }
}

/// The lines of a trace. They are printed if the test fails while the script runs.
#[derive(Default)]
struct StepLog {
    lines: Vec<String>,
}

impl StepLog {
    /// Returns the lines as one text, with a count instead of repetitions.
    fn render(&self) -> String {
        let mut text = String::new();
        for equal_lines in self.lines.chunk_by(|line, next| line == next) {
            text += &equal_lines[0];
            if equal_lines.len() > 1 {
                text += &format!(" ({} times)", equal_lines.len());
            }
            text.push('\n');
        }
        text
    }
}

impl Drop for StepLog {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the steps so far:\n{}", self.render());
        }
    }
}

/// Creates a symbolic link, and the folders above it.
fn create_link(link: &Path, target: &Path) {
    fs::create_dir_all(link.parent().unwrap()).unwrap();
    symlink(target, link).unwrap();
}

/// Fills the folders with programs below `top`. The script and its own `sh -c` both get `shell`.
fn install_programs(top: &Path, shell: &str) {
    let stand_in = top.join("stand-in");
    // If this process wrote the file, a child of another thread could inherit it open, and it could not be executed.
    let write_file = format!("cat >'{0}'; chmod 755 '{0}'", stand_in.display());
    assert_eq!(sh(&write_file, STAND_IN.as_bytes(), None).status, 0);
    create_link(&top.join("programs/sh"), &locate_program(shell.trim_end_matches(" sh")));
    for name in REAL_PROGRAMS.split(' ') {
        create_link(&top.join("programs").join(name), &locate_program(name));
    }
    for name in WRAPPED_PROGRAMS.split(' ') {
        create_link(&top.join("wrapped").join(name), &locate_program(name));
        create_link(&top.join("programs").join(name), &stand_in);
    }
    for name in FAKE_PROGRAMS.split(' ') {
        create_link(&top.join("programs").join(name), &stand_in);
    }
    for name in ["3.4.37/etcdctl", "3.5.16/etcdctl", "3.5.16/etcdutl"] {
        create_link(&top.join("opt/releases").join(name), &stand_in);
    }
}

/// Creates the files of `/proc` below `top` that never change.
fn create_proc_folder(top: &Path) {
    create_link(&top.join("proc/member/fd/3"), &top.join(INCOMING_SNAPSHOT));
    create_link(&top.join("proc").join(MEMBER_PID), Path::new("member"));
    fs::write(top.join("proc/member/comm"), "etcd\n").unwrap();
    fs::write(top.join("proc/member/io"), "read_bytes: 0\n").unwrap();
    fs::write(top.join("proc/uptime"), format!("{UPTIME_SECONDS}.25 1.00\n")).unwrap();
}

/// Whether a shell runs its own `mv` whatever `PATH` says, as a static busybox does. No stand-in can replace such a program.
fn has_built_in_programs(shell: &str) -> bool {
    command(shell).args(["-c", "PATH=/dev/null; command -v mv"]).output().unwrap().status.success()
}

impl Sandbox {
    pub fn new(shell: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let top = folder.path().canonicalize().unwrap();
        install_programs(&top, shell);
        create_proc_folder(&top);
        Self { top, _folder: folder }
    }

    /// Runs a test once for each installed shell. `sh` is usually a link to one of the others, which is then left out.
    pub fn in_each_shell(test: impl Fn(&Self)) {
        let mut tested_programs = Vec::new();
        for shell in shells(&SHELLS) {
            let program = locate_program(shell.trim_end_matches(" sh")).canonicalize().unwrap();
            if tested_programs.contains(&program) || has_built_in_programs(shell) {
                continue;
            }
            eprintln!("in {shell}");
            insta::allow_duplicates! { test(&Self::new(shell)) }
            tested_programs.push(program);
        }
        assert!(!tested_programs.is_empty(), "no shell can use the stand-ins");
    }

    /// Returns the script with the machine's paths replaced by paths in the sandbox.
    pub fn redirect_paths(&self, script: &str) -> String {
        let mut script = script.to_owned();
        for (real_path, own_path) in [
            ("/etc/systemd/system", "units"),
            ("/etc/etcd-ha.d", "specs"),
            ("/run$", "run$"),
            // Without this folder, the scripts ask `systemctl` about the rollback's units.
            ("/run/systemd/transient", "transient"),
            ("/proc/$", "proc/$"),
            ("/proc/uptime", "proc/uptime"),
        ] {
            script = script.replace(real_path, &format!("{TOP}/{own_path}"));
        }
        script.replace(TOP, self.top.to_str().unwrap())
    }

    /// Runs a script to its end, on a copy of the host.
    pub fn run(&self, host: &FakeHost, script: &str, invariants: Invariants<'_>) -> ScriptRun {
        self.run_until(None, host, script, invariants)
    }

    /// Runs a script, and sends SIGKILL to all its processes at one of the [`ScriptRun::kill_points`] of an earlier run.
    pub fn kill_at(&self, kill_point: usize, host: &FakeHost, script: &str, invariants: Invariants<'_>) -> ScriptRun {
        let run = self.run_until(Some(kill_point), host, script, invariants);
        assert_eq!(run.status, None, "the script ended before the kill:\n{}", run.trace);
        eprintln!("killed after {}", run.trace.lines().last().unwrap_or_default());
        run
    }

    /// Answers the calls of a script's stand-ins, and checks the invariants before each step and at the end.
    fn run_until(
        &self,
        kill_point: Option<usize>,
        host: &FakeHost,
        script: &str,
        invariants: Invariants<'_>,
    ) -> ScriptRun {
        let mut shell = self.start_script(host, script);
        let mut answers = shell.stdin.take().unwrap();
        let mut last_state = host.clone();
        let mut host = host.clone();
        let mut log = StepLog::default();
        let mut kill_points = Vec::new();
        let mut background_jobs = Vec::new();
        let mut call_number = 0;
        for line in BufReader::new(shell.stdout.take().unwrap()).lines().map(Result::unwrap) {
            if !line.contains(SEPARATOR) {
                background_jobs.push(format!("in the background: {line}"));
                continue;
            }
            call_number += 1;
            assert!(call_number < MOST_CALLS, "the script does not end");
            if kill_point == Some(call_number) {
                writeln!(answers, "kill -KILL 0").unwrap();
                continue;
            }
            let call = ProgramCall::parse(&self.shorten_paths(&line));
            if call.is_step() {
                self.reload_files(&mut host, &mut log);
                log.lines.push(call.describe());
                invariants(&host, Some(&call));
                if host.disk.files != last_state.disk.files || host.systemd != last_state.systemd {
                    kill_points.push(call_number);
                    last_state = host.clone();
                }
            }
            let answer = answer_call(&call, &mut host, &self.top);
            if host.systemd != last_state.systemd {
                self.write_member_environment(&host);
            }
            writeln!(answers, "{answer}").unwrap();
        }
        let status = shell.wait().unwrap().code();
        self.reload_files(&mut host, &mut log);
        invariants(&host, None);
        if let Some(status) = status {
            let output = fs::read_to_string(self.top.join("output")).unwrap();
            log.lines.extend(background_jobs);
            log.lines.push(format!("{}exit {status}", self.shorten_paths(&output)));
        }
        ScriptRun { host, status, trace: log.render(), kill_points }
    }

    /// Writes the host's files, and starts the script with the options and the `sync` function that the controller gives it.
    /// The script has its own process group, so `kill 0` reaches nothing else.
    fn start_script(&self, host: &FakeHost, script: &str) -> Child {
        host.disk.store(&self.top);
        self.write_member_environment(host);
        write_cpu_time(&self.top, INITIAL_CPU_TICKS);
        fs::write(self.top.join("input"), SNAPSHOT).unwrap();
        let sync_flag = if host.has(Quirk::Uutils) { "-d" } else { "" };
        let frame = format!("exec 8<&0 9>&1 <input >output 2>&1\n{SYNC}\nSYNC_FLAG={sync_flag}\numask 022\nset -eu\n");
        Command::new(self.top.join("programs/sh"))
            .args(["-c", &(frame + STAND_IN_FUNCTIONS + &self.redirect_paths(script))])
            .current_dir(&self.top)
            .env_clear()
            .env("PATH", self.top.join("programs"))
            .env("wrapped_programs", self.top.join("wrapped"))
            .envs([("acting_user", "root"), ("separator", SEPARATOR)])
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap()
    }

    /// Shows in the sandbox's `/proc` with which generation the member runs.
    fn write_member_environment(&self, host: &FakeHost) {
        let Some(generation) = &host.systemd.running_generation else { return };
        let digest = generation.split('-').next().unwrap();
        fs::write(self.top.join("proc/member/environ"), format!("HA_GENERATION={digest}\0")).unwrap();
    }

    /// Reads the host's files again, and logs the written ones, since a redirection calls no stand-in.
    fn reload_files(&self, host: &mut FakeHost, log: &mut StepLog) {
        for path in host.disk.reload(&self.top) {
            let Inode::File(text) = &host.disk.files[&path] else { continue };
            let text = self.shorten_paths(text);
            let shown_text = if text.len() > LONGEST_SHOWN_TEXT { "..." } else { &text };
            log.lines.push(format!("    /{path} = {shown_text:?}"));
        }
    }

    /// Removes the sandbox's own path from a text.
    fn shorten_paths(&self, text: &str) -> String {
        text.replace(self.top.to_str().unwrap(), "")
    }
}
