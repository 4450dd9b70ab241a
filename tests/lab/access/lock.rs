//! Only one run at a time can change a cluster.

use crate::broken::reset_hosts;
use crate::members::{Members, node};
use crate::site::{Running, Site, assert_same_files};
use crate::waiting::eventually;
use common::testing::in_time;
use std::time::{Duration, Instant};

pub fn only_one_of_twenty_concurrent_deploys_makes_changes() {
    let site = Site::up(3);
    let running: Vec<_> = (0..20).map(|_| site.start("deploy")).collect();
    let ran: Vec<_> = running.into_iter().map(|running| running.wait()).collect();
    let (mut changed, mut locked) = (0, 0);
    for ran in ran {
        match ran.code {
            Some(5) => {
                locked += 1;
                ran.says(&["another run holds the lock: `etcd-ha deploy` of ", "nothing was changed"]);
            }
            // A run that starts after the others finds nothing to do.
            _ if ran.contains("lab is up to date") => drop(ran.exits(0)),
            _ => {
                changed += 1;
                ran.exits(0).is_healthy(3);
            }
        }
    }
    assert_eq!(changed, 1);
    assert!(locked >= 15, "{locked}");
    Members::of(&site, 3).assert_healthy();
    site.run("lock status").exits(0).says(&["cluster lab: nobody holds the lock, 3 of 3 hosts asked"]);
    site.run("deploy").exits(0).is_unchanged(3);
}

/// Starts a deploy that holds all locks, and waits until it uploads to node03 and the other hosts have all files.
fn start_deploy(site: &Site) -> Running {
    let running = site.start("deploy");
    wait_for_upload(site);
    running
}

fn wait_for_upload(site: &Site) {
    let there = |host: &str, what: &str| !site.lab.read(host, &format!("ls -d {what} 2>/dev/null || true")).is_empty();
    eventually("an upload", Duration::from_secs(60), || {
        there("node03", "/opt/etcd/releases/.incoming.*/new/*")
            && ["node01", "node02"].iter().all(|host| there(host, "/etc/etcd/generations/*/etcd.service"))
    });
}

/// The content of each host's lock file, which names the run.
fn holders(site: &Site) -> Vec<String> {
    let holder = |host| site.lab.read(&node(host), "head -n 1 /run/etcd-ha/holder 2>/dev/null || true");
    (1..=3).map(holder).collect()
}

pub fn a_lock_names_its_holder_and_ends_with_it() {
    let site = Site::up(3);
    site.lab.run(&["rate", "node03", "4mbit"]);

    // Other runs that change the cluster stop, and those that only read it continue.
    let running = start_deploy(&site);
    let manifests = || site.manifest(1) + &site.manifest(2);
    let before = manifests();
    let status = site.run("lock status").exits(5);
    assert_eq!(status.stdout.lines().count(), 4, "{status:?}");
    status.says(&["node01  deploy ", "node03  deploy ", " s ago)"]);
    site.run("restart").exits(5).says(&["error: lab: host `node01`: another run holds the lock"]);
    site.run("plan").exits(0);
    site.run("status").never_says(&["lock"]);
    assert_same_files(&before, &manifests());

    // A killed run releases its locks.
    let before = holders(&site);
    running.kill();
    let killed = Instant::now();
    let next = site.start("deploy");
    let entered = |(holder, before): (&String, &String)| !holder.is_empty() && holder != before;
    eventually("the next one enters", Duration::from_secs(5), || holders(&site).iter().zip(&before).all(entered));
    eprintln!("the next run has all locks {:?} after the kill", killed.elapsed());
    wait_for_upload(&site);

    // The lock of a paused run can be released. When the run continues, it may not change anything, neither over its
    // old connections nor over new ones.
    let mut next = Some(next);
    for broken in [false, true] {
        let next = next.take().unwrap_or_else(|| {
            site.lab.run(&["rate", "node03", "4mbit"]);
            reset_hosts(&site);
            start_deploy(&site)
        });
        next.signal("STOP");
        site.run("lock release").exits(2).says(&["`lock release` asks on the terminal, and there is none"]);
        site.run("lock release --yes").exits(0).says(&["node01: taken away from `etcd-ha deploy` of "]);
        site.run("lock release --yes").exits(0).says(&["nobody holds the lock"]);
        site.lab.run(&["rate", "node03", "off"]);
        if broken {
            site.lab.read("node03", "pkill -KILL -f 'sshd: root@[n]otty'");
        }
        site.run("deploy").exits(0).is_healthy(3);
        let pids = site.pids();
        next.signal("CONT");
        next.wait().exits(5).says(&["this run no longer holds the lock, so it may not go on there"]);
        assert_eq!(site.pids(), pids);
        Members::of(&site, 3).assert_healthy();
        site.run("deploy").exits(0).is_unchanged(3);
    }
}

