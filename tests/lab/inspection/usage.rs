//! `usage`, compared with known writes and with the sizes that etcd reports.

use crate::members::Members;
use crate::site::{Inventory, Site, files_below};
use crate::waiting::eventually;
use serde_json::Value;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(120);
/// The size of each value in bytes.
const VALUE: u64 = 100_000;

fn usage(site: &Site, backup: &str) -> Value {
    serde_json::from_str(&site.run(&format!("usage {backup} -o json")).exits(0).stdout).unwrap()
}

/// How many whole values fit into the live data and into the history.
fn values(amount: &Value) -> [u64; 2] {
    ["live", "history"].map(|part| amount[part].as_u64().unwrap() / VALUE)
}

fn advice(usage: &Value) -> Vec<&str> {
    usage["advice"].as_array().unwrap().iter().map(|advice| advice["kind"].as_str().unwrap()).collect()
}

/// The usage, once it has these [`values`] and agrees with the member's own sizes.
fn agreed_usage(site: &Site, members: &Members<'_>, want: [u64; 2]) -> Value {
    let mut found = Value::Null;
    eventually("usage agrees with dbSize and dbSizeInUse", LIMIT, || {
        // etcd counts freed pages only after later writes.
        site.lab.read("node01", &format!("for i in 1 2 3 4 5 6; do {} put tick 1 || :; done", members.etcdctl_line(1)));
        found = usage(site, "");
        let host = found["source"].as_str().unwrap().strip_prefix("snapshot of node0").unwrap().parse().unwrap();
        let status: Value = serde_json::from_str(&members.etcdctl(host, "endpoint status -w json")).unwrap();
        let number = |value: &Value| value.as_u64().unwrap();
        let (size, in_use) = (number(&status[0]["Status"]["dbSize"]), number(&status[0]["Status"]["dbSizeInUse"]));
        let ours = number(&found["size"]);
        eprintln!("{found} beside {size} and {in_use}");
        values(&found) == want
            && ours.abs_diff(size) < VALUE
            && (ours - number(&found["free"])).abs_diff(in_use) < VALUE
    });
    found
}

pub fn the_shares_follow_writes_and_a_compaction() {
    let site = Site::up(3).with_release();
    // Otherwise the members would free the space that is to be measured.
    let sections = "auto_maintain: false\n".to_owned();
    site.write(&Inventory { settings: "quota-backend-bytes: 8MiB".to_owned(), sections, ..site.inventory(1..=3) });
    site.run("deploy").exits(0);
    let members = Members::of(&site, 3);
    let etcdctl = members.etcdctl_line(1) + " --command-timeout 60s";
    let puts = |count: u32, key: &str| {
        format!(
            "for i in $(seq {count}); do head -c {VALUE} /dev/zero | tr '\\0' x | {etcdctl} put {key} || exit; done"
        )
    };
    site.lab.read("node01", &puts(4, "/registry/pods/shop/$i"));
    site.lab.read("node01", &puts(21, "/registry/leases/one"));

    agreed_usage(&site, &members, [5, 20]);
    // The advice compares the history with the free pages, whose number depends on the timing of etcd's commits.
    site.lab.read("node01", &format!("{etcdctl} defrag --cluster"));
    let before = agreed_usage(&site, &members, [5, 20]);
    let [leases, pods] = [0, 1].map(|index| &before["prefixes"][index]);
    assert_eq!((leases["prefix"].as_str(), values(leases)), (Some("/registry/leases/"), [1, 20]));
    assert_eq!((pods["mostly"]["prefix"].as_str(), values(pods)), (Some("/registry/pods/shop/"), [4, 0]));
    assert_eq!(advice(&before)[..2], ["compact", "maintain"], "{before}");

    site.run("backup").exits(0);
    let backup = usage(&site, "latest");
    for field in ["revision", "keys", "live", "history", "prefixes"] {
        assert_eq!(backup[field], before[field], "{field}");
    }

    site.lab.read("node01", &format!("{etcdctl} compact --physical {}", before["revision"]));
    let after = agreed_usage(&site, &members, [5, 0]);
    assert!(after["free"].as_u64().unwrap() >= 19 * VALUE, "{after}");
    assert_eq!(advice(&after), ["maintain"], "{after}");

    // Live data up to the quota. The write that reaches it fails.
    site.lab.exec("node01", &puts(100, "/registry/events/noisy/$i"));
    eventually("the alarm is raised", LIMIT, || members.etcdctl(1, "alarm list").contains("NOSPACE"));
    site.run("status").exits(3).says(&["`etcd-ha usage` shows what fills it"]);
    site.run("usage").exits(0).says(&[
        "of the quota of 8.00 MiB",
        "the alarm NOSPACE is raised",
        "delete keys below `/registry/events/noisy/`",
    ]);
    let left = files_below(&site.path("state/etcd-ha/lab/incoming"));
    assert!(left.is_empty(), "{left:?}");
}
