//! A controller behind a slow link, with hosts that are close to each other.

use crate::members::{Members, node};
use crate::site::{Ran, Site, shell};
use crate::terminal::Terminal;
use crate::versions::default_version;
use std::path::Path;

/// The call with which the controller downloads a snapshot itself, not compressed.
const PLAIN: &str = "begin a snapshot";

fn move_away(site: &Site) {
    let rustc = Path::new(env!("CARGO")).with_file_name("rustc");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tools/slow_link.rs");
    shell(&site.path(""), &format!("'{}' --edition 2024 -O '{source}' -o slow_link", rustc.display()));
    site.lab.run(&["far", site.path("slow_link").to_str().unwrap()]);
}

#[track_caller]
fn assert_transfers(ran: &Ran, uploads: usize, copies: usize) {
    let count = |verb| ran.stderr.matches(&format!("{verb} etcd {}:", default_version())).count();
    assert_eq!(["unpack", "receive"].map(count), [uploads, copies], "{}", ran.report());
}

pub fn a_release_and_a_snapshot_cross_a_slow_link_only_once_and_compressed() {
    let site = Site::up(4);
    move_away(&site);
    let mut inventory = site.inventory(1..=3);
    inventory.hosts[2].2 = "ssh: { user: ops }".to_owned();
    site.write(&inventory);
    assert_transfers(&site.run("deploy -v").exits(0).is_healthy(3), 1, 2);
    let members = Members::of(&site, 3);
    members.assert_healthy();
    let digests = |host| site.lab.read(&node(host), "cd /opt/etcd/releases/*; sha256sum etcd etcdctl etcdutl");
    let intact = digests(1);
    assert_eq!([digests(2), digests(3)], [intact.clone(), intact.clone()]);
    site.run("deploy").exits(0).is_unchanged(3);

    // Hosts that have no sessions to spare.
    for host in [1, 2] {
        site.lab.read(&node(host), &format!("echo 'MaxSessions {host}' >>/etc/ssh/sshd_config; systemctl restart ssh"));
    }
    inventory.settings = "heartbeat-interval: 120".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0).is_healthy(3);
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", Some("120"));

    let put = format!("for n in $(seq 12); do seq $n 150000 | {} put big/$n; done", members.etcdctl_line(1));
    site.lab.read("node01", &put);
    let temporary_files = || [1, 2, 3].map(|host| site.lab.read(&node(host), "ls -A /tmp"));
    let before = temporary_files();
    site.lab.read("node03", "printf 'Defaults requiretty\\nops ALL=(ALL) NOPASSWD:ALL\\n' >/etc/sudoers.d/ops");
    for host in 1..=3 {
        let backup = site.run(&format!("backup --from {} --to {host} -vv", node(host)));
        backup.exits(0).says(&["verified against"]).never_says(&[PLAIN]);
    }
    assert_eq!(temporary_files(), before);
    let file = shell(&site.path(""), "ls 3/*.db").trim().to_owned();
    let drill = site.run(&format!("backup verify {file} --drill")).exits(0).says(&["drill passed"]);
    assert_eq!(drill.stderr.matches("reading ").count(), 1, "{}", drill.report());

    // Without etcdctl on the host, the snapshot takes longer, and shows its progress.
    site.lab.read("node03", "chmod -x /opt/etcd/releases/*/etcdctl");
    site.run("backup --from node03 --to plain -vv").exits(0).says(&["verified against", PLAIN]);
    let (code, screen) = Terminal::open(&site, "etcd-ha backup --from node03 --to plain -i lab.yaml").end();
    assert!(code == Some(0) && screen.contains("downloading") && screen.contains("MiB/"), "{screen}");
    site.lab.read("node03", "chmod +x /opt/etcd/releases/*/etcdctl");

    // A binary that was changed without a trace does not reach a new host.
    let change = "cd /opt/etcd/releases/*; touch -r etcdutl /tmp/time
        echo changed | dd of=etcdutl bs=1 seek=100000 conv=notrunc; touch -r /tmp/time etcdutl";
    for host in 1..=3 {
        site.lab.read(&node(host), change);
    }
    inventory.hosts.push((node(4), site.lab.address(4), String::new()));
    site.write(&inventory);
    let joined = site.run("deploy -v").exits(0).is_healthy(4).says(&["the release is uploaded", "etcdutl: FAILED"]);
    assert_transfers(&joined, 1, 1);
    assert_eq!(digests(4), intact);
    assert_eq!(site.lab.read("node04", "ls -A /opt/etcd/releases"), site.version);

    // With authentication, first by the admin certificate, then by a password alone.
    for words in ["user add root:first", "user grant-role root root", "auth enable"] {
        members.etcdctl(1, words);
    }
    site.run("backup --from node04 --to users -vv").exits(0).never_says(&[PLAIN]);
    site.write_file("password", "first\n");
    inventory.sections = "auth: { user: root, password: { file: password } }\n".to_owned();
    site.write(&inventory);
    shell(&site.path(""), "rm -r lab.pki");
    site.run("backup --from node04 --to users -vv").exits(0).never_says(&[PLAIN, "first"]);
}

pub fn hosts_that_are_far_from_each_other_get_uploads() {
    let site = Site::up(3);
    move_away(&site);
    for host in 1..=3 {
        site.lab.run(&["rate", &node(host), "20mbit"]);
    }
    let mut inventory = site.inventory(1..=3);
    inventory.ssh += "user: ops\n";
    site.write(&inventory);
    let deployed = site.run("deploy -v").exits(0).is_healthy(3).says(&["the binaries arrive too slowly"]);
    assert_transfers(&deployed, 3, 2);

    // The ports of a healthy cluster are probed while its far hosts are observed. Paths that work must not hide one that is closed.
    let closed_port = format!("to {} ipproto 6 dport 2379 prohibit", site.lab.address(3));
    site.lab.read("node02", &format!("ip rule add {closed_port}"));
    inventory.settings = "heartbeat-interval: 120".to_owned();
    site.write(&inventory);
    let changed = site.run("deploy").exits(0).is_healthy(3);
    changed.says(&["host `node02` does not reach the client port of `node03`"]).never_says(&["host `node01` does not"]);
    site.lab.read("node02", &format!("ip rule del {closed_port}"));

    // sudo is asked once if it refuses.
    site.lab.read("node01", "echo 'ops ALL=(ALL) ALL' >/etc/sudoers.d/ops");
    site.run("status");
    assert_eq!(site.lab.read("node01", "journalctl --sync; journalctl | grep -c 'a password is required'"), "1");
}
