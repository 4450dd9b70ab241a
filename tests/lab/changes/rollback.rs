//! `rollback`, and how other commands continue after it.

use crate::broken::assert_no_leftovers;
use crate::members::{Members, node};
use crate::site::{Inventory, Site};
use crate::waiting::{eventually, nothing_left};
use std::time::Duration;

fn deploy(site: &Site, interval: u32) {
    site.write_settings(&format!("heartbeat-interval: {interval}"));
    site.run("deploy").exits(0).is_healthy(3);
}

/// Checks that all members run with this heartbeat interval, and that the cluster is healthy.
#[track_caller]
fn assert_interval(members: &Members<'_>, interval: &str) {
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", Some(interval));
    members.assert_healthy();
}

/// The rollback is killed during the first member's turn. The next one follows at once, or after the host has decided
/// by itself.
pub fn the_next_rollback_finishes_one_that_was_killed() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");
    for (interval, wait) in [(120, false), (140, true)] {
        deploy(&site, interval);
        deploy(&site, interval + 10);
        let mut running = site.start("rollback --health-timeout 3");
        let first = running.first_host(" activate_previous: changed");
        running.kill();
        if wait {
            // The member was never restarted, or it was and is healthy. In both cases, the host ends the pending
            // rollback.
            let armed = "ls -d /etc/etcd/newer /etc/etcd/fallback 2>/dev/null || true";
            eventually("the host has ended the pending rollback", Duration::from_secs(90), || {
                site.lab.read(&node(first), armed).is_empty()
            });
            site.run("health").exits(0);
        }
        site.run("rollback").exits(0).is_healthy(3);
        assert_interval(&members, &interval.to_string());
        assert_no_leftovers(&site);
        site.run("rollback").exits(0).is_unchanged(3);
    }
    assert_eq!(members.etcdctl(2, "get before --print-value-only"), "kept");
}

/// A deploy cancels an interrupted rollback. Later, it can be rolled back itself.
pub fn a_deploy_after_a_killed_rollback_can_be_rolled_back() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    deploy(&site, 120);
    deploy(&site, 130);
    for host in 1..=3 {
        // The state after a power loss before the member's restart.
        site.lab.read(
            &node(host),
            "cd /etc/etcd; mv active newer; mv previous active; cp active/etcd.service /etc/systemd/system/; \
             systemctl daemon-reload",
        );
    }
    site.run("rollback --dry-run").exits(0).says(&["restart etcd"]);
    site.run("deploy").exits(0).is_healthy(3);
    assert_interval(&members, "130");
    site.run("deploy").exits(0).is_unchanged(3);
    site.run("rollback").exits(0).is_healthy(3);
    assert_interval(&members, "120");
    assert_no_leftovers(&site);
}

/// A confirmed change can still turn out to be bad. Then a rollback repairs the member.
pub fn a_rollback_repairs_a_member_that_is_down() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    deploy(&site, 120);
    deploy(&site, 130);
    site.lab
        .read("node02", "echo ETCD_ELECTION_TIMEOUT=1 >>/etc/etcd/active/etcd.conf; systemctl restart --no-block etcd");
    eventually("the member crashes", Duration::from_secs(30), || {
        site.lab.read("node02", "systemctl show etcd -p NRestarts --value") != "0"
    });
    site.run("restart --limit node03").exits(4).says(&["`node02` is already down"]);
    let ran = site.run("rollback").exits(0).is_healthy(3);
    let at = |words: &str| ran.position(words);
    // systemd may start the member with the old files before the run does.
    assert!(at("node02 activate_previous: changed") < at("node01 restart: changed").min(at("node03 restart: changed")));
    assert_interval(&members, "120");
}

/// A stopped member may be under maintenance. The host must not start it because an earlier run left a change
/// unconfirmed.
pub fn a_member_that_was_stopped_stays_stopped() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    for (by_hand, interval) in [(false, 120), (true, 130)] {
        site.write_settings(&format!("heartbeat-interval: {interval}"));
        let mut running = site.start("deploy --health-timeout 3");
        let first = running.first_host(" activate: changed");
        running.kill();
        if by_hand {
            site.lab.read(&node(first), "systemctl stop etcd");
        } else {
            eventually("the member may be stopped", Duration::from_secs(20), || {
                site.run(&format!("stop --limit {}", node(first))).code == Some(0)
            });
        }
        let pending = "systemctl list-units --no-legend --state=active,activating '*rollback*'";
        nothing_left("the host's rollback", Duration::from_secs(120), || site.lab.read(&node(first), pending));
        assert_eq!(site.pid(first), 0, "the host started its member, which was stopped");
        site.run("deploy").exits(0).is_healthy(3);
        assert_interval(&members, &interval.to_string());
        assert_no_leftovers(&site);
    }
}

