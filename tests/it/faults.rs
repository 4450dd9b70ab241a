//! Checks the fault catalogue of the lab tests, and the text of its page, `target/faults.md`.

#![allow(clippy::panic, clippy::unwrap_used)]

#[path = "../lab/faults/data.rs"]
#[allow(dead_code, reason = "only the lab tests create the faults")]
mod data;
#[path = "../lab/faults/table.rs"]
#[allow(dead_code, reason = "only the lab tests write the page")]
mod table;

use data::catalogue;

const CATALOGUE_FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/lab/faults");

#[test]
fn referenced_lab_tests_exist() {
    let tests = include_str!("../lab/main.rs");
    for row in catalogue().iter().flat_map(|kind| &kind.rows) {
        for test in &row.tested_by {
            assert!(tests.contains(&format!("\n        {test},\n")), "{}: there is no lab test `{test}`", row.id);
        }
    }
}

/// IDs, fingerprints and times differ between runs, so the page leaves them out.
#[test]
fn varying_text_is_removed() {
    for (said, normalized) in [
        ("06:11:43Z node02 preflight: ok", "node02 preflight: ok"),
        ("member 15a815c60caba83b is healthy", "member … is healthy"),
        ("presents ssh-ed25519 SHA256:ab+/cd, but", "presents ssh-ed25519 SHA256:…, but"),
        ("nothing to do (0.4 s)", "nothing to do"),
        ("controller check_peers: failed (3.3 s): host `node02`", "controller check_peers: failed: host `node02`"),
        ("  3 voters (2 healthy)", "3 voters (2 healthy)"),
        ("accessible and defaced", "accessible and defaced"),
    ] {
        assert_eq!(table::normalize(said), normalized);
    }
    assert_eq!(table::normalize(&"x".repeat(1000)).chars().count(), 1000);
}
