//! Reboots and power failures of hosts.

use crate::members::{Members, node};
use crate::site::Site;
use crate::waiting::eventually;
use common::testing::in_time;
use std::time::{Duration, Instant};

pub fn members_recover_after_a_reboot_or_power_loss() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");
    for host in 1..=3 {
        site.lab.run(&["reboot", &node(host)]);
        site.wait_until_healthy();
    }
    members.assert_healthy();

    // One host is off: the cause is reported within the connection timeout.
    site.lab.run(&["kill", "node02"]);
    let id = |said: &str| said.split_once("member ").unwrap().1.split_once(' ').unwrap().0.to_owned();
    let ran = site.run("health").exits(3).says(&[
        "cluster is degraded: 2 of 3 members healthy, quorum is 2",
        &format!("no result from {}: ssh: ", members.endpoint(2)),
    ]);
    in_time(ran.took, 15);
    // The other members still know its ID.
    let line = ran.stdout.lines().find(|line| line.contains("unreachable")).unwrap();
    assert!(u64::from_str_radix(&id(line), 16).is_ok(), "{line}");
    members.etcdctl(1, "put meanwhile kept");
    // A deploy changes nothing now, and the other members keep running.
    let pids = [site.pid(1), site.pid(3)];
    site.write_settings("heartbeat-interval: 150\nelection-timeout: 1500");
    let ran = site.run("deploy").exits(1).says(&["node02 preflight: failed", &site.lab.address(2)]);
    in_time(ran.took, 15);
    assert_eq!([site.pid(1), site.pid(3)], pids);
    site.write(&site.inventory(1..=3));

    // A former leader still waits for the host that is off. That does not hold up a stop by hand, or a reboot.
    let status: serde_json::Value = serde_json::from_str(&members.etcdctl(1, "endpoint status -w json")).unwrap();
    let leads = status[0]["Status"]["leader"] == status[0]["Status"]["header"]["member_id"];
    let leader = node(if leads { 1 } else { 3 });
    let begun = Instant::now();
    site.lab.read(&leader, "systemctl stop etcd");
    in_time(begun.elapsed(), 30);
    site.run("explain").exits(3).says(&[&format!("{leader}: etcd was stopped")]);
    site.lab.read(&leader, "systemctl start etcd");

    site.lab.run(&["kill", "node03"]);
    let ran = site.run("health").exits(3).says(&["cluster is unhealthy: 0 of 3 members healthy, quorum is 2"]);
    in_time(ran.took, 15);

    site.lab.run(&["start", "node02"]);
    site.lab.run(&["start", "node03"]);
    site.wait_until_healthy();
    assert_eq!(members.etcdctl(2, "get before --print-value-only"), "kept");
    assert_eq!(members.etcdctl(3, "get meanwhile --print-value-only"), "kept");
    members.assert_healthy();
    site.run("deploy").exits(0).is_unchanged(3);
}

pub fn hosts_reboot_one_after_the_other() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let boots =
        || [1, 2, 3].map(|host| site.lab.read(&node(host), "stat -c %Y /proc/1; cat /proc/sys/kernel/random/boot_id"));
    let before = boots();
    site.run("reboot").exits(0).says(&["booted less than an hour ago"]);
    site.run("reboot --if-required").exits(0);
    assert_eq!(boots(), before);

    // The first run is killed after one host. The second one does the rest.
    for host in 1..=3 {
        site.lab.read(&node(host), "touch /run/reboot-required");
    }
    let leader = node(members.leader());
    let mut running = site.start("reboot --if-required");
    running.read_until(" reboot: changed");
    running.kill();
    eventually("the host is back", Duration::from_secs(60), || site.run("exec -- true").code == Some(0));
    let ran = site.run("reboot --if-required").exits(0).is_healthy(3);
    assert!(ran.stderr.matches(" reboot: changed").count() <= 2, "{}", ran.report());
    let last = ran.stderr.lines().rfind(|line| line.contains(" reboot: changed")).unwrap();
    assert!(last.contains(&leader), "the leader comes last: {}", ran.report());
    let after = boots();
    assert!((0..3).all(|host| after[host] != before[host]), "{before:?} {after:?}");
    site.run("reboot --if-required").exits(0);
    assert_eq!(boots(), after);

    let writer = members.writer("reboot");
    site.run("reboot --all --limit node02,node03").exits(0).is_healthy(3);
    writer.stop();
}

/// With a large database, a start takes longer than `--health-timeout`, since etcd reads its data first.
pub fn a_deploy_waits_for_a_member_that_starts_slowly() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    // A process that is busy before it becomes etcd. It prints a line that etcd prints while it reads its data.
    let slow = |seconds: u32| {
        let line = r#"{"level":"info","caller":"etcdserver/backend.go:81","msg":"opened backend db"}"#;
        let script = format!(
            "#!/bin/sh\necho '{line}'\ntrap stop=1 USR1\n(sleep {seconds}; kill -USR1 $$) &\n\
             while [ -z \"$stop\" ]; do :; done\nwait\nexec /run/real-etcd\n"
        );
        let drop_in = "[Service]\nBindReadOnlyPaths=/run/slow-etcd:/usr/local/bin/etcd\n";
        format!(
            "cp -L /usr/local/bin/etcd /run/real-etcd; cat >/run/slow-etcd <<'END'\n{script}END\nchmod 755 /run/slow-etcd\n\
             mkdir -p /run/systemd/system/etcd.service.d; printf '%s' '{drop_in}' >/run/systemd/system/etcd.service.d/slow.conf\n\
             systemctl daemon-reload"
        )
    };
    let last = if members.leader() == 3 { 2 } else { 3 };
    site.lab.read(&node(last), &slow(20));
    let deploy = |interval: u32| {
        site.write_settings(&format!("heartbeat-interval: {interval}"));
        site.start("deploy --health-timeout 6")
    };
    let starts = || site.lab.read(&node(last), "systemctl is-active etcd || :") == "activating";
    let mut running = deploy(150);
    running.read_until(&format!("{} activate: changed", node(last)));
    eventually("etcd is starting", Duration::from_secs(20), starts);
    site.run("explain").exits(3).says(&["etcd is starting, and still reads its data"]).never_says(&["firewall"]);
    running.wait().exits(0).is_healthy(3);

    // The controller dies. The host's timer expires after 36 s, and also waits for the slow start.
    site.lab.read(&node(last), &slow(50));
    let mut running = deploy(160);
    running.read_until(&format!("{} activate: changed", node(last)));
    eventually("etcd is starting", Duration::from_secs(20), starts);
    running.kill();
    let timer = "systemctl is-active etcd-rollback.timer etcd-rollback.service || :";
    eventually("the host keeps or rolls back the change", Duration::from_secs(120), || {
        !site.lab.read(&node(last), timer).lines().any(|state| state == "active" || state == "activating")
    });
    site.wait_until_healthy();
    assert_eq!(members.variable(last, "ETCD_HEARTBEAT_INTERVAL").as_deref(), Some("160"));
    members.assert_healthy();
}
