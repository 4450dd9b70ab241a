//! The steps that set members up, change them, and remove them.

use super::Life;
use crate::adoption::{edit, inventory};
use crate::members::Members;
use crate::site::shell;
use crate::versions::default_version;

pub fn trust(life: &Life) {
    life.site.write_file("known_hosts", "");
    life.run("ssh trust --yes");
    let learned = shell(&life.site.path(""), "cat known_hosts");
    for host in 1..=3 {
        assert!(learned.contains(&life.host(host, "cut -d ' ' -f 2 /etc/ssh/ssh_host_*.pub")), "{learned}");
    }
}

pub fn check(life: &Life) {
    let ran = life.run("check -v").says(&["2 of 2 reached"]).never_says(&["not tested", "not measured", "none tested"]);
    assert_eq!(ran.contains("lost at each boot"), life.is_hardened(), "{}", ran.report());
    if life.is_hardened() {
        life.host(2, "ufw delete allow 2379:2380/tcp");
        life.attempt("check --no-disk")
            .exits(1)
            .says(&["1 of 2 reached", "not `node02`"])
            .never_says(&["not `node01`"]);
    }
}

pub fn deploy(life: &Life) {
    // Beside other labs, a login through a bastion may take longer than the tests' usual limit.
    edit(&life.site, "  connect_timeout: 3s\n", "");
    edit(&life.site, "hosts:\n", "backup: { rewind: true }\nhosts:\n");
    if life.is_hardened() {
        edit(&life.site, "hosts:\n", "firewall: manage\nhosts:\n");
        (1..=3).for_each(|host| _ = life.host(host, "ufw delete allow 2379:2380/tcp"));
        life.host(1, "findmnt -no OPTIONS /tmp | grep noexec && ufw status verbose | grep 'deny (incoming)'");
    } else if life.site.lab.profile() == "newest" {
        life.host(
            1,
            "test -e /sys/fs/cgroup/cgroup.controllers && loginctl list-sessions && systemctl is-active systemd-logind",
        );
    } else {
        life.host(1, "sync --version | grep uutils && sudo --version 2>&1 | grep sudo-rs && date | grep HKT");
    }
    life.run("deploy").never_says(&["does not reach", "no session"]);
    life.members().assert_healthy();
    life.etcdctl("put first kept");
    let before = life.site.pids();
    life.run("deploy").says(&["lab is up to date"]);
    assert_eq!(life.site.pids(), before);
}

pub fn upgrade(life: &Life) {
    let (old, new) = (&life.site.version, default_version());
    let via = if new.starts_with("3.5.") { String::new() } else { format!("--via {old}") };
    life.run(&format!("upgrade {new} {via}"));
    (1..=3).for_each(|host| assert!(life.members().binary(host).contains(&new)));
    assert_eq!(life.value("first"), "kept");
}

pub fn change(life: &Life) {
    let before = inventory(&life.site);
    edit(&life.site, "snapshot-count: 1000", "snapshot-count: 1001");
    life.attempt("plan --detailed-exitcode").exits(10).says(&["1001"]);
    life.run("deploy --probe").says(&["longest gap"]);
    life.members().assert_variable("ETCD_SNAPSHOT_COUNT", Some("1001"));
    life.run("rollback");
    life.members().assert_variable("ETCD_SNAPSHOT_COUNT", Some("1000"));
    life.site.write_file("lab.yaml", &before);
    life.run("history").says(&["rollback", "deployer@"]);
}

pub fn restart(life: &Life) {
    for line in ["restart --limit node02", "drill --yes --member node02"] {
        let before = life.site.pid(2);
        life.run(line);
        assert!(![0, before].contains(&life.site.pid(2)), "{line}");
    }
    life.run("stop --limit node02");
    assert_eq!(life.site.pid(2), 0);
    life.run("start");
    life.members().assert_healthy();
}

pub fn reboot(life: &Life) {
    (1..=3).for_each(|host| _ = life.host(host, "touch /run/before"));
    // This kernel is newer than the boot only if the time zone is read correctly.
    life.host(3, "touch /boot/vmlinuz-9");
    life.run("reboot --if-required");
    assert_eq!([1, 2, 3].map(|host| life.host(host, "ls /run/before || :").is_empty()), [false, false, true]);
    life.members().assert_healthy();
}

pub fn replace(life: &Life) {
    life.host(2, "systemctl stop etcd; rm -r /var/lib/etcd/member");
    life.attempt("explain").exits(3).says(&["node02", "etcd-ha repair"]);
    life.run("repair");
    life.members().assert_healthy();
    let before = inventory(&life.site);
    life.run("remove node03");
    Members::of(&life.site, 2).assert_healthy();
    life.site.write_file("lab.yaml", &before);
    life.run("replace node03");
    life.members().assert_healthy();
}

pub fn adopt(life: &Life) {
    life.note("adopt");
    // `ssh trust` has learned the keys under the inventory's names, and `adopt` is given an address.
    std::fs::copy(life.site.lab.known_hosts(), life.site.path("known_hosts")).unwrap();
    crate::combinations::set_up_by_hand_and_take_over(&life.site);
    let members = Members { bin: "/opt/etcd/bin", ..life.members() };
    members.assert_healthy();
    assert_eq!(members.etcdctl(1, "get first --print-value-only"), "kept");
}

pub fn destroy(life: &Life) {
    life.run("destroy --data --yes-destroy lab");
    for host in 1..=3 {
        life.host(
            host,
            "! pgrep -x etcd && test ! -e /var/lib/etcd/member && test ! -e /etc/systemd/system/etcd.service",
        );
    }
}
