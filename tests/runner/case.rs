//! Finds the tests of all test programs, and runs one of them.

use crate::skips;
use crate::tier::Tier;
use common::testing::HAS_TIME_LIMIT;
use serde_json::Value;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

#[derive(Clone, Copy, PartialEq)]
pub enum Group {
    /// Unit and hermetic tests.
    Plain,
    /// They only compute, and get the CPU time that the labs leave.
    Simulation,
    Lab,
    /// Lab tests that need the machine to themselves.
    Quiet,
}

pub struct Case {
    /// The tests of a library crate begin with the name of that crate.
    pub name: String,
    /// The name by which its program knows it.
    name_in_program: String,
    pub group: Group,
    /// The name of its program in Cargo.toml.
    target: String,
    program: PathBuf,
    /// The folder of its crate.
    folder: PathBuf,
}

pub struct Outcome {
    pub name: String,
    pub passed: bool,
    pub output: String,
    /// Seconds. The CPU time includes that of the lab's hosts.
    pub wall: f64,
    pub cpu: f64,
}

/// The tests of the programs that cargo's messages name, without the ignored ones.
pub fn list(messages: &str) -> Vec<Case> {
    let mut cases: Vec<Case> = Vec::new();
    for message in messages.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()) {
        let Some(program) = message["executable"].as_str().filter(|_| message["profile"]["test"] == true) else {
            continue;
        };
        let folder = Path::new(message["manifest_path"].as_str().unwrap()).parent().unwrap();
        let target = message["target"]["name"].as_str().unwrap();
        match target {
            "runner" => continue,
            // An optimized build follows the plain one.
            "sim" => cases.retain(|case| case.group != Group::Simulation),
            _ => {}
        }
        let names = |flags: &[&str]| -> Vec<String> {
            let output = Command::new(program).args(flags).env("ETCD_HA_LAB", "1").output().unwrap();
            assert!(output.status.success(), "{program} does not list its tests: {output:?}");
            String::from_utf8_lossy(&output.stdout)
                .lines()
                .filter_map(|line| line.strip_suffix(": test"))
                .map(str::to_owned)
                .collect()
        };
        let ignored = names(&["--list", "--ignored"]);
        for name in names(&["--list"]).into_iter().filter(|name| !ignored.contains(name)) {
            let group = match target {
                "sim" => Group::Simulation,
                "lab" if name.starts_with("quiet::") => Group::Quiet,
                // The modules of the soak test have unit tests.
                "lab" if !name.starts_with("soak::") || name.matches("::").count() == 1 => Group::Lab,
                _ => Group::Plain,
            };
            let full_name = match folder.strip_prefix(Path::new(env!("CARGO_MANIFEST_DIR")).join("crates")) {
                Ok(library) => format!("{}::{name}", library.display()),
                Err(_) => name.clone(),
            };
            cases.push(Case {
                name: full_name,
                name_in_program: name,
                group,
                target: target.to_owned(),
                program: program.into(),
                folder: folder.into(),
            });
        }
    }
    // Cargo names the programs as they are finished, and each part of a run needs the same order.
    cases.sort_by(|one, other| (&one.folder, &one.target).cmp(&(&other.folder, &other.target)));
    cases
}

impl Case {
    /// A name that no test of another program has.
    pub fn key(&self) -> String {
        format!("{}/{}", self.target, self.name)
    }

    /// Runs the test. Its output stays in a folder below `logs` if it fails.
    pub fn run(&self, logs: &Path, shared: &Path, tier: Tier) -> Outcome {
        let prefix = format!("{}-", self.name.replace("::", "-"));
        let own = tempfile::Builder::new().prefix(&prefix).tempdir_in(logs).unwrap();
        let log = own.path().join("output");
        // The longest tests of the full tier take five minutes of CPU time, and get less than half of a core.
        let minutes: u32 = if Tier::Ci.includes(self) { 15 } else { 30 };
        let (deadline, prefix) = match self.group {
            Group::Plain => (300, ""),
            // The simulation gets almost no CPU until the lab tests end, which takes up to two hours in the full tier.
            Group::Simulation if tier == Tier::Full => (3 * 3600, "nice -n 19"),
            Group::Simulation => (3600, "nice -n 19"),
            // A lab ends its test earlier, and cleans up.
            Group::Lab | Group::Quiet => (60 * minutes + 100, ""),
        };
        // The kernel shares the CPU between sessions, and each service of a host has one. The test ends with the runner.
        let script = format!(
            "[ -z '{prefix}' ] || echo 19 2>/dev/null >/proc/self/autogroup; TIMEFORMAT=$'\\ncpu seconds: %U %S'; time {prefix} \"$@\""
        );
        let mut command = Command::new("setpriv");
        command.args([
            "--pdeathsig",
            "TERM",
            "setsid",
            "timeout",
            "-v",
            "-k",
            "10",
            &deadline.to_string(),
            "bash",
            "-c",
            &script,
            "test",
        ]);
        command.arg(&self.program).args(["--exact", &self.name_in_program, "--nocapture"]);
        command.current_dir(&self.folder).env("CARGO_MANIFEST_DIR", &self.folder).env_remove("ETCD_HA_LAB");
        if matches!(self.group, Group::Lab | Group::Quiet) {
            command.env("ETCD_HA_LAB", "1").env("ETCD_HA_LAB_SHARED", shared).env("ETCD_HA_LAB_LOGS", own.path());
            command.env("ETCD_HA_LAB_MINUTES", minutes.to_string());
        }
        command.envs((tier == Tier::Limits).then_some(("ETCD_HA_TIMED", "1")));
        if std::env::var_os("ETCD_HA_SIM_HISTORIES").is_none() {
            command.env("ETCD_HA_SIM_HISTORIES", tier.histories().to_string());
            if tier == Tier::Ci {
                command.env("ETCD_HA_SIM_ALL_PAIRS", "1");
            }
        }
        if tier == Tier::Full && std::env::var_os("ETCD_HA_SIM_STATES").is_none() {
            command.env("ETCD_HA_SIM_STATES", "full");
        }
        let (file, begun) = (File::create(&log).unwrap(), Instant::now());
        let status = command.stdin(Stdio::null()).stdout(file.try_clone().unwrap()).stderr(file).status().unwrap();
        let wall = begun.elapsed().as_secs_f64();
        let mut output = String::from_utf8_lossy(&fs::read(&log).unwrap()).into_owned();
        let times = output.lines().filter_map(|line| Some(line.split_once("cpu seconds: ")?.1));
        let cpu = times.flat_map(str::split_whitespace).filter_map(|seconds| seconds.parse::<f64>().ok()).sum();
        let mut passed = status.success() && output.contains("ok. 1 passed");
        if output.contains(HAS_TIME_LIMIT) && !Tier::Limits.includes(self) {
            output += "no run checks its time limits: add it to `TIMED` in tests/runner/tier.rs\n";
            passed = false;
        }
        let refused: String =
            skips::reasons(&output).iter().filter_map(|reason| skips::refusal(reason, tier)).collect();
        passed &= refused.is_empty();
        output += &refused;
        if !passed {
            output += &format!("output and journals: {}\n", own.keep().display());
        }
        Outcome { name: self.name.clone(), passed, output, wall, cpu }
    }
}
