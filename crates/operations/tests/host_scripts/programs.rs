//! The programs that a script finds in the sandbox, and what each stand-in does.

use crate::host::{FakeHost, Quirk};
use common::shell::quote;
use std::fs;
use std::path::{Path, PathBuf};

/// The machine's own programs that a script may use directly. `PATH` has only these and the stand-ins.
pub const REAL_PROGRAMS: &str = "base64 cat grep head readlink sed sha256sum sort tail tr";
/// The stand-ins that go on to the machine's own program.
pub const WRAPPED_PROGRAMS: &str = "chmod cp find ln mkdir mv rm rmdir stat tee truncate";
pub const FAKE_PROGRAMS: &str = "chown date env journalctl nice sleep sync systemctl systemd-run timeout";

/// The text of every stand-in. It sends its call to the test on descriptor 9, and runs the line that comes back on descriptor 8.
/// `hasten_stop` runs in the background, where it would take the answers of other calls, so it gets none and ends at once.
/// Only that function asks for the process ID with its error output discarded.
pub const STAND_IN: &str = r#"#!/bin/sh
case "${0##*/} $*" in
  'systemctl show '*' MainPID '*) if [ /proc/self/fd/2 -ef /dev/null ]; then exit; fi;;
  'sleep 0.05') echo hasten_stop >&9; exit 1;;
  'sync --version') exit;;
esac
IFS=$separator
printf '%s\n' "$acting_user$IFS$PWD$IFS${0##*/}$IFS$*" >&9
read -r answer <&8 || kill -KILL 0
eval "$answer"
"#;
/// The stand-ins that need no answer, as functions, which are cheaper. The script takes itself for root.
pub const STAND_IN_FUNCTIONS: &str = r#"
id() { echo 0; }
runuser() (acting_user=$2; shift 3; exec "$@")
"#;
/// Separates the fields of a call.
pub const SEPARATOR: &str = "\x1f";
/// The snapshot that the member receives from the leader.
pub const INCOMING_SNAPSHOT: &str = "data/member/snap/tmp1";
const UNIX_TIME: &str = "1700000000";

/// One call of a stand-in. Absolute paths begin at the top of the sandbox.
#[derive(Debug)]
pub struct ProgramCall {
    pub user: String,
    pub folder: String,
    pub program: String,
    pub arguments: Vec<String>,
}

impl ProgramCall {
    pub fn parse(line: &str) -> Self {
        let mut fields = line.split(SEPARATOR).map(str::to_owned);
        Self {
            user: fields.next().unwrap(),
            folder: fields.next().unwrap(),
            program: fields.next().unwrap(),
            arguments: fields.collect(),
        }
    }

    fn has_argument(&self, word: &str) -> bool {
        self.arguments.iter().any(|argument| argument == word)
    }

    /// Whether the call belongs in the trace. The others only read, or lead to another call.
    pub fn is_step(&self) -> bool {
        match self.program.as_str() {
            "date" | "journalctl" | "stat" => false,
            "find" => self.has_argument("-execdir"),
            "systemctl" => !self.has_argument("show") && !self.has_argument("is-active"),
            _ => true,
        }
    }

    /// Returns the arguments that are no options, as paths relative to the top of the sandbox.
    pub fn paths(&self) -> Vec<String> {
        let operands = self.arguments.iter().filter(|argument| !argument.starts_with('-'));
        operands.map(|operand| normalize_path(&Path::new(&self.folder).join(operand))).collect()
    }

    /// Returns the call as a line of the trace, after a prompt with the user and the working folder.
    pub fn describe(&self) -> String {
        let mut arguments = self.arguments.clone();
        match self.program.as_str() {
            // `find` lists files in the order of the file system.
            "sync" => arguments.sort(),
            // The command that these start gets its own line.
            "env" | "nice" | "timeout" => arguments.truncate(1),
            _ => {}
        }
        format!("{}:{}$ {} {}", self.user, self.folder, self.program, arguments.join(" "))
    }
}

/// Resolves `.` and `..` in an absolute path, and drops the first slash.
fn normalize_path(path: &Path) -> String {
    let mut names = Vec::new();
    for name in path.to_str().unwrap().split('/') {
        match name {
            "" | "." => {}
            ".." => _ = names.pop(),
            _ => names.push(name),
        }
    }
    names.join("/")
}

/// Returns the path of one of the machine's own programs.
pub fn locate_program(name: &str) -> PathBuf {
    let folders = std::env::var_os("PATH").unwrap();
    let mut candidates = std::env::split_paths(&folders).map(|folder| folder.join(name));
    candidates.find(|path| path.is_file()).unwrap_or_else(|| panic!("{name} is not installed"))
}

