//! Single members.

use super::scenes::{INVENTORY, advised, crashing, kinds, runs, says, text, unit, unreachable, view};
use crate::cluster::testing::State::*;
use crate::cluster::testing::inventory;
use crate::desired::{config, unit};
use crate::diagnosis::explain::explain;
use crate::diagnosis::finding::Fix;
use crate::host::{FileKind, FileState, Generation, Holder};
use crate::inventory::Host;
use etcd::identity::ClusterId;
use std::sync::Arc;

/// Another deploy would change nothing.
#[test]
fn no_deploy_if_the_member_fails_with_the_desired_options() {
    let words = "listen tcp 192.0.2.1:2381: bind: cannot assign requested address";
    let of = inventory(INVENTORY);
    let crashes_as_desired = |host: &Host, previous: Option<&str>| {
        let mut view = crashing(words);
        let facts = Arc::make_mut(&mut view.facts);
        let environment = config::environment(host, facts, &of.version, &of.cluster, ClusterId(1));
        (facts.environment, facts.unit_text) = (Some(environment), Some(unit::unit(host)));
        facts.previous = previous.map(str::to_owned);
        let target = format!("/opt/etcd/releases/{}", of.version);
        let link = FileState { kind: FileKind::Link { target }, mode: 0o777, owner: "root:root".into() };
        let active = Generation { files: [("bin".to_owned(), link)].into() };
        (facts.generations, facts.active) = ([("now".to_owned(), active)].into(), Some("now".into()));
        Ok(view)
    };
    for (previous, rollback) in [(Some("older"), true), (None, false)] {
        let hosts = of.hosts.iter().map(|host| crashes_as_desired(host, previous)).collect();
        let said = text(&explain(&view(&[Down, Down, Down], hosts)));
        assert!(!said.contains("etcd-ha deploy"), "{said}");
        assert_eq!(said.contains("etcd-ha rollback -i prod.yaml"), rollback, "{said}");
    }
    let said =
        text(&explain(&view(&[Down, Down, Down], vec![Ok(crashing(words)), Ok(crashing(words)), Ok(crashing(words))])));
    assert!(said.contains("etcd-ha deploy"), "{said}");
}

/// Messages of the peers about the missing member are not findings about the peers.
#[test]
fn an_unreachable_host() {
    let complaint = r#"{"level":"warn","msg":"prober detected unhealthy status","remote-peer-id":"a3","error":"dial tcp 10.19.0.57:2380: i/o timeout"}"#;
    let peer = || Ok(says(runs(), &[(1.0, complaint)]));
    let explanation = explain(&view(&[Leads, Follows, Down], vec![peer(), peer(), unreachable(3)]));
    assert_eq!(
        text(&explanation),
        "cluster prod is degraded: 2 of 3 members healthy, quorum is 2

1. node03: the host cannot be reached over SSH
   because: host `node03`: no answer from `10.19.0.57:22` within 3 s
   do: check that the host is up and that no firewall drops port 22
       when the host boots, its member starts by itself and keeps its data
"
    );
}

#[test]
fn a_port_that_another_program_uses() {
    let mut host = crashing(
        r#"{"level":"fatal","msg":"discovery failed","error":"listen tcp 10.19.0.56:2380: bind: address already in use"}"#,
    );
    host.close_up.holders = vec![Holder { port: 2380, pid: 812, name: "haproxy".into() }];
    let explanation = explain(&view(&[Leads, Down, Follows], vec![Ok(runs()), Ok(host), Ok(runs())]));
    assert_eq!(
        text(&explanation),
        "cluster prod is degraded: 2 of 3 members healthy, quorum is 2

1. node02: another program listens on its port 2380
   because: node02 logged 2 s ago: discovery failed: listen tcp 10.19.0.56:2380:
            bind: address already in use
   because: `haproxy`, process 812, listens on port 2380 of node02
   because: etcd does not stay up: activating (auto-restart), last result
            exit-code with status 1, restarted 3 times by systemd
   do: stop that program or its unit, or choose other ports; etcd then starts by
       itself
       etcd-ha exec -i prod.yaml node02 -- cat /proc/812/cgroup
"
    );
}

#[test]
fn a_stopped_or_masked_unit() {
    let mut stopped = unit("inactive", "dead", 0);
    stopped.close_up.inactive_for = Some(780.0);
    let down = view(&[Leads, Down, Follows], vec![Ok(runs()), Ok(stopped.clone()), Ok(runs())]);
    let explanation = explain(&advised(down, "node02", Some(Fix::Start)));
    assert_eq!(
        text(&explanation),
        "cluster prod is degraded: 2 of 3 members healthy, quorum is 2

1. node02: etcd was stopped, and does not start again by itself
   because: systemd says: inactive (dead) for 13 min 00 s
   do: repair will start the member:
       etcd-ha repair -i prod.yaml
"
    );
    Arc::make_mut(&mut stopped.facts).unit.load = "masked".into();
    let explanation = explain(&view(&[Leads, Down, Follows], vec![Ok(runs()), Ok(stopped), Ok(runs())]));
    assert_eq!(kinds(&explanation), [("node02", "masked")]);
}

#[test]
fn an_unknown_message() {
    let host = crashing(r#"{"level":"fatal","msg":"something new","error":"out of luck"}"#);
    let explanation = explain(&view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), Ok(host)]));
    assert_eq!(
        text(&explanation),
        "cluster prod is degraded: 2 of 3 members healthy, quorum is 2

1. node03: etcd does not stay up, for an unknown reason
   because: its last message: something new: out of luck
   because: etcd does not stay up: activating (auto-restart), last result
            exit-code with status 1, restarted 3 times by systemd
   do: etcd-ha logs -i prod.yaml node03
       etcd-ha plan -i prod.yaml
"
    );
}

#[test]
fn a_closed_port_is_not_the_cause_of_a_crash() {
    let refused = r#"{"level":"warn","msg":"failed to get version","remote-member-id":"a3","error":"connect: connection refused"}"#;
    let mut host = crashing("");
    host.close_up.journal.clear();
    let peer = says(runs(), &[(1.0, refused)]);
    let explanation = explain(&view(&[Leads, Follows, Down], vec![Ok(peer), Ok(runs()), Ok(host)]));
    assert_eq!(kinds(&explanation), [("node03", "unknown")]);
    assert!(text(&explanation).contains("there is no journal of it"), "{}", text(&explanation));
}
