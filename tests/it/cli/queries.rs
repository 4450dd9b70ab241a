//! `init`, `schema`, `playbook`, `certs show`, `status`, `health` and `explain`.

use super::{Desk, json, said};
use model::inventory::json_schema;
use operations::files::load_inventory;
use operations::playbook::embedded;
use serde_json::Value;
use std::path::PathBuf;

#[test]
fn init_writes_a_starter_inventory() {
    let desk = Desk::new();
    let line = "init --cluster prod --host 10.19.0.55 second=10.19.0.56 --host fd00::57";
    assert_eq!(
        desk.run(line),
        said(
            0,
            "",
            "wrote prod.yaml and etcd-ha.schema.json\n\
             next: look through it, then\n  \
             etcd-ha ssh trust -i prod.yaml   # for new hosts\n  \
             etcd-ha check -i prod.yaml\n  \
             etcd-ha deploy -i prod.yaml\n"
        )
    );
    assert_eq!(desk.names(), ["etcd-ha.schema.json", "prod.yaml"]);
    assert_eq!(desk.read("etcd-ha.schema.json"), json_schema());
    let inventory = load_inventory(&desk.path("prod.yaml")).unwrap();
    let hosts: Vec<(&str, &str)> =
        inventory.hosts.iter().map(|host| (host.name.as_str(), host.address.as_str())).collect();
    assert_eq!(hosts, [("node01", "10.19.0.55"), ("second", "10.19.0.56"), ("node03", "fd00::57")]);

    // `init` never overwrites a file.
    let before = desk.read("prod.yaml");
    assert_eq!(
        desk.run("init --cluster prod --host 10.19.0.99"),
        said(
            2,
            "",
            "error: cannot write `prod.yaml`\n  caused by: File exists (os error 17)\n\n\
             hint: nothing was overwritten; give another name with --file\n"
        )
    );
    assert_eq!(desk.read("prod.yaml"), before);
    assert_eq!(
        desk.run("init --cluster prod --host 10.19.0.99 --file other.yaml"),
        said(
            0,
            "",
            "warning: 1 member tolerates no failure: while its host is down, so is the cluster\n\
             wrote other.yaml\n\
             next: look through it, then\n  \
             etcd-ha ssh trust -i other.yaml   # for new hosts\n  \
             etcd-ha check -i other.yaml\n  \
             etcd-ha deploy -i other.yaml\n"
        )
    );
    // `-` prints the same text.
    let printed = desk.run("init --cluster prod --host 10.19.0.99 --file -");
    assert_eq!(printed, said(0, &desk.read("other.yaml"), ""));
}

#[test]
fn init_refuses_invalid_hosts() {
    let desk = Desk::new();
    for (line, want) in [
        ("init --cluster prod --host 10.19.0.300", "`10.19.0.300` is not an IPv4 address"),
        ("init --cluster prod --host 10.19.0.55:2379", "address `10.19.0.55:2379` has a port"),
        ("init --cluster prod --host 10.19.0.55 --host 10.19.0.55", "two hosts have the address `10.19.0.55`"),
        ("init --cluster prod --host a=10.19.0.55 --host a=10.19.0.56", "two hosts are named `a`"),
        ("init --cluster pr/od --host 10.19.0.55", "`pr/od` is not a cluster name"),
        ("init --cluster prod --host =10.19.0.55", "expected a value, found an empty text"),
        ("init --cluster prod --host node01=", "expected a value, found an empty text"),
    ] {
        let ended = desk.run(line);
        assert_eq!((ended.status, ended.stdout.as_str()), (2, ""), "{line}");
        assert!(ended.stderr.starts_with("error: inventory `"), "{line}: {}", ended.stderr);
        assert!(ended.stderr.contains(".yaml (not written)` has 1 problem"), "{line}: {}", ended.stderr);
        assert!(ended.stderr.contains(want), "{line}: {}", ended.stderr);
    }
    assert_eq!(desk.names(), Vec::<String>::new());
    assert_eq!(
        desk.run("init --cluster prod --host 10.19.0.55 --file nowhere/prod.yaml").stderr,
        "error: cannot write `nowhere/prod.yaml`\n  caused by: No such file or directory (os error 2)\n\n\
         hint: make its folder first\n"
    );
}

