//! Snapshots and comparisons of the members' data before an upgrade.

use crate::members::{Members, node};
use crate::site::{Inventory, Site, files_below};
use crate::versions::{late_3_5, version_of};
use crate::waiting::eventually;
use serde_json::Value;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::time::Duration;

/// The snapshots on the controller.
pub fn snapshots(site: &Site) -> Vec<PathBuf> {
    let folder = site.path("state/etcd-ha/lab/snapshots");
    let all = if folder.exists() { files_below(&folder) } else { Vec::new() };
    all.into_iter().filter(|path| path.extension().is_some_and(|extension| extension == "db")).collect()
}

/// Copies a file from the controller to a host.
#[track_caller]
fn copy(site: &Site, from: &PathBuf, host: usize, to: &str) {
    let mut command = site.lab.command();
    command.args(["exec", &node(host), "sh", "-c", &format!("cat >{to}")]).stdin(File::open(from).unwrap());
    assert!(command.status().unwrap().success());
}

/// A cluster of this version, without a snapshot.
fn deployed(version: &str) -> (Site, Inventory) {
    let site = Site::up(3).with_releases(&[version]);
    let mut inventory = site.inventory(1..=3);
    inventory.version = version.to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0).never_says(&["snapshot of member"]);
    (site, inventory)
}

pub fn an_upgrade_leaves_a_snapshot_that_can_be_restored() {
    let (old, new, newest) = (version_of("bookworm"), version_of("trixie"), late_3_5());
    let (site, mut inventory) = deployed(&old);
    let members = Members::of(&site, 3);
    // Create several revisions, compact some of them, and write a value that is larger than a database page.
    let etcdctl = members.etcdctl_line(2);
    let fill = format!(
        "set -e; for key in $(seq 1 150); do {etcdctl} put key/$key value-$key; done; {etcdctl} del key/7; \
         head -c 900000 /dev/zero | tr '\\0' x | {etcdctl} put large; {etcdctl} compact 100; {etcdctl} put before kept"
    );
    site.lab.read("node02", &fill);

    inventory.version.clone_from(&new);
    site.write(&inventory);
    let leader = members.leader();
    let of = format!("before etcd goes from {old} to {new}: `");
    site.run("plan").exits(0).says(&["take a snapshot of member `", &of, "nothing was changed"]);
    assert!(snapshots(&site).is_empty(), "a plan took a snapshot");

    let ran = site.run("deploy").exits(0).says(&["controller snapshot: changed: take a snapshot of member `", &of]);
    let all = snapshots(&site);
    let [path] = &all[..] else { panic!("not one snapshot: {all:?}") };
    ran.is_healthy(3)
        .says(&[&format!("snapshot from before: {}", path.display())])
        .never_says(&[&format!("snapshot of member `{}`", node(leader))]);
    let mode = |path: &PathBuf| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!([mode(path), mode(&path.parent().unwrap().to_path_buf())], [0o600, 0o700]);
    assert!(path.to_str().unwrap().ends_with(&format!("Z-{old}-to-{new}.db")), "{}", path.display());
    let manifest = fs::read_to_string(path.with_extension("json")).unwrap();
    let manifest: Value = serde_json::from_str(&manifest).unwrap();
    let minor = |version: &str| format!("{}.0", version.rsplit_once('.').unwrap().0);
    assert_eq!(manifest["cluster_version"], minor(&old), "{manifest}");
    assert_eq!((&manifest["from"], &manifest["to"]), (&Value::from(old.clone()), &Value::from(new.clone())));
    members.assert_healthy();

    // etcdutl reads the same values from the snapshot.
    copy(&site, path, 1, "/root/before.db");
    let etcdutl = format!("/opt/etcd/releases/{new}/etcdutl");
    let status = site.lab.read("node01", &format!("{etcdutl} snapshot status -w json /root/before.db"));
    let status: Value = serde_json::from_str(&status).unwrap();
    assert_eq!(manifest["revision"], status["revision"], "{manifest} {status}");
    assert_eq!(manifest["keys"], status["totalKey"], "{manifest} {status}");
    let hash = u64::from_str_radix(manifest["hash"].as_str().unwrap(), 16).unwrap();
    assert_eq!(Some(hash), status["hash"].as_u64(), "{manifest} {status}");
    let sum = site.lab.read("node01", "sha256sum </root/before.db");
    assert_eq!(sum, format!("{}  -", manifest["sha256"].as_str().unwrap()));

    // A cluster that is restored from the snapshot has the old data.
    let urls = "http://127.0.0.1:12380";
    let restore = format!(
        "set -e; cd /root; {etcdutl} snapshot restore before.db --data-dir restored --name back \
         --initial-cluster back={urls} --initial-advertise-peer-urls {urls}; \
         systemd-run --quiet --unit restored /opt/etcd/releases/{new}/etcd --name back --data-dir /root/restored \
         --listen-peer-urls {urls} --listen-client-urls http://127.0.0.1:12379 --advertise-client-urls http://127.0.0.1:12379"
    );
    site.lab.read("node01", &format!("{{ {restore}; }} >/dev/null 2>&1"));
    let get = "etcdctl --endpoints http://127.0.0.1:12379 get --print-value-only";
    eventually("the restored member serves", Duration::from_secs(20), || {
        site.lab.exec("node01", &format!("{get} before")).stdout == b"kept\n"
    });
    let values = site.lab.read("node01", &format!("{get} key/7; {get} key/150; {get} large | tr -d '\\n' | wc -c"));
    assert_eq!(values, "value-150\n900000");
    site.lab.read("node01", "systemctl stop restored");

    site.run("deploy").exits(0).is_unchanged(3);
    inventory.settings = "heartbeat-interval: 150".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0).says(&["restart etcd"]).never_says(&["snapshot of member"]);
    inventory.version = newest.clone();
    site.write(&inventory);
    // Stopped members can neither be compared nor give a snapshot.
    site.run("stop --yes").exits(0);
    site.run("deploy").exits(4).says(&["no member runs", "`--no-snapshot`"]).never_says(&["stage_release: changed"]);
    let unwanted = format!("no snapshot is taken before etcd goes from {new} to {newest} (`--no-snapshot`)");
    let uncompared = format!("their data is not compared before etcd goes from {new} to {newest}");
    site.run("deploy --no-snapshot").exits(0).says(&[&unwanted, &uncompared]).never_says(&["snapshot from before"]);
    assert_eq!(snapshots(&site), all);
}

