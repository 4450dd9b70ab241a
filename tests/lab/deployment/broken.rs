//! Interrupted runs, in cases that the random kills of `soak` rarely hit. The same command finishes the job.

use crate::members::{Members, node};
use crate::site::Site;
use crate::waiting::eventually;
use common::testing::in_time;
use std::thread;
use std::time::Duration;

/// Checks that an interrupted run left no files behind.
#[track_caller]
pub fn assert_no_leftovers(site: &Site) {
    for host in 1..=3 {
        let find = "find /etc/etcd /opt/etcd /usr/local/bin /etc/systemd/system /tmp /var/tmp \\( -name '.incoming*' \
             -o -name '*.new' -o -name 'tmp.*' \\) 2>/dev/null; \
             cd /etc/etcd; ls -d fallback newer join rollback.sh 2>/dev/null; for generation in generations/*; do \
             [ \"$generation\" = \"$(readlink active)\" ] || [ \"$generation\" = \"$(readlink previous)\" ] || \
             echo \"$generation\"; done";
        // Processes of a killed run delete their files themselves, which takes a while on a busy host.
        let mut left = String::new();
        let begun = std::time::Instant::now();
        while begun.elapsed() < Duration::from_secs(60) {
            left = site.lab.read(&node(host), find);
            if left.is_empty() {
                break;
            }
            thread::sleep(Duration::from_millis(500));
        }
        assert_eq!(left, "", "{}", node(host));
    }
}

/// Resets the hosts and the controller to the state before the first deploy.
pub fn reset_hosts(site: &Site) {
    for host in (1..).take_while(|host| site.lab.folder().join(node(*host)).exists()) {
        site.lab.read(
            &node(host),
            "systemctl stop etcd 'etcd-rollback*' 2>/dev/null; systemctl disable --quiet etcd 2>/dev/null; \
             rm -rf /etc/systemd/system/etcd.service* /etc/etcd /opt/etcd /var/lib/etcd /var/backups/etcd /usr/local/bin/etcd* \
             /usr/local/bin/.etcd* /etc/etcd-ha.d/*.spec; systemctl daemon-reload; systemctl reset-failed; userdel etcd 2>/dev/null || true",
        );
    }
    let _ = std::fs::remove_dir_all(site.path("lab.pki"));
    let _ = std::fs::remove_dir_all(site.path("cache"));
    // A deploy refuses to create an empty cluster beside the snapshots of an earlier one.
    for folder in ["snapshots", "recovered", "bases"] {
        let _ = std::fs::remove_dir_all(site.path(&format!("state/etcd-ha/lab/{folder}")));
    }
}

/// The run stops after it started one or two of three members.
pub fn members_that_were_never_started_are_started_by_the_next_run() {
    let site = Site::up(3);
    let playbook = String::from_utf8(site.command("playbook show deploy").output().unwrap().stdout).unwrap();
    let start = "  - name: Activate and start\n    mode: parallel\n";
    let (before, _) = playbook.split_once(start).unwrap();
    for started in ["node01", "node01, node02"] {
        let tasks = "    tasks:\n      - activate\n      - start: { new: true }\n";
        site.write_file("broken.yaml", &format!("{before}{start}    hosts: [{started}]\n{tasks}"));
        let alone = started == "node01";
        site.run("deploy --playbook broken.yaml --health-timeout 5").exits(if alone { 3 } else { 0 });
        if alone {
            // The only running member waits for the others.
            site.run("health").exits(3);
            site.run("deploy").exits(0).is_healthy(3);
            Members::of(&site, 3).assert_healthy();
            reset_hosts(&site);
        }
    }
    let members = Members { hosts: vec![1, 2], ..Members::of(&site, 3) };
    eventually("the first two have a quorum", Duration::from_secs(20), || {
        site.lab.read("node01", "systemctl is-active etcd || true") == "active"
    });
    members.etcdctl(1, "put before kept");
    site.run("deploy").exits(0).is_healthy(3);
    let members = Members::of(&site, 3);
    members.assert_healthy();
    assert_eq!(members.etcdctl(3, "get before --print-value-only"), "kept");
    site.run("deploy").exits(0).is_unchanged(3);
}