/// The host and the data change between a deploy and its rollback.
pub fn a_rollback_is_refused_if_the_earlier_files_no_longer_fit() {
    let site = Site::up(1).with_release();
    let members = Members::of(&site, 1);
    let write = |etcd: &str, settings: &str| {
        site.write(&Inventory { etcd: etcd.to_owned(), settings: settings.to_owned(), ..site.inventory(1..=1) });
    };
    let assert_refused = |command: &str, words: &[&str]| {
        let before = site.host_states(1..=1);
        site.run(&format!("{command} --dry-run")).exits(4).says(words);
        site.run(command).exits(4).says(words);
        site.assert_unchanged(&before);
    };
    write("metrics: { port: 2391 }", "quota-backend-bytes: 8MiB");
    site.run("deploy").exits(0);
    write("", "quota-backend-bytes: 64MiB");
    site.run("deploy").exits(0);

    site.lab.read("node01", "systemd-run -q -u other --socket-property=ListenStream=0.0.0.0:2391 true");
    assert_refused("rollback", &["listens on the metrics port 2391"]);
    site.lab.read("node01", "systemctl stop other.socket etcd");
    // The file of a small database is larger than this quota.
    site.run("rollback --dry-run").exits(0);
    site.run("start").exits(0);

    let fill =
        format!("for n in $(seq 11); do head -c 1000000 /dev/zero | {} put big$n; done", members.etcdctl_line(1));
    site.lab.read("node01", &fill);
    assert_refused("rollback", &["no more writes would be accepted"]);
    members.etcdctl(1, "put still accepted");
    site.run("stop --yes").exits(0);
    assert_refused("rollback", &["no more writes would be accepted"]);
    site.run("start").exits(0);

    site.lab.read(
        "node01",
        "cd /etc/systemd/system; mkdir etcd.service.d; echo ETCD_SNAPSHOT_COUNT=3000 >/etc/default/tuning
         printf '[Service]\\nEnvironmentFile=/etc/default/tuning\\n' >etcd.service.d/own.conf",
    );
    write("", "quota-backend-bytes: 64MiB\nsnapshot-count: 5000");
    assert_refused("deploy", &["`snapshot-count`", "/etc/default/tuning", "own.conf"]);
    let pid = site.pid(1);
    site.run("rollback").exits(0);
    assert_eq!(site.pid(1), pid, "the clean-up has restarted the member into the drop-in");
    site.lab.read("node01", ": >/etc/default/tuning");
    site.run("deploy").exits(0);
    members.assert_variable("ETCD_SNAPSHOT_COUNT", Some("5000"));

    // An override with which the member runs already holds up only a deploy.
    write("", "quota-backend-bytes: 64MiB\nsnapshot-count: 5000\nheartbeat-interval: 120");
    site.run("deploy").exits(0);
    site.lab.read("node01", "echo ETCD_SNAPSHOT_COUNT=3000 >/etc/default/tuning; systemctl restart etcd");
    site.run("plan").exits(4).says(&["`snapshot-count`"]);
    site.run("rollback").exits(0);
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", None);
    let pid = site.pid(1);
    site.run("certs renew").exits(0);
    assert_eq!(site.pid(1), pid);
}

/// `deploy || rollback`, for the ways in which a deploy can fail without a lasting change.
pub fn a_rollback_after_a_failed_deploy_keeps_the_good_one() {
    let site = Site::up(1).with_release();
    let members = Members::of(&site, 1);
    let write = |settings: &str| site.write(&Inventory { settings: settings.to_owned(), ..site.inventory(1..=1) });
    let as_another_machine = || std::fs::remove_dir_all(site.path("state")).unwrap();
    let failures: [(&str, &dyn Fn()); 6] = [
        ("a wrong flag", &|| _ = site.run("deploy --no-such-flag").exits(2)),
        ("an invalid inventory", &|| {
            write("no-such-option: 1");
            site.run("deploy").exits(2);
            write("");
        }),
        ("an unknown host", &|| _ = site.run("deploy --limit node09").exits(2)),
        ("a refusal", &|| {
            write("client-crl-file: /etc/missing");
            site.run("deploy").exits(4);
            as_another_machine();
        }),
        ("a kill after the upload", &|| {
            let tasks = "[stage_config, { wait_for: { path: /never } }]";
            site.write_file("own.yaml", &format!("name: own\nplays: [{{ name: own, tasks: {tasks} }}]"));
            write("snapshot-count: 5000");
            site.start("deploy --playbook own.yaml").kill_at(" stage_config: changed");
            as_another_machine();
        }),
        ("a member that does not start", &|| {
            write("listen-metrics-urls: http://192.0.2.2:2381");
            site.run("deploy").exits(6);
        }),
    ];
    site.run("deploy").exits(0);
    for (what, fail) in failures {
        eprintln!("{what}");
        write("heartbeat-interval: 120");
        site.run("deploy").exits(0);
        fail();
        site.run("rollback --dry-run").exits(0).says(&["only cleans up"]);
        let offer = site.run("rollback").exits(0).line_with("--last-applied");
        assert_interval(&members, "120");
        assert_eq!(site.lab.read("node01", "ls /etc/etcd/generations | wc -l"), "2");
        site.run_printed_line(offer.split('`').nth(1).unwrap().trim_start_matches("etcd-ha ")).exits(0);
        members.assert_variable("ETCD_HEARTBEAT_INTERVAL", None);
    }

    // Neither a plan nor a deploy with nothing to do is an attempt.
    write("heartbeat-interval: 120");
    site.run("deploy").exits(0);
    site.run("deploy").exits(0).is_unchanged(1);
    write("client-crl-file: /etc/missing");
    site.run("plan").exits(4);
    site.run("rollback").exits(0).never_says(&["--last-applied"]);
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", None);

    // Even root gets an I/O error from the beginning of this file.
    site.lab.read("node01", "ln -sf /proc/self/mem /var/log/etcd-ha/*.log");
    site.run("rollback --dry-run").exits(0).says(&["its history cannot be read"]);
}
