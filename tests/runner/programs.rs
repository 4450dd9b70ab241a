//! The test programs of the workspace: which of them can have a test of some name, and how cargo builds just those.

use crate::names::Names;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The top folder of the checkout.
pub const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

const BUILD_TESTS: &str = "test --no-run --message-format json-render-diagnostics";

/// With these arguments, a build of some packages shares its dependencies with a build of all.
const WORKSPACE_FEATURES: &str = "--package etcd-ha-runner --features etcd-ha-runner/workspace";

/// These are optimized for long runs of the simulation. At a lower level, they would share the generic code of dependencies
/// that are not optimized.
const SIMULATED_PACKAGES: [&str; 4] = ["etcd-ha-diagnosis", "etcd-ha-model", "etcd-ha-operations", "etcd-ha-sim"];

/// A target of cargo that has tests.
pub struct TestProgram {
    package: String,
    /// `lib`, `bin` or `test`.
    kind: String,
    /// Its name in Cargo.toml.
    pub target: String,
    /// The folder of its package.
    pub folder: PathBuf,
    /// The first source file.
    source: PathBuf,
    /// The folder in `crates` that has its package. The names of its tests begin with that.
    pub library: Option<String>,
}

/// Runs cargo in the checkout, and returns its JSON messages.
fn run_cargo(arguments: &str) -> Result<Vec<Value>, String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(arguments.split_whitespace()).arg("--locked").current_dir(REPOSITORY).stderr(Stdio::inherit());
    let output = cargo.output().map_err(|error| format!("cargo cannot be run: {error}"))?;
    if !output.status.success() {
        return Err(format!("`cargo {arguments}` has failed"));
    }
    Ok(String::from_utf8_lossy(&output.stdout).lines().map(|line| serde_json::from_str(line).unwrap()).collect())
}

fn text_of(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

/// All test programs, in an order that each part of a run shares.
pub fn list_test_programs() -> Result<Vec<TestProgram>, String> {
    let metadata = run_cargo("metadata --no-deps --format-version 1")?.remove(0);
    let libraries = Path::new(metadata["workspace_root"].as_str().unwrap()).join("crates");
    let mut programs = Vec::new();
    for package in metadata["packages"].as_array().unwrap() {
        let folder = Path::new(package["manifest_path"].as_str().unwrap()).parent().unwrap();
        for target in package["targets"].as_array().unwrap().iter().filter(|target| target["test"] == true) {
            programs.push(TestProgram {
                package: text_of(&package["name"]),
                kind: text_of(&target["kind"][0]),
                target: text_of(&target["name"]),
                folder: folder.into(),
                source: text_of(&target["src_path"]).into(),
                library: folder.strip_prefix(&libraries).ok().map(|library| library.display().to_string()),
            });
        }
    }
    programs.sort_by_key(|program| (program.folder.clone(), program.target.clone()));
    Ok(programs)
}

impl TestProgram {
    pub fn is_lab(&self) -> bool {
        self.target == "lab"
    }

    pub fn is_simulation(&self) -> bool {
        self.target == "sim"
    }

    /// The names in its source files.
    pub fn read_names(&self) -> Names {
        if self.is_lab() {
            return Names::from_paths(&std::fs::read_to_string(&self.source).unwrap());
        }
        Names::read(&self.source, self.library.as_deref())
    }

    /// Its file among the messages of a build.
    pub fn find_executable(&self, messages: &[Value]) -> PathBuf {
        let is_own = |message: &&Value| {
            message["profile"]["test"] == true && message["target"]["src_path"].as_str() == self.source.to_str()
        };
        text_of(&messages.iter().find(is_own).expect("cargo names each file that it has built")["executable"]).into()
    }

    /// Cargo's arguments that select this target within its package.
    fn target_flags(&self) -> String {
        if self.kind == "lib" { "--lib".to_owned() } else { format!("--{} {}", self.kind, self.target) }
    }

    /// Builds this program, and the crates in which the simulation spends its time, with optimization.
    pub fn build_optimized(&self) -> Result<PathBuf, String> {
        let mut arguments = format!("{BUILD_TESTS} {}", self.target_flags());
        for package in SIMULATED_PACKAGES {
            arguments += &format!(" --config profile.test.package.{package}.opt-level=2");
            arguments += &format!(" --config profile.test.package.{package}.debug-assertions=false");
        }
        Ok(self.find_executable(&run_cargo(&arguments)?))
    }
}

/// Builds all test programs at once, and returns cargo's messages.
pub fn build_all() -> Result<Vec<Value>, String> {
    run_cargo(&format!("{BUILD_TESTS} --tests"))
}

/// Builds no other test programs than these, and returns cargo's messages.
pub fn build_only(programs: &[TestProgram]) -> Result<Vec<Value>, String> {
    // Cargo applies the flags of a target to each package that it is given.
    let mut packages_by_target: BTreeMap<String, String> = BTreeMap::new();
    for program in programs {
        *packages_by_target.entry(program.target_flags()).or_default() += &format!(" --package {}", program.package);
    }
    let mut messages = Vec::new();
    for (target, packages) in packages_by_target {
        messages.extend(run_cargo(&format!("{BUILD_TESTS} {WORKSPACE_FEATURES} {packages} {target}"))?);
    }
    Ok(messages)
}

/// Builds `etcd-ha` for the lab.
pub fn build_etcd_ha() -> Result<PathBuf, String> {
    // With a test among the targets, the dependencies have the same features as in `cargo test`, and are not compiled again.
    let arguments = "build --profile test --bin etcd-ha --test runner --message-format json-render-diagnostics";
    let messages = run_cargo(arguments)?;
    let built = messages.iter().find(|message| message["target"]["name"] == "etcd-ha");
    Ok(text_of(&built.expect("cargo names each file that it has built")["executable"]).into())
}
