//! The program under test. The lab does not depend on its package, so that an edit of the program does not compile the lab.

use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;

/// The top folder of the checkout.
pub const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The file in `ETCD_HA_LAB_PROGRAM`, which `make test` sets. Without that variable, the first call builds the program.
pub fn program() -> &'static Path {
    static PROGRAM: LazyLock<PathBuf> = LazyLock::new(|| match std::env::var_os("ETCD_HA_LAB_PROGRAM") {
        Some(file) => std::path::absolute(file).unwrap(),
        None => build_program(),
    });
    &PROGRAM
}

fn build_program() -> PathBuf {
    let mut cargo = Command::new(env!("CARGO"));
    // With a test among the targets, the dependencies have the same features as in `cargo test`, and are not compiled again.
    cargo.args("build --locked --profile test --bin etcd-ha --test lab".split(' '));
    cargo.args(["--message-format", "json-render-diagnostics"]).current_dir(REPOSITORY).stderr(Stdio::inherit());
    // `cargo test` has described this package in variables. Build scripts that watch those variables would run again.
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(&name);
        }
    }
    let output = cargo.output().unwrap();
    assert!(output.status.success(), "the program cannot be built");
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        let message: Value = serde_json::from_str(line).unwrap();
        if message["target"]["name"] == "etcd-ha" {
            return message["executable"].as_str().unwrap().into();
        }
    }
    panic!("cargo has named no program");
}
