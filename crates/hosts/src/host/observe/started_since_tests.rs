//! A unit that systemd starts between two parts of one observation. The sockets and the kernel's tables are real.

use common::testing::{SHELLS, run_in, shells};
use std::fs;
use std::net::TcpListener;
use std::os::{fd::AsRawFd as _, unix::fs::symlink};

#[test]
fn a_unit_that_has_started_meanwhile_is_no_foreign_listener() {
    let processes = tempfile::tempdir().unwrap();
    let listen = || TcpListener::bind("127.0.0.1:0").unwrap();
    let [own, child, other, hidden] = &[listen(), listen(), listen(), listen()];
    // Other tests can have the same ports on other loopback addresses.
    let table = fs::read_to_string("/proc/net/tcp").unwrap();
    let own_address: String = table.split_inclusive('\n').filter(|line| line.contains(": 0100007F:")).collect();
    fs::create_dir(processes.path().join("net")).unwrap();
    fs::write(processes.path().join("net/tcp"), own_address).unwrap();
    for (pid, unit, socket) in [("7", "etcd", own), ("8", "etcd", child), ("9", "other-etcd", other)] {
        let process = processes.path().join(pid);
        fs::create_dir_all(process.join("fd")).unwrap();
        fs::write(process.join("cgroup"), format!("0::/system.slice/{unit}.service\n")).unwrap();
        symlink(format!("/proc/{}/fd/{}", std::process::id(), socket.as_raw_fd()), process.join("fd/3")).unwrap();
        symlink("closed", process.join("fd/4")).unwrap();
    }
    let functions = include_str!("../started_since.sh").replace("/proc", processes.path().to_str().unwrap());
    for (what, main, sockets, expected) in [
        ("the new process listens", 7, &[own][..], true),
        ("the child of a wrapper listens, too", 7, &[own, child], true),
        ("the listener has ended", 7, &[], true),
        ("the unit has not started", 0, &[own], false),
        ("another unit listens, too", 7, &[own, other], false),
        ("the owner is not shown", 7, &[hidden], false),
    ] {
        let ports: String =
            sockets.iter().map(|socket| format!("{:04X} ", socket.local_addr().unwrap().port())).collect();
        let stand_ins = format!("export LC_ALL=C; UNIT=etcd.service PORTS='{ports}'; systemctl() {{ echo {main}; }}");
        let script = format!("{stand_ins}\n{functions}only_new_process_listens || exit 9");
        for shell in shells(&SHELLS) {
            let ran = run_in(shell, &script, b"", None);
            assert_eq!((ran.status, ran.stderr.as_str()), (if expected { 0 } else { 9 }, ""), "{what}, in {shell}");
        }
    }
}
