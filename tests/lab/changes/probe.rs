//! `--probe`: write errors and delays that a client sees during a run.

use crate::members::{Members, node};
use crate::site::{Ran, Site};
use crate::waiting::{eventually, nothing_left};
use common::testing::in_time;
use serde_json::Value;
use std::time::Duration;

const WAIT: &str = "{ name: wait, plays: [{ name: Wait, hosts: [node01], \
                    tasks: [{ command: { argv: [sleep, '5'] } }] }] }";

/// The `probed` event of the run.
#[track_caller]
fn probed(ran: &Ran) -> Value {
    let events = ran.stdout.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let probed: Vec<_> = events.filter(|event| event["event"] == "probed").collect();
    assert_eq!(probed.len(), 1, "{ran:?}");
    probed[0].clone()
}

/// The keys below the probe's prefix.
fn keys(members: &Members<'_>) -> String {
    members.etcdctl(1, "get _etcd-ha/ --prefix --keys-only")
}

pub fn the_probe_reports_failed_and_delayed_writes() {
    let site = Site::up(3).with_release();
    // The probe starts when the cluster exists.
    site.run("deploy --probe").exits(0).served_clients();
    let members = Members::of(&site, 3);
    assert_eq!(keys(&members), "");

    let mut inventory = site.inventory(1..=3);
    inventory.settings = "snapshot-count: 9000".to_owned();
    site.write(&inventory);
    let pids = site.pids();
    let ran = site.run("deploy --probe -o json").exits(0);
    for host in 1..=3 {
        assert_ne!(site.pid(host), pids[host - 1], "{} was not restarted", node(host));
    }
    let rolling = probed(&ran);
    assert_eq!(rolling["failed"], 0, "{rolling}");
    assert!(rolling["writes"].as_u64() > Some(20) && rolling["leader_changes"].as_u64() >= Some(1), "{rolling}");
    assert_eq!(keys(&members), "");
    assert_eq!(members.etcdctl(1, "lease list"), "found 0 leases");

    // Without a quorum, writes fail with a timeout. That does not delay the run.
    site.write_file("wait.yaml", WAIT);
    let run = site.start("playbook run wait.yaml --probe -o json");
    eventually("the probe writes", Duration::from_secs(20), || !keys(&members).is_empty());
    for host in [2, 3] {
        site.lab.read(&node(host), "systemctl stop etcd");
    }
    let ran = run.wait().exits(0);
    let lost = probed(&ran);
    assert!(lost["failed"].as_u64() > Some(0), "{lost}");
    assert!(lost["retried"].as_u64() >= lost["failed"].as_u64(), "{lost}");
    assert!(lost["longest_gap"].as_f64() > Some(1.0), "{lost}");
    assert_eq!(lost["during"], "node01 command", "{lost}");
    in_time(ran.took, 25);
    let ran = site.run("playbook run wait.yaml --probe").exits(0);
    assert!(ran.stderr.contains("probe: no member accepted a write\n"), "{ran:?}");
    for host in [2, 3] {
        site.lab.read(&node(host), "systemctl start etcd");
    }
    site.run("deploy").exits(0);

    // A killed run leaves its key behind until the lease expires, and so does a run that ends without a quorum.
    let left = keys(&members);
    let run = site.start("playbook run wait.yaml --probe");
    let another = || keys(&members).lines().any(|key| !left.contains(key));
    eventually("the probe writes", Duration::from_secs(20), another);
    run.kill();
    nothing_left("keys", Duration::from_secs(120), || keys(&members));
    assert_eq!(members.etcdctl(1, "lease list"), "found 0 leases");
}

pub fn a_drill_kills_the_leader_and_starts_it_again() {
    let site = Site::deployed();
    let before = site.pids();
    site.run("drill").exits(2).says(&["without a terminal, use `--yes`"]);
    let ran = site.run("drill --yes --svg drill.svg").exits(0).is_healthy(3);
    ran.says(&["killed and started again", "longest gap ", " leader change", "the client's waits over ", "drill.svg"]);
    assert!(std::fs::read_to_string(site.path("drill.svg")).unwrap().starts_with("<svg "));
    let killed: Vec<_> = (1..=3).filter(|host| site.pid(*host) != before[host - 1]).collect();
    assert_eq!(killed.len(), 1, "{killed:?}");

    site.lab.read("node03", "systemctl stop etcd");
    site.run("drill --yes --member node01").fails(4, "gate.already-down").says(&["`node03` is already down"]);
    site.lab.read("node03", "systemctl start etcd");

    // The host starts the member by itself if the run is killed.
    let run = site.start("drill --yes --member node02");
    let down =
        || ["inactive", "failed"].contains(&site.lab.read("node02", "systemctl is-active etcd || true").as_str());
    eventually("the member is down", Duration::from_secs(30), down);
    run.kill();
    eventually("the member is up", Duration::from_secs(40), || site.run("health").code == Some(0));
    site.run("deploy").exits(0).is_unchanged(3);
    let timers = "systemctl list-units --all --no-legend '*crash*'";
    nothing_left("timers", Duration::from_secs(40), || site.lab.read("node02", timers));
}
