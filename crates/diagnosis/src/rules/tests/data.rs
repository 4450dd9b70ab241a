//! Lost, damaged and foreign data, and full disks.

use super::scenes::*;
use crate::cause::Cause;
use crate::finding::Finding;
use crate::observation::Upkeep;
use crate::{Details, Observation, diagnose};
use etcd::api::Listed;
use model::cluster::scene::Scene;
use model::cluster::testing::State::*;
use model::cluster::testing::{listing, probes};
use model::host::Space;
use model::inventory::Inventory;
use std::path::Path;
use std::sync::Arc;

#[test]
fn a_full_disk() {
    let mut host = crashing(
        r#"{"level":"fatal","msg":"failed to commit tx","error":"write /var/lib/etcd/member/snap/db: no space left on device"}"#,
    );
    let space = Space { free: 4096, mount: "/var/lib/etcd".into(), in_memory: false, free_inodes: None };
    host = host.with(move |facts| facts.mounts.space = [("/var/lib/etcd".into(), space.clone())].into());
    let explanation = explain(&view(&[Leads, Down, Follows], vec![Ok(runs()), Ok(host), Ok(runs())]));
    let finding = &explanation.findings[0];
    assert_eq!(finding.cause.to_string(), "the disk with its data is full");
    assert_eq!(finding.evidence[0], "4.00 KiB of 20.00 GiB free at /var/lib/etcd");
    assert!(finding.evidence[1].starts_with("systemd says: activating (auto-restart)"), "{finding:?}");
    assert_eq!(explanation.findings.len(), 1, "{explanation:?}");
    // The member has not noticed it yet.
    let mut host = runs();
    let space = Space { free: 0, mount: "/".into(), in_memory: false, free_inodes: None };
    host = host.with(move |facts| facts.mounts.space = [("/var/lib/etcd".into(), space.clone())].into());
    let explanation = explain(&view(&[Leads, Follows, Follows], vec![Ok(runs()), Ok(host), Ok(runs())]));
    assert_eq!(kinds(&explanation), [("node02", "disk-full")]);
    assert!(!explanation.is_healthy());
}

#[test]
fn the_file_of_a_failed_defragmentation_may_go() {
    for has_file in [false, true] {
        let mut host = runs().with(|facts| facts.mounts.space.values_mut().for_each(|space| space.free = 0));
        host.close_up.has_defragmentation_file = has_file;
        let explanation = explain(&view(&[Leads, Follows, Follows], vec![Ok(runs()), Ok(host), Ok(runs())]));
        assert_eq!(text(&explanation).contains("snap/db.tmp.*"), has_file, "{explanation:?}");
    }
}

#[test]
fn a_full_disk_of_the_log_is_named() {
    let mut scene = Scene::deployed();
    scene.inventory.hosts[1].paths.wal = Some("/fast/wal".to_owned());
    let full = Space { free: 0, mount: "/fast".into(), in_memory: false, free_inodes: None };
    Arc::make_mut(scene.facts.get_mut("node02").unwrap()).mounts.space.insert("/fast/wal".to_owned(), full);
    let findings = diagnose(&Observation::new(&scene.cluster(), &Details::default()));
    let finding = findings.iter().find(|finding| finding.cause.kind() == "disk-full").unwrap();
    assert!(finding.evidence[0].ends_with("free at /fast, which contains /fast/wal"), "{finding:?}");
}

#[test]
fn an_absent_client_needs_no_new_endpoints() {
    for (entry, has_notice) in [("{ write: [/app/] }", true), ("{ absent: true }", false)] {
        let mut scene = Scene::deployed();
        let text = format!(
            "cluster: prod\nauth: {{ enabled: true }}\nclients: {{ app: {entry} }}\nhosts: {{ a: 192.0.2.1 }}\n"
        );
        scene.inventory.users = Inventory::parse(Path::new("prod.yaml"), &text, None).unwrap().users;
        let endpoints = vec!["https://192.0.2.99:2379".to_owned()];
        let connected = vec![pki::Connected { name: "app".parse().unwrap(), kind: "client".to_owned(), endpoints }];
        let details = Details { upkeep: Some(Upkeep { connected, ..Upkeep::default() }), ..Details::default() };
        let findings = diagnose(&Observation::new(&scene.cluster(), &details));
        let is_stale = |finding: &Finding| matches!(finding.cause, Cause::StaleEndpoints { .. });
        assert_eq!(findings.iter().any(is_stale), has_notice, "{findings:?}");
    }
}

