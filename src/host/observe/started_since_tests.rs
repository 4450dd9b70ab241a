//! A unit that systemd starts between two parts of one observation.

use common::testing::{SHELLS, run_in, shells};
use std::fs;

#[test]
fn a_unit_that_has_started_meanwhile_is_no_foreign_listener() {
    let processes = tempfile::tempdir().unwrap();
    for (pid, unit) in [("7", "etcd.service"), ("8", "etcd.service"), ("9", "other-etcd.service")] {
        fs::create_dir(processes.path().join(pid)).unwrap();
        fs::write(processes.path().join(pid).join("cgroup"), format!("0::/system.slice/{unit}\n")).unwrap();
    }
    let function = include_str!("../started_since.sh").replace("/proc", processes.path().to_str().unwrap());
    let socket = |name: &str, pid: u32| format!("LISTEN 0 4096 *:2379 *:* users:((\"{name}\",pid={pid},fd=3))  \n");
    for (what, main, sockets, expected) in [
        ("the new process listens", 7, socket("etcd", 7).repeat(2), true),
        ("the child of a wrapper listens", 7, socket("etcd", 8), true),
        ("the listener has ended", 7, String::new(), true),
        ("the unit has not started", 0, socket("etcd", 7), false),
        ("another unit listens, too", 7, socket("etcd", 7) + &socket("etcd", 9), false),
        ("a name looks like an owner", 7, socket("pid=7,fd=3))\n", 9), false),
        ("the owner is not shown", 7, "LISTEN 0 4096 *:2379 *:*\n".to_owned(), false),
    ] {
        let stand_ins = format!("UNIT=etcd.service PORT_FILTER=''; systemctl() {{ echo {main}; }}; ss() {{ cat; }}");
        let script = format!("{stand_ins}\n{function}only_new_process_listens");
        for shell in shells(&SHELLS) {
            let ran = run_in(shell, &script, sockets.as_bytes(), None);
            assert_eq!((ran.status == 0, ran.stderr.as_str()), (expected, ""), "{what}, in {shell}");
        }
    }
}
