//! The check with which a member asks its peers after a boot.

use crate::ended_access::printed_command;
use crate::members::{Members, node};
use crate::restore::{RECOVER, RESTORE, UNDO};
use crate::site::Site;
use crate::waiting::eventually;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(90);
const REPLACED: &str = "etcd is not started: a newer cluster has replaced";

fn members_as_root(site: &Site) -> Members<'_> {
    Members { flags: "--user root:secret", ..Members::of(site, 3) }
}

fn takes_writes(members: &Members<'_>, host: usize) -> bool {
    let line = format!("{} put probe 1 --dial-timeout 2s --command-timeout 2s", members.etcdctl_line(host));
    members.site.lab.exec(&node(host), &line).status.success()
}

fn count_refused_starts(site: &Site, host: usize) -> usize {
    site.lab.read(&node(host), "journalctl -u etcd -o cat").matches(REPLACED).count()
}

/// Waits until systemd has failed twice more to start the members on these hosts.
#[track_caller]
pub fn assert_stay_down(members: &Members<'_>, hosts: [usize; 2]) {
    let site = members.site;
    let before = hosts.map(|host| count_refused_starts(site, host));
    for (host, count) in hosts.into_iter().zip(before) {
        eventually("the start is refused again", LIMIT, || {
            assert!(!takes_writes(members, host), "{} serves", node(host));
            count_refused_starts(site, host) >= count + 2
        });
    }
}

/// Cuts the power of all hosts, and waits until the cluster serves again without a command.
#[track_caller]
fn assert_comes_back_after_power_cut(members: &Members<'_>, value: &str) {
    let site = members.site;
    for command in ["kill", "start"] {
        for host in 1..=3 {
            site.lab.run(&[command, &node(host)]);
        }
    }
    for host in 1..=3 {
        eventually("the member serves", LIMIT, || takes_writes(members, host));
        assert_eq!(members.etcdctl(host, "get key --print-value-only"), value);
    }
}

pub fn hosts_that_missed_a_recovery_form_no_second_cluster() {
    let site = Site::deployed_with_password();
    let members = members_as_root(&site);
    let all_hosts = std::fs::read_to_string(site.path("lab.yaml")).unwrap();
    members.etcdctl(1, "put key before");
    for host in ["node02", "node03"] {
        site.lab.run(&["kill", host]);
    }
    site.run(&format!("{RECOVER} --without node02,node03")).exits(0);
    members.etcdctl(1, "put key after");
    for host in ["node02", "node03"] {
        site.lab.run(&["start", host]);
    }
    assert_stay_down(&members, [2, 3]);

    // A restart of the newer cluster opens no gap.
    site.lab.read("node01", "systemctl stop etcd; sleep 4; systemctl start etcd");
    assert_stay_down(&members, [2, 3]);

    // The old inventory tells why, and the printed command overrides the check.
    let current = std::fs::read_to_string(site.path("lab.yaml")).unwrap();
    site.write_file("lab.yaml", &all_hosts);
    let journal = site.run("logs node02").exits(0).says(&[REPLACED]);
    site.run("explain").exits(3).says(&["etcd stays down since the host's boot"]);
    site.run(&format!("{},node03", printed_command(&journal, REPLACED))).says(&["although a newer cluster"]);
    eventually("the old cluster serves", LIMIT, || takes_writes(&members, 2));
    assert_eq!(members.etcdctl(3, "get key --print-value-only"), "before");

    // The override lasts until the next boot.
    for command in ["kill", "start"] {
        for host in ["node02", "node03"] {
            site.lab.run(&[command, host]);
        }
    }
    assert_stay_down(&members, [2, 3]);
    site.write_file("lab.yaml", &current);
    assert_eq!(members.etcdctl(1, "get key --print-value-only"), "after");

    // Without the newer cluster, nothing keeps them down.
    site.run("stop --yes").exits(0);
    eventually("the old cluster serves", LIMIT, || takes_writes(&members, 2));
}

pub fn a_cluster_comes_back_by_itself_after_a_power_cut_a_restore_and_an_undo() {
    let site = Site::deployed_with_password();
    let members = members_as_root(&site);
    members.etcdctl(1, "put key saved");
    site.run("backup").exits(0);
    members.etcdctl(1, "put key later");
    assert_comes_back_after_power_cut(&members, "later");
    site.run(RESTORE).exits(0);
    assert_comes_back_after_power_cut(&members, "saved");
    site.run(UNDO).exits(0);
    assert_comes_back_after_power_cut(&members, "later");

    // One host boots beside peers that answer.
    site.lab.run(&["reboot", "node02"]);
    eventually("the member serves", LIMIT, || takes_writes(&members, 2));
    assert_eq!([1, 2, 3].map(|host| count_refused_starts(&site, host)), [0; 3]);
}

pub fn the_undo_of_a_recovery_lets_the_returned_hosts_start() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let all_hosts = std::fs::read_to_string(site.path("lab.yaml")).unwrap();
    members.etcdctl(1, "put key before");
    for host in ["node02", "node03"] {
        site.lab.run(&["kill", host]);
    }
    site.run(&format!("{RECOVER} --without node02,node03")).exits(0);
    for host in ["node02", "node03"] {
        site.lab.run(&["start", host]);
    }
    assert_stay_down(&members, [2, 3]);
    site.run(&format!("{UNDO} --allow-outage")).exits(0);
    for host in 1..=3 {
        eventually("the member serves", LIMIT, || takes_writes(&members, host));
    }
    site.write_file("lab.yaml", &all_hosts);
    assert_comes_back_after_power_cut(&members, "before");
}
