//! Members are replaced and rebuilt while other hosts are dead, or have no SSH.

use crate::adoption::{adopt, existing};
use crate::members::{Members, node};
use crate::site::{Ran, Site};
use crate::waiting::eventually;
use std::time::Duration;

/// Switches off the last two of five hosts, starts two empty ones, and waits until `read_command` works on the first host.
fn lose_two_hosts(site: &Site, read_command: &str) {
    site.lab.start(7, "bookworm", &[]);
    // This also makes the new hosts' keys known.
    site.inventory(1..=7);
    for host in ["node04", "node05"] {
        site.lab.run(&["kill", host]);
    }
    eventually("the others serve", Duration::from_secs(60), || site.lab.exec("node01", read_command).status.success());
}

/// Runs the first replacement that `explain` prints, with this host of the lab as the new one.
fn run_printed_replacement(site: &Site, new_host: usize) -> Ran {
    let line = site.run("explain").exits(3).line_with("--with NAME=ADDRESS");
    let line = line.replace("NAME=ADDRESS", &format!("{}={}", node(new_host), site.lab.address(new_host)));
    let ran = site.run_printed_line(line.trim().trim_start_matches("etcd-ha "));
    eprintln!("{}", ran.report());
    ran
}

pub fn two_dead_hosts_of_five_are_replaced_in_a_full_cluster() {
    let site = Site::up(5).with_release();
    let mut inventory = site.inventory(1..=5);
    inventory.settings = "quota-backend-bytes: 16777216".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0);
    let members = Members::of(&site, 5);
    members.etcdctl(1, "put before kept");
    let etcdctl = members.etcdctl_line(1);
    // etcd rewrites several values with each new one. Larger values would leave so many free pages that no compaction is needed.
    let fill =
        format!("head -c 100000 /dev/zero | tr '\\0' x >/tmp/big; while {etcdctl} put big </tmp/big; do :; done");
    site.lab.read("node01", &fill);
    lose_two_hosts(&site, &format!("{etcdctl} get before"));

    // Writes come back before any host is replaced.
    let explained =
        site.run("explain").exits(3).says(&["keys and their history fill it", "etcd-ha repair -i lab.yaml"]);
    eprintln!("{}", explained.report());
    site.run("repair").exits(3).says(&["--with NAME=ADDRESS"]);
    members.etcdctl(1, "put between kept");

    // A full database does not block the replacements either. The first exit status depends on etcd's version.
    site.lab.read("node01", &fill);
    let joins_at_once = model::cluster::gate::adds_members_despite_absent_voters(&site.version.parse().unwrap());
    run_printed_replacement(&site, 6).exits(if joins_at_once { 0 } else { 3 });
    run_printed_replacement(&site, 7).exits(0);
    site.run("repair").exits(0).is_healthy(5);
    let members = Members { hosts: vec![1, 2, 3, 6, 7], ..members };
    members.assert_healthy();
    assert_eq!(members.etcdctl(6, "get before --print-value-only"), "kept");
    assert_eq!(members.etcdctl(7, "get between --print-value-only"), "kept");
}

/// The layout has etcd 3.5.16, which adds no member while a voter is down.
pub fn two_dead_hosts_of_an_old_adopted_cluster_are_replaced() {
    let site = existing(Site::up(5), "kubespray", None);
    site.lab.read("node01", "/root/ctl put before kept");
    adopt(&site, "--take-ca-key");
    lose_two_hosts(&site, "/root/ctl get before");
    let adopted_processes = [1, 2, 3].map(|host| site.pid(host));

    run_printed_replacement(&site, 6).exits(3).says(&["`node06` cannot join yet", "etcd5 --with NAME=ADDRESS"]);
    run_printed_replacement(&site, 7).exits(0);
    site.run("repair").exits(0).is_healthy(5);
    let list = site.lab.read("node01", "/root/ctl member list");
    assert_eq!(list.lines().filter(|line| line.contains(", started,") && line.ends_with("false")).count(), 5, "{list}");
    site.run_with("etcdctl -i lab.yaml --on node06 get before").exits(0).says(&["kept"]);
    assert_eq!([1, 2, 3].map(|host| site.pid(host)), adopted_processes);
}

pub fn a_member_is_rebuilt_while_another_host_has_no_ssh() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");
    site.lab.read("node03", "systemctl stop ssh");
    for (command, exit) in [("replace node02", 0), ("repair", 3)] {
        site.lab.read("node02", "systemctl stop etcd; rm -r /var/lib/etcd/member");
        site.run("explain").exits(3).says(&["etcd-ha repair -i lab.yaml"]);
        eprintln!("{}", site.run(command).exits(exit).report());
        assert_eq!(members.etcdctl(2, "get before --print-value-only"), "kept");
        site.run("health").exits(0);
    }
}
