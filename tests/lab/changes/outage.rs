//! Changes while members are down. They cause no further outage, and the same commands repair the members.

use crate::broken::assert_no_leftovers;
use crate::members::{Members, node};
use crate::site::{Ran, Site};
use crate::waiting::eventually;
use std::time::Duration;

/// No host has this address, so etcd exits at once.
const REFUSED: &str = "listen-metrics-urls: \"http://192.0.2.1:2381\"";

/// Restarts a member with such an option in its active file.
const CRASH: &str = "echo ETCD_LISTEN_METRICS_URLS=http://192.0.2.2:2381 >>/etc/etcd/active/etcd.conf; systemctl restart --no-block etcd";

fn deploy(site: &Site, settings: &str, flags: &str) -> Ran {
    site.write_settings(settings);
    site.run(&format!("deploy {flags}"))
}

/// Kills the members on these hosts at the same time. systemd restarts them a few seconds later.
fn kill(site: &Site, hosts: &[usize]) {
    std::thread::scope(|scope| {
        for host in hosts {
            scope.spawn(|| site.lab.read(&node(*host), "systemctl kill -s KILL etcd"));
        }
    });
}

/// Makes the members on these hosts crash at every start, by an invalid option in the active file.
fn crash_at_start(site: &Site, hosts: &[usize]) {
    for host in hosts {
        site.lab.read(&node(*host), CRASH);
    }
    for host in hosts {
        eventually("the member crashes", Duration::from_secs(30), || {
            site.lab.read(&node(*host), "systemctl show etcd -p NRestarts --value") != "0"
        });
    }
}

/// Checks that all members run with this heartbeat interval, and that the cluster is healthy.
#[track_caller]
fn assert_interval(members: &Members<'_>, interval: &str) {
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", Some(interval));
    members.assert_variable("ETCD_LISTEN_METRICS_URLS", None);
    members.assert_healthy();
}

pub fn changes_can_be_deployed_and_rolled_back_while_members_are_down() {
    let site = Site::up(3).with_release();
    deploy(&site, "heartbeat-interval: 120", "").exits(0).is_healthy(3);
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");

    // The members were killed, and the deploy runs before systemd restarts them.
    for host in 1..=3 {
        let later = "mkdir -p /run/systemd/system/etcd.service.d; cd /run/systemd/system/etcd.service.d; \
                     printf '[Service]\\nRestartSec=6\\n' >later.conf; systemctl daemon-reload";
        site.lab.read(&node(host), later);
    }
    for down in [&[1, 2, 3][..], &[1, 2], &[3]] {
        kill(&site, down);
        deploy(&site, REFUSED, "--health-timeout 20")
            .exits(6)
            .says(&["cannot assign requested address", "rolled back, healthy with its previous configuration"]);
        site.run("health").exits(0);
        assert_interval(&members, "120");
    }
    for host in 1..=3 {
        site.lab.read(&node(host), "rm -r /run/systemd/system/etcd.service.d; systemctl daemon-reload");
    }

    // The members do not start with the active files. A rollback repairs them, one after the other.
    deploy(&site, "heartbeat-interval: 125", "").exits(0).is_healthy(3);
    crash_at_start(&site, &[1, 2, 3]);
    // The inventory contains the same option, so a deploy would change nothing.
    site.write_settings("heartbeat-interval: 125\nlisten-metrics-urls: \"http://192.0.2.2:2381\"");
    site.run("explain").exits(3).says(&["etcd-ha rollback -i lab.yaml"]).never_says(&["etcd-ha deploy"]);
    site.run("rollback --health-timeout 20").exits(0).is_healthy(3);
    assert_interval(&members, "120");
    assert_no_leftovers(&site);

    // A deploy repairs them, too, whether all members are down or only a quorum.
    for (down, interval) in [(&[1, 2, 3][..], "130"), (&[2, 3], "140")] {
        crash_at_start(&site, down);
        deploy(&site, &format!("heartbeat-interval: {interval}"), "--health-timeout 20").exits(0).is_healthy(3);
        assert_interval(&members, interval);
        assert_no_leftovers(&site);
    }

    // One member crashes. The others still have a process, which is stopping, and will crash at their next start.
    crash_at_start(&site, &[1]);
    for host in [2, 3] {
        let slowly = "mkdir -p /run/systemd/system/etcd.service.d; cd /run/systemd/system/etcd.service.d; \
                      printf '[Service]\\nTimeoutStopSec=60\\nExecStop=-+/bin/sh -c \"rm /run/slow && sleep 25\"\\n' >slow.conf; \
                      touch /run/slow; systemctl daemon-reload";
        site.lab.read(&node(host), &format!("{slowly}; {CRASH}"));
    }
    deploy(&site, "heartbeat-interval: 135", "").exits(0).is_healthy(3);
    assert_interval(&members, "135");
    for host in [2, 3] {
        site.lab.read(&node(host), "rm -r /run/systemd/system/etcd.service.d; systemctl daemon-reload");
    }

    // All members are stopped, and the change is bad. It is rolled back, and all members start with the previous files.
    for host in 1..=3 {
        site.lab.read(&node(host), "systemctl stop etcd");
    }
    deploy(&site, REFUSED, "--health-timeout 20").exits(6);
    site.wait_until_healthy();
    assert_interval(&members, "135");
    assert_eq!(members.etcdctl(2, "get before --print-value-only"), "kept");
}
