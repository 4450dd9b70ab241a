//! The releases of etcd that the tests run. All of them are real: a test that needs a missing one is skipped.

use crate::fixture::{output_of, releases, skip};
use crate::upgrades::newest_releases;
use semver::Version;
use std::collections::BTreeSet;
use std::fs;
use std::sync::LazyLock;

/// The versions that this machine has.
pub fn at_hand() -> BTreeSet<Version> {
    let folders = fs::read_dir(releases()).unwrap().filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    folders.filter_map(|name| Version::parse(name.strip_prefix('v')?).ok()).collect()
}

/// The version of a test that needs no particular one, as `tests/lab/releases --default` chooses it.
pub fn default_version() -> String {
    static VERSION: LazyLock<String> = LazyLock::new(|| output_of("releases", &["--default"]));
    VERSION.clone()
}

/// The version of etcd in a stable Debian suite: 3.4 in `bookworm`, and an early 3.5 in `trixie`.
pub fn version_of(suite: &str) -> String {
    let versions = fs::read_to_string(releases().join("versions")).expect("no list of versions beside the archives");
    let line = versions.lines().find_map(|line| line.strip_prefix(suite)?.strip_prefix(' '));
    line.unwrap_or_else(|| panic!("no archive from {suite} among {versions:?}")).to_owned()
}

/// The newest release of a minor version. Skips the test if there is none.
pub fn newest_of(minor: u64) -> String {
    let newest = at_hand().into_iter().rfind(|version| version.minor == minor);
    newest.unwrap_or_else(|| skip(&format!("there is no release of etcd 3.{minor}"))).to_string()
}

/// A release of 3.5 that is later than trixie's, and can be upgraded to 3.6. Skips the test if there is none.
pub fn late_3_5() -> String {
    let newest = newest_of(5);
    if Version::parse(&newest).unwrap() < Version::new(3, 5, 26) {
        skip("there is no release of etcd 3.5.26 or a later 3.5");
    }
    newest
}

/// A release of the minor version before this one. It need not be at hand.
pub fn minor_before(version: &str) -> String {
    format!("3.{}.30", version.parse::<semver::Version>().unwrap().minor - 1)
}

/// The releases from 3.4 to the newest at hand. Each can be upgraded to the next.
pub fn upgrade_path() -> Vec<String> {
    let later = newest_releases(&late_3_5().parse().unwrap());
    [version_of("bookworm"), version_of("trixie"), late_3_5()]
        .into_iter()
        .chain(later.iter().map(Version::to_string))
        .collect()
}
