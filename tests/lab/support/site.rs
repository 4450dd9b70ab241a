//! A lab, and the folder from which its operator runs `etcd-ha`.

use crate::fixture::{Lab, release_url, releases};
use crate::members::node;
use crate::versions::default_version;
use crate::waiting::eventually;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

mod run;

pub use run::{Ran, Running};

pub struct Site {
    pub lab: Lab,
    /// The version of etcd in the default inventory.
    pub version: String,
    folder: TempDir,
}

/// An inventory, as text for each section. [`Site::inventory`] has the defaults.
#[derive(Clone)]
pub struct Inventory {
    pub cluster: String,
    pub version: String,
    /// Lines below `etcd:`, without indentation.
    pub etcd: String,
    /// Lines below `etcd.settings:`, without indentation.
    pub settings: String,
    /// The value of `release:`.
    pub release: String,
    /// Lines below `ssh:`, without indentation.
    pub ssh: String,
    /// Further sections.
    pub sections: String,
    /// Name, address and further keys of each host (`paths: { data: /data }`).
    pub hosts: Vec<(String, String, String)>,
}

impl Inventory {
    fn text(&self) -> String {
        let indented = |lines: &str, indent: &str| -> String {
            lines.trim().lines().map(|line| format!("{indent}{line}\n")).collect()
        };
        let mut text = format!("cluster: {}\netcd:\n  version: {}\n", self.cluster, self.version);
        text += &indented(&self.etcd, "  ");
        text += &format!("  settings:\n{}", indented(&self.settings, "    "));
        if !self.settings.contains("snapshot-count") {
            // By default, an upgrade to the next minor version adds 100,000 entries.
            text += "    snapshot-count: 1000\n";
        }
        text += &format!("release: {}\n", self.release);
        text += &format!("ssh:\n{}", indented(&self.ssh, "  "));
        text += &self.sections;
        text += "hosts:\n";
        for (name, address, more) in &self.hosts {
            let more = if more.is_empty() { String::new() } else { format!(", {more}") };
            let _ = writeln!(text, "  - {{ name: {name}, address: {address}{more} }}");
        }
        text
    }
}

/// The script of [`Site::manifest`].
pub const MANIFEST: &str = "find /etc /home /opt /root /srv /usr/local /tmp /var/tmp /app /data -xdev \
     ! -path '/tmp/systemd-private-*' ! -path '/tmp/namespace-dev-*' ! -path '/var/tmp/systemd-private-*' \
     \\( -type d -printf '%p %M %u:%g\\n' -o -printf '%p %M %u:%g %s %T@ %l\\n' \\) 2>/dev/null | sort; \
     ls -lnRA --time-style=full-iso /var/lib/etcd 2>/dev/null | head -n 3; getent passwd etcd || true";

impl Site {
    /// Starts new hosts, and writes an inventory of all of them.
    pub fn up(hosts: usize) -> Self {
        Self::up_from(hosts, "bookworm")
    }

    /// Starts hosts with the image of this suite.
    pub fn up_from(hosts: usize, suite: &str) -> Self {
        Self::on(Lab::up(hosts, suite), hosts)
    }

    /// Starts new hosts for a test that needs a particular version of etcd.
    pub fn up_with(hosts: usize, version: &str) -> Self {
        Self::up(hosts).with_version(hosts, version)
    }

    /// Writes an inventory of so many hosts with this version.
    pub fn with_version(self, hosts: usize, version: &str) -> Self {
        let site = Self { version: version.to_owned(), ..self };
        site.write(&site.inventory(1..=hosts));
        site
    }

    /// A backup at the full hour would change what `latest` is. A test that wants a round of the default job starts its unit.
    fn keep_hourly_backups_from_surprising_the_test(&self) {
        const DROP_IN: &str = "[Service]\nExecCondition=/bin/sh -c \
            '[ -z \"$$TRIGGER_UNIT\" ] || ! grep -qx OnCalendar=hourly /etc/systemd/system/etcd-ha-backup.timer'\n";
        for host in fs::read_dir(self.lab.folder()).unwrap() {
            let units = host.unwrap().path().join("m/usr/lib/systemd/system");
            if units.is_dir() {
                fs::create_dir_all(units.join("etcd-ha-backup.service.d")).unwrap();
                fs::write(units.join("etcd-ha-backup.service.d/lab.conf"), DROP_IN).unwrap();
            }
        }
    }

