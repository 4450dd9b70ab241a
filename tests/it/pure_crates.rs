//! `model` and `diagnosis` do no I/O. Clippy bans the known functions for I/O there; these tests keep new libraries out.
#![cfg(test)]

use serde_json::Value;
use std::collections::BTreeSet;
use std::process::Command;

/// The pure crates and the crates below them, with the dependencies of each. Add only a library that computes.
const DEPENDENCIES: [(&str, &str); 5] = [
    (
        "etcd-ha-diagnosis",
        "data-encoding etcd-ha-common etcd-ha-etcd etcd-ha-model etcd-ha-pki semver serde serde_json \
         strum thiserror time",
    ),
    (
        "etcd-ha-model",
        "bech32 data-encoding etcd-ha-common etcd-ha-etcd etcd-ha-pki ipnet miette prost schemars semver \
         serde serde-saphyr serde_json sha2 strum thiserror time zeroize",
    ),
    (
        "etcd-ha-etcd",
        "bcrypt crc32c data-encoding etcd-ha-common flate2 http prost ring semver serde serde-saphyr serde_json \
         sha1 sha2 tar tempfile thiserror time zeroize zip zstd",
    ),
    (
        "etcd-ha-pki",
        "data-encoding etcd-ha-common futures getrandom p12-keystore p256 p384 pkcs8 rcgen rsa rustls \
         serde sha2 strum tempfile thiserror time x509-parser zeroize",
    ),
    (
        "etcd-ha-common",
        "async-recursion console indicatif ipnet memchr rustix rustls semver serde serde_json strsim thiserror url",
    ),
];

/// A feature of a listed library could bring these in.
const NETWORK_LIBRARIES: [&str; 8] = ["async-io", "hyper", "mio", "russh", "socket2", "tokio", "tonic", "ureq"];

fn run_cargo(arguments: &str) -> String {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(arguments.split(' ')).arg("--frozen").current_dir(env!("CARGO_MANIFEST_DIR"));
    let output = cargo.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn pure_crates_have_only_the_listed_dependencies() {
    let metadata: Value = serde_json::from_str(&run_cargo("metadata --no-deps --format-version 1")).unwrap();
    let packages = metadata["packages"].as_array().unwrap();
    for (name, listed) in DEPENDENCIES {
        let package = packages.iter().find(|package| package["name"] == name).unwrap();
        let mut actual = BTreeSet::new();
        for dependency in package["dependencies"].as_array().unwrap() {
            if dependency["kind"] != "dev" {
                actual.insert(dependency["name"].as_str().unwrap());
            }
        }
        assert_eq!(actual, listed.split(' ').collect(), "{name} must not gain a dependency for I/O");
    }
}

#[test]
fn no_network_library_is_below_the_pure_crates() {
    let tree = run_cargo("tree --package etcd-ha-diagnosis --edges normal --prefix none");
    let names: BTreeSet<&str> = tree.lines().filter_map(|line| line.split(' ').next()).collect();
    assert!(names.contains("etcd-ha-model"), "{tree}");
    for library in NETWORK_LIBRARIES {
        assert!(!names.contains(library), "`cargo tree -p etcd-ha-diagnosis -i {library}` shows what uses {library}");
    }
}
