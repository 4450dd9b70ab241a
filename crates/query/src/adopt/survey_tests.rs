//! `survey.sh` with a real process that has a member's files open, and that ends at a chosen moment.

use super::process::Survey;
use common::testing::{SHELLS, command, shells};
use hosts::host::{STARTED, UNTRUSTED, WAL_HEAD};
use std::fs::{self, File};
use std::os::unix::{fs::symlink, process::CommandExt as _};
use std::process::{Child, Command};
use tempfile::TempDir;

/// `v` ends the process after it has printed the key `$LAST`. The stand-in for `stopped` shows that the units are still read.
const STAND_INS: &str = r#"
v() {
  printf '%s %s\n' "$1" "$2"
  if [ "$1" = "$LAST" ]; then end; fi
}
end() { kill -9 "$PID"; while [ -e "/proc/$PID/root" ]; do sleep 0.01; done; }
as_user() { :; }
systemctl() { :; }
stopped() { v data-folder units; }
"#;

struct Etcd {
    folder: TempDir,
    process: Child,
}

impl Etcd {
    fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        for name in ["member/snap", "member/wal"] {
            fs::create_dir_all(at(name)).unwrap();
        }
        let [database, log, _] = ["member/snap/db", "member/wal/0.wal", "ca.pem"].map(|name| {
            fs::write(at(name), "bytes").unwrap();
            File::open(at(name)).unwrap()
        });
        symlink("/bin/sleep", at("etcd")).unwrap();
        let mut sleep = Command::new(at("etcd"));
        sleep.env_clear().env("TOKEN", "first\nsecond=line");
        let process = sleep.arg0("sleep").arg("300").current_dir(at("")).stdin(database).stdout(log).spawn().unwrap();
        // `spawn` may return before the kernel has given the process its name and its arguments.
        while fs::read(format!("/proc/{}/cmdline", process.id())).unwrap() != b"sleep\x00300\0" {
            std::thread::yield_now();
        }
        Self { folder, process }
    }

    fn path(&self) -> String {
        self.folder.path().canonicalize().unwrap().display().to_string()
    }

    /// The output of these calls, which see no other process than this one.
    fn ask(&self, shell: &str, last: &str, calls: &str) -> String {
        let functions =
            include_str!("survey.sh").replace("/proc/[0-9]*", "/proc/$PID").replace("on_host 1 ", "on_host $$ ");
        let script = [STARTED, UNTRUSTED, WAL_HEAD, &functions, STAND_INS, calls].concat();
        let mut shell = command(shell);
        let output =
            shell.args(["-euc", &script]).env("PID", self.process.id().to_string()).env("LAST", last).output().unwrap();
        assert!(output.status.success(), "{calls}, ended after `{last}`: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

#[test]
fn a_running_member_is_described() {
    for shell in shells(&SHELLS) {
        let etcd = Etcd::start();
        let survey = Survey::read(&etcd.ask(shell, "", "survey"));
        let [process] = &survey.processes[..] else { panic!("{shell}: {survey:?}") };
        assert_eq!(process.started.arguments, ["300"]);
        assert_eq!(Vec::from_iter(&process.variable_names), ["TOKEN"]);
        assert_eq!([&process.data, &process.started.folder], [&etcd.path(); 2]);
        assert_eq!(process.wal, format!("{}/member/wal", etcd.path()));
    }
}

#[test]
fn the_unit_is_found_in_each_layout_of_control_groups() {
    const UNIT: &str = "/system.slice/etcd.service";
    for (layout, lines) in [
        ("v1", format!("11:cpuset:/\n4:memory:{UNIT}\n1:name=systemd:{UNIT}\n")),
        ("hybrid", format!("11:cpuset:/\n1:name=systemd:{UNIT}\n0::{UNIT}\n")),
        ("v2", format!("0::{UNIT}\n")),
        ("v2 with a hierarchy for old containers", format!("1:name=systemd:/\n0::{UNIT}\n")),
    ] {
        let etcd = Etcd::start();
        fs::write(etcd.folder.path().join("cgroup"), lines).unwrap();
        let functions = [STARTED, UNTRUSTED, WAL_HEAD, include_str!("survey.sh"), STAND_INS].concat();
        let functions = functions.replace("/proc/$1/cgroup", &format!("{}/cgroup", etcd.path()));
        let script = format!("LAST=\n{functions}\nmember() {{ echo \"$5\"; }}\nrunning {}", etcd.process.id());
        for shell in shells(&SHELLS) {
            let output = command(shell).args(["-ec", &script]).output().unwrap();
            assert!(output.stdout.ends_with(b"\netcd.service\n"), "{layout}, in {shell}: {output:?}");
        }
    }
}

#[test]
fn a_member_that_ends_is_left_to_its_unit() {
    for shell in shells(&SHELLS) {
        for last in ["hostname", "started-pid", "started-arguments", "started-version", "data", "group"] {
            let survey = Survey::read(&Etcd::start().ask(shell, last, "survey"));
            assert!(survey.processes.is_empty(), "{shell}, {last}: {survey:?}");
            assert_eq!(survey.data_folders.first().map(String::as_str), Some("units"), "{shell}, {last}");
        }
        let half = Etcd::start().ask(shell, "started-owner", r#"found=$(started "$PID") || found=none; echo "$found""#);
        assert_eq!(half, "none\n", "{shell}");
    }
}

#[test]
fn a_member_that_runs_and_cannot_be_read_ends_the_survey() {
    for shell in shells(&SHELLS) {
        for function in ["started", "on_host", "folders"] {
            let calls = format!(r#"{function}() {{ return 3; }}; set +e; (set -e; survey); echo "status $?""#);
            let said = Etcd::start().ask(shell, "", &calls);
            assert!(said.ends_with("\nstatus 3\n") && !said.contains("member"), "{shell}, {function}: {said}");
        }
    }
}

#[test]
fn the_files_of_a_member_that_has_ended_are_found() {
    for shell in shells(&SHELLS) {
        let mut etcd = Etcd::start();
        let file = format!("{}/ca.pem", etcd.path());
        let calls = format!("certificates $PID host trusted-ca-file={file}");
        let running = etcd.ask(shell, "", &calls);
        assert!(running.starts_with(&format!("file trusted-ca-file  {file}\n")), "{shell}: {running}");
        assert_eq!(etcd.ask(shell, "", &format!("end; {calls}")), running, "{shell}: not yet reaped");
        etcd.process.wait().unwrap();
        assert_eq!(etcd.ask(shell, "", &calls), running, "{shell}: reaped");
        let in_container =
            etcd.ask(shell, "", &format!("(certificates $PID own trusted-ca-file={file}) 2>&1 || echo failed"));
        assert!(in_container.ends_with("run this command again\nfailed\n"), "{shell}: {in_container}");
    }
}
