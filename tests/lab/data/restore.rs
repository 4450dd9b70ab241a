//! `restore` and `recover`.

use crate::members::{Members, node};
use crate::site::{Inventory, Site};
use crate::snapshots::snapshots;
use crate::terminal::Terminal;
use crate::versions::{default_version, version_of};
use crate::waiting::eventually;
use std::time::Duration;

pub const RESTORE: &str = "restore latest --yes-restore lab";
pub const UNDO: &str = "restore --undo --yes-restore lab";
pub const RECOVER: &str = "recover --yes-restore lab";

/// Kills the command as soon as the first host has done a task.
pub fn kill_after(site: &Site, words: &str, task: &str) {
    site.start(words).kill_at(task);
    eventually("the lock is free", Duration::from_secs(30), || site.run("lock status").code != Some(5));
}

pub fn value(members: &Members<'_>) -> String {
    members.etcdctl(members.hosts[0], "get key --print-value-only")
}

pub fn revision(members: &Members<'_>) -> i64 {
    let answer: serde_json::Value = serde_json::from_str(&members.etcdctl(1, "get key -w json")).unwrap();
    answer["header"]["revision"].as_i64().unwrap()
}

/// A cluster whose `key` is `saved` in a backup, and `later` now.
pub fn backed_up<'a>(site: &'a Site, inventory: &Inventory) -> Members<'a> {
    site.write(inventory);
    site.run("deploy").exits(0);
    let members = Members::of(site, inventory.hosts.len());
    for words in ["put key first", "put gone soon", "del gone", "compact 3", "put key saved"] {
        members.etcdctl(1, words);
    }
    site.run("backup").exits(0);
    members.etcdctl(1, "put key later");
    members
}

