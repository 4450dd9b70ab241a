//! Slows a cluster down under a writer. The first finding of `explain` names the cause and the host.

use crate::fixture::{Lab, skip};
use crate::members::{Members, node};
use crate::site::{Site, local_etcdctl, shell};
use crate::waiting::eventually;
use crate::writer::connect;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

const KINDS: [&str; 7] =
    ["slow-disk", "slow-link", "slow-cpu", "frozen-host", "oom-kill", "expensive-requests", "defragmentation"];
const SECRET: &str = "a-value-that-stays-in-etcd";

fn now() -> String {
    OffsetDateTime::now_utc().format(&Rfc3339).unwrap()
}

/// Runs `tests/lab/slow`.
fn slow(site: &Site, words: &str) {
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/slow"));
    let output = command.args(words.split(' ')).env("LAB_ID", site.lab.id().to_string()).output().unwrap();
    assert!(output.status.success(), "{words}: {output:?}");
}

/// Why this machine cannot cause this kind of slowness. A controller that the kernel has given to cgroups v1 is missing from v2.
fn find_obstacle(kind: &str) -> Option<String> {
    let controller = match kind {
        "slow-disk" => "io",
        "slow-cpu" => "cpu",
        "oom-kill" => "memory",
        _ => return None,
    };
    let controllers_of_v2 = Path::new("/sys/fs/cgroup/cgroup.controllers");
    if !controllers_of_v2.exists() {
        return None;
    }
    if fs::read_to_string(controllers_of_v2).unwrap().split_whitespace().any(|name| name == controller) {
        return None;
    }
    Some(format!("cgroups v2 lack the controller `{controller}`"))
}

/// The file that `explain --save` writes.
pub fn report(site: &Site, since: &str) -> Value {
    let _ = fs::remove_file(site.path("report.json"));
    eprintln!("{}", site.run(&format!("explain --since {since} --save report.json")).exits(0).stdout);
    let text = fs::read_to_string(site.path("report.json")).unwrap();
    assert!(!text.contains(SECRET) && !text.contains("BEGIN"), "{text}");
    serde_json::from_str(&text).unwrap()
}

/// Each host's log and metrics are read, and the time line shows that a member started.
pub fn assert_complete_report(site: &Site) {
    let timeline = &report(site, "1h")["timeline"];
    assert_eq!(timeline["gaps"], json!([]));
    assert!(timeline["events"].as_array().unwrap().iter().any(|event| event["event"] == "start"), "{timeline}");
}

/// Keeps the evidence for the tests of the rules, if `ETCD_HA_SLOW_RECORD` names a folder. `KIND.HOST...` begins its name.
fn record(name: &str, report: &Value) {
    if let Some(folder) = std::env::var_os("ETCD_HA_SLOW_RECORD") {
        fs::write(Path::new(&folder).join(format!("{name}.json")), format!("{}\n", report["evidence"])).unwrap();
    }
}

/// Writes so many megabytes, in values of 10 kB.
fn fill(members: &Members<'_>, megabytes: usize) {
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let mut client = connect(&members.pki, &members.site.lab.address(1)).await.unwrap();
        for part in 0..megabytes {
            let put = |key| etcd_client::TxnOp::put(format!("/registry/pods/{part}/{key}"), SECRET.repeat(385), None);
            client.txn(etcd_client::Txn::new().and_then((0..100).map(put).collect::<Vec<_>>())).await.unwrap();
        }
    });
}

fn on_loop_devices() -> Site {
    if !Path::new("/dev/loop-control").exists() {
        skip("there is no loop device");
    }
    let lab = Lab::empty();
    lab.start(3, "bookworm", &[("LAB_DISK", "loop")]);
    let site = Site::on(lab, 3);
    site.run("deploy").exits(0);
    site
}

/// Causes one kind of slowness on a new cluster, and asks when it is over. Returns whether the first finding is right.
fn play(kind: &str, chance: &mut StdRng, number: usize) -> bool {
    let site = if kind == "slow-disk" { on_loop_devices() } else { Site::deployed() };
    let members = Members::of(&site, 3);
    let (host, seconds, leader) = (chance.random_range(1..=3), chance.random_range(12..=18), members.leader());
    let (name, mut hosts) = (node(host), vec![node(host)]);
    match kind {
        "expensive-requests" => fill(&members, chance.random_range(120..=150)),
        "defragmentation" => fill(&members, chance.random_range(150..=200)),
        _ => {}
    }
    let (since, writer) = (now(), members.writer("load"));
    match kind {
        "slow-disk" => slow(&site, &format!("{seconds} disk {name} {}", chance.random_range(3..=8))),
        "slow-cpu" => slow(&site, &format!("{seconds} cpu {name} {}", chance.random_range(20..=40))),
        "frozen-host" => slow(&site, &format!("{seconds} frozen {name}")),
        "oom-kill" => slow(&site, &format!("5 memory {name}")),
        "slow-link" => {
            // No write passes between two followers.
            hosts.push(node(if host == leader { host % 3 + 1 } else { leader }));
            slow(&site, &format!("{seconds} link {name} {} {}", hosts[1], chance.random_range(35..=100)));
        }
        "expensive-requests" => {
            let tls =
                "--cacert lab.pki/ca.pem --cert lab.pki/admin.pem --key lab.pki/admin-key.pem --command-timeout 1m";
            let get = format!(
                "{} {tls} --endpoints {} get /registry/pods/ --prefix",
                local_etcdctl(&site).display(),
                members.endpoint(host)
            );
            shell(&site.path(""), &format!("seq 18 | env NO_PROXY='*' xargs -P 6 -I @ {get} >/dev/null"));
        }
        _ => {
            // On a fast machine, a single one is too short to do harm.
            let begun = Instant::now();
            while begun.elapsed() < Duration::from_secs(3) {
                members.etcdctl(host, "--command-timeout 1m defrag");
            }
        }
    }
    site.wait_until_healthy();
    writer.stop();
    let report = report(&site, &since);
    let name = format!("{kind}.{}.{number}", hosts.join("."));
    record(&name, &report);
    let first = &report["findings"][0];
    let headline = format!("{}: {}", first["host"], first["cause"]);
    let is_right =
        first["kind"] == kind && (1..=3).map(node).all(|host| headline.contains(&host) == hosts.contains(&host));
    eprintln!("{name}: {}", if is_right { "right" } else { "WRONG" });
    is_right
}