/// A playbook with a slow step on a host.
const SLOW: &str = r#"
name: slow
plays:
  - name: Wait
    hosts: [node02]
    tasks:
      - command: { argv: [sh, -c, "(sleep 20; touch /run/late) | cat"] }
"#;

/// An ordinary user opens a file with a forged name. In a list of all open files, another user's process looks like a
/// step of the killed run.
const FORGERY: &str = r#"systemd-run -q --unit victim sleep 600
cat >/tmp/forge <<'END'
folder="/tmp/x
/proc/$1/fd:
x 8 -> /run/etcd-ha"
mkdir -p "$folder"
exec sleep 600 8>"$folder/work"
END
systemd-run -q --uid ops --unit forger sh /tmp/forge "$(systemctl show victim -p MainPID --value)"
while [ ! -e /tmp/x* ]; do sleep 0.1; done"#;

/// A host with an absurd uptime, a lock, and a log entry from the year 9999.
const ABSURD: &str = r#"echo '99999999999999999.00 0.00' >/run/uptime
mount --bind /run/uptime /proc/uptime
systemd-run -q --unit holder flock /run/etcd-ha/lock sleep 600
while flock -n /run/etcd-ha/lock true; do sleep 0.1; done
printf 'x\n1 1 0\n{"run":"x","by":"eve@host","command":"deploy"}\n' >/run/etcd-ha/holder
note='"run":"x","by":"eve@host","command":"deploy","version":"3.5.16"'
echo "{\"time\":\"9999-12-31T23:59:59-23:59\",$note}" >>/var/log/etcd-ha/lab.log"#;

pub fn the_next_run_ends_processes_of_a_killed_run() {
    let site = Site::deployed();
    site.write_file("slow.yaml", SLOW);
    let running = site.start("playbook run slow.yaml");
    let runs = || site.lab.read("node02", "pgrep -fc 'touch /run/[l]ate' || true") != "0";
    eventually("the step runs", Duration::from_secs(10), runs);
    site.lab.read("node02", FORGERY);
    running.kill();
    assert!(runs());

    let entered = Instant::now();
    site.run("deploy").exits(0).is_unchanged(3);
    let entered = entered.elapsed();
    eprintln!("the next run ended the step after {entered:?}");
    assert!(!runs());
    assert!(!site.lab.exec("node02", "test -e /run/late").status.success(), "the step ran to its end");
    in_time(entered, 8);
    assert_eq!(site.lab.read("node02", "systemctl is-active forger victim"), "active\nactive");

    site.lab.read("node03", ABSURD);
    let held = site.run("lock status").exits(5);
    held.says(&["node03  deploy ", "1970-01-01"]);
    site.run("lock status -o json").exits(5).says(&["\"seconds\":9999999999"]);
    site.run("history -o json").exits(0).never_says(&["eve@host"]);
    site.run("lock release --yes").exits(0).says(&["node03: taken away from `etcd-ha deploy` of eve@host"]);
}
