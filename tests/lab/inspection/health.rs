//! `health` on members in different states.

use crate::deploy::foreign_certificate;
use crate::members::Members;
use crate::site::{RELAYED, Site};
use crate::waiting::eventually;
use common::testing::in_time;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

pub fn health_reports_the_state_of_each_member() {
    let site = Site::up(3).with_release();
    // Before the first deploy.
    site.run("health").exits(1).says(&["there are no usable certificates in", "`etcd-ha deploy` makes them"]);
    site.run("deploy").exits(0);
    let members = Members::of(&site, 3);
    // URLs by ID. etcd prints IDs without leading zeros, so they are sorted as numbers.
    let mut ids = BTreeMap::new();
    for line in members.etcdctl(1, "member list").lines() {
        let fields: Vec<_> = line.split(", ").collect();
        ids.insert(fields[0].to_owned(), fields[4].to_owned());
    }

    let mut sorted: Vec<_> = ids.keys().map(|id| u64::from_str_radix(id, 16).unwrap()).collect();
    sorted.sort_unstable();
    let all: String = sorted
        .iter()
        .map(|id| format!("member {id:x} is healthy: got healthy result from {}\n", ids[&format!("{id:x}")]))
        .collect();
    for words in ["health", "health --direct"] {
        let ran = site.run(words).exits(0);
        assert_eq!((ran.stdout, ran.stderr), (format!("{all}cluster is healthy\n"), String::new()), "{words}");
    }

    let ran = site.run("health -o json").exits(0);
    let json: Vec<Value> = ran.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(json.len(), 4);
    for (line, id) in json.iter().zip(&sorted) {
        assert_eq!(line["member"], format!("{id:x}"));
        assert_eq!(line["endpoint"], ids[&format!("{id:x}")].as_str());
        assert_eq!((&line["healthy"], &line["version"]), (&Value::from(true), &Value::from(&*site.version)));
    }
    assert_eq!(json.iter().filter(|line| line["leader"] == true).count(), 1);
    let cluster =
        r#"{"v":1,"cluster":"healthy","healthy_members":3,"members":3,"refused_credentials":[],"problems":[]}"#;
    assert_eq!(ran.stdout.lines().last().unwrap(), cluster);

    health_names_the_cause_of_a_fault(&site, &members);
}

