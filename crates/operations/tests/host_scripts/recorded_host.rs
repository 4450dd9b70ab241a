//! A host in a temporary folder, from what the lab's tests `cgroups::` have recorded on a real kernel and systemd.

use common::script::ScriptDefinition;
use common::testing::{command, sh};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Output;
use tempfile::TempDir;

/// Debian 12 with systemd 252.
pub const V1: &str = "cgroups-v1";
/// Debian 13 with systemd 257.
pub const V2: &str = "cgroups-v2";

/// The beginnings of the paths that lead into the folder.
const REDIRECTED_PATHS: [&str; 10] = [
    "/proc/$",
    "/proc/[",
    "/proc/locks",
    "/proc/}",
    "/sys/fs/cgroup",
    "/etc/systemd",
    "/run/systemd",
    "/run$",
    "/usr/local/lib/systemd",
    "/usr/lib/systemd",
];

/// `note STEP` logs a step that needs a running process, and whether systemd or the kernel still has that process frozen.
const NOTE: &str = r#"
is_frozen_by_systemd() { grep -q '^FreezerState=frozen' "$top/properties"; }
note() {
  state=thawed
  if is_frozen_by_systemd || grep -qsx -e FROZEN -e FREEZING -e 1 "$top"/sys/fs/cgroup/freezer/*/freezer.state "$group/cgroup.freeze"; then
    state=frozen
  fi
  echo "$1 while $state" >>"$top/steps"
}
group=$top/sys/fs/cgroup/system.slice/etcd.service
"#;

/// Answers from the recording. As systemd 257 does, it refuses to stop a unit that it has frozen, and to thaw one without a process.
const SYSTEMCTL: &str = r#"
case "$1 ${2:-}" in
  '--version '*) cat "$top/version";;
  'show etcd.service')
    while [ "$1" != -p ]; do shift; done
    grep -E "^($(echo "$2" | tr , '|'))=" "$top/properties" | if [ "${3:-}" = --value ]; then cut -d = -f 2-; else cat; fi;;
  'thaw etcd.service')
    if ! grep -qx ActiveState=active "$top/properties"; then exit 1; fi
    if ! is_frozen_by_systemd; then exit 0; fi
    sed -i 's/^FreezerState=.*/FreezerState=running/' "$top/properties"
    sed -i 's/^frozen 1/frozen 0/' "$group/cgroup.events"
    echo 0 >"$group/cgroup.freeze";;
  'stop etcd.service'|'restart etcd.service'|'kill --signal='*)
    note "$1"
    if [ "$1" != kill ] && is_frozen_by_systemd; then echo 'Cannot perform operation on frozen unit etcd.service.' >&2; exit 1; fi;;
esac
"#;

const JOURNALCTL: &str =
    r#"case " $* " in *' -k '*) cat "$top/kernel-log";; *' export '*) cat "$top/last-exit";; esac"#;

/// Functions that keep a script from the processes and the connections of this machine.
const STAND_IN_FUNCTIONS: &str = r#"
kill() { if [ "$1" = -KILL ]; then note kill; fi; }
ss() { :; }
sleep() { :; }
hasten_stop() { :; }
"#;

pub struct RecordedHost {
    folder: TempDir,
}

impl RecordedHost {
    /// Writes the files of a recording. The member's process, if there is one, has its database open.
    pub fn load(system: &str, state: &str) -> Self {
        let host = Self { folder: tempfile::tempdir().unwrap() };
        let recordings = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/host_scripts/recorded");
        let recording = fs::read_to_string(recordings.join(system).join(format!("{state}.txt"))).unwrap();
        for section in format!("\n{recording}").split("\n==> ").skip(1) {
            let (name, text) = section.split_once('\n').unwrap_or((section, ""));
            host.write(name, &format!("{text}\n"));
        }
        for file in ["data/member/snap/db", "run/systemd/system/.booted", "steps", "generation/etcd.conf"] {
            host.write(file, "");
        }
        symlink("generation", host.path("active")).unwrap();
        let process = host.path(&format!("proc/{}", host.main_pid()));
        if process.exists() {
            fs::create_dir(process.join("fd")).unwrap();
            symlink(host.path("data/member/snap/db"), process.join("fd/3")).unwrap();
        }
        for (name, code) in [("systemctl", SYSTEMCTL), ("journalctl", JOURNALCTL), ("systemd-run", "")] {
            host.install_program(name, code);
        }
        host
    }

    fn install_program(&self, name: &str, code: &str) {
        fs::create_dir_all(self.path("programs")).unwrap();
        // If this process wrote the file, a child of another thread could inherit it open, and it could not be executed.
        let write_file = format!("cat >'{0}'; chmod 755 '{0}'", self.path("programs").join(name).display());
        assert_eq!(sh(&write_file, format!("#!/bin/sh{NOTE}{code}").as_bytes(), None).status, 0);
    }

    /// Returns where a path of the host is on this machine.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name.trim_start_matches('/'))
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    pub fn write(&self, name: &str, text: &str) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), text).unwrap();
    }

    /// Changes a recorded file, for a case that differs in one detail.
    #[track_caller]
    pub fn replace(&self, name: &str, old_text: &str, new_text: &str) {
        let text = self.read(name);
        assert!(text.contains(old_text), "{name} lacks {old_text}");
        self.write(name, &text.replace(old_text, new_text));
    }

    pub fn main_pid(&self) -> String {
        self.read("properties").lines().find_map(|line| line.strip_prefix("MainPID=")).unwrap().to_owned()
    }

    /// Runs a script within its outer script, if it has one. Inputs that neither this function nor `assignments` sets are empty.
    pub fn run(&self, shell: &str, script: &ScriptDefinition, assignments: &str) -> Output {
        let mut text = String::new();
        for definition in script.outer.into_iter().chain([script]) {
            for field in definition.fields {
                text += &format!("{}=\n", field.to_uppercase());
            }
        }
        text += &format!("UNIT=etcd.service UNIT_FILE=/etc/systemd/system/etcd.service ETCD_PID={}\n", self.main_pid());
        text += &format!("CONFIG=$top INSTALL=$top/opt DATA=$top/data WAL=$top/data/member/wal {assignments}\n");
        text += &script.outer.map(ScriptDefinition::code).unwrap_or_default();
        text += STAND_IN_FUNCTIONS;
        text += &script.code();
        for path in REDIRECTED_PATHS {
            text = text.replace(path, &format!("{}{path}", self.folder.path().display()));
        }
        let search_path = format!("{}:{}", self.path("programs").display(), std::env::var("PATH").unwrap());
        let mut command = command(shell);
        command.args(["-euc", &format!("{NOTE}{text}")]).current_dir(self.folder.path());
        command.env("top", self.folder.path()).env("PATH", search_path).output().unwrap()
    }
}
