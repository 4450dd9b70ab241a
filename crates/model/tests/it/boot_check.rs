//! The script that decides whether a member starts after a boot, with real files of etcd and a stand-in for etcdctl.

#![allow(clippy::unwrap_used)]

use common::testing::sh;
use model::desired::BootCheck;
use model::inventory::Inventory;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

const DATABASE: &[u8] = include_bytes!("../../../etcd/src/snapshot/etcd-3.5.16.db");
/// A log whose cluster ID is too large for a signed number.
const LOG: &[u8] = include_bytes!("../../../etcd/src/identity/3.4.23.wal");
const OWN_CLUSTER: u64 = 0xae40_6476_53cf_000c;
const RESTORED: u64 = 179_915_485_500_000;
const REPLACED: i32 = 75;

/// A host whose only peer prints the file `answer`, and only to the command in the file `command`.
struct Host {
    folder: tempfile::TempDir,
}

impl Host {
    fn new() -> Self {
        let host = Self { folder: tempfile::tempdir().unwrap() };
        let root = host.folder.path().display().to_string();
        let text = "cluster: prod\nhosts: [10.0.0.1]\npaths: { config: /CONFIG, data: /DATA }";
        let inventory = Inventory::parse(Path::new("prod.yaml"), text, None).unwrap();
        let script = BootCheck::new(&inventory.hosts[0], "server", vec!["https://10.0.0.2:2379"]).script;
        let script = script.replace("/CONFIG", &format!("{root}/config")).replace("/DATA", &format!("{root}/data"));
        host.write("check", script.replace("=/run/", &format!("={root}/")).replace("ACCOUNT=etcd", "ACCOUNT=root"));
        host.write("data/member/wal/0-0.wal", LOG);
        host.write("data/member/snap/db", DATABASE);
        host.write("command", "endpoint status");
        let etcdctl =
            format!("#!/bin/sh\ncase \"$*\" in *\"$(cat {root}/command)\") cat {root}/answer;; *) exit 1;; esac\n");
        // A file that this process writes could be open in a child of another thread, and then not be executed.
        host.write("config/active/bin/text", etcdctl);
        assert_eq!(sh(&format!("cd {root}/config/active/bin; cp text etcdctl"), b"", None).status, 0);
        fs::set_permissions(host.folder.path().join("config/active/bin/etcdctl"), fs::Permissions::from_mode(0o755))
            .unwrap();
        host
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    fn let_peer_answer(&self, cluster: u64, revision: u64) {
        self.write("answer", format!("\"ClusterID\" : {cluster}\n\"MemberID\" : 1\n\"Revision\" : {revision}\n"));
    }

    fn starts(&self) -> bool {
        let status = sh(&format!("sh {}/check", self.folder.path().display()), b"", None).status;
        let has_passed = self.folder.path().join("etcd-ha-etcd.service.boot/passed").exists();
        assert_eq!(status, if has_passed { 0 } else { REPLACED });
        has_passed
    }
}

#[test]
fn only_a_later_restore_of_another_cluster_keeps_a_member_down() {
    for (what, cluster, revision, starts) in [
        ("a restored cluster", 7, RESTORED, false),
        ("the member's own cluster", OWN_CLUSTER, RESTORED, true),
        ("a peer that has founded an empty cluster", 7, 1, true),
        ("a cluster that was never restored", 7, 9_000_000_000, true),
    ] {
        let host = Host::new();
        host.let_peer_answer(cluster, revision);
        assert_eq!(host.starts(), starts, "{what}");
    }
}

#[test]
fn a_member_starts_whenever_the_proof_is_incomplete() {
    for (what, file, content) in [
        ("a peer that has missed an undo", "config/undone-clusters", "5\n7\n"),
        ("an error", "command", "nothing"),
        ("no answer", "answer", ""),
        ("an unknown answer", "answer", "\"ClusterID\" : $(reboot)\n\"Revision\" : 1e20\n"),
        ("a damaged log", "data/member/wal/0-0.wal", "short"),
        ("a damaged database", "data/member/snap/db", "short"),
    ] {
        let host = Host::new();
        host.let_peer_answer(7, RESTORED);
        host.write(file, content);
        assert!(host.starts(), "{what}");
    }
}

#[test]
fn a_peer_that_hides_its_status_is_asked_for_a_lease() {
    let host = Host::new();
    host.let_peer_answer(7, RESTORED);
    host.write("command", "lease timetolive 1");
    assert!(!host.starts());
}

#[test]
fn a_proof_outlasts_a_restart_of_the_peer_but_no_long_silence() {
    let host = Host::new();
    host.let_peer_answer(7, RESTORED);
    assert!(!host.starts());
    host.write("answer", "");
    assert!(!host.starts());
    host.write("etcd-ha-etcd.service.boot/proof", "-99 https://10.0.0.2:2379\n");
    assert!(host.starts());
}
