//! Which processes count as another etcd, in each layout of `/proc/PID/cgroup`.

use crate::host::{STARTED, UNTRUSTED};
use common::testing::{SHELLS, command, shells};
use std::fs;
use std::os::unix::fs::symlink;

/// The files of a process in the group `GROUP`.
const LAYOUTS: [(&str, &str); 5] = [
    ("v1", "12:cpuset:/\n11:cpu,cpuacct:/\n4:pids:GROUP\n1:name=systemd:GROUP\n"),
    ("v1 beside an unused v2", "12:cpuset:/\n1:name=systemd:GROUP\n0::/\n"),
    ("hybrid", "12:rdma:/\n5:memory:/system.slice\n1:name=systemd:GROUP\n0::GROUP\n"),
    ("v2", "0::GROUP\n"),
    ("v2 beside an unused v1", "1:name=systemd:/\n0::GROUP\n"),
];

#[test]
fn only_a_process_outside_of_the_unit_is_another_etcd() {
    let top = tempfile::tempdir().unwrap();
    let at = |path: &str| top.path().join(path);
    fs::create_dir_all(at("data/member/snap")).unwrap();
    fs::write(at("data/member/snap/db"), "").unwrap();
    fs::create_dir_all(at("proc/7/fd")).unwrap();
    fs::write(at("proc/7/comm"), "etcd\n").unwrap();
    symlink(at("data/member/snap/db"), at("proc/7/fd/3")).unwrap();
    let functions = [STARTED, UNTRUSTED, include_str!("processes.sh")].concat();
    let functions = functions.replace("/proc", at("proc").to_str().unwrap());

    for (what, main_pid, group, is_other) in [
        ("the member waits for its quorum", 7, "/system.slice/etcd.service", false),
        ("a script has started the member", 6, "/system.slice/etcd.service", false),
        ("systemd has started the member meanwhile", 0, "/system.slice/etcd.service", false),
        ("the unit has groups of its own", 6, "/system.slice/etcd.service/payload", false),
        ("the main process was moved", 7, "/fast", false),
        ("another unit", 6, "/system.slice/old-etcd.service", true),
        ("a login", 0, "/user.slice/user-0.slice/session-4.scope", true),
        ("a container", 0, "/system.slice/containerd.service/kubepods.slice:cri-containerd:0123", true),
    ] {
        let expected = if is_other { format!("other-etcd 7|data||{group}\n") } else { String::new() };
        let inputs = format!("UNIT=etcd.service DATA={} pid={main_pid} active_state=activating", at("data").display());
        for (layout, lines) in LAYOUTS {
            fs::write(at("proc/7/cgroup"), lines.replace("GROUP", group)).unwrap();
            for shell in shells(&SHELLS) {
                let script = format!("{inputs}\n{functions}report_other_etcd_processes");
                let output = command(shell).args(["-euc", &script]).output().unwrap();
                assert!(output.status.success(), "{what}, {layout}, in {shell}: {output:?}");
                assert_eq!(String::from_utf8_lossy(&output.stdout), expected, "{what}, {layout}, in {shell}");
            }
        }
    }
}