/// `ETCD_HA_SLOW_ROUNDS` and `ETCD_HA_SLOW_SEED` choose other runs.
pub fn nine_of_ten_causes_are_named() {
    let number =
        |name: &str| std::env::var(format!("ETCD_HA_SLOW_{name}")).ok().map(|value| value.parse::<usize>().unwrap());
    let (rounds, mut chance) =
        (number("ROUNDS").unwrap_or(KINDS.len()), StdRng::seed_from_u64(number("SEED").unwrap_or(1) as u64));
    let mut results = Vec::new();
    for round in 0..rounds {
        let kind = KINDS[round % KINDS.len()];
        match find_obstacle(kind) {
            Some(obstacle) => eprintln!("skipped: {obstacle}"),
            None => results.push(play(kind, &mut chance, round)),
        }
    }
    let right = results.iter().filter(|is_right| **is_right).count();
    eprintln!("{right} of {} are right", results.len());
    assert!(right * 10 >= results.len() * 9);
}

pub fn a_frozen_leader_is_a_cause_and_a_rolling_change_is_none() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let (since, writer) = (now(), members.writer("load"));
    eventually("the writer has worked", Duration::from_secs(60), || !members.etcdctl(1, "get load/20").is_empty());
    let quiet = report(&site, &since);
    record("none.quiet", &quiet);
    assert_eq!(quiet["findings"], json!([]));
    assert_eq!(site.path("report.json").metadata().unwrap().permissions().mode() & 0o777, 0o600);
    site.run("explain --save report.json").exits(2).says(&["`report.json` exists"]);
    site.run("explain --since 1h --until 2h").exits(2).says(&["`--until` is not after"]);

    site.write_settings("snapshot-count: 1001");
    site.run("deploy").exits(0);
    let changed = report(&site, &since);
    record("none.rolling", &changed);
    assert!(changed["findings"].as_array().unwrap().iter().all(|finding| finding["kind"] == "own-run"));
    let events = |report: &Value, name: &str| {
        report["timeline"]["events"].as_array().unwrap().iter().filter(|event| event["event"] == name).count()
    };
    assert_eq!(["start", "handover", "election"].map(|name| events(&changed, name)), [3, 1, 0]);
    assert_eq!(changed["timeline"]["runs"][0]["command"], "deploy");

    let (leader, until) = (node(members.leader()), now());
    slow(&site, &format!("12 frozen {leader}"));
    site.wait_until_healthy();
    writer.stop();
    let before = site.host_states(1..=3);
    let frozen = report(&site, &since);
    record(&format!("frozen-host.{leader}.after-a-change"), &frozen);
    assert_eq!(
        (&frozen["findings"][0]["kind"], &frozen["findings"][0]["host"]),
        (&json!("frozen-host"), &json!(leader))
    );
    assert!(events(&frozen, "election") > 0);
    site.assert_unchanged(&before);
    site.lab.run(&["kill", "node03"]);
    site.run(&format!("explain --since {since} --until {until}"))
        .exits(3)
        .says(&["node03: the host does not answer", "`deploy` by "])
        .never_says(&["was frozen"]);
}

pub fn a_leader_that_is_still_frozen_gets_the_election_after_a_run() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let since = now();
    site.run("restart --yes").exits(0);
    let leader = members.leader();
    site.lab.read(&node(leader), "systemctl kill -s STOP etcd");
    let follower = leader % 3 + 1;
    let write = format!("{} --command-timeout 500ms put key value", members.etcdctl_line(follower));
    eventually("the others have a leader", Duration::from_secs(60), || {
        site.lab.exec(&node(follower), &write).status.success()
    });

    site.run(&format!("explain --since {since} --save report.json")).exits(3);
    let report: Value = serde_json::from_slice(&fs::read(site.path("report.json")).unwrap()).unwrap();
    let freeze = report["findings"].as_array().unwrap().iter().find(|finding| finding["kind"] == "frozen-host");
    let freeze = freeze.unwrap_or_else(|| panic!("{report}"));
    assert_eq!(freeze["host"], json!(node(leader)));
    assert!(freeze["because"].to_string().contains("election (won by"), "{report}");
}

pub fn plain_explain_names_a_disk_that_is_slow_now() {
    if let Some(obstacle) = find_obstacle("slow-disk") {
        skip(&obstacle);
    }
    let site = on_loop_devices();
    let members = Members::of(&site, 3);
    let writer = members.writer("load");
    std::thread::scope(|scope| {
        scope.spawn(|| slow(&site, "30 disk node02 8"));
        let slow_writes =
            || site.lab.read("node02", "journalctl -u etcd | grep -c 'request stats' || :").parse::<u32>().unwrap();
        eventually("writes are slow", Duration::from_secs(20), || slow_writes() >= 4);
        site.run("explain --timeout 10").exits(0).says(&["node02: a slow disk"]);
    });
    writer.stop();
}
