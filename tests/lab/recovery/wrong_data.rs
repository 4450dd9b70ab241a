//! Members whose data is wrong, damaged or another cluster's: no command calls that healthy, and `replace` repairs it.

use crate::members::{Members, node};
use crate::site::{Inventory, Site};
use crate::waiting::eventually;
use std::time::Duration;

const REPAIR: &str = "etcd-ha repair -i lab.yaml";
const LIMIT: Duration = Duration::from_secs(60);

/// Runs a script in a host's data directory while its member is stopped.
fn tamper(site: &Site, host: usize, script: &str) {
    let script = format!(
        "set -e; systemctl stop etcd; cd /var/lib/etcd; {script}; chown -R etcd:etcd .; systemctl start --no-block etcd"
    );
    site.lab.read(&node(host), &script);
}

/// Checks that every command blames this host and no other, and that `replace` repairs it.
#[track_caller]
fn is_replaced(members: &Members<'_>, host: usize, cause: &str) {
    let (site, name) = (members.site, node(host));
    eventually("explain names the cause", LIMIT, || {
        let said = site.run("explain");
        said.contains(&format!("{name}: {cause}")) && said.contains(REPAIR)
    });
    let said = site.run("explain").exits(3).never_says(&[" mv "]);
    assert_eq!(said.stdout.matches(REPAIR).count(), 1, "{}", said.report());
    site.run("status").exits(3).says(&["2 of 3 voters"]);
    site.run("health").exits(3);
    let deploy = site.run("deploy").says(&[&format!("`etcd-ha replace {name}`")]).ends("nothing was changed");
    assert_ne!(deploy.code, Some(0));
    site.run(&format!("replace {name}")).exits(0).is_healthy(3);
    assert_eq!(members.etcdctl(host, "get key --print-value-only"), "the-truth");
    members.assert_healthy();
}

pub fn members_with_other_data_are_named_and_replaced() {
    let site = Site::up(3).with_release();
    let inventory = site.inventory(1..=3);
    let option =
        if inventory.version.as_str() < "3.6" { "experimental-corrupt-check-time" } else { "corrupt-check-time" };
    site.write(&Inventory { settings: format!("{option}: 2s"), ..inventory });
    site.run("deploy").exits(0);
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put key the-truth");
    site.run("status --strict").exits(0);

    tamper(&site, 2, "LC_ALL=C sed -i s/the-truth/a-mistake/g member/snap/db");
    eventually("etcd raises its alarm", LIMIT, || site.run("status").contains("WRITES ARE REFUSED (CORRUPT)"));
    is_replaced(&members, 2, "its data differs from the majority's");
    site.write(&site.inventory(1..=3));
    site.run("status").exits(0);
    site.run("status --strict").exits(3).says(&["differs from the inventory"]);
    site.run("deploy").exits(0);

    // The first host is restored by hand, and then forced into a cluster of its own.
    members.etcdctl(1, "snapshot save /root/s.db");
    tamper(&site, 1, "rm -r member; etcdutl snapshot restore /root/s.db --data-dir /root/r; mv /root/r/member .");
    is_replaced(&members, 1, "it belongs to a separate cluster");
    let force = "systemd-run -q -u forced -p Type=notify etcd --data-dir /var/lib/etcd --force-new-cluster; systemctl stop forced";
    tamper(&site, 1, force);
    let stop = "`etcd-ha stop --limit node01`";
    eventually("explain names the cause", LIMIT, || {
        site.run("explain").contains("etcd-ha stop -i lab.yaml --limit node01")
    });
    site.run("deploy").exits(4).says(&[stop]).never_says(&["etcd-ha replace"]);
    site.run("stop --limit node01").exits(0);
    eventually("the others serve again", LIMIT, || site.run("status").contains("2 of 3 voters"));
}

pub fn one_repair_mends_a_member_that_is_down_beside_one_with_other_data() {
    // Three agreeing members have to outvote the wrong one.
    let site = Site::up(5).with_release();
    site.write(&site.inventory(1..=5));
    site.run("deploy").exits(0);
    let members = Members::of(&site, 5);
    members.etcdctl(1, "put key the-truth");
    assert_eq!(members.etcdctl(5, "get key --print-value-only"), "the-truth");

    tamper(&site, 5, "LC_ALL=C sed -i s/the-truth/a-mistake/g member/snap/db");
    eventually("explain names the cause", LIMIT, || site.run("explain").contains("node05: its data differs"));
    site.lab.read("node04", "systemctl stop etcd; rm /etc/systemd/system/etcd.service; systemctl daemon-reload");

    site.run("repair --dry-run").never_says(&["no majority agrees", "refused", "etcd-ha recover"]);
    site.run("repair").exits(0).is_healthy(5);
    for host in [4, 5] {
        assert_eq!(members.etcdctl(host, "get key --print-value-only"), "the-truth");
    }
    members.assert_healthy();
}

pub fn members_without_a_database_or_a_log_count_as_lost() {
    let site = Site::up(3).with_release();
    let mut inventory = site.inventory(1..=3);
    inventory.hosts[2].2 = "paths: { wal: /srv/wal }".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0);
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put key the-truth");
    site.run("backup").exits(0);
    site.run("restore latest --yes-restore lab").exits(0);
    site.run("status --strict").exits(0);

    // A unit without the check would let etcd build an empty database from its log.
    site.lab.read(
        "node02",
        "systemctl stop etcd; rm /var/lib/etcd/member/snap/*; touch /etc/etcd/join; systemctl start --no-block etcd",
    );
    // From 3.7 on, etcd itself refuses that after a restore.
    let does_etcd_refuse = site.version.parse::<semver::Version>().unwrap().minor >= 7;
    if does_etcd_refuse {
        let names_cause = || site.run("explain").contains("node02: the database file is missing");
        eventually("explain names the cause", LIMIT, names_cause);
        site.run("deploy").exits(1).says(&["`etcd-ha explain` names the command", "nothing was changed"]);
        site.run("explain").exits(3).says(&[REPAIR]);
        site.run("repair").exits(0).is_healthy(3);
        assert_eq!(members.etcdctl(2, "get key --print-value-only"), "the-truth");
    } else {
        is_replaced(&members, 2, "its data differs from the majority's");
    }
    tamper(&site, 3, "rm -r ./*");
    is_replaced(&members, 3, "the member has lost its data: there is a write-ahead log, but no database");
    tamper(&site, 1, "dd if=/dev/zero of=$(ls member/wal/*.wal) bs=256K count=1 conv=notrunc; touch notes.txt");
    is_replaced(&members, 1, "the write-ahead log in /var/lib/etcd/member/wal is damaged");

    site.lab.read("node02", "rm /var/lib/etcd/member/snap/db");
    site.run("explain").exits(3).says(&["node02: the member serves from deleted files", REPAIR]);
    site.run("restart").exits(4).says(&["the data files of `node02` are gone"]);
    site.run("replace node02").exits(0).is_healthy(3);
    site.run("status --strict").exits(0);
}