#[test]
fn schema() {
    let ended = Desk::new().run("schema");
    assert_eq!((ended.status, ended.stderr.as_str()), (0, ""));
    let schema: Value = serde_json::from_str(&ended.stdout).unwrap();
    assert_eq!(schema["$schema"], "https://json-schema.org/draft/2020-12/schema");
    assert_eq!(schema["required"], serde_json::json!(["cluster", "hosts"]));
    assert_eq!(schema["additionalProperties"], false);
}

#[test]
fn playbooks() {
    let names: String = operations::playbook::names().map(|name| format!("{name}\n")).collect();
    assert_eq!(Desk::new().run("playbook show"), said(0, &names, ""));
    assert_eq!(Desk::new().run("playbook show deploy"), said(0, embedded("deploy").unwrap(), ""));
}

pub const NO_ACCESS_TABLE: &str =
    "warning: who has access is not known, since no host could be asked; `etcd-ha status` says why\n";

#[test]
fn certificates() {
    let desk = Desk::with_inventory();
    let empty = desk.run("certs show -i prod.yaml");
    assert_eq!(
        empty,
        said(
            0,
            "this machine has no certificates in prod.pki; the first `etcd-ha deploy` makes them\n",
            NO_ACCESS_TABLE
        )
    );
    assert_eq!(desk.run("-o json certs show -i prod.yaml"), said(0, "", NO_ACCESS_TABLE));
    desk.make_certificates();
    let shown = desk.run("certs show -i prod.yaml");
    assert_eq!((shown.status, shown.stderr.as_str()), (0, NO_ACCESS_TABLE));
    let rows: Vec<Vec<&str>> = shown.stdout.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(rows[0], ["FILE", "SUBJECT", "NAMES", "ISSUER", "DAYS", "LEFT"]);
    let files: Vec<&str> = rows[1..].iter().map(|row| row[0]).collect();
    assert_eq!(
        files,
        [
            "ca.pem",
            "admin.pem",
            "node01-peer.pem",
            "node01-server.pem",
            "node02-peer.pem",
            "node02-server.pem",
            "node03-peer.pem",
            "node03-server.pem"
        ]
    );
    for name in ["192.0.2.2", "node02", "localhost", "127.0.0.1", "::1"] {
        assert!(rows[5].contains(&name), "{:?}", rows[5]);
    }
    for row in &rows[1..] {
        let days: u32 = row.last().unwrap().parse().unwrap();
        assert!((3640..=3650).contains(&days), "{row:?}");
    }
    assert!(!shown.stdout.contains("PRIVATE"));
    let lines = json(&desk.run("-o json certs show -i prod.yaml").stdout);
    assert_eq!(lines.len(), 8);

    // A damaged certificate is reported, and changes the exit code.
    let damaged = desk.path("prod.pki/node02-peer.pem");
    std::fs::write(&damaged, "no certificate").unwrap();
    let shown = desk.run("certs show -i prod.yaml");
    assert_eq!((shown.status, shown.stderr.as_str()), (1, NO_ACCESS_TABLE));
    let last = shown.stdout.lines().last().unwrap();
    assert!(last.starts_with("prod.pki/node02-peer.pem: "), "{last}");
}

