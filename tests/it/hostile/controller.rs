//! The controller of a hostile host: a home folder with an inventory, a PKI and secrets. Runs the program there, and
//! measures its time, memory, output and changed files.

use crate::program::isolated;
use common::testing::is_timed;
use operations::files::load_inventory;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use pki::{Member, Pki};
use russh::keys::ssh_key::LineEnding;
use tempfile::TempDir;

use super::host::{HostileHost, Received};
use crate::servers::sshd::new_key;

/// The memory limit for any input. A thousand normal hosts take more than half of it.
pub const MEMORY: u64 = 400 << 20;
/// The time limit of every run. After twice as long, the run counts as hanging.
pub const TIME: Duration = Duration::from_secs(20);

pub struct Controller {
    pub home: TempDir,
}

/// The result of a run.
pub struct Finished {
    pub status: Option<i32>,
    pub stdout: Vec<u8>,
    pub stderr: String,
    pub took: Duration,
    pub memory: u64,
    /// Files in the home folder that were created, changed or deleted.
    pub touched: Vec<String>,
}

impl Controller {
    /// Creates an inventory of hosts with these addresses and known keys. `by` is the value of `become`.
    pub fn new(hosts: &[SocketAddr], known: &str, by: &str) -> Self {
        let controller = Self { home: tempfile::tempdir().unwrap() };
        let mut inventory = format!(
            "cluster: prod\nssh: {{ identity: ./id, known_hosts: ./known_hosts, user: ops, config: none, connect_timeout: 1s, become: {by} }}\nhosts:\n"
        );
        for (at, host) in hosts.iter().enumerate() {
            let number = at + 1;
            let _ = writeln!(
                inventory,
                "  - {{ name: node0{number}, address: 10.19.7.{}, ssh: {{ address: 127.0.0.1, port: {} }} }}",
                54 + number,
                host.port()
            );
        }
        let work = controller.path("");
        fs::create_dir(&work).unwrap();
        controller.write("prod.yaml", &inventory);
        controller.write("known_hosts", known);
        controller.write("id", &new_key().to_openssh(LineEnding::LF).unwrap());
        controller.write("pass", "#!/bin/sh\necho 'correct horse'\n");
        fs::set_permissions(controller.path("pass"), fs::Permissions::from_mode(0o700)).unwrap();
        let inventory = load_inventory(&controller.path("prod.yaml")).unwrap();
        let member = |host: &model::inventory::Host| Member {
            name: host.name.clone(),
            names: vec![host.address.clone(), host.name.clone()],
        };
        let members: Vec<Member> = inventory.hosts.iter().map(member).collect();
        let pki = Pki::load_or_issue(&inventory.pki, "prod", &members, None, time::OffsetDateTime::now_utc()).unwrap();
        pki.persist().unwrap();
        controller
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.home.path().join("work").join(name)
    }

    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
        fs::set_permissions(self.path(name), fs::Permissions::from_mode(0o600)).unwrap();
    }

    /// Replaces the host of the inventory.
    pub fn set_host(&mut self, host: &HostileHost) {
        let inventory = fs::read_to_string(self.path("prod.yaml")).unwrap();
        self.write("prod.yaml", &inventory.replace("port: 1 }", &format!("port: {} }}", host.address.port())));
        self.write("known_hosts", &host.known());
    }

    pub async fn run(&self, line: &str) -> Finished {
        self.run_with(line, &[]).await
    }

    /// The same with further environment variables.
    pub async fn run_with(&self, line: &str, variables: &[(&str, &str)]) -> Finished {
        let before = tree(self.home.path());
        let start = Instant::now();
        let child = isolated(env!("CARGO_BIN_EXE_etcd-ha"), self.home.path())
            .args(line.split_whitespace())
            .current_dir(self.path(""))
            .envs(variables.iter().copied())
            .spawn()
            .unwrap();
        let process = Path::new("/proc").join(child.id().unwrap().to_string());
        let watching = tokio::task::spawn_blocking(move || memory(&process));
        let ended = tokio::time::timeout(2 * TIME, child.wait_with_output()).await;
        let output = ended.unwrap_or_else(|_| panic!("`{line}` has not ended after {:?}", start.elapsed())).unwrap();
        let took = start.elapsed();
        let after = tree(self.home.path());
        let touched = before.iter().filter(|(path, state)| after.get(*path) != Some(*state)).map(|(path, _)| path);
        let touched = touched.chain(after.keys().filter(|path| !before.contains_key(*path))).cloned().collect();
        Finished {
            status: output.status.code(),
            stdout: output.stdout,
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
            took,
            memory: watching.await.unwrap(),
            touched,
        }
    }

    /// Lines of private keys, and the password, that reached a host. Leaves out the files in `meant`, which the host
    /// may have.
    pub fn leaked(&self, received: &Received, meant: &[&str]) -> Vec<String> {
        let mut leaked = Vec::new();
        let mut files: Vec<PathBuf> =
            fs::read_dir(self.path("prod.pki")).unwrap().map(|entry| entry.unwrap().path()).collect();
        files.push(self.path("id"));
        for file in files {
            let name = file.file_name().unwrap().to_str().unwrap().to_owned();
            if !(name.ends_with("-key.pem") || name == "id") || meant.contains(&name.as_str()) {
                continue;
            }
            let text = fs::read_to_string(&file).unwrap();
            // The first line is the same for all keys of a type.
            let lines = text.lines().filter(|line| !line.starts_with("--") && line.len() > 20).skip(1);
            leaked.extend(lines.filter(|line| received.has(line)).map(|line| format!("{name}: {line}")));
        }
        if !meant.contains(&"password")
            && (received.has("correct horse") || !received.answers.lock().unwrap().is_empty())
        {
            leaked.push("the password".to_owned());
        }
        leaked
    }
}