/// A member can report that it is healthy, but hold different data.
pub fn an_upgrade_stops_if_members_hold_different_data() {
    let (site, mut inventory) = deployed(&version_of("bookworm"));
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put truth the-whole-truth");
    // etcd has no checksums for database pages, so the member does not notice.
    site.lab.read(
        "node03",
        "set -e; systemctl stop etcd; cd /var/lib/etcd/member/snap; grep -q the-whole-truth db; \
         sed -i s/the-whole-truth/another-truth!!/ db; chown etcd:etcd db; systemctl start etcd",
    );
    let read = "get truth --consistency s --print-value-only";
    assert_eq!(members.etcdctl(3, read), "another-truth!!");
    site.run("health").exits(3).says(&["its data differs from the majority's"]);

    inventory.version = version_of("trixie");
    site.write(&inventory);
    let before = site.host_states(1..=3);
    let ran = site.run("deploy").exits(3).says(&[
        "the members have different data at the same revision (hash of all keys: node01 ",
        "`etcd-ha replace node03` puts that member's data aside",
    ]);
    ran.never_says(&["stage_release: changed", "snapshot of member"]);
    site.assert_unchanged(&before);

    // The comparison also happens if the members are stopped, ...
    let changed = "stage_release: changed";
    site.run("stop --yes").exits(0);
    let stopped = "no member runs, so their data cannot be compared or saved before etcd goes from";
    site.run("deploy").exits(4).says(&[stopped, "`etcd-ha start`"]).never_says(&[changed]);
    let different = "the members have different data";
    site.run("start").exits(3).says(&[different]);
    // ... do not answer, ...
    let signal = |name: &str| {
        (1..=3).for_each(|host| _ = site.lab.read(&node(host), &format!("systemctl kill --signal {name} etcd")));
    };
    signal("STOP");
    let silent = "no member answers, and their data must be compared and saved before etcd goes from";
    site.run("deploy --health-timeout 5").exits(3).says(&[silent, "`etcd-ha explain`"]).never_says(&[changed]);
    // ... or are about to be restarted.
    signal("KILL");
    site.run("deploy").exits(3).says(&[different]).never_says(&[changed]);
    assert!(snapshots(&site).is_empty());
}

/// What is killed while a snapshot is on its way.
#[derive(Clone, Copy, PartialEq)]
enum Killed {
    PlainSender,
    CompressingSender,
    Controller,
}

