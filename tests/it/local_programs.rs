//! The places that start programs on the controller.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The files that may start programs on this machine. No argument may come from a host, except the ID of a commit.
const PROGRAMS: &[&str] = &[
    // A shell that deletes a temporary file.
    "crates/etcd/src/snapshot/cleaner.rs",
    // The command of an option that provides a secret, as the user wrote it.
    "src/cli/terminal/secret.rs",
    // A shell that sends itself SIGHUP.
    "src/cli/terminal/interrupt.rs",
    // `ssh -G` with values from the inventory.
    "crates/ssh/src/config/ssh.rs",
    // git, with the inventory's name and with hexadecimal IDs of commits.
    "crates/hosts/src/fleet/records/git.rs",
    // `id -un`.
    "crates/ssh/src/connector.rs",
    // ProxyCommand of ssh_config.
    "crates/ssh/src/proxy.rs",
    // `ssh-keygen -Q` with a key in a file.
    "crates/ssh/src/host_key/revoked.rs",
    // The task `command` of a playbook.
    "crates/operations/src/tasks/general/command.rs",
    // The private etcd of `backup verify --drill`.
    "crates/backup/src/verify/drill.rs",
    // The private etcd of `backup rewind` and `backup timeline`.
    "crates/backup/src/rewind/private.rs",
    // A `command` that prints credentials for backups.
    "crates/common/src/storage.rs",
];

#[test]
fn only_listed_files_start_programs() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut found = BTreeSet::new();
    let mut paths = vec![root.join("src"), root.join("crates")];
    while let Some(path) = paths.pop() {
        let name = path.strip_prefix(root).unwrap().display().to_string();
        if path.is_dir() {
            paths.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else if name.ends_with(".rs") && !name.contains("tests") && !name.ends_with("testing.rs") {
            let text = fs::read_to_string(path).unwrap();
            if text.split("#[cfg(test)]").next().unwrap().contains("Command::new(") {
                found.insert(name);
            }
        }
    }
    let listed: BTreeSet<String> = PROGRAMS.iter().map(ToString::to_string).collect();
    assert_eq!(found, listed, "left: files that start programs; right: allowed files");
}