/// Commands that put an obstacle on a host and remove it again, and the words that name the obstacle.
type Obstacle = (usize, &'static str, &'static str, &'static str);

/// With the obstacles in place, the command is refused, names each of them with its host, and leaves every member running.
#[track_caller]
fn assert_refused_for(site: &Site, command: &str, obstacles: &[Obstacle]) {
    let pids = site.pids();
    for (host, set_up, ..) in obstacles {
        site.lab.read(&node(*host), set_up);
    }
    let ran = site.run(command);
    // The lab could not delete an immutable file.
    for (host, _, clean_up, _) in obstacles {
        site.lab.read(&node(*host), clean_up);
    }
    let ran = ran.exits(4);
    for (host, _, _, words) in obstacles {
        assert!(ran.line_with(words).contains(&node(*host)), "{}", ran.report());
    }
    assert_eq!(site.pids(), pids);
}

pub fn data_that_cannot_be_moved_stops_no_member() {
    const MOUNTED: Obstacle = (
        1,
        "mount --bind /var/lib/etcd/member /var/lib/etcd/member",
        "umount -l /var/lib/etcd/member",
        "`/var/lib/etcd/member` cannot be moved: a file system is mounted",
    );
    const APPEND_ONLY: Obstacle =
        (2, "chattr +a /srv/wal/wal", "chattr -a /srv/wal/wal", "`/srv/wal/wal` cannot be moved: it is immutable or");
    const READ_ONLY_UNITS: Obstacle = (
        3,
        "mount --bind -o ro /etc/systemd/system /etc/systemd/system",
        "umount -l /etc/systemd/system",
        "`/etc/systemd/system` cannot be changed: its file system is read-only",
    );
    const IMMUTABLE: Obstacle = (
        1,
        "chattr +i /var/lib/etcd/member",
        "chattr -i /var/lib/etcd/member",
        "`/var/lib/etcd/member` cannot be moved: it is immutable",
    );
    const WRONG_OWNER: Obstacle = (
        2,
        "chown root /srv/wal/restore-*",
        "chown etcd /srv/wal/restore-*",
        "user `etcd` may not change `/srv/wal/restore-",
    );
    const NO_PROGRAM: Obstacle =
        (3, "mv /usr/bin/ln /usr/bin/ln.away", "mv /usr/bin/ln.away /usr/bin/ln", "the command `ln` is missing");

    let site = Site::up(3).with_release();
    let mut inventory = site.inventory(1..=3);
    inventory.hosts[1].2 = "paths: { wal: /srv/wal }".to_owned();
    let members = backed_up(&site, &inventory);
    let writer = members.writer("during");
    for command in ["restore latest --dry-run", RESTORE] {
        assert_refused_for(&site, command, &[MOUNTED, APPEND_ONLY, READ_ONLY_UNITS]);
    }

    // Each host has the staged data when a run begins the last snapshot.
    kill_after(&site, RESTORE, "snapshot: changed");
    assert_refused_for(&site, RESTORE, &[IMMUTABLE, WRONG_OWNER, NO_PROGRAM]);
    writer.stop();
    assert_eq!(value(&members), "later");

    site.run(RESTORE).exits(0).is_healthy(3);
    assert_eq!(value(&members), "saved");
    let writer = members.writer("restored");
    assert_refused_for(&site, UNDO, &[IMMUTABLE, APPEND_ONLY]);
    writer.stop();
    site.run(UNDO).exits(0).is_healthy(3);
    assert_eq!(value(&members), "later");
}

pub fn a_restore_goes_on_after_a_kill_at_each_step() {
    let site = Site::up(3).with_release();
    let mut inventory = site.inventory(1..=3);
    inventory.hosts[1].2 = "paths: { wal: /srv/wal }".to_owned();
    let members = backed_up(&site, &inventory);
    let before = site.host_states([1, 3]);
    site.run("restore latest").exits(2).says(&["`--yes-restore NAME`"]);
    site.run("restore latest --dry-run").exits(0).says(&["(1 key, ", "clients cannot read or write"]);
    site.run(UNDO).fails(4, "recovery.nothing-to-undo");
    site.assert_unchanged(&before);

    kill_after(&site, RESTORE, "stage_data: changed");
    assert_eq!(value(&members), "later");
    kill_after(&site, RESTORE, "stop_for_swap: changed");
    site.run("deploy").fails(4, "restoring").says(&["is not finished", "`etcd-ha restore --continue`"]);
    site.run("explain").exits(3).says(&["etcd-ha restore -i lab.yaml --continue"]);
    site.run(&format!("restore {} --yes-restore lab", snapshots(&site)[0].display()))
        .fails(4, "restoring")
        .says(&["is not finished"]);
    kill_after(&site, RESTORE, "swap_data: changed");
    site.lab.run(&["kill", "node02"]);
    site.lab.run(&["start", "node02"]);
    kill_after(&site, RESTORE, "start_restored: changed");
    let listens = |host| site.lab.read(&node(host), "ss -Htln 'sport = :2379' | tr -s ' ' | cut -d ' ' -f 4");
    let open: Vec<String> = (1..=3).map(listens).filter(|address| !address.is_empty()).collect();
    assert!(!open.is_empty() && open.iter().all(|address| address == "127.0.0.238:2379"), "{open:?}");
    kill_after(&site, RESTORE, "open_fence: changed");
    site.run(RESTORE).exits(0).is_healthy(3).says(&["the revision was bumped"]);
    assert_eq!(value(&members), "saved");
    members.assert_healthy();
    site.run("deploy").exits(0).is_unchanged(3);
    site.run(RESTORE).fails(4, "restore.complete");

    // The revision also rises if the same backup is restored again.
    members.etcdctl(1, "put key newest");
    let seen = revision(&members);
    site.run(&format!("{RESTORE} --again"))
        .exits(0)
        .is_healthy(3)
        .says(&["snapshot from before"])
        .never_says(&["not with the backup"]);
    assert!(seen > 1_000_000_000 && revision(&members) > seen);
    kill_after(&site, UNDO, "stop_for_swap: changed");
    site.run(RESTORE).fails(4, "restoring").says(&["the undo of the restore"]);
    kill_after(&site, UNDO, "swap_back: changed");
    site.run(UNDO).exits(0).is_healthy(3);
    assert_eq!(value(&members), "newest");

    for task in ["stage_data: changed", "stop_for_swap: changed", "swap_data: changed"] {
        kill_after(&site, RESTORE, task);
        site.run(UNDO).exits(0).is_healthy(3);
        assert_eq!(value(&members), "newest", "{task}");
    }
    members.assert_healthy();
    site.run("deploy").exits(0).is_healthy(3).never_says(&["restart: changed"]);
    site.run("restore --discard-old --yes-restore lab").exits(0);
    assert_eq!(site.lab.read("node02", "ls /var/lib/etcd; ls /srv/wal"), "member\nwal");
    site.run(UNDO).exits(4);
}

pub fn a_backup_is_restored_onto_other_hosts() {
    let site = Site::up(4);
    let version = if std::env::var_os("LAB_VERSION").is_some() { default_version() } else { version_of("bookworm") };
    let old = Inventory { version, settings: "quota-backend-bytes: 1MiB".to_owned(), ..site.inventory(1..=1) };
    let members = backed_up(&site, &old);
    let mut terminal = Terminal::open(&site, "etcd-ha restore latest");
    terminal.wait_for("Type the cluster's name", 1);
    terminal.press("lab\n");
    terminal.wait_for("clients that watch keys", 1);
    assert_eq!(terminal.end().0, Some(0));
    assert_eq!(value(&members), "saved");

    // This backup has an alarm.
    let put = format!("head -c 1200000 /dev/zero | tr '\\0' x | {} put large", members.etcdctl_line(1));
    site.lab.exec("node01", &put);
    assert!(members.etcdctl(1, "alarm list").contains("NOSPACE"));
    site.run("backup").exits(0);
    site.lab.run(&["kill", "node01"]);
    site.run(RESTORE).fails(4, "restore.silent-hosts").says(&["`--without node01`"]);
    site.write(&site.inventory(2..=4));
    kill_after(&site, RESTORE, "swap_data: changed");
    site.run(UNDO).exits(0);
    kill_after(&site, RESTORE, "swap_data: changed");
    site.run("restore --continue --yes-restore lab").exits(0).is_healthy(3);
    let members = Members { hosts: vec![2, 3, 4], ..members };
    assert_eq!(value(&members), "saved");
    members.assert_healthy();
    site.run("deploy").exits(0).is_unchanged(3);
    site.run("destroy --data --yes-destroy lab").exits(0).never_says(&["therefore kept"]);

    let preview = "restore latest --other-cluster --dry-run";
    site.run(preview).exits(0).never_says(&["creates a new CA"]);
    std::fs::remove_dir_all(site.path("lab.pki")).unwrap();
    site.run(preview).exits(0).says(&["every client needs new certificates"]);
}

pub fn the_survivor_with_the_newest_log_brings_the_cluster_back() {
    let site = Site::up(4).with_release();
    site.run("deploy").exits(0);
    let members = Members::of(&site, 4);
    site.run(RECOVER).exits(4).says(&["the cluster has a quorum"]);
    let lose_disk = |host| {
        site.lab.read(&node(host), "systemctl kill -s KILL etcd; systemctl stop etcd; rm -r /var/lib/etcd/member")
    };

    // node01 misses the last write. node02 has it in its log, but may not know that it is committed.
    site.run("stop --limit node01").exits(0);
    site.lab.read(
        "node02",
        &format!("{} put key last && systemctl kill -s KILL etcd; systemctl stop etcd", members.etcdctl_line(3)),
    );
    lose_disk(3);
    site.run(RECOVER).exits(4).says(&["3 of 4 members have their data", "`etcd-ha start --limit node01,node02`"]);
    site.run(&format!("{RECOVER} --without node04")).exits(4).says(&["`node04` is not gone"]);
    site.lab.run(&["kill", "node04"]);
    site.run(RECOVER).exits(4).says(&["comes back with its disk", "`--without node04`"]);
    let recover = format!("{RECOVER} --without node04");
    site.run(&format!("{recover} --dry-run")).exits(0).says(&["gets the data of node02"]);
    for task in ["applying the log", "stage_data: changed", "swap_data: changed"] {
        kill_after(&site, &recover, task);
    }
    site.run(&recover).exits(0).is_healthy(3);
    let members = Members::of(&site, 3);
    assert_eq!(value(&members), "last");
    site.run("deploy").exits(0).is_unchanged(3);

    // Two disks fail while a client writes. The survivor runs, and has led, so it has every acknowledged write.
    let leader = members.leader();
    let writer = members.writer("during");
    eventually("the client writes", Duration::from_secs(30), || !members.etcdctl(1, "get during/9").is_empty());
    (1..=3).filter(|host| *host != leader).for_each(|host| drop(lose_disk(host)));
    eventually("the quorum is lost", Duration::from_secs(30), || {
        site.run("explain").contains("etcd-ha recover -i lab.yaml")
    });
    site.run("backup").exits(3).says(&["a backup needs a member that is up to date"]);
    site.run(RECOVER).exits(0).is_healthy(3).never_says(&["may lack the last writes"]);
    writer.stop();
    site.run(UNDO).exits(4).says(&["clients would have no cluster", "`--allow-outage`"]);
    members.assert_healthy();
    site.run(&format!("{UNDO} --allow-outage")).exits(0).says(&["only 0 of 3 members are healthy"]);
}