#[test]
fn status_of_unreachable_hosts() {
    let desk = Desk::with_inventory();
    let table = "\
MEMBER  ROLE  STATE        VERSION  DB  CERTS  DRIFT
node01  -     unreachable  -        -   -      -
node02  -     unreachable  -        -   -      -
node03  -     unreachable  -        -   -      -
";
    let hosts = "node01: the host is up, but SSH does not work; `127.0.0.1:1` refused the connection
node02: the host is up, but SSH does not work; `127.0.0.1:2` refused the connection
node03: the host is up, but SSH does not work; `127.0.0.1:3` refused the connection
";
    let asked = |head: &str, problem: &str| format!("cluster prod: {head}\n\n{table}\n{hosts}{problem}");
    assert_eq!(
        desk.run("status -i prod.yaml"),
        said(
            3,
            &asked(
                "the members were not asked",
                "the members could not be asked; there are no usable certificates in `prod.pki`\n"
            ),
            "hint: node01: check that sshd runs there and listens on port 1\n\
             hint: to see what `deploy` would do, run `etcd-ha plan -i prod.yaml`\n"
        )
    );
    desk.make_certificates();
    assert_eq!(
        desk.run("status -i prod.yaml"),
        said(
            3,
            &asked("no member answers, the quorum is unknown", ""),
            "hint: node01: check that sshd runs there and listens on port 1\n\
             hint: to see why, run `etcd-ha explain -i prod.yaml`\n"
        )
    );
    for line in ["status -i prod.yaml -o json", "-o json status -i prod.yaml"] {
        let ended = desk.run(line);
        assert_eq!((ended.status, ended.stderr.as_str()), (3, ""), "{line}");
        let mut all = json(&ended.stdout);
        assert_eq!(all.len(), 1, "{line}");
        assert!(all[0]["time"].as_str().unwrap().ends_with('Z'));
        all[0]["time"] = Value::Null;
        let member = &all[0]["members"][0];
        assert_eq!(
            *member,
            serde_json::json!({
                "member": "node01", "id": null, "endpoint": "https://192.0.2.1:2379", "role": "-",
                "state": "unreachable", "cause": "the host is up, but SSH does not work; `127.0.0.1:1` refused the connection", "unit": null,
                "version": null, "db_size": null, "db_in_use": null, "db_quota": null, "raft_term": null,
                "raft_index": null, "raft_applied_index": null, "raft_lag": null, "disk_free": null, "alarms": [], "certificate": null,
                "round_trip_ms": null, "drift": null,
            })
        );
        all[0]["members"] = Value::Null;
        assert_eq!(
            all[0],
            serde_json::json!({
                "v": 1, "time": null, "cluster": "prod", "health": "unhealthy", "voters": 3, "healthy_members": 0,
                "has_quorum": null, "findings": [{ "host": null, "kind": "unreachable", "fault": true }],
                "quorum": 2, "leader": null, "raft_term": null, "refused_credentials": [], "problems": [], "drift": [], "ca_rotation": null, "backup": null, "drill": null, "data_compared_age_seconds": null, "rewind": null, "members": null,
            })
        );
    }
    let ended = desk.run("status -i prod.yaml -o yaml");
    assert_eq!((ended.status, ended.stderr.as_str()), (3, ""));
    assert!(ended.stdout.contains("\ncluster: prod\nhealth: unhealthy\nvoters: 3\n"), "{}", ended.stdout);
    assert!(ended.stdout.contains("\nmembers:\n- member: node01\n  id: null\n"), "{}", ended.stdout);
    assert_eq!(desk.logs(), Vec::<PathBuf>::new());
}

#[test]
fn health_without_certificates() {
    let desk = Desk::with_inventory();
    let words = "error: there are no usable certificates in `prod.pki`\n\n\
                 hint: `etcd-ha deploy` makes them; on another controller, copy the CA from the one that deployed; \
                 `etcd-ha adopt` reads a cluster that was set up otherwise\n";
    assert_eq!(desk.run("health -i prod.yaml"), said(1, "", words));
    let as_json = desk.run("-o json health -i prod.yaml");
    assert_eq!(as_json, said(1, &as_json.stdout, words));
    let event: serde_json::Value = serde_json::from_str(&as_json.stdout).unwrap();
    assert_eq!((&event["event"], &event["kind"]), (&"error".into(), &"pki.no-certificates".into()));
    assert_eq!(desk.names(), ["prod.yaml"]);
}