    /// The site of a lab whose hosts run.
    pub fn on(lab: Lab, hosts: usize) -> Self {
        let folder = tempfile::Builder::new().prefix("etcd-ha-lab-").tempdir().unwrap();
        let site = Self { lab, version: default_version(), folder };
        site.keep_hourly_backups_from_surprising_the_test();
        site.write(&site.inventory(1..=hosts));
        site
    }

    /// The default inventory for some of the hosts.
    pub fn inventory(&self, hosts: impl Iterator<Item = usize>) -> Inventory {
        let known_hosts = self.path("known_hosts");
        fs::copy(self.lab.known_hosts(), &known_hosts).unwrap();
        Inventory {
            cluster: "lab".to_owned(),
            version: self.version.clone(),
            etcd: String::new(),
            settings: String::new(),
            release: format!("{{ url: \"{}\" }}", release_url(&releases())),
            ssh: format!(
                "identity: {}\nknown_hosts: [{}]\nconnect_timeout: 3s\n",
                self.lab.identity().display(),
                known_hosts.display()
            ),
            sections: String::new(),
            hosts: hosts.map(|n| (node(n), self.lab.name(n), String::new())).collect(),
        }
    }

    /// Writes `lab.yaml`.
    pub fn write(&self, inventory: &Inventory) {
        self.write_file("lab.yaml", &inventory.text());
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub fn write_file(&self, name: &str, text: &str) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// `etcd-ha` with these arguments, in the operator's folder and with an environment of its own.
    pub fn command(&self, words: &str) -> Command {
        self.command_of(&self.program(), words)
    }

    /// The program or, with a profile, a script that runs it on the profile's controller.
    pub fn program(&self) -> PathBuf {
        let program = crate::program::program();
        if self.lab.profile().is_empty() {
            return program.into();
        }
        let path = self.lab.folder().join("controller");
        if !path.exists() {
            let script = format!(
                "#!/bin/sh\nchown -Rf --reference '{lab}/home' '{site}'\n\
                 LAB_BASE='{base}' LAB_ID={id} exec '{source}/lab' controller '{program}' \"$@\"\n",
                lab = self.lab.folder().display(),
                site = self.folder.path().display(),
                base = crate::fixture::base().display(),
                id = self.lab.id(),
                program = program.display(),
                source = env!("CARGO_MANIFEST_DIR")
            );
            // A file that this process writes could be open in a child of another thread, and then not be executed.
            shell(
                &self.lab.folder(),
                &format!("printf %s {} >controller; chmod +x controller", common::shell::quote(&script)),
            );
        }
        path
    }

    /// The same with another build of the program.
    pub fn command_of(&self, program: &Path, words: &str) -> Command {
        // `nohup` may have set SIGHUP to be ignored.
        let mut command = Command::new("env");
        command.arg("--default-signal=HUP").arg(program);
        command.args(words.split_whitespace()).current_dir(self.folder.path()).stdin(Stdio::null());
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
        command.env("HOME", self.path("home"));
        command.env("XDG_STATE_HOME", self.path("state")).env("XDG_CACHE_HOME", self.path("cache"));
        fs::create_dir_all(self.path("home")).unwrap();
        command
    }

    /// Runs `etcd-ha` on `lab.yaml`. Commands that change the cluster print each task.
    pub fn run(&self, words: &str) -> Ran {
        self.run_with(&with_defaults(words))
    }

    /// Runs `etcd-ha` with exactly these arguments.
    pub fn run_with(&self, words: &str) -> Ran {
        let begun = Instant::now();
        let output = self.command(words).output().unwrap();
        Ran::new(words, &output, begun.elapsed()).with_run_logs(self.folder.path())
    }

    /// Runs a command line that `etcd-ha` printed, without its first word, in a shell.
    pub fn run_printed_line(&self, line: &str) -> Ran {
        let inner = self.command("");
        let mut command = Command::new("sh");
        command.args(["-c", &format!("'{}' {line}", self.program().display())]).stdin(Stdio::null()).env_clear();
        command.current_dir(self.folder.path()).envs(inner.get_envs().filter_map(|(name, value)| Some((name, value?))));
        let begun = Instant::now();
        let output = command.output().unwrap();
        Ran::new(line, &output, begun.elapsed()).with_run_logs(self.folder.path())
    }

    /// Like [`Site::run`], but does not wait.
    pub fn start(&self, words: &str) -> Running {
        let words = with_defaults(words);
        let mut command = self.command(&words);
        let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut running = Running::of(words, child);
        running.folder = Some(self.folder.path().into());
        running
    }

    /// The files on a host, one per line: mode, owner, size and modification time. Logs and etcd's data are left out.
    #[track_caller]
    pub fn manifest(&self, host: usize) -> String {
        self.lab.read(&node(host), MANIFEST)
    }

    /// The process ID of the host's etcd, or 0 if it does not run.
    #[track_caller]
    pub fn pid(&self, host: usize) -> u32 {
        self.lab.read(&node(host), "systemctl show etcd -p MainPID --value").parse().unwrap()
    }

    /// The process IDs of etcd on the first three hosts.
    #[track_caller]
    pub fn pids(&self) -> Vec<u32> {
        (1..=3).map(|host| self.pid(host)).collect()
    }

    /// The files and the etcd process of each of these hosts, for [`Site::assert_unchanged`].
    #[track_caller]
    pub fn host_states(&self, hosts: impl IntoIterator<Item = usize>) -> Vec<HostState> {
        hosts.into_iter().map(|host| HostState { host, pid: self.pid(host), files: self.manifest(host) }).collect()
    }

    #[track_caller]
    pub fn assert_unchanged(&self, before: &[HostState]) {
        for HostState { host, pid, files } in before {
            assert_eq!(self.pid(*host), *pid, "etcd was restarted on {}", node(*host));
            assert_same_files(files, &self.manifest(*host));
        }
    }

    /// Writes an inventory of three hosts with these etcd settings.
    pub fn write_settings(&self, settings: &str) {
        self.write(&Inventory { settings: settings.to_owned(), ..self.inventory(1..=3) });
    }

    #[track_caller]
    pub fn wait_until_healthy(&self) {
        eventually("the cluster is healthy, and all hosts have SSH", Duration::from_secs(60), || {
            let ran = self.run("health");
            ran.code == Some(0) && !ran.contains(RELAYED)
        });
    }
}

/// What `health` says about a host without SSH whose member answers.
pub const RELAYED: &str = "its member was asked by another route";

/// Adds the inventory, and for commands that change the cluster the option to print each task.
fn with_defaults(words: &str) -> String {
    const OPERATIONS: [&str; 13] = [
        "deploy", "upgrade", "restart", "reboot", "start", "stop", "rollback", "destroy", "playbook", "plan",
        "restore", "recover", "repair",
    ];
    let option = match words.split(' ').next() {
        Some(command) if OPERATIONS.contains(&command) && !words.contains("--quiet") => " -v",
        _ => "",
    };
    format!("{words} -i lab.yaml{option}")
}

#[track_caller]
pub fn assert_same_files(before: &str, after: &str) {
    if let Some(what) = differences(before, after) {
        panic!("changed. {what}");
    }
}

/// The lines that are only in one of the two texts.
pub fn differences(before: &str, after: &str) -> Option<String> {
    let lines = |one: &str, other: &str| {
        let other: std::collections::HashSet<_> = other.lines().collect();
        one.lines().filter(|line| !other.contains(line)).map(|line| format!("\n  {line}")).collect::<String>()
    };
    (before != after).then(|| format!("Was:{}\nis:{}", lines(before, after), lines(after, before)))
}

/// A host's files and the process ID of its etcd.
pub struct HostState {
    pub host: usize,
    pid: u32,
    files: String,
}

/// Runs a shell script in a folder of the controller, and returns its stdout. Panics if it fails.
#[track_caller]
pub fn shell(folder: &Path, script: &str) -> String {
    let output = Command::new("sh").args(["-c", script]).current_dir(folder).stdin(Stdio::null()).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Unpacks the release's etcdctl on the controller.
pub fn local_etcdctl(site: &Site) -> PathBuf {
    let script = format!("tar -xzf {}/v{}/*.tar.gz --strip-components=1", releases().display(), default_version());
    let folder = site.path("release");
    fs::create_dir_all(&folder).unwrap();
    shell(&folder, &script);
    folder.join("etcdctl")
}

/// All files below a folder on the controller, sorted.
pub fn files_below(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut folders = vec![folder.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display())) {
            let path = entry.unwrap().path();
            if path.is_dir() { folders.push(path) } else { files.push(path) }
        }
    }
    files.sort();
    files
}
