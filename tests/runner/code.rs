//! Names what a run tests. Results count for a later run only if that name is the same.

use crate::programs::REPOSITORY;
use sha2::{Digest as _, Sha256};
use std::process::Command;

/// The beginnings of the variables that change what tests do.
const SETTINGS: [&str; 2] = ["LAB_", "ETCD_HA_"];

fn output_of(script: &str) -> Option<Vec<u8>> {
    let output = Command::new("sh").args(["-ec", script]).current_dir(REPOSITORY).output().ok()?;
    output.status.success().then_some(output.stdout)
}

/// The commit, and a digest of the uncommitted changes and of the settings if there are any. `None` outside a git checkout.
pub fn name() -> Option<String> {
    let commit = String::from_utf8(output_of("git rev-parse --short=10 HEAD")?).ok()?.trim().to_owned();
    let mut changes =
        output_of("git diff --binary HEAD; git ls-files -zo --exclude-standard | xargs -0r sha256sum 2>&1 || :")?;
    let mut variables: Vec<String> =
        std::env::vars_os().map(|(name, value)| format!("{}={}", name.display(), value.display())).collect();
    variables.retain(|variable| SETTINGS.iter().any(|beginning| variable.starts_with(beginning)));
    variables.sort();
    changes.extend(variables.join("\n").bytes());
    if changes.is_empty() {
        return Some(commit);
    }
    Some(format!("{commit}+{}", data_encoding::HEXLOWER.encode(&Sha256::digest(changes)[..4])))
}