/// Applies a call to the fake host, whose files are below `top`. Returns the shell code with which the stand-in goes on.
pub fn answer_call(call: &ProgramCall, host: &mut FakeHost, top: &Path) -> String {
    let arguments = call.arguments.join(" ");
    let member_runs = host.systemd.running_generation.is_some();
    match call.program.as_str() {
        // The script is told that root owns the folders, whichever user runs the test.
        "stat" if call.has_argument("%u 0%a") && host.has(Quirk::ConfigIsOpen) => return "echo 0 0777".into(),
        "stat" if call.has_argument("%u 0%a") => return "echo 0 0755".into(),
        "chown" => host.data_owner = arguments.split(':').next().unwrap().to_owned(),
        "find" if call.has_argument("-execdir") => {}

        "timeout" if call.has_argument("stop") && member_runs && host.has(Quirk::StopHangs) => {
            return "exit 124".into();
        }
        "env" | "timeout" => return r#"shift; exec "$@""#.into(),
        "nice" => return r#"exec "$@""#.into(),
        "systemd-run" => return r#"while [ "${1#--}" != "$1" ]; do shift; done; exec "$@""#.into(),

        "mkdir" if call.folder == "/data" && host.has(Quirk::DataDiskIsFull) => return "exit 1".into(),
        "date" => return format!("echo {UNIX_TIME}"),
        "sleep" => let_time_pass(host, top),
        "sync" => return sync_paths(call, host),
        "systemctl" if call.is_step() => host.systemd.apply_command(&arguments, &host.disk, &host.quirks),
        "systemctl" => return print_text(&host.systemd.answer_query(&arguments, &host.disk, &host.quirks)),
        "journalctl" => return print_text(read_journal(&arguments, host)),
        "etcdctl" | "etcdutl" if call.has_argument("restore") => return restore_snapshot(call, host),
        "etcdctl" if host.has(Quirk::MemberIsHealthy) => return "echo is healthy".into(),
        "etcdctl" => return "echo is unhealthy; exit 1".into(),
        _ => return run_wrapped_program(call, host),
    }
    "exit 0".into()
}

/// Returns shell code that prints a line, or nothing for an empty text.
fn print_text(text: &str) -> String {
    if text.is_empty() { "exit 0".into() } else { format!("echo {}", quote(text)) }
}

/// Returns shell code that runs the machine's own program. A rename is noted first, since it would later look like a write.
fn run_wrapped_program(call: &ProgramCall, host: &mut FakeHost) -> String {
    let makes_hard_links = call.program == "cp" && call.has_argument("-al");
    if call.program == "mv" || makes_hard_links {
        let [from, to] = &call.paths()[..] else { panic!("expected two paths: {call:?}") };
        // Restored data is synced after its rename, and counts only once the stage says so.
        let is_restored_data = from.contains("/work/");
        assert!(is_restored_data || host.disk.has_synced_contents(from), "{from} is renamed before it is synced");
        host.disk.note_new_name(from, to);
    }
    format!(r#"exec "$wrapped_programs/{}" "$@""#, call.program)
}

/// Acts as `sync`, which fails for a missing file. Returns the shell code that ends the stand-in.
fn sync_paths(call: &ProgramCall, host: &mut FakeHost) -> String {
    assert_eq!(call.has_argument("-d"), host.has(Quirk::Uutils), "uutils needs the flag, and no other `sync`");
    for path in call.paths() {
        if !host.disk.has(&path) {
            return "echo sync: no such file >&2; exit 1".into();
        }
        host.disk.note_sync(&path);
    }
    "exit 0".into()
}

/// Returns what the member has logged since its start.
fn read_journal(arguments: &str, host: &FakeHost) -> &'static str {
    assert_eq!(arguments, format!("-u etcd.service --since @{UNIX_TIME} -o cat -q --no-pager"));
    for quirk in &host.quirks {
        if let Quirk::OldReleaseLogs(message) = quirk {
            return message;
        }
    }
    ""
}

/// Makes the changes that the member would make while the script sleeps.
fn let_time_pass(host: &FakeHost, top: &Path) {
    if host.has(Quirk::MemberIsBusy) {
        write_cpu_time(top, 2 * INITIAL_CPU_TICKS);
    }
    if host.has(Quirk::TransferGrows) {
        fs::write(top.join(INCOMING_SNAPSHOT), "a larger part").unwrap();
    }
    if host.has(Quirk::TransferEnds) {
        fs::remove_file(top.join(INCOMING_SNAPSHOT)).unwrap();
    }
}

/// The member's CPU time when a script begins.
pub const INITIAL_CPU_TICKS: u32 = 500;

/// Sets the member's CPU time in the sandbox's `/proc`.
pub fn write_cpu_time(top: &Path, ticks: u32) {
    fs::write(top.join("proc/member/stat"), format!("1 (etcd) S 0 0 0 0 0 0 0 0 0 0 {ticks} 0\n")).unwrap();
}

/// Acts as `etcdutl snapshot restore`: the database and the log get the snapshot's text. Returns the shell code that ends the stand-in.
fn restore_snapshot(call: &ProgramCall, host: &FakeHost) -> String {
    if host.has(Quirk::SnapshotRestoreFails) {
        return r"printf '%s\n' first second third 'no space left' >&2; exit 1".into();
    }
    let path_after = |word: &str| {
        let position = call.arguments.iter().position(|argument| argument == word)?;
        Some(call.arguments[position + 1].clone())
    };
    let snapshot = path_after("restore").unwrap();
    let member_folder = path_after("--data-dir").unwrap() + "/member";
    let wal_folder = path_after("--wal-dir").unwrap_or(format!("{member_folder}/wal"));
    // The paths depend on the caller's working folder and descriptors.
    let mut code = String::new();
    for folder in [member_folder, wal_folder] {
        code += &format!(r#""$wrapped_programs/mkdir" -p {folder} && cat {snapshot} >{folder}/content && "#);
    }
    code + "exit 0"
}
