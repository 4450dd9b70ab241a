//! Clusters of different sizes and versions.

use crate::members::{HEALTH, Members, node, plaintext};
use crate::site::Site;
use crate::versions::version_of;
use crate::waiting::eventually;
use common::testing::in_time;
use std::time::Duration;

pub fn clusters_of_five_members_and_of_one_work() {
    let site = Site::up(6).with_release();
    site.write(&site.inventory(1..=5));
    site.run("deploy").exits(0).is_healthy(5);
    let five = Members::of(&site, 5);
    five.assert_healthy();
    let health = site.run("health").exits(0).says(&["cluster is healthy"]);
    assert_eq!(health.stdout.lines().count(), 6);
    site.run("deploy").exits(0).is_unchanged(5);
    // Two of five members may fail.
    for host in [4, 5] {
        site.lab.read(&node(host), "systemctl stop etcd");
    }
    site.run("health").exits(3).says(&["cluster is degraded: 3 of 5 members healthy, quorum is 3"]);
    five.etcdctl(1, "put still works");
    site.run("deploy").exits(0).says(&["node04 restart: changed", "node05 restart: changed"]);
    five.assert_healthy();

    // A separate cluster on the sixth host.
    let mut one = site.inventory(6..=6);
    one.cluster = "single".to_owned();
    one.sections = "pki: { dir: single.pki }\n".to_owned();
    site.write(&one);
    site.run("deploy").exits(0).says(&["warning"]).is_healthy(1);
    let single = Members { hosts: vec![6], pki: site.path("single.pki"), ..Members::of(&site, 6) };
    single.assert_healthy();
    site.run("deploy").exits(0).is_unchanged(1);
    // A single member has no quorum to keep, so a change restarts it.
    one.settings = "heartbeat-interval: 120".to_owned();
    site.write(&one);
    single.etcdctl(6, "put before kept");
    site.run("deploy").exits(0);
    assert_eq!(single.etcdctl(6, "get before --print-value-only"), "kept");
    single.assert_healthy();
}

pub fn two_members_cause_a_warning_and_seven_work() {
    let site = Site::up(9).with_release();
    site.write(&site.inventory(1..=7));
    site.run("deploy").exits(0).is_healthy(7);
    Members::of(&site, 7).assert_healthy();
    site.run("deploy").exits(0).is_unchanged(7);

    let mut two = site.inventory(8..=9);
    two.sections = "pki: { dir: two.pki }\n".to_owned();
    site.write(&two);
    site.run("deploy").exits(0).says(&["warning", "2 members"]).is_healthy(2);
    let members = Members { hosts: vec![8, 9], pki: site.path("two.pki"), ..Members::of(&site, 9) };
    members.assert_healthy();
    // A change of a two-member cluster needs an outage, which the user has to start.
    members.etcdctl(8, "put before kept");
    two.settings = "heartbeat-interval: 140".to_owned();
    site.write(&two);
    let pids = [8, 9].map(|host| site.pid(host));
    site.run("deploy").exits(4).says(&[
        "two members cannot spare one, three can",
        "`etcd-ha stop` stops both members, and clients with them; `etcd-ha deploy` then changes and starts them",
    ]);
    assert_eq!([8, 9].map(|host| site.pid(host)), pids);
    site.run("stop --yes").exits(0);
    site.run("deploy").exits(0).is_healthy(2);
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", Some("140"));
    assert_eq!(members.etcdctl(9, "get before --print-value-only"), "kept");
    members.assert_healthy();
}