/// The removed member logs the message with the ID of a peer. The finding must not be about that peer.
#[test]
fn a_removed_member() {
    let heard = r#"{"level":"warn","msg":"peer became inactive (message send to peer failed)","peer-id":"a1","error":"failed to dial a1 on stream Message (the member has been permanently removed from the cluster)"}"#;
    let removed = || says(unit("activating", "auto-restart", 0), &[(5.0, heard)]);
    let mut without = view(&[Follows, Leads, Down], vec![Ok(runs()), Ok(runs()), Ok(removed())]);
    // The other members still list it, so the message is outdated.
    assert_ne!(kinds(&explain(&without)), [("node03", "removed")]);
    without.health = Arc::new(listing(probes(&[Follows, Leads, Down]), |list| list.truncate(2)));
    let explanation = explain(&without);
    assert_eq!(kinds(&explanation), [("node03", "removed")]);
    assert!(text(&explanation).contains("etcd-ha repair -i prod.yaml\n"), "{}", text(&explanation));
    let own = r#"{"level":"fatal","msg":"failed to list","error":"member count is unequal"}"#;
    let explanation =
        explain(&view(&[Follows, Leads, Follows], vec![Ok(says(runs(), &[(2.0, own)])), Ok(runs()), Ok(runs())]));
    assert_eq!(kinds(&explanation), []);
}

/// Without a quorum, the other members cannot replace damaged data.
#[test]
fn damaged_data_without_a_quorum() {
    let broken = || Ok(crashing(r#"{"level":"fatal","msg":"failed to open WAL","error":"walpb: crc mismatch"}"#));
    let two = view(&[NoLeader, Down, Down], vec![Ok(runs()), broken(), broken()]);
    let explanation = explain(&two);
    let text = text(&explanation).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(!text.contains(" mv ") && !text.contains("etcd-ha rep"), "{text}");
    assert!(text.contains("leave every data dir as it is: the member can get its data from the others only"), "{text}");
    let one = explain(&view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), broken()]));
    assert_eq!(kinds(&one), [("node03", "broken-wal")]);
    assert!(super::scenes::text(&one).contains("etcd-ha repair -i prod.yaml\n"), "{one:?}");
}

#[test]
fn an_added_member_that_never_started() {
    let health = listing(probes(&[Leads, Follows, Down]), |list| {
        list[2] = Listed {
            id: model::cluster::testing::id(9),
            name: String::new(),
            client_urls: Vec::new(),
            learner: true,
            ..list[2].clone()
        };
    });
    let never_started = unit("inactive", "dead", 0).with(|facts| facts.network.listening.clear());
    let mut half = view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), Ok(never_started)]);
    half.health = Arc::new(health);
    let explanation = explain(&half);
    assert_eq!(kinds(&explanation), [("node03", "awaited")]);
    let text = text(&explanation);
    let next = "       etcd-ha repair -i prod.yaml\nnot examined: users and rights; clients' networks and logins\n";
    assert!(text.ends_with(next), "{text}");
}

#[test]
fn lost_data() {
    let panic = "panic: tocommit(41) is out of range [lastIndex(0)]. Was the raft log corrupted, truncated, or lost?";
    let mut host = crashing(panic);
    let explanation = explain(&view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), Ok(host.clone())]));
    insta::assert_snapshot!(text(&explanation));
    // The data directory is empty, so older messages do not matter.
    host = host.with(|facts| facts.data = None);
    let explanation = explain(&view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), Ok(host.clone())]));
    let said = text(&explanation);
    assert!(said.contains("1. node03: the member has lost its data: there is no write-ahead log in\n"), "{said}");
    assert!(!said.contains("tocommit") && said.contains("etcd-ha repair -i prod.yaml\n"), "{said}");
    let host = says(host, &[(1.0, "etcd is not started: the disk for /var/lib/etcd cannot be mounted")]);
    let explanation = explain(&view(&[Leads, Follows, Down], vec![Ok(runs()), Ok(runs()), Ok(host)]));
    assert_eq!(kinds(&explanation), [("node03", "not-mounted")]);
    assert!(!text(&explanation).contains("etcd-ha rep"), "{}", text(&explanation));
}
