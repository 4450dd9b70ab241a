//! The members' backups in the months between two commands. The test of a year, in the crate `backup`, has the long histories.

use crate::defaults::{backups_on, run_round};
use crate::members::{Members, node};
use crate::site::{Inventory, Site, shell};
use crate::waiting::eventually;
use std::time::Duration;

fn write_backup_section(site: &Site, hosts: usize, keys: &str) {
    site.write(&Inventory { sections: format!("backup: {{ {keys} }}\n"), ..site.inventory(1..=hosts) });
}

pub fn backups_are_spread_over_the_members_and_move_when_one_leaves() {
    let site = Site::up(4).with_release();
    write_backup_section(&site, 3, "schedule: '2099-01-01', keep: { last: 2 }");
    site.run("deploy").exits(0);
    Members::of(&site, 3).etcdctl(1, "put key kept");
    for _ in 0..3 {
        run_round(&site, 3);
    }
    assert_eq!([1, 2, 3].map(|host| backups_on(&site, host).len()), [1; 3]);

    let moved = backups_on(&site, 3).remove(0);
    site.run(&format!("replace node03 --with node04={}", site.lab.address(4))).exits(0).says(&["moved 1 backup"]);
    assert_eq!(site.lab.read("node03", "ls -A /var/backups/etcd"), "");
    assert_eq!(site.run(&format!("backup get {moved} key")).exits(0).stdout, "kept");
    let holder = [1, 2, 4].into_iter().find(|host| backups_on(&site, *host).contains(&moved)).unwrap();
    for _ in 0..6 {
        run_round(&site, 4);
    }
    assert_eq!(backups_on(&site, holder).len(), 2);
    assert!(!backups_on(&site, holder).contains(&moved), "retention covers it");

    // No member that stays has room beyond its reserve.
    for host in [1, 2] {
        site.lab.read(&node(host), "mount -t tmpfs -o size=200m,mode=700 small /var/backups/etcd");
    }
    let kept = backups_on(&site, 4);
    site.run("remove node04 --yes").exits(0).says(&[&kept[0], &kept[1]]);
    assert_eq!(backups_on(&site, 4), kept);
    assert!(backups_on(&site, 1).is_empty() && backups_on(&site, 2).is_empty());
}

pub fn extra_rounds_displace_no_scheduled_backup() {
    let site = Site::deployed_alone();
    // The timer fires once, as at the full hour.
    site.lab.read(
        "node01",
        "sed -i 's/^OnCalendar=.*/OnActiveSec=1/' /etc/systemd/system/etcd-ha-backup.timer
         systemctl daemon-reload; systemctl restart etcd-ha-backup.timer",
    );
    let is_idle = || site.lab.read("node01", "systemctl is-active etcd-ha-backup || :") == "inactive";
    let has_one_after = |older: &[String]| backups_on(&site, 1).last() > older.last() && is_idle();
    eventually("the timer's backup is there", Duration::from_secs(60), || has_one_after(&[]));
    let scheduled = backups_on(&site, 1).remove(0);
    for client in ["a", "b", "c", "d", "e", "f"] {
        let before = backups_on(&site, 1);
        site.run(&format!("certs issue --name {client}")).exits(0);
        site.run(&format!("certs revoke {client} --yes")).exits(0);
        eventually("a backup has the revocation", Duration::from_secs(60), || has_one_after(&before));
    }
    let kept = backups_on(&site, 1);
    // If the full hour has passed meanwhile, the last one before it stays, too.
    assert!(kept[0] == scheduled && kept.len() <= 3, "{kept:?}");

    // The job's backups are no stray copies of the data.
    site.lab.read("node01", &format!("{} put key kept", Members::of(&site, 1).etcdctl_line(1)));
    run_round(&site, 1);
    site.lab.read("node01", "systemctl stop etcd; rm -r /var/lib/etcd/member");
    site.run("explain").says(&[" latest"]).never_says(&["unused copy"]);
}

pub fn status_knows_the_target_and_the_plain_backups() {
    let site = Site::up_from(2, "clients").with_release();
    let target = format!("targets: ['ssh://ops@{}/home/ops/etcd']", site.lab.address(2));
    write_backup_section(&site, 1, &target);
    site.run("deploy").exits(0).says(&["backups    hourly"]);
    run_round(&site, 1);
    site.run("status --strict").exits(3).says(&["NONE"]);
    site.run("backup").exits(0);
    site.run("status --strict").exits(0).says(&["/home/ops/etcd`: "]);

    let plain = backups_on(&site, 1).remove(0);
    let recipient =
        shell(&site.path(""), "age-keygen -o other.key; age-keygen -o backup.key; age-keygen -y backup.key");
    write_backup_section(&site, 1, &format!("encrypt: {{ recipients: {recipient} }}"));
    site.run("deploy").exits(0);
    run_round(&site, 1);
    site.run("backup verify latest").exits(0);
    assert_ne!(site.run("backup verify latest --identity other.key").code, Some(0));
    run_round(&site, 1);
    assert!(backups_on(&site, 1).contains(&plain), "nobody has decrypted a backup yet");
    site.run("status").exits(0).says(&[&plain]);
    site.run("backup verify latest --identity backup.key").exits(0);
    run_round(&site, 1);
    assert!(backups_on(&site, 1).iter().all(|name| name.ends_with(".db.age")), "{:?}", backups_on(&site, 1));
    site.run("status").exits(0).never_says(&["not encrypted"]);
}

pub fn a_deploy_promises_no_backups_without_room() {
    let site = Site::up(1).with_release();
    site.lab.read("node01", "mkdir -p /var/backups/etcd; mount -t tmpfs -o size=200m,mode=700 small /var/backups/etcd");
    site.run("deploy").exits(0).says(&["backups    NONE"]).never_says(&["backups    hourly"]);
    run_round(&site, 1);
    assert!(backups_on(&site, 1).is_empty());
}
