//! The numbers of shells, scripts, queries and programs that a run needs.

use crate::members::{Members, node};
use crate::site::{Inventory, Site};
use serde_json::Value;

/// The calls of one query, besides `status`, and those of a comparison.
const READS: [&str; 3] = ["member list", "alarm list", "linearizable read"];
const TURN: [&str; 3] = ["activate the staged files", "restart etcd", "confirm the change"];

/// The round trips of a run, without those that poll a member that is slow to start.
struct Trips(Vec<Value>);

impl Trips {
    fn of(site: &Site, command: &str) -> Self {
        let ran = site.run(&format!("{command} -v -o json")).exits(0);
        let (mut trips, mut waits, mut slow) = (Vec::new(), false, false);
        for event in ran.stdout.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()) {
            let message = event["message"].as_str().unwrap_or_default();
            match event["event"].as_str().unwrap() {
                "task_progress" if message.starts_with("waiting: ") => {
                    assert!(slow || !message.contains("does not crash"), "{}", ran.report());
                    waits = true;
                }
                "task_finished" => waits = false,
                "turn_finished" => slow = false,
                "round_trip" => {
                    // After a second, the script leaves the wait to the controller, which also observes the other hosts.
                    slow |= event["what"] == "restart etcd" && event["seconds"].as_f64().unwrap() > 1.0;
                    let polls =
                        event["what"] == "observe the host" && (slow || waits) || event["what"] == "status" && waits;
                    trips.extend((!polls).then_some(event));
                }
                _ => {}
            }
        }
        Self(trips)
    }

    fn on(&self, host: usize) -> impl Iterator<Item = &Value> {
        self.0.iter().filter(move |trip| trip["host"] == node(host).as_str() && trip["failed"] != true)
    }

    fn names(&self, host: usize) -> Vec<&str> {
        self.on(host).map(|trip| trip["what"].as_str().unwrap()).filter(|what| !READS.contains(what)).collect()
    }

    fn count(&self, host: usize, what: &str) -> usize {
        self.names(host).iter().filter(|own| **own == what).count()
    }

    fn shells(&self, host: usize) -> usize {
        self.on(host).filter(|trip| trip["parts"].to_string().contains("new shell")).count()
    }

    /// The scripts after the first observation.
    fn scripts(&self, host: usize) -> Vec<&str> {
        let is_call = |what: &str| {
            ["status", "hash", "connect", "member", "alarm", "move"].iter().any(|call| what.starts_with(call))
        };
        self.names(host)
            .into_iter()
            .skip_while(|what| *what != "observe the host")
            .skip(1)
            .filter(|what| !is_call(what))
            .collect()
    }
}

