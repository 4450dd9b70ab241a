//! The steps that save data, and bring it back.

use super::Life;
use crate::adoption::{edit, inventory};
use crate::rewind::{compact, revision_of};
use crate::site::{Ran, shell};
use std::time::Duration;

pub fn back_up(life: &Life) {
    life.etcdctl("put /saved/key old");
    life.run("backup").says(&["verified against"]);
    life.run("backup list").says(&[shell(&life.site.path(""), "ls lab.backups/lab-*.db").trim()]);
    life.run("backup verify latest --drill").says(&["drill passed"]);
    life.etcdctl("put /saved/key new");
    assert_eq!(life.run("backup get latest /saved/key").stdout, "old");
    life.run("backup diff latest").says(&["1 changed"]);
    life.run("usage").says(&["/saved/"]);
    if life.is_hardened() {
        let output = life.site.command("backup verify latest --drill").env("LAB_RUNTIME_DIR", "/tmp").output().unwrap();
        Ran::new("a drill without a folder for programs", &output, Duration::ZERO)
            .exits(1)
            .says(&["noexec", "XDG_STATE_HOME"]);
    }
}

pub fn rewind(life: &Life) {
    life.etcdctl("put /app/key needed");
    let accident = revision_of(&life.members(), "del /app/key");
    compact(&life.members());
    life.run("backup timeline --prefix /app/").says(&[&format!("--before-revision {accident}")]);
    let rewound = life.run(&format!("backup rewind --before-revision {accident}")).says(&["verified against"]);
    life.run(&format!("backup put-back {} --prefix /app/ --yes", rewound.stdout.split_once(": ").unwrap().0));
    assert_eq!(life.value("/app/key"), "needed");
    (1..=3).for_each(|host| _ = life.host(host, "test -s /var/lib/etcd/member/time-marks"));
}

pub fn undelete(life: &Life) {
    for key in ["/recent/key", "/compacted/key"] {
        life.etcdctl(&format!("put {key} needed"));
        life.etcdctl(&format!("del {key}"));
        if key == "/compacted/key" {
            compact(&life.members());
        }
        life.run(&format!("undelete {key} --yes")).says(&["by the user `node01`"]);
        assert_eq!(life.value(key), "needed");
    }
}

pub fn schedule(life: &Life) {
    let before = inventory(&life.site);
    let files = || shell(&life.site.path(""), "ls lab.backups/lab-*.db || :");
    (1..=3).for_each(|host| _ = life.host(host, "mkdir -p /srv/metrics"));
    (0..2).for_each(|_| drop(life.run("backup")));
    edit(
        &life.site,
        "rewind: true",
        "rewind: true, schedule: '*-02-29', metrics_folder: /srv/metrics, keep: { last: 1 }",
    );
    life.run("deploy");
    std::thread::scope(|scope| {
        for host in ["node01", "node02", "node03"] {
            let lab = &life.site.lab;
            scope.spawn(move || {
                lab.read(host, "systemctl start etcd-ha-backup && grep '^[a-z_]*due_timestamp' /srv/metrics/*.prom")
            });
        }
    });
    life.run("backup verify latest").says(&["-node0"]);
    let all = files();
    life.run("backup prune");
    assert!(files().len() < all.len(), "{all}");
    let newest = all.lines().last().unwrap();
    life.run(&format!("backup delete {newest}"));
    assert!(!files().contains(newest));
    life.site.write_file("lab.yaml", &before);
    life.run("deploy");
}

pub fn maintain(life: &Life) {
    let put = life.members().etcdctl_line(1);
    life.host(1, &format!("for _ in $(seq 110); do head -c 1400000 /dev/zero | {put} put large; done"));
    let size = || life.host(2, "stat -c %s /var/lib/etcd/member/snap/db").parse::<u64>().unwrap();
    let before = size();
    life.etcdctl("del large");
    compact(&life.members());
    // etcd counts the pages as free only after later commits.
    crate::waiting::eventually("all members report the free space", Duration::from_secs(60), || {
        life.etcdctl("put small 1");
        let status: serde_json::Value =
            serde_json::from_str(&life.etcdctl("endpoint status --cluster -w json")).unwrap();
        status.as_array().unwrap().iter().all(|one| one["Status"]["dbSizeInUse"].as_u64().unwrap() < before / 10)
    });
    life.run("maintain --yes");
    assert!(size() < before / 2, "{} of {before}", size());
}

pub fn restore(life: &Life) {
    life.etcdctl("put state saved");
    life.run("backup");
    life.etcdctl("put state later");
    life.run("restore latest --yes-restore lab");
    assert_eq!(life.value("state"), "saved");
    life.run("restore --undo --yes-restore lab");
    assert_eq!(life.value("state"), "later");
    life.members().assert_healthy();
}

pub fn recover(life: &Life) {
    life.etcdctl("put last write");
    (2..=3).for_each(|host| _ = life.host(host, "systemctl stop etcd; rm -r /var/lib/etcd/member"));
    life.run("recover --yes-restore lab");
    life.members().assert_healthy();
    assert_eq!(life.value("last"), "write");
}