pub fn ctrl_c_and_a_closed_terminal_stop_the_run_after_the_current_task() {
    let site = Site::up(3);
    for host in 1..=3 {
        site.lab.run(&["rate", &node(host), "40mbit"]);
    }
    let uploading =
        || !site.lab.read("node01", "ls -d /opt/etcd/releases/.incoming.*/new/* 2>/dev/null || true").is_empty();
    // When a terminal closes, both the shell and the kernel send SIGHUP.
    for signals in [&["INT"][..], &["HUP", "HUP"]] {
        reset_hosts(&site);
        let running = site.start("deploy");
        eventually("an upload", Duration::from_secs(20), uploading);
        for signal in signals {
            running.signal(signal);
            thread::sleep(Duration::from_millis(100));
        }
        running.wait().exits(130).says(&[
            "stopping after the task in hand; press Ctrl-C again to leave at once",
            &format!("node01 stage_release: changed: upload and unpack etcd {}", site.version),
            "warning: lab: stopped at `Copy files to the hosts`; run the same command again to continue",
        ]);
        for host in 1..=3 {
            let there = "ls -A /opt/etcd/releases /etc/etcd/generations; ls /etc/systemd/system/etcd.service 2>/dev/null || true";
            assert_eq!(
                site.lab.read(&node(host), there),
                format!("/etc/etcd/generations:\n\n/opt/etcd/releases:\n{}", site.version),
                "{}",
                node(host)
            );
        }
    }

    // A second Ctrl-C ends the run at once.
    reset_hosts(&site);
    let running = site.start("deploy");
    eventually("an upload", Duration::from_secs(20), uploading);
    running.signal("INT");
    thread::sleep(Duration::from_millis(300));
    let second = std::time::Instant::now();
    running.signal("INT");
    running.wait().exits(130).says(&["interrupted; run the same command again to continue"]);
    in_time(second.elapsed(), 1);
    for host in 1..=3 {
        site.lab.run(&["rate", &node(host), "off"]);
    }
    site.run("deploy").exits(0).is_healthy(3);
    assert_no_leftovers(&site);

    // Ctrl-C while the run waits for a member that does not answer.
    site.lab.read("node02", "systemctl kill -s STOP etcd");
    let running = site.start("deploy");
    thread::sleep(Duration::from_secs(8));
    running.signal("INT");
    let ran = running.wait().exits(130).says(&["warning: lab: stopped"]);
    in_time(ran.took, 16);
    site.lab.read("node02", "systemctl kill -s CONT etcd");
    site.wait_until_healthy();
    site.run("deploy").exits(0).is_unchanged(3);
    Members::of(&site, 3).assert_healthy();
}

/// The other hosts finish their current task, no member starts, and the next run does not use the incomplete upload.
pub fn the_next_run_completes_a_host_that_lost_power_during_an_upload() {
    let site = Site::up(3);
    // The link is slow enough that the power fails during the upload.
    site.lab.run(&["rate", "node02", "8mbit"]);
    let upload = "ls -d /opt/etcd/releases/.incoming.*/new/* 2>/dev/null || true";
    let running = site.start("deploy");
    eventually("an upload", Duration::from_secs(20), || !site.lab.read("node02", upload).is_empty());
    site.lab.run(&["kill", "node02"]);
    let ran = running.wait().exits(1).says(&[
        "node02 stage_release: failed",
        "lost the connection",
        "node01 stage_config: changed",
        "node03 stage_config: changed",
        "stopped at `Copy files to the hosts`",
    ]);
    in_time(ran.took, 40);
    for host in [1, 3] {
        assert_eq!(site.lab.read(&node(host), "ls /etc/systemd/system/etcd.service 2>/dev/null || true"), "");
    }
    site.lab.run(&["rate", "node02", "off"]);
    site.lab.run(&["start", "node02"]);
    // After a power loss, the incomplete upload stays on the host until it is old enough to delete.
    let old = "cd /opt/etcd/releases; ls -d .incoming.* | grep -c .; touch -d '2 hours ago' .incoming.*";
    assert_eq!(site.lab.read("node02", old), "1");
    site.run("deploy").exits(0).is_healthy(3);
    assert_no_leftovers(&site);
    Members::of(&site, 3).assert_healthy();
}

/// sshd drops the connection during an upload. Nothing of it is active yet, so it starts again.
pub fn an_upload_is_repeated_after_a_lost_connection() {
    let site = Site::up(3);
    site.lab.run(&["rate", "node02", "8mbit"]);
    let upload = "ls -d /opt/etcd/releases/.incoming.*/new/* 2>/dev/null || true";
    let running = site.start("deploy");
    eventually("an upload", Duration::from_secs(20), || !site.lab.read("node02", upload).is_empty());
    site.lab.read("node02", "pkill -KILL -f '^sshd: root'");
    site.lab.run(&["rate", "node02", "off"]);
    let ran = running.wait().exits(0).says(&["node02 stage_release: changed", "the connection broke"]).is_healthy(3);
    in_time(ran.took, 60);
    assert_no_leftovers(&site);
    Members::of(&site, 3).assert_healthy();
}
