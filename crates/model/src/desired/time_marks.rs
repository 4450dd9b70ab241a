//! The unit that notes every ten seconds which raft entry a member has applied, for `backup rewind --at`.

use crate::host::{HostLayout, MARK, USER};
use crate::scripts::TimeMarksScript;

/// The unit starts and stops with the member, and has only the member's rights. A timer would write to the journal each time.
#[must_use]
pub fn marks_unit(layout: &HostLayout) -> String {
    let (member, database) = (&layout.unit, format!("{}/member/snap/db", layout.paths.data));
    let script = TimeMarksScript { database: &database, marks: &layout.marks_file() }.text();
    let lines = script.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let escape =
        |line: &str| line.replace('\\', r"\\").replace('"', "\\\"").replace('$', "$$").replace('%', "%%") + r"\n";
    let script: String = lines.chain(["while :; do mark; sleep 10; done"]).map(escape).collect();
    // A running unit with the mark in its first line counts as a member.
    format!(
        "[Unit]\n{MARK}\nDescription=time marks for {member}\nPartOf={member}\n\n\
         [Service]\nUser={USER}\nUMask=077\nNoNewPrivileges=yes\nEnvironment=LC_ALL=C\nStandardError=null\n\
         Restart=always\nRestartSec=10\nExecStart=/bin/sh -c \"{script}\"\n\n\
         [Install]\nWantedBy={member}\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use etcd::snapshot::Keyspace;

    #[test]
    fn the_mark_has_the_index_of_a_real_database_and_no_other_file_gives_one() {
        let root = env!("CARGO_MANIFEST_DIR");
        let real = format!("{root}/../etcd/src/snapshot/etcd-3.5.16.db");
        let index = format!("{}\n", Keyspace::open(real.as_ref()).unwrap().index);
        // A restore raises the index by the clock.
        let mut bytes = std::fs::read(&real).unwrap();
        let stored = etcd::snapshot::StoredCluster::read(std::io::Cursor::new(&bytes), bytes.len() as u64).unwrap();
        let offset = usize::try_from(stored.index_offset.unwrap()).unwrap();
        bytes[offset..][..8].copy_from_slice(&179_915_485_500_000_u64.to_be_bytes());
        let restored = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&restored, bytes).unwrap();
        for (database, want) in [
            (restored.path().display().to_string(), Some("179915485500000\n")),
            (real, Some(&*index)),
            (format!("{root}/Cargo.lock"), None),
            ("/none".to_owned(), None),
        ] {
            let marks = tempfile::NamedTempFile::new().unwrap();
            let script = TimeMarksScript { database: &database, marks: &marks.path().display() }.text();
            assert_eq!(common::testing::sh(&(script + "mark\n"), b"", None).status, 0);
            let text = std::fs::read_to_string(marks.path()).unwrap();
            assert_eq!(text.split_once(' ').map(|(_, index)| index), want, "{database}");
        }
    }
}