pub fn scripts_and_queries_are_counted() {
    let site = Site::deployed();
    let mut inventory = site.inventory(1..=3);
    // Each way to become root has one shell for the lock, and one for all scripts.
    site.write_file("password", "s3cret\n");
    for (host, rules) in [(2, "ops ALL=(ALL) ALL"), (3, "Defaults requiretty\nops ALL=(ALL) ALL")] {
        site.lab.read(&node(host), &format!("echo ops:s3cret | chpasswd; echo '{rules}' >/etc/sudoers.d/ops"));
        inventory.hosts[host - 1].2 = "ssh: { user: ops }".to_owned();
    }
    site.write(&inventory);
    let run = |command: &str| Trips::of(&site, &format!("{command} --become-pass-command cat<password"));

    let idle = run("deploy");
    for host in 1..=3 {
        let counts = ["observe the host", "connect to its member", "status", "hash"].map(|what| idle.count(host, what));
        assert_eq!((counts, idle.shells(host), idle.scripts(host)), ([1; 4], 2, vec![]), "{:?}", idle.names(host));
    }

    let leader = Members::of(&site, 3).leader();
    inventory.settings = "heartbeat-interval: 120".to_owned();
    site.write(&inventory);
    let change = run("deploy");
    for host in 1..=3 {
        let names = change.names(host);
        let mut expected =
            vec!["record the run", "stage the configuration", TURN[0], TURN[1], TURN[2], "record the run"];
        if host == leader {
            expected.insert(3, "check the lock");
        }
        let mut scripts = change.scripts(host);
        scripts.retain(|what| *what != "read the log of runs");
        assert_eq!(
            (scripts, change.shells(host), change.count(host, "connect to its member")),
            (expected, 2, 2),
            "{names:?}"
        );
        // Each query goes to all members, of which the next one answers throughout this turn.
        let place =
            |what: &str| change.0.iter().position(|trip| trip["host"] == node(host).as_str() && trip["what"] == what);
        let turn = Trips(change.0[place(TURN[0]).unwrap()..place(TURN[2]).unwrap()].to_vec());
        assert_eq!(turn.count(host % 3 + 1, "status"), if host == leader { 3 } else { 2 }, "{names:?}");
        // Before the turns: the first observation and, unless that was a moment ago, the first gate.
        assert!(change.count(host, "status") <= 2 + 7, "{names:?}");
    }

    let leader = Members::of(&site, 3).leader();
    let dead = leader % 3 + 1;
    site.lab.read(&node(dead), "systemctl stop etcd; rm -r /var/lib/etcd/member");
    // etcd changes its member list only if the voters have been connected for five seconds.
    std::thread::sleep(std::time::Duration::from_secs(6));
    let replacement = run(&format!("replace {}", node(dead)));
    let mut scripts = replacement.scripts(dead);
    scripts.retain(|what| !what.starts_with("listen on port"));
    assert_eq!(scripts, ["record the run", "observe the host", TURN[0], TURN[1], "let clients in", "record the run"]);
    assert_eq!(replacement.scripts(leader), ["check the lock", "check the lock", "check the lock", "record the run"]);
    assert_eq!(replacement.count(leader, "connect to its member"), 1);
    // The first one, the first gate, and one after removal, addition, activation, start and promotion.
    assert!(replacement.count(leader, "status") <= 7, "{:?}", replacement.names(leader));

    site.write(&Inventory { hosts: site.inventory(1..=3).hosts, ..inventory });
    an_observation_starts_twelve_programs(&site);
    a_shell_that_has_ended_is_replaced(&site);
}

fn an_observation_starts_twelve_programs(site: &Site) {
    // Each program that a login finds notes its name.
    let count = r#"mkdir /counted; printf '#!/bin/sh\necho "${0##*/}" >>/run/started\nPATH=${PATH#*:} exec "${0##*/}" "$@"\n' >/counted/.note
        chmod +x /counted/.note; cd /counted; for program in /usr/bin/* /usr/sbin/*; do echo "${program##*/}"; done | sort -u | xargs -n 1 ln -s .note
        rm sh; sed -i '1i PATH=/counted:$PATH' /root/.bashrc"#;
    site.lab.read("node01", count);
    site.write_file("look.yaml", "{ name: look, plays: [{ name: Look, tasks: [preflight] }] }");
    site.run("plan --playbook look.yaml").exits(0);
    let started = site.lab.read("node01", "sed -i 1d /root/.bashrc; cat /run/started");
    // The first one reads the script.
    let expected = "head uname systemctl systemctl tr df stat sha256sum grep find head ss ip date";
    assert_eq!(started.replace('\n', " "), expected);
}

fn a_shell_that_has_ended_is_replaced(site: &Site) {
    // The shell that waits is the only one without a child.
    let end =
        "for shell in $(pgrep -f '^sh -c eval'); do pgrep -P $shell || { kill -KILL $shell; echo >>/run/ended; }; done";
    site.lab.read("node01", &format!("cat >/root/end <<'END'\n{end}\nEND"));
    let tasks = "[{ command: { argv: [sh, /root/end] } }]";
    site.write_file("end.yaml", &format!("{{ name: end, plays: [{{ name: End, hosts: [node01], tasks: {tasks} }}] }}"));
    let trips = Trips::of(site, "playbook run end.yaml");
    assert_eq!(
        (site.lab.read("node01", "wc -l </run/ended").as_str(), trips.shells(1)),
        ("1", 4),
        "{:?}",
        trips.names(1)
    );
    assert_eq!(trips.count(1, "record the run"), 2);
}
