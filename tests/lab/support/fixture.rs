//! Labs: hosts that `tests/lab/lab` runs for one test and removes when the test ends.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::LazyLock;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// How long a test may use a lab. Emulated hosts need more.
fn deadline() -> Duration {
    Duration::from_mins(std::env::var("ETCD_HA_LAB_MINUTES").map_or(15, |minutes| minutes.parse().unwrap()))
}

/// Whether `ETCD_HA_LAB` is set.
pub fn enabled() -> bool {
    std::env::var_os("ETCD_HA_LAB").is_some_and(|value| !value.is_empty())
}

/// Labs need root for namespaces, mounts and network links.
pub fn is_root() -> bool {
    fs::metadata("/proc/self").is_ok_and(|process| process.uid() == 0)
}

/// The folder of all labs, the same as in `tests/lab/lab`.
pub fn base() -> PathBuf {
    std::env::var_os("LAB_BASE").map_or_else(|| PathBuf::from("/var/tmp/etcd-ha-lab"), PathBuf::from)
}

/// The folder of the release archives: `v{version}/etcd-v{version}-linux-{arch}.tar.gz`. The first call on a machine
/// creates them.
pub fn releases() -> PathBuf {
    static FOLDER: LazyLock<PathBuf> = LazyLock::new(|| output_of("releases", &[]).into());
    FOLDER.clone()
}

/// The folder with one of the programs of `tests/lab/programs`. The first call on a machine fetches it.
pub fn programs(name: &str) -> PathBuf {
    output_of("programs", &[name]).into()
}

/// What a script in `tests/lab` prints. Panics if the script fails.
pub fn output_of(name: &str, arguments: &[&str]) -> String {
    let output = script(name).args(arguments).output().expect("the script cannot be run");
    assert!(output.status.success(), "tests/lab/{name} failed: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim_end().to_owned()
}

/// The payload with which [`skip`] unwinds.
pub struct Skipped;

/// Ends the test here. The runner reports the reason, and decides whether the tier allows it.
pub fn skip(reason: &str) -> ! {
    eprintln!("skipped: {reason}");
    std::panic::resume_unwind(Box::new(Skipped))
}

/// Skips a test with programs from conda-forge if they cannot be installed.
pub fn require_micromamba() {
    if Command::new("micromamba").arg("--version").output().is_err() {
        skip("there is no micromamba");
    }
}

/// The URL template of a release in a folder like [`releases`].
pub fn release_url(folder: &Path) -> String {
    format!("file://{}/v{{version}}/etcd-v{{version}}-linux-{{arch}}.tar.gz", folder.display())
}

fn script(name: &str) -> Command {
    let mut command = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join(name));
    command.stdin(Stdio::null());
    command
}

fn lab(id: u8) -> Command {
    let mut command = script("lab");
    command.env("LAB_ID", id.to_string());
    command
}

/// The folder in which a test leaves files for the developer.
pub fn logs_folder() -> PathBuf {
    std::env::var_os("ETCD_HA_LAB_LOGS").unwrap_or_else(|| env!("CARGO_TARGET_TMPDIR").into()).into()
}

pub fn save_journals(id: u8) {
    let folder = logs_folder().join(format!("lab-{id}"));
    let _ = lab(id).arg("journals").arg(&folder).status();
    eprintln!("the hosts' journals are in {}", folder.display());
}

fn watchdog(id: u8) -> (Sender<()>, JoinHandle<bool>) {
    let (end, ended) = mpsc::channel();
    let watch = move || {
        let is_late = ended.recv_timeout(deadline()) == Err(RecvTimeoutError::Timeout);
        if is_late {
            eprintln!("the test has passed its deadline of {:?}", deadline());
            save_journals(id);
            let _ = lab(id).arg("down").status();
        }
        is_late
    };
    (end, thread::spawn(watch))
}

pub fn a_host_starts() {
    assert_eq!(Lab::up(1, "bookworm").read("node01", "systemctl is-active systemd-journald"), "active");
}

/// Hosts node01 to nodeN in a network of their own. They are removed when this is dropped, unless `ETCD_HA_LAB_KEEP` is
/// set.
pub struct Lab {
    id: u8,
    /// A lock that the kernel releases when this process ends.
    _lease: File,
    /// Removes the hosts at the deadline, which ends all that waits for them. Returns whether it did.
    watchdog: Option<(Sender<()>, JoinHandle<bool>)>,
}

impl Lab {
    /// Starts new hosts in the first free lab. Waits if all labs are in use.
    pub fn up(hosts: usize, suite: &str) -> Self {
        let lab = Self::empty();
        lab.start(hosts, suite, &[]);
        lab
    }

