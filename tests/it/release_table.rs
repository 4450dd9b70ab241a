//! The maintainers' script that compares the table of etcd's releases with etcd's changelogs.

#![allow(clippy::unwrap_used)]

use std::process::Command;

#[test]
fn the_check_fails_only_for_a_published_release_that_the_table_lacks() {
    let default = etcd::version::recommended();
    let next_patch = format!("3.{}.{}", default.minor, default.patch + 1);
    for (further_heading, status) in [
        (format!("## v{next_patch} (TBC)"), 0),
        (format!("## v{next_patch} (2030-01-15)"), 1),
        ("## v3.99.0 (2030-01-15)".to_owned(), 1),
        ("## v3.99.0-rc.0 (2030-01-15)".to_owned(), 0),
        ("## v3.1.99 (2030-01-15)".to_owned(), 0),
    ] {
        let checkout = tempfile::tempdir().unwrap();
        let changelogs = checkout.path().join("CHANGELOG");
        std::fs::create_dir(&changelogs).unwrap();
        std::fs::write(changelogs.join("CHANGELOG-3.6.md"), format!("{further_heading}\n## v{default} (2026-12-15)\n"))
            .unwrap();
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/packaging/check-releases");
        let output = Command::new(script).arg(checkout.path()).output().unwrap();
        assert_eq!(output.status.code(), Some(status), "{further_heading}: {output:?}");
    }
}