impl Finished {
    /// Stdout and stderr.
    pub fn said(&self) -> String {
        format!("{}{}", String::from_utf8_lossy(&self.stdout), self.stderr)
    }

    /// Violations of the rules for every run: limits, changed files, and control characters in the output.
    pub fn violations(&self, row: &str) -> Vec<String> {
        let said = self.said();
        let unsafe_line = said.lines().find(|line| line.chars().any(can_control_terminal));
        let unsafe_line = unsafe_line.map(|line| format!("{row}: control characters in the output: {line:?}"));
        self.limit_violations(row).into_iter().chain(unsafe_line).collect()
    }

    /// The same for commands that pass on the output of hosts unchanged.
    pub fn limit_violations(&self, row: &str) -> Vec<String> {
        let said: String = self.said().chars().take(4000).collect();
        // Run logs, snapshots and the release cache.
        let mut ours = vec![".local", ".local/state", ".local/state/etcd-ha", ".local/state/etcd-ha/prod"];
        ours.extend([".cache", ".cache/etcd-ha", ".cache/etcd-ha/sources"]);
        let ours = |path: &str| {
            ours.contains(&path)
                || path.starts_with(".local/state/etcd-ha/prod/")
                || path.starts_with(".cache/etcd-ha/sources/")
        };
        let others: Vec<&String> = self.touched.iter().filter(|path| !ours(path)).collect();
        let checks = [
            (!is_timed() || self.took < TIME, format!("{row}: took {:?}", self.took)),
            (self.memory < MEMORY, format!("{row}: {} MiB", self.memory >> 20)),
            (self.memory > 0 || self.took < Duration::from_secs(2), format!("{row}: its memory was not measured")),
            (!said.contains("panicked"), format!("{row}: {said}")),
            (others.is_empty(), format!("{row}: changed {others:?}")),
            (!Path::new("/tmp/owned").exists(), format!("{row}: /tmp/owned exists")),
        ];
        checks.into_iter().filter(|(holds, _)| !holds).map(|(_, violation)| violation).collect()
    }
}

/// Whether a terminal could interpret this character: control characters, and characters that hide or reverse text.
pub fn can_control_terminal(c: char) -> bool {
    (c.is_control() && c != '\t')
        || matches!(c, '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

/// Size, mode and modification time of each path below a folder.
fn tree(folder: &Path) -> BTreeMap<String, (u64, u32, SystemTime)> {
    let (mut tree, mut folders) = (BTreeMap::new(), vec![folder.to_owned()]);
    while let Some(current) = folders.pop() {
        for entry in fs::read_dir(&current).unwrap() {
            let path = entry.unwrap().path();
            let state = fs::symlink_metadata(&path).unwrap();
            let name = path.strip_prefix(folder).unwrap().to_str().unwrap().to_owned();
            if state.is_dir() {
                folders.push(path);
                tree.insert(name, (0, state.permissions().mode(), SystemTime::UNIX_EPOCH));
            } else {
                tree.insert(name, (state.len(), state.permissions().mode(), state.modified().unwrap()));
            }
        }
    }
    tree
}

/// The peak memory of a process.
pub fn memory(process: &Path) -> u64 {
    let mut memory = 0;
    while let Ok(status) = fs::read_to_string(process.join("status")) {
        // For a moment, a new process has its own ID and the memory of its parent.
        if !status.starts_with("Name:\tetcd-ha\n") {
            continue;
        }
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        let Some(kib) = peak.and_then(|peak| peak.split_whitespace().next()?.parse::<u64>().ok()) else { break };
        memory = memory.max(kib << 10);
        std::thread::sleep(Duration::from_millis(5));
    }
    memory
}