    /// Starts hosts with these variables of `tests/lab/lab`.
    pub fn start(&self, hosts: usize, suite: &str, variables: &[(&str, &str)]) {
        let mut command = self.command();
        command.args(["up", &hosts.to_string(), suite]).env("LAB_DISK", "memory").envs(variables.iter().copied());
        let output = command.output().expect("tests/lab/lab cannot be run");
        assert!(output.status.success(), "lab up failed: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// The first free lab, without hosts.
    pub fn empty() -> Self {
        Self::empty_preferring(&[])
    }

    /// The same, with the first of these IDs that is free, if any is.
    pub fn empty_preferring(ids: &[u8]) -> Self {
        let lab = Self::lease(ids);
        lab.run(&["down"]);
        // This file marks a lab that a killed test left behind. Labs without it belong to a user.
        let folder = lab.folder();
        fs::create_dir_all(&folder).expect("the lab's folder cannot be made");
        File::create(folder.join("test")).expect("the lab cannot be marked as a test's");
        lab
    }

    // Lab 0 is used by the demo and by inventories/prod.yaml.
    fn lease(preferred_ids: &[u8]) -> Self {
        fs::create_dir_all(base()).expect("the folder of labs cannot be made");
        let is_sweep = std::env::var_os("ETCD_HA_SOAK_ROUNDS").is_some();
        loop {
            for id in preferred_ids.iter().copied().chain(1..=9) {
                let lease = File::create(base().join(format!("lease-{id}"))).expect("a lease cannot be made");
                let folder = base().join(id.to_string());
                if lease.try_lock().is_ok() && (!folder.exists() || folder.join("test").exists()) {
                    return Self { id, _lease: lease, watchdog: (!is_sweep).then(|| watchdog(id)) };
                }
            }
            thread::sleep(Duration::from_millis(200));
        }
    }

    pub fn id(&self) -> u8 {
        self.id
    }

    /// The folder with the lab's keys.
    pub fn folder(&self) -> PathBuf {
        base().join(self.id.to_string())
    }

    /// The private key for the users root and ops on every host.
    pub fn identity(&self) -> PathBuf {
        self.folder().join("id_ed25519")
    }

    /// The hosts' public keys, in OpenSSH's format.
    pub fn known_hosts(&self) -> PathBuf {
        self.folder().join("known_hosts")
    }

    /// The address of node01 for 1, and so on.
    pub fn address(&self, number: usize) -> String {
        format!("10.19.{}.{}", self.id, 54 + number)
    }

    /// The name of the lab's profile; empty without one.
    pub fn profile(&self) -> String {
        fs::read_to_string(self.folder().join("profile")).unwrap_or_default().trim().to_owned()
    }

    /// The `address` of a host in an inventory.
    pub fn name(&self, number: usize) -> String {
        if self.profile() == "uutils" { format!("node{number:02}.corp.test") } else { self.address(number) }
    }

    /// The IPv6 address that `lab ipv6` gives that host.
    pub fn ipv6(&self, number: usize) -> String {
        format!("fd19:{}::{}", self.id, 54 + number)
    }

    /// `tests/lab/lab` for this lab, for commands without a method here.
    pub fn command(&self) -> Command {
        lab(self.id)
    }

    /// Runs a command of `tests/lab/lab`, for example `["kill", "node02"]`. Panics if it fails.
    #[track_caller]
    pub fn run(&self, command: &[&str]) {
        let output = self.command().args(command).output().expect("tests/lab/lab cannot be run");
        assert!(output.status.success(), "lab {command:?} failed: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// Runs actions of `tests/lab/break` on the host with this number, for example `stop delete-data`. Panics if one fails.
    #[track_caller]
    pub fn break_member(&self, host: usize, actions: &str) {
        let mut command = script("break");
        command.env("LAB_ID", self.id.to_string()).arg(crate::members::node(host)).args(actions.split(' '));
        let output = command.output().expect("tests/lab/break cannot be run");
        assert!(output.status.success(), "break {actions} failed: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// Runs a shell script as root on a host, without SSH or network. The script may fail.
    pub fn exec(&self, node: &str, script: &str) -> Output {
        self.command().args(["exec", node, "sh", "-c", script]).output().expect("tests/lab/lab cannot be run")
    }

    /// Runs a shell script on a host and returns its stdout without the last newline. Panics if it fails.
    #[track_caller]
    pub fn read(&self, node: &str, script: &str) -> String {
        let output = self.exec(node, script);
        assert!(
            output.status.success(),
            "{node}: {script}: {}: {}",
            output.status,
            String::from_utf8_lossy(&output.stderr)
        );
        String::from_utf8_lossy(&output.stdout).trim_end_matches('\n').to_owned()
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        let is_late = self.watchdog.take().is_some_and(|(end, watch)| {
            drop(end);
            watch.join().unwrap_or(true)
        });
        assert!(!is_late || thread::panicking(), "the test took too long");
        if thread::panicking() && !is_late {
            save_journals(self.id);
        }
        let _ = self.command().arg("cpu").status();
        if std::env::var_os("ETCD_HA_LAB_KEEP").is_none() {
            // Ignore errors here, so that they do not hide the failure of the test.
            let _ = self.command().arg("down").output();
        } else {
            eprintln!("kept: LAB_ID={} tests/lab/lab list", self.id);
        }
    }
}
