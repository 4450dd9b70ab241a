//! What crosses the network in a restore and a recovery, by the counters of the hosts' interfaces.

use crate::members::{Members, node};
use crate::site::{Inventory, Ran, Site};

const RESTORE: &str = "restore latest --again --yes-restore lab";
const RECOVER: &str = "recover --yes-restore lab";
const MEGABYTE: u64 = 1_000_000;
/// The size of all values in bytes.
const SIZE: u64 = 16 * MEGABYTE;
const RANDOM_BYTES: &str = "cat /dev/urandom";
const REPEATED_TEXT: &str = "yes 'the same line'";

/// The bytes that a host's interfaces have received and sent.
#[derive(Debug, Clone, Copy)]
struct Traffic {
    received: u64,
    sent: u64,
}

fn read_traffic(site: &Site, host: usize) -> Traffic {
    let mut traffic = Traffic { received: 0, sent: 0 };
    for line in site.lab.read(&node(host), "grep : /proc/net/dev | grep -v lo:").lines() {
        let (_name, counters) = line.split_once(':').unwrap();
        let counters: Vec<u64> = counters.split_whitespace().map(|counter| counter.parse().unwrap()).collect();
        traffic.received += counters[0];
        traffic.sent += counters[8];
    }
    traffic
}

/// Runs a command that has to succeed, and returns the traffic of the three hosts during it.
#[track_caller]
fn measure(site: &Site, words: &str) -> (Ran, [Traffic; 3]) {
    let before = [1, 2, 3].map(|host| read_traffic(site, host));
    let ran = site.run(words).exits(0);
    let during = [1, 2, 3].map(|host| {
        let after = read_traffic(site, host);
        Traffic { received: after.received - before[host - 1].received, sent: after.sent - before[host - 1].sent }
    });
    (ran, during)
}

/// A cluster of three with a backup job, whose values come from the command `source`.
struct Filled {
    site: Site,
    digest: String,
}

impl Filled {
    fn deploy(source: &str, backup_settings: &str) -> Self {
        let site = Site::up(3).with_release();
        let sections = format!("backup: {{ schedule: '2099-01-01'{backup_settings} }}\n");
        site.write(&Inventory { sections, ..site.inventory(1..=3) });
        site.run("deploy").exits(0);
        let etcdctl = Members::of(&site, 3).etcdctl_line(1);
        let put = format!("{source} | head -c {MEGABYTE} | {etcdctl} put /big/$number");
        site.lab.read("node01", &format!("for number in $(seq {}); do {put}; done", SIZE / MEGABYTE));
        let digest = Self::read_digest(&site, 1);
        Self { site, digest }
    }

    fn read_digest(site: &Site, host: usize) -> String {
        let etcdctl = Members::of(site, 3).etcdctl_line(host);
        site.lab.read(&node(host), &format!("{etcdctl} --command-timeout 60s get /big --prefix | sha256sum"))
    }

    fn lose_data(&self, hosts: &[usize]) {
        for host in hosts {
            self.site.lab.break_member(*host, "stop delete-data");
        }
    }

    #[track_caller]
    fn assert_data_is_back(&self) {
        for host in 1..=3 {
            assert_eq!(Self::read_digest(&self.site, host), self.digest, "through host {host}");
        }
        self.assert_no_working_copy();
    }

    #[track_caller]
    fn assert_no_working_copy(&self) {
        assert!(!self.site.lab.read("node01", "ls /var/lib/etcd").contains("salvage"));
    }
}

