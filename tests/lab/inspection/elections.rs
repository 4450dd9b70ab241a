//! Commands that start while the members still follow a dead leader.

use crate::members::{Members, node};
use crate::site::{Inventory, Ran, Site};
use serde_json::Value;

/// Kills the leader and runs the command at once. Returns the run and the name of the killed member.
fn without_leader(site: &Site, command: &str) -> (Ran, String) {
    site.wait_until_healthy();
    let status: Value = serde_json::from_str(&site.run("status --timeout 30 -o json").exits(0).stdout).unwrap();
    let leader = status["members"].as_array().unwrap().iter().find(|member| member["role"] == "leader").unwrap();
    let leader = leader["member"].as_str().unwrap().to_owned();
    site.lab.read(&leader, "systemctl kill -s KILL etcd; systemctl stop etcd");
    let ran = site.run(&format!("{command} --timeout 30"));
    site.lab.read(&leader, "systemctl start --no-block etcd");
    (ran.exits(3).never_says(&["leader changed", "no quorum"]), leader)
}

fn assert_status_names_the_new_leader(site: &Site) {
    let (ran, killed) = without_leader(site, "status");
    ran.says(&["degraded, 2 of 3 voters, tolerates no failure; leader node0"])
        .never_says(&[&format!("; leader {killed}")]);
}

pub fn an_election_is_not_reported_as_a_lost_quorum() {
    let site = Site::up(3);
    // The commands reach the members before the election.
    let mut inventory = Inventory { settings: "election-timeout: 4000".into(), ..site.inventory(1..=3) };
    site.write(&inventory);
    site.run("deploy").exits(0);
    assert_status_names_the_new_leader(&site);
    for command in ["health", "explain"] {
        without_leader(&site, command).0.says(&["is degraded"]);
    }

    // With other clients, the command's read is not the one that etcd gives up.
    for host in 1..=3 {
        let get = format!("{} --command-timeout 30s get key", Members::of(&site, 3).etcdctl_line(host));
        site.lab.read(&node(host), &format!("systemd-run -q --unit reader sh -c 'while :; do {get}; done'"));
    }
    assert_status_names_the_new_leader(&site);
    for host in 1..=3 {
        site.lab.read(&node(host), "systemctl stop reader");
    }

    site.wait_until_healthy();
    for words in ["user add root:first", "user grant-role root root", "auth enable"] {
        Members::of(&site, 3).etcdctl(1, words);
    }
    site.write_file("password", "first\n");
    inventory.sections = "auth: { user: root, password: { file: password } }\n".into();
    site.write(&inventory);
    assert_status_names_the_new_leader(&site);
}
