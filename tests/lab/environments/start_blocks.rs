//! Units that start a stopped member again.

use crate::members::{Members, node};
use crate::site::Site;
use crate::waiting::eventually;
use std::time::Duration;

/// A client that wants etcd, and keeps crashing while nothing listens on etcd's port.
const CLIENT: &str = "[Unit]\nWants=etcd.service\nAfter=etcd.service\nStartLimitIntervalSec=0\n[Service]\n\
    ExecStart=sh -c \"while ss -Hltn sport = :2379 | grep -q .; do sleep 0.3; done; echo >>/run/crashes; exit 1\"\n\
    Restart=on-failure\nRestartSec=0.3\n[Install]\nWantedBy=multi-user.target\n";

pub fn install_restarting_client(site: &Site, host: usize) {
    let install = format!("printf '{CLIENT}' >/etc/systemd/system/client.service; systemctl enable -q --now client");
    site.lab.read(&node(host), &install);
}

/// Checks that neither the client's restarts nor a user's `systemctl start` start the member.
#[track_caller]
fn assert_stays_stopped(site: &Site, host: usize) {
    site.lab.read(&node(host), ": >/run/crashes");
    eventually("the client has crashed three times", Duration::from_secs(60), || {
        site.lab.read(&node(host), "wc -l </run/crashes").parse::<u32>().unwrap() >= 3
    });
    let start = site.lab.exec(&node(host), "timeout 20 systemctl start etcd");
    assert!(String::from_utf8_lossy(&start.stderr).contains("Assertion failed"), "{start:?}");
    assert_eq!(site.pid(host), 0);
}

#[track_caller]
fn assert_no_block(site: &Site) {
    for host in 1..=3 {
        assert_eq!(
            site.lab.read(
                &node(host),
                "find /etc/systemd /run/systemd/system -name 'etcd-ha-*.conf*' ! -name '*-boot-check.conf'"
            ),
            ""
        );
    }
}

fn reboot(site: &Site, host: usize) {
    site.lab.run(&["kill", &node(host)]);
    site.lab.run(&["start", &node(host)]);
}

pub fn a_stopped_member_stays_stopped_beside_a_restarting_client() {
    let site = Site::deployed();
    site.run("stop node02").exits(0);
    assert_no_block(&site);
    site.lab.read("node02", "systemctl start etcd");

    install_restarting_client(&site, 2);
    site.run("stop node02 --dry-run").exits(0).says(&["block its start"]);
    assert_no_block(&site);
    for way_back in ["start", "repair --yes", "deploy"] {
        site.run("stop node02").exits(0);
        assert_stays_stopped(&site, 2);
        site.run(way_back).exits(0).is_healthy(3);
        assert_no_block(&site);
    }

    site.run("stop node02").exits(0);
    let notice = site.run("status").line_with("has blocked the start");
    site.run_printed_line(notice.rsplit('`').nth(1).unwrap().trim_start_matches("etcd-ha ")).exits(0);
    site.wait_until_healthy();
    site.run("plan --detailed-exitcode").exits(0);

    site.run("stop node02").exits(0);
    reboot(&site, 2);
    site.wait_until_healthy();

    // A timer starts a job that requires etcd.
    site.lab.read("node03", "systemd-run -q -u job --on-active=1h -p Requires=etcd.service true");
    site.run("stop node03 --dry-run").exits(0).says(&["block its start"]);
    let tasks = "[stop, { systemd: { unit: etcd, state: started } }]";
    site.write_file("own.yaml", &format!("name: own\nplays: [{{ name: own, mode: rolling, tasks: {tasks} }}]"));
    site.run("playbook run own.yaml --limit node03").exits(0).is_healthy(3);
    assert_no_block(&site);
}

pub fn nothing_starts_a_member_while_its_data_is_swapped() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    (1..=3).for_each(|host| install_restarting_client(&site, host));
    members.etcdctl(1, "put key saved");
    site.run("backup").exits(0);
    members.etcdctl(1, "put key later");
    // This member takes some seconds to stop, so that the kill comes before any data is swapped.
    let slow = "cd /etc/systemd/system; mkdir etcd.service.d; printf '[Service]\\nExecStopPost=sleep 4\\n' >etcd.service.d/slow.conf";
    site.lab.read("node03", &format!("{slow}; systemctl daemon-reload"));
    for (way_out, value) in [("--undo", "later"), ("--continue", "saved")] {
        site.start("restore latest --again --yes-restore lab").kill_at("node01 stop_for_swap: changed");
        assert_stays_stopped(&site, 1);
        reboot(&site, 1);
        assert_stays_stopped(&site, 1);
        site.run("status").says(&["has blocked the start", "etcd-ha-swapping.conf"]);
        site.run(&format!("restore {way_out} --yes-restore lab")).exits(0).is_healthy(3);
        assert_eq!(members.etcdctl(1, "get key --print-value-only"), value);
        assert_no_block(&site);
    }
    site.run("restart").exits(0).is_healthy(3);
    site.run("destroy --data --yes-destroy lab").exits(0);
    assert_eq!(site.pids(), [0, 0, 0]);
    assert_no_block(&site);
}