fn health_names_the_cause_of_a_fault(site: &Site, members: &Members<'_>) {
    let url = members.endpoint(2);
    let degraded = "cluster is degraded: 2 of 3 members healthy, quorum is 2";

    site.lab.read("node02", "systemctl stop etcd");
    for words in ["health", "health --direct"] {
        site.run(words).exits(3).says(&[&format!("is unreachable: no result from {url}: tcp: "), degraded]);
    }
    let ran = site.run("health -o json").exits(3);
    let failed =
        ran.stdout.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()).find(|l| l["host"] == "node02");
    let failed = failed.unwrap();
    assert!(failed["healthy"] == false && failed["cause"].as_str().unwrap().starts_with("tcp: "), "{failed}");
    site.lab.read("node02", "systemctl start etcd");
    site.wait_until_healthy();

    // The process is paused: the kernel accepts connections, but etcd does not answer.
    site.lab.read("node02", "systemctl kill -s STOP etcd");
    let ran = site
        .run("health --timeout 2")
        .exits(3)
        .says(&[&format!("no result from {url}: no answer to `connect` within 2 s"), degraded]);
    in_time(ran.took, 15);
    site.lab.read("node02", "systemctl kill -s CONT etcd");
    site.wait_until_healthy();

    let known = fs::read_to_string(site.path("known_hosts")).unwrap();
    let key = |host: usize| {
        let line = known.lines().find(|line| line.starts_with(&format!("{} ", site.lab.address(host)))).unwrap();
        line.split_once(' ').unwrap().1
    };
    fs::write(site.path("known_hosts"), known.replace(key(2), key(3))).unwrap();
    site.run("health").exits(0).says(&[
        &format!("node02: {RELAYED}: the host key of `{}:22` has changed", site.lab.address(2)),
        "cluster is healthy",
    ]);
    // This needs no SSH tunnel.
    site.run("health --direct").exits(0);
    fs::write(site.path("known_hosts"), &known).unwrap();

    site.lab.run(&["cut", "node02"]);
    let ran = site.run("health").exits(3).says(&[&format!("no result from {url}: ssh: "), degraded]);
    in_time(ran.took, 15);
    site.lab.run(&["heal", "node02"]);
    site.wait_until_healthy();

    // The member serves a certificate of another CA.
    let (certificate, key) = foreign_certificate(&site.path("foreign"));
    let put = |file: &str, content: &str| {
        let content = content.replace('\n', "\\n");
        site.lab.read("node02", &format!("cd /etc/etcd/active/ssl; cp {file} /root/; printf '%b' '{content}' >{file}"));
    };
    put("server.pem", &fs::read_to_string(certificate).unwrap());
    put("server-key.pem", &fs::read_to_string(key).unwrap());
    site.run("health").exits(3).says(&[&format!("no result from {url}: tls: "), degraded]);
    site.lab.read(
        "node02",
        "cat /root/server.pem >/etc/etcd/active/ssl/server.pem; cat /root/server-key.pem >/etc/etcd/active/ssl/server-key.pem",
    );
    site.run("health").exits(0);

    // Without a quorum.
    site.lab.read("node01", "systemctl stop etcd");
    site.lab.read("node03", "systemctl stop etcd");
    let unhealthy = "cluster is unhealthy: 0 of 3 members healthy, quorum is 2";
    site.run("health").exits(3).says(&[unhealthy]);
    // The last member notices the loss of the leader only after an election timeout.
    eventually("no leader", Duration::from_secs(20), || {
        site.run("health --timeout 2").exits(3).says(&[unhealthy]).stdout.contains(&format!("from {url}: no leader"))
    });
    site.lab.read("node01", "systemctl start etcd");
    site.lab.read("node03", "systemctl start etcd");
    site.wait_until_healthy();
    members.assert_healthy();
}

/// When the database is full, a deploy changes nothing but the quota. A higher quota makes etcd accept writes again.
pub fn a_full_database_gets_a_higher_quota() {
    let site = Site::up(3).with_release();
    let mut inventory = site.inventory(1..=3);
    inventory.settings = "quota-backend-bytes: 16777216".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0);
    let members = Members::of(&site, 3);
    let fill = "head -c 700000 /dev/zero | tr '\\0' x >/tmp/big; for i in $(seq 40); do CTL put big/$i </tmp/big || break; done 2>&1 | grep -c OK";
    let written = site.lab.exec("node01", &fill.replace("CTL", &members.etcdctl_line(1)));
    assert!(written.status.success(), "{written:?}");
    site.run("health").exits(3).says(&["alarm NOSPACE"]);
    site.run("explain").exits(3).says(&[
        "the database has reached its quota, and the cluster refuses writes",
        "of its quota of 16.00 MiB",
        "etcd-ha repair -i lab.yaml",
    ]);
    let pids = site.pids();

    // A change that frees no space is refused. The error names the setting to change.
    let setting = "quota-backend-bytes: 1GiB";
    let written = format!("write `{setting}` into the inventory's `etcd.settings` and run `etcd-ha deploy`");
    site.run("deploy").exits(3).says(&["the database is full: ", &written]);
    inventory.settings = "quota-backend-bytes: 16777216\nmax-request-bytes: 2097152".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(4).says(&["the database is full: ", &written]);
    assert_eq!(site.pids(), pids, "a member was restarted");

    inventory.settings = format!("{setting}\nmax-request-bytes: 2097152");
    site.write(&inventory);
    site.run("plan").exits(0).says(&["disarm the alarm NOSPACE"]);
    site.run("deploy").exits(0);
    let restarted = (1..=3).filter(|host| site.pid(*host) != pids[*host - 1]).count();
    assert_eq!(restarted, 3, "every member runs with the new quota");
    site.run("health").exits(0);
    let written = site.lab.exec("node01", &format!("{} put big/after </tmp/big", members.etcdctl_line(1)));
    assert!(written.status.success(), "{written:?}");
    site.run("deploy").exits(0).says(&["lab is up to date"]);
}
