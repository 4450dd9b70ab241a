//! Lost and late disks: a member without its data takes no part in the cluster, and no acknowledged write is lost.

use crate::members::Members;
use crate::site::Site;
use crate::waiting::eventually;
use std::time::Duration;

/// Counts the elections that a member started.
const ELECTIONS: &str = "journalctl -u etcd -b -o cat | grep -c 'is starting a new election' || true";

pub fn a_member_that_lost_its_disk_does_not_vote_and_can_rejoin() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    for host in ["node01", "node02", "node03"] {
        assert_eq!(
            site.lab.read(host, "ls /etc/etcd"),
            "active\nbackup-job\netcd.conf\ngenerations\nlayout\npki-record\nssl",
            "the first start is allowed only once"
        );
    }
    an_acknowledged_write_survives(&site, &members);

    // The command that `explain` prints brings the member back.
    let said = site.run("explain").exits(3);
    assert!(said.contains("node01: the member has lost its data: there is no write-ahead log"), "{}", said.report());
    let [replace] = &commands(&said.stdout)[..] else { panic!("{}", said.report()) };
    site.run_printed_line(replace).exits(0).says(&["3 of 3 members"]);
    assert_eq!(members.etcdctl(1, "get written --print-value-only"), "acknowledged");
    members.assert_healthy();
    site.run("deploy").exits(0).is_unchanged(3);
    assert_eq!(
        site.lab.read("node01", "ls /etc/etcd"),
        "active\nbackup-job\netcd.conf\ngenerations\nlayout\npki-record\nssl"
    );

    a_reinstalled_host_joins(&site);
    members.assert_healthy();
    a_late_disk_is_waited_for(&site, &members);
}

/// Nothing of the member is left on node02, but the cluster still lists it.
fn a_reinstalled_host_joins(site: &Site) {
    site.lab.read(
        "node02",
        "systemctl disable --now etcd 2>/dev/null; userdel etcd; rm -rf /etc/systemd/system/etcd.service /usr/local/bin/etcd* \
         /etc/etcd /opt/etcd /var/lib/etcd; systemctl daemon-reload",
    );
    site.run("deploy").exits(4).says(&["if the data is gone, `etcd-ha replace node02`"]);
    let said = site.run("explain").exits(3).says(&["the cluster expects its member, which has lost everything"]);
    let [replace] = &commands(&said.stdout)[..] else { panic!("{}", said.report()) };
    site.run_printed_line(replace).exits(0).says(&["3 of 3 members"]);
    site.run("deploy").exits(0).is_unchanged(3);
}

/// node01 and node02 have a write that node03 lacks. node01 comes back without its disk, and node02 fails. node01 and
/// node03 must not elect a leader, since neither has the write.
fn an_acknowledged_write_survives(site: &Site, members: &Members<'_>) {
    let second = members.etcdctl(2, "endpoint status").split(", ").nth(1).unwrap().to_owned();
    members.etcdctl(members.leader(), &format!("move-leader {second}"));
    site.lab.run(&["cut", "node03"]);
    members.etcdctl(1, "put written acknowledged");
    site.lab.run(&["kill", "node01"]);
    std::fs::remove_dir_all(site.lab.folder().join("node01/m/var/lib/etcd/member")).unwrap();
    site.lab.run(&["start", "node01"]);
    // Without data, etcd gets the member list from node02. It is paused until node02 is off.
    let tried = "until ls /var/lib/etcd/member/wal/*.wal >/dev/null 2>&1 && systemctl kill -s STOP etcd ||
         journalctl -u etcd -b -o cat | grep -q '^etcd is not started: there is no write-ahead log'; do :; done";
    site.lab.read("node01", tried);
    site.lab.run(&["kill", "node02"]);
    site.lab.run(&["heal", "node03"]);
    let _ = site.lab.exec("node01", "systemctl kill -s CONT etcd");
    let elections = || site.lab.read("node03", ELECTIONS).parse::<u32>().unwrap();
    let before = elections();
    eventually("node03 has asked for votes", Duration::from_secs(40), || elections() > before + 4);
    let get = format!("{} --command-timeout=2s get written", members.etcdctl_line(3));
    let got = site.lab.exec("node03", &get);
    assert!(!got.status.success(), "a leader without the write: {}", String::from_utf8_lossy(&got.stdout));
    let said = site.run("status");
    assert!(
        said.contains("node01: the member has lost its data: there is no write-ahead log in /var/lib/etcd"),
        "{}",
        said.report()
    );
    let said = site.run("explain").exits(3);
    assert!(said.contains("leave every data dir as it is") && !said.contains("member remove"), "{}", said.report());

    site.lab.run(&["start", "node02"]);
    eventually("the write is there", Duration::from_secs(30), || {
        String::from_utf8_lossy(&site.lab.exec("node03", &get).stdout) == "written\nacknowledged\n"
    });
}

/// The disk of node03 cannot be mounted at boot, and its mount point holds old data.
fn a_late_disk_is_waited_for(site: &Site, members: &Members<'_>) {
    let helper = "#!/bin/sh\\n[ -d \"$1\" ] && exec mount -i --bind \"$1\" \"$2\"\\necho no such disk >&2\\nexit 32\\n";
    let set = format!(
        "printf '{helper}' >/sbin/mount.late; chmod 755 /sbin/mount.late
         echo '/root/disk /var/lib/etcd late nofail 0 0' >>/etc/fstab; cp -a /var/lib/etcd /root/old
         systemctl stop etcd; mv /var/lib/etcd /root/away; mv /root/old /var/lib/etcd"
    );
    site.lab.read("node03", &set);
    members.etcdctl(1, "put later acknowledged");
    site.lab.run(&["reboot", "node03"]);
    eventually("explain names the cause", Duration::from_secs(20), || {
        site.run("explain").contains("node03: the disk with its data cannot be mounted")
    });
    site.lab.read("node03", "mv /root/away /root/disk");
    site.wait_until_healthy();
    site.lab.read("node03", "mountpoint /var/lib/etcd");
    members.assert_healthy();
}

/// The commands in the output of `explain`, without `explain` itself.
fn commands(said: &str) -> Vec<String> {
    let commands = said.lines().filter_map(|line| line.trim().strip_prefix("etcd-ha "));
    commands.filter(|command| !command.starts_with("explain ")).map(str::to_owned).collect()
}