#[test]
fn health_of_unreachable_members() {
    let desk = Desk::with_inventory();
    desk.make_certificates();
    let ended = desk.run("health -i prod.yaml --timeout 2");
    let member = |n: u32| {
        format!(
            "member of node0{n} is unreachable: no result from https://192.0.2.{n}:2379: \
             ssh: host `node0{n}`: `127.0.0.1:{n}` refused the connection\n"
        )
    };
    let cluster = "cluster is unhealthy: 0 of 3 members healthy, quorum is 2\n";
    let hint = "the quorum is unknown: the members that could not be asked may still serve clients\n\
                hint: `etcd-ha explain -i prod.yaml` says why, and what to do\n";
    assert_eq!(ended, said(3, &[&member(1), &member(2), &member(3), cluster].map(String::from).concat(), hint));
    let ended = desk.run("-o json health -i prod.yaml --timeout 2");
    assert_eq!((ended.status, ended.stderr.as_str()), (3, ""));
    let lines = json(&ended.stdout);
    assert_eq!(
        lines[0],
        serde_json::json!({
            "v": 1, "member": null, "host": "node01", "endpoint": "https://192.0.2.1:2379", "healthy": false,
            "cause": "ssh: host `node01`: `127.0.0.1:1` refused the connection", "leader": null, "learner": null,
            "version": null, "raft_term": null, "raft_index": null, "raft_applied_index": null, "db_size": null,
        })
    );
    assert_eq!(
        lines[3],
        serde_json::json!({ "v": 1, "cluster": "unhealthy", "healthy_members": 0, "members": 3, "refused_credentials": [], "problems": [] })
    );
    // `health` writes no run log.
    assert_eq!(desk.logs(), Vec::<PathBuf>::new());
}

#[test]
fn explain_without_certificates() {
    let desk = Desk::with_inventory();
    let words = "error: there are no usable certificates in `prod.pki`\n\n\
                 hint: `etcd-ha deploy` makes them; on another controller, copy the CA from the one that deployed; \
                 `etcd-ha adopt` reads a cluster that was set up otherwise\n";
    assert_eq!(desk.run("explain -i prod.yaml"), said(1, "", words));
    assert_eq!(desk.names(), ["prod.yaml"]);
}

#[test]
fn explain_unreachable_hosts() {
    let desk = Desk::with_inventory();
    desk.make_certificates();
    let words = "cluster prod does not serve this machine; its quorum is unknown

1. none of the 3 hosts can be reached over SSH; the state of the members is
   unknown
   because: host `node01`: `127.0.0.1:1` refused the connection
   because: host `node02`: `127.0.0.1:2` refused the connection
   because: host `node03`: `127.0.0.1:3` refused the connection
   do: first check what they share: this machine's network, VPN, jump host and
       SSH key
       check that sshd runs there and listens on port 1
       check that sshd runs there and listens on port 2
       check that sshd runs there and listens on port 3
not examined: node01, node02, node03; users and rights; clients' networks and
              logins
";
    assert_eq!(desk.run("explain -i prod.yaml"), said(3, words, ""));
    let ended = desk.run("-o json explain -i prod.yaml");
    assert_eq!((ended.status, ended.stderr.as_str()), (3, ""));
    let lines = json(&ended.stdout);
    assert_eq!(
        (&lines[0]["kind"], &lines[0]["fault"], &lines[0]["host"]),
        (&Value::from("unreachable"), &Value::from(true), &Value::Null)
    );
    assert_eq!(
        lines[1],
        serde_json::json!({
            "v": 1, "cluster": "cluster prod does not serve this machine; its quorum is unknown", "well": false, "findings": 1,
            "not_examined": ["node01, node02, node03", "users and rights", "clients' networks and logins"],
        })
    );
    assert_eq!(desk.logs(), Vec::<PathBuf>::new());
}
