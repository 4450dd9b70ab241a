//! Playbooks of the first release, and an inventory without a version.

use crate::members::{Members, node};
use crate::site::Site;
use std::fs;

const DEPLOY: &str = include_str!("../../it/stored/first/playbooks/deploy.yaml");
const STOP: &str = include_str!("../../it/stored/first/playbooks/stop.yaml");
const TURN: &str = "[hand_over_leadership, activate, restart, wait_healthy, confirm]";

/// The turn with two steps of a user. Each runs its script once, if the host has it.
const OWN_TURN: &str = "
      - hand_over_leadership
      - command: { argv: [sh, /srv/before], unless: [test, '!', -e, /srv/before] }
      - activate
      - restart
      - wait_healthy
      - command: { argv: [sh, /srv/after], unless: [test, '!', -e, /srv/after] }
      - confirm";

pub fn an_extended_deploy_playbook_founds_and_changes_a_cluster() {
    let site = Site::up(3);
    assert!(DEPLOY.contains(TURN));
    site.write_file("mine.yaml", &DEPLOY.replace(TURN, OWN_TURN));
    site.run("plan --playbook mine.yaml").exits(0).says(&["nothing was changed"]);
    site.run("deploy --playbook mine.yaml").exits(0).is_healthy(3);

    let members = Members::of(&site, 3);
    for host in 1..=3 {
        let etcdctl = members.etcdctl_line(host);
        let leads =
            format!("{etcdctl} endpoint status | grep -ow -e true -e false | head -n 1 >/srv/leads; rm /srv/before");
        let serves = format!("{etcdctl} endpoint health && rm /srv/after");
        site.lab.read(
            &node(host),
            &format!("cat >/srv/before <<'END'\n{leads}\nEND\ncat >/srv/after <<'END'\n{serves}\nEND"),
        );
    }
    // The cluster runs another version than the default, and keeps it.
    let version = site.inventory(1..=3).version;
    site.write_settings("heartbeat-interval: 110");
    let text = fs::read_to_string(site.path("lab.yaml")).unwrap();
    site.write_file("lab.yaml", &text.replace(&format!("  version: {version}\n"), ""));
    let ran = site.run("deploy --playbook mine.yaml").exits(0).is_healthy(3);
    ran.says(&["hand_over_leadership: changed"]).never_says(&["take a snapshot of"]);
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", Some("110"));
    for host in 1..=3 {
        assert_eq!(site.lab.read(&node(host), "ls /srv; tr -d ' ' </srv/leads"), "leads\nfalse", "{}", node(host));
        assert!(members.binary(host).contains(&version));
    }
    site.run("plan --playbook mine.yaml --detailed-exitcode").exits(0);
    site.run("status").exits(0).never_says(&[&etcd::version::recommended().to_string()]);
}

pub fn members_that_were_stopped_start_with_new_settings() {
    let site = Site::deployed();
    site.write_file("stop.yaml", STOP);
    site.write_file("mine.yaml", DEPLOY);
    site.run("playbook run stop.yaml").exits(0);
    assert_eq!(site.pids(), [0, 0, 0]);
    site.write_settings("heartbeat-interval: 120");
    site.run("deploy --playbook mine.yaml").exits(0).is_healthy(3).says(&["revive: changed"]);
    Members::of(&site, 3).assert_variable("ETCD_HEARTBEAT_INTERVAL", Some("120"));
}