pub fn a_host_is_not_sent_what_it_has() {
    let cluster = Filled::deploy(RANDOM_BYTES, "");
    let site = &cluster.site;
    site.lab.read("node01", "systemctl start etcd-ha-backup");
    cluster.lose_data(&[1, 2, 3]);
    site.run("restore latest --dry-run").exits(0).says(&["will cross this machine's link: 2 uploads of "]);
    let (_, traffic) = measure(site, RESTORE);
    assert!(traffic[0].received < SIZE / 4 && traffic[1].received > SIZE, "{traffic:?}");
    cluster.assert_data_is_back();

    // node02 gets the same backup, with one changed byte.
    let backups = |host: usize| site.lab.folder().join(node(host)).join("m/var/backups/etcd");
    let copy = format!("cp -a {}/lab-* {}", backups(1).display(), backups(2).display());
    crate::site::shell(&site.path(""), &copy);
    site.lab.read("node02", "cd /var/backups/etcd; printf changed | dd of=$(ls *.db) bs=1 seek=9000000 conv=notrunc");
    let name = site.lab.read("node01", "cd /var/backups/etcd; ls *.db");
    let (ran, traffic) = measure(site, &RESTORE.replace("latest", &name));
    ran.says(&["node02", "its own copy cannot be used"]);
    assert!(traffic[0].received < SIZE / 4 && traffic[1].received > SIZE, "{traffic:?}");
    cluster.assert_data_is_back();
    // The failed staging has not displaced the record that the undo needs.
    site.run("restore --undo --yes-restore lab").exits(0);
    cluster.assert_data_is_back();

    cluster.lose_data(&[2, 3]);
    site.lab.read("node03", "chattr +i /etc/etcd 2>/dev/null || mount --bind -r /etc/etcd /etc/etcd");
    let refused = site.run(RECOVER).says(&["applying the log"]).never_says(&["is healthy"]);
    cluster.assert_no_working_copy();
    site.lab.read("node03", "chattr -i /etc/etcd 2>/dev/null; umount /etc/etcd 2>/dev/null || :");
    // The survivor then waits for its quorum, as after a reboot, and answers no call.
    site.lab.read("node01", "systemctl restart --no-block etcd");
    let (ran, traffic) = measure(site, RECOVER);
    assert!(traffic[0].received < SIZE / 4 && traffic[1].received > SIZE, "{traffic:?}\n{}", refused.report());
    ran.says(&["will cross this machine's link", "from node01, and 2 uploads"]);
    cluster.assert_data_is_back();
}

pub fn a_slow_link_with_a_short_round_trip_carries_compressed_data() {
    let cluster = Filled::deploy(REPEATED_TEXT, "");
    let site = &cluster.site;
    cluster.lose_data(&[2, 3]);
    for host in 1..=3 {
        site.lab.run(&["rate", &node(host), "20mbit"]);
    }
    let (ran, traffic) = measure(site, RECOVER);
    ran.never_says(&["compressed snapshot failed", "sent uncompressed"]);
    // The survivor's log and database, and the backup at the end, each have all values. It also sends samples that measure the link.
    assert!(traffic.iter().all(|host| host.received < SIZE / 4 && host.sent < SIZE), "{traffic:?}");
    cluster.assert_data_is_back();
}

pub fn a_stored_gzip_file_travels_as_it_is() {
    let cluster = Filled::deploy(REPEATED_TEXT, ", compress: true");
    let site = &cluster.site;
    site.lab.read("node01", "systemctl start etcd-ha-backup");
    cluster.lose_data(&[1, 2, 3]);
    let (ran, traffic) = measure(site, RESTORE);
    ran.never_says(&["its own copy cannot be used"]);
    assert!(traffic.iter().all(|host| host.received < SIZE / 16), "{traffic:?}");
    cluster.assert_data_is_back();
    // Most of that is scripts, and the members' own traffic.
    let usual = traffic.iter().map(|host| host.received).max().unwrap();

    // A file of another tool has no manifest.
    let backups = site.lab.folder().join("node01/m/var/backups/etcd");
    crate::site::shell(&site.path(""), &format!("cp {}/*.db.gz other.gz", backups.display()));
    let (_, traffic) = measure(site, &RESTORE.replace("latest", "other.gz"));
    assert!(traffic.iter().all(|host| host.received < usual + SIZE / 32), "{usual}, {traffic:?}");
    cluster.assert_data_is_back();
}