pub fn an_incomplete_snapshot_is_not_kept() {
    let (site, mut inventory) = deployed(&version_of("bookworm"));
    let members = Members::of(&site, 3);
    let etcdctl = members.etcdctl_line(1);
    let fill =
        format!("for n in $(seq 1 12); do head -c 700000 /dev/urandom | base64 -w0 | {etcdctl} put large/$n; done");
    site.lab.read("node01", &fill);

    inventory.version = version_of("trixie");
    site.write(&inventory);
    for killed in [Killed::PlainSender, Killed::CompressingSender, Killed::Controller] {
        let leader = members.leader();
        // The snapshot is one of a follower.
        let on_followers = |script: &str| {
            for host in (1..=3).filter(|host| *host != leader) {
                site.lab.read(&node(host), script);
            }
        };
        if killed == Killed::PlainSender {
            on_followers("mount --bind /usr/bin/false /usr/bin/gzip");
        }
        let mut before = site.host_states(1..=3);
        let rate = |rate| (1..=3).for_each(|host| site.lab.run(&["rate", &node(host), rate]));
        rate("8mbit");
        let run = site.start("deploy");
        eventually("a part of the snapshot is there", Duration::from_secs(60), || {
            let folder = site.path("state/etcd-ha/lab/snapshots");
            folder.exists()
                && files_below(&folder).iter().any(|file| fs::metadata(file).is_ok_and(|file| file.len() > 0))
        });
        match killed {
            Killed::PlainSender => {
                on_followers("systemctl kill --signal KILL etcd");
                let ran = run.wait().exits(1).never_says(&["stage_release: changed"]);
                ran.says(&["the connection broke during `snapshot`: ", "`etcd-ha status` shows"]);
                on_followers("umount /usr/bin/gzip");
            }
            Killed::CompressingSender => {
                // A member that came back would send a whole snapshot in the plain download that follows.
                on_followers("systemctl kill --signal KILL etcd; systemctl stop etcd");
                let ran = run.wait().exits(1).never_says(&["stage_release: changed"]);
                ran.says(&["a compressed snapshot failed", "is truncated"]);
                on_followers("systemctl start etcd");
            }
            Killed::Controller => _ = run.kill(),
        }
        rate("off");
        assert!(snapshots(&site).is_empty());
        // The members that were killed have started again.
        before.retain(|state| killed == Killed::Controller || state.host == leader);
        site.assert_unchanged(&before);
        site.wait_until_healthy();
    }
    // A run waits for members that systemd is about to restart, even without `compare_members`.
    let playbook = site.run_with("playbook show deploy").exits(0).stdout;
    assert!(playbook.contains("      - compare_members\n"));
    site.write_file("own.yaml", &playbook.replace("      - compare_members\n", ""));
    for host in 1..=3 {
        site.lab.read(&node(host), "systemctl kill --signal KILL etcd");
    }
    site.run("deploy --playbook own.yaml").exits(0).says(&["snapshot from before: "]);
    assert_eq!(snapshots(&site).len(), 1);
    members.assert_healthy();
}

/// The cluster was restored by etcd's own steps, which give it a new ID.
pub fn a_cluster_restored_by_hand_is_managed_further() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put kept yes");
    members.etcdctl(1, "snapshot save /root/snapshot.db");
    let peer = |host: usize| format!("https://{}:2380", site.lab.address(host));
    let all = (1..=3).map(|host| format!("{}={}", node(host), peer(host))).collect::<Vec<_>>().join(",");
    let snapshot = std::fs::read(site.lab.folder().join("node01/m/root/snapshot.db")).unwrap();
    for host in 1..=3 {
        site.lab.read(&node(host), "systemctl stop etcd");
        std::fs::write(site.lab.folder().join(format!("{}/m/root/snapshot.db", node(host))), &snapshot).unwrap();
    }
    for host in 1..=3 {
        let (name, peer) = (node(host), peer(host));
        site.lab.read(
            &name,
            &format!(
                "mv /var/lib/etcd/member /root/old && etcdutl snapshot restore /root/snapshot.db --data-dir /root/new --name {name} \
                 --initial-cluster {all} --initial-cluster-token restored --initial-advertise-peer-urls {peer} >&2 && \
                 mv /root/new/member /var/lib/etcd/ && chown -R etcd: /var/lib/etcd && systemctl start --no-block etcd"
            ),
        );
    }
    site.wait_until_healthy();
    site.run("deploy").exits(0).is_healthy(3);
    site.run("deploy").exits(0).is_unchanged(3);
    site.write_settings("snapshot-count: 20000");
    site.run("deploy").exits(0).is_healthy(3);
    assert!(members.etcdctl(2, "get kept").ends_with("yes"));
    site.run("destroy --data --yes-destroy lab").exits(0);
}
