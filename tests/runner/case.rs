//! Lists the tests of a test program, and runs one test.

use crate::programs::TestProgram;
use crate::tier::{Group, NEEDS_CGROUPS_V1, Tier};
use crate::{seeds, skips};
use common::testing::HAS_TIME_LIMIT;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

#[derive(Clone)]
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
    /// The variable that replaces its fixed seed, with the new seed.
    new_seed: Option<(&'static str, u64)>,
}

/// What all tests of a run share.
pub struct Surroundings {
    pub tier: Tier,
    /// The folder for the output of failed tests.
    pub logs: PathBuf,
    /// A temporary folder in which lab tests share prepared clusters.
    pub shared: tempfile::TempDir,
    /// The file of `etcd-ha`, if the run has lab tests.
    pub etcd_ha: Option<PathBuf>,
}

pub struct Outcome {
    pub name: String,
    /// The command that runs the test alone.
    pub command: String,
    pub passed: bool,
    pub output: String,
    /// Seconds.
    pub wall: f64,
    /// The CPU seconds of the test and of all that it runs on the controller.
    pub controller_cpu: f64,
    /// The CPU seconds of the lab's hosts.
    pub hosts_cpu: f64,
}

/// Adds up the numbers after `label` in the lines that begin with it.
fn sum_seconds(output: &str, label: &str) -> f64 {
    let times = output.lines().filter_map(|line| line.strip_prefix(label));
    times
        .flat_map(str::split_whitespace)
        .filter_map(|seconds| seconds.parse::<f64>().ok())
        .fold(0.0, |sum, next| sum + next)
}

/// The end of the key of a test that runs with a new seed.
pub const WITH_NEW_SEED: &str = " with a new seed";

/// The tests of a program that was built into `file`, without the ignored ones.
pub fn list(program: &TestProgram, file: &Path) -> Vec<Case> {
    let names = |flags: &[&str]| -> Vec<String> {
        let output = Command::new(file).args(flags).env("ETCD_HA_LAB", "1").output().unwrap();
        assert!(output.status.success(), "{} does not list its tests: {output:?}", file.display());
        String::from_utf8_lossy(&output.stdout)
            .lines()
            .filter_map(|line| line.strip_suffix(": test"))
            .map(str::to_owned)
            .collect()
    };
    let ignored = names(&["--list", "--ignored"]);
    let mut cases = Vec::new();
    for name in names(&["--list"]).into_iter().filter(|name| !ignored.contains(name)) {
        let group = if program.is_simulation() || name.starts_with("retention::year_tests::") {
            Group::Simulation
        } else if program.is_lab() {
            Group::of_lab_test(&name)
        } else {
            Group::Plain
        };
        let full_name = match &program.library {
            Some(library) => format!("{library}::{name}"),
            None => name.clone(),
        };
        cases.push(Case {
            name: full_name,
            name_in_program: name,
            group,
            target: program.target.clone(),
            program: file.into(),
            folder: program.folder.clone(),
            new_seed: None,
        });
    }
    cases
}

impl Case {
    /// A name that no other case has.
    pub fn key(&self) -> String {
        let suffix = if self.new_seed.is_some() { WITH_NEW_SEED } else { "" };
        format!("{}/{}{suffix}", self.target, self.name)
    }

    pub fn is_in(&self, tier: Tier) -> bool {
        tier.includes(&self.name, self.group)
    }

    /// The case that runs this test with another seed, if the test is random.
    pub fn with_seed(&self, seed: u64) -> Option<Self> {
        let variable = seeds::seed_variable(&self.name)?;
        Some(Self { new_seed: Some((variable, seed)), ..self.clone() })
    }

    /// The variables that set the size and the seed of a random test, unless the user has set them.
    fn settings(&self, tier: Tier) -> Vec<(&'static str, String)> {
        let mut settings = Vec::new();
        if self.group == Group::Simulation && std::env::var_os("ETCD_HA_SIM_HISTORIES").is_none() {
            let histories = if self.new_seed.is_some() { tier.histories() / 4 } else { tier.histories() };
            settings.push(("ETCD_HA_SIM_HISTORIES", histories.to_string()));
            if tier == Tier::Ci {
                settings.push(("ETCD_HA_SIM_ALL_PAIRS", "1".to_owned()));
            }
        }
        if self.group == Group::Simulation && tier == Tier::Full {
            settings.push(("ETCD_HA_SIM_SEARCH", "1".to_owned()));
            if std::env::var_os("ETCD_HA_SIM_STATES").is_none() {
                settings.push(("ETCD_HA_SIM_STATES", "full".to_owned()));
            }
        }
        if let Some((variable, seed)) = self.new_seed {
            settings.push((variable, seed.to_string()));
        }
        settings
    }

    /// Runs the test. Its output stays in a folder below the logs if it fails.
    pub fn run(&self, surroundings: &Surroundings) -> Outcome {
        let Surroundings { tier, logs, shared, etcd_ha } = surroundings;
        let tier = *tier;
        let prefix = format!("{}-", self.name.replace("::", "-"));
        let own = tempfile::Builder::new().prefix(&prefix).tempdir_in(logs).unwrap();
        let log = own.path().join("output");
        // The longest tests of the full tier take five minutes of CPU time, and get less than half of a core.
        let minutes: u32 = if self.is_in(Tier::Ci) { 15 } else { 30 };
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
            command
                .env("ETCD_HA_LAB", "1")
                .env("ETCD_HA_LAB_SHARED", shared.path())
                .env("ETCD_HA_LAB_LOGS", own.path());
            command.env("ETCD_HA_LAB_MINUTES", minutes.to_string());
        }
        command.envs((tier == Tier::Limits).then_some(("ETCD_HA_TIMED", "1")));
        if let Some(file) = etcd_ha {
            command.env("ETCD_HA_LAB_PROGRAM", file);
        }
        let settings = self.settings(tier);
        command.envs(settings.iter().cloned());
        let (file, begun) = (File::create(&log).unwrap(), Instant::now());
        let status = command.stdin(Stdio::null()).stdout(file.try_clone().unwrap()).stderr(file).status().unwrap();
        let wall = begun.elapsed().as_secs_f64();
        let mut output = String::from_utf8_lossy(&fs::read(&log).unwrap()).into_owned();
        let controller_cpu = sum_seconds(&output, "cpu seconds: ");
        let hosts_cpu = sum_seconds(&output, "hosts, cpu seconds: ");
        let mut passed = status.success() && output.contains("ok. 1 passed");
        if output.contains(HAS_TIME_LIMIT) && !self.is_in(Tier::Limits) {
            output += "no run checks its time limits: add it to `TIMED` in tests/runner/tier.rs\n";
            passed = false;
        }
        if output.contains(NEEDS_CGROUPS_V1) && !self.is_in(Tier::Kubeadm) {
            output += "not every machine has those: add the test to `KUBEADM` in tests/runner/tier.rs\n";
            passed = false;
        }
        let refused: String =
            skips::reasons(&output).iter().filter_map(|reason| skips::refusal(reason, tier)).collect();
        passed &= refused.is_empty();
        output += &refused;
        if !passed {
            output += &format!("output and journals: {}\n", own.keep().display());
        }
        let variables: String = settings.iter().map(|(name, value)| format!("{name}={value} ")).collect();
        let command = format!("{variables}make test T={}", self.name);
        let name = match self.new_seed {
            Some((variable, seed)) => format!("{} with {variable}={seed}", self.name),
            None => self.name.clone(),
        };
        Outcome { name, command, passed, output, wall, controller_cpu, hosts_cpu }
    }
}