/// From etcd 3.4 to 3.5.
pub fn the_oldest_version_deploys_and_upgrades_to_the_next_minor() {
    let site = Site::up(3);
    let (old, new) = (version_of("bookworm"), version_of("trixie"));
    let mut inventory = site.inventory(1..=3);
    inventory.version.clone_from(&old);
    site.write(&inventory);
    site.run("deploy").exits(0).is_healthy(3);
    let members = Members::of(&site, 3);
    members.assert_healthy();
    site.run("deploy").exits(0).is_unchanged(3);
    site.run("health").exits(0).says(&["cluster is healthy"]);
    // etcd 3.4 has no etcdutl.
    assert_eq!(site.lab.read("node01", "ls /usr/local/bin"), "etcd\netcdctl");
    members.etcdctl(1, "put before kept");

    inventory.version.clone_from(&new);
    site.write(&inventory);
    site.run("deploy").exits(0).is_healthy(3);
    members.assert_healthy();
    assert_eq!(members.etcdctl(3, "get before --print-value-only"), "kept");
    assert_eq!(site.lab.read("node01", "ls /usr/local/bin"), "etcd\netcdctl\netcdutl");
    for host in 1..=3 {
        let said = members.tls(host, 2379, members.admin(), "GET /version HTTP/1.0\r\n\r\n");
        assert!(said.contains(&format!("\"etcdserver\":\"{new}\"")), "{said}");
    }
    site.run("deploy").exits(0).is_unchanged(3);
}

/// This version waits up to 7 s for clients with open watches before it stops. They continue after the restart, and do not delay it.
fn watches_do_not_delay_a_restart(site: &Site, members: &Members<'_>) {
    for host in 1..=3 {
        let watch = format!("{} watch watched </dev/null >/root/watched 2>&1 & sleep 1", members.etcdctl_line(host));
        site.lab.read(&node(host), &watch);
    }
    site.run("restart").exits(0).is_healthy(3);
    for host in 1..=3 {
        let show = "systemctl show etcd --value -p ActiveExitTimestampMonotonic -p InactiveEnterTimestampMonotonic";
        let times = site.lab.read(&node(host), show);
        let times: Vec<i64> = times.lines().map(|time| time.parse().unwrap()).collect();
        let took = Duration::from_micros(times[0].abs_diff(times[1]));
        in_time(took, 5);
    }
    members.etcdctl(1, "put watched kept");
    for host in 1..=3 {
        let heard = || site.lab.read(&node(host), "cat /root/watched").contains("kept");
        eventually("the watch continues", Duration::from_secs(20), heard);
        site.lab.read(&node(host), "pkill etcdctl; rm /root/watched");
    }
}

pub fn the_newest_version_deploys() {
    let site = Site::up(3);
    let mut inventory = site.inventory(1..=3);
    inventory.version = crate::upgrades::newest_at_hand();
    site.write(&inventory);
    site.run("deploy").exits(0).is_healthy(3);
    let members = Members::of(&site, 3);
    members.assert_healthy();
    site.run("deploy").exits(0).is_unchanged(3);
    site.run("health").exits(0);
    watches_do_not_delay_a_restart(&site, &members);
}

/// `local_plaintext` allows local scripts to use http://127.0.0.1:2379.
pub fn plaintext_is_served_only_on_the_loopback_address() {
    let site = Site::up(1);
    let mut inventory = site.inventory(1..=1);
    inventory.etcd = "local_plaintext: true".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0).is_healthy(1);
    let members = Members::of(&site, 1);
    members.assert_healthy();
    let etcdctl = "etcdctl --endpoints http://127.0.0.1:2379";
    let said = site.lab.read("node01", &format!("{etcdctl} put plain text; {etcdctl} get plain --print-value-only"));
    assert_eq!(said, "OK\ntext");
    let said = plaintext(&site.lab.address(1), 2379);
    assert!(!said.contains("200 OK") && !said.contains("health\""), "{said}");
    let said = members.tls(1, 2379, members.admin(), HEALTH);
    assert!(said.contains("\"health\":\"true\""), "{said}");
    assert!(!plaintext(&site.lab.address(1), 2380).contains("200 OK"));

    // Without the option, the port is closed again.
    site.write(&site.inventory(1..=1));
    site.run("deploy").exits(0);
    let said = site.lab.exec("node01", &format!("{etcdctl} --command-timeout=2s get plain"));
    assert!(!said.status.success());
    assert_eq!(members.etcdctl(1, "get plain --print-value-only"), "text");
}
