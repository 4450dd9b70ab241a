//! Tests of the drift and status of hosts and members.

use super::*;
use etcd::api::Alarm;
use model::cluster::scene::{Scene, crash, pki, starting, stop};
use model::cluster::testing::State::{Down, Follows, Leads, NoLeader, Stuck};
use model::cluster::testing::cluster;
use model::cluster::{scene, testing};
use model::host::{Generation, HostAccess, HostFacts, HostFailure};
use std::sync::Arc;

/// The status of the hosts of a scene.
fn status(scene: &Scene) -> ClusterStatus {
    status_if(scene, None)
}

/// The same if `node01` could not be observed for this reason.
fn status_if(scene: &Scene, unreachable: Option<&str>) -> ClusterStatus {
    let scene = if unreachable.is_some() { scene.clone().unobserved("node01") } else { scene.clone() };
    let mut cluster = scene.cluster();
    let failure =
        unreachable.map(|why| HostFailure { access: HostAccess::Silent, message: why.to_owned(), hint: None });
    cluster.facts.errors.extend(failure.map(|failure| ("node01", failure)));
    let details = Details::default();
    let observation = Observation::new(&cluster, &details);
    ClusterStatus::of(&observation, &diagnose(&observation))
}

/// The active generation.
fn active(facts: &mut HostFacts) -> &mut Generation {
    facts.config.generations.get_mut(facts.config.active.as_ref().unwrap()).unwrap()
}

/// The drift of `node01`.
fn drift_of(scene: Scene) -> Vec<String> {
    let host = &scene.inventory.hosts[0];
    drift(&scene.inventory, host, Some((pki(), scene::now())), &scene.facts["node01"])
        .into_iter()
        .map(|one| one.message)
        .collect()
}

#[test]
fn drift_of_hosts() {
    let conf = |facts: &mut HostFacts, from: &str, to: &str| {
        facts.config.environment = facts.config.environment.as_ref().map(|text| text.replace(from, to));
    };
    let none: &[&str] = &[];
    for (what, scene, want) in [
        ("no drift", Scene::deployed(), none),
        ("never deployed", Scene::fresh(), &["nothing is deployed here yet"]),
        (
            "another version is desired",
            Scene::deployed().wanting_version("3.5.17"),
            &["version 3.5.16 instead of 3.5.17"],
        ),
        ("another setting is desired", Scene::deployed().wanting_another_setting(), &["options heartbeat-interval"]),
        (
            "a setting was changed by hand, without a restart",
            Scene::deployed().facts(|facts| conf(facts, "HA_GENERATION", "ETCD_SNAPSHOT_COUNT=5\nHA_GENERATION")),
            &["options snapshot-count", "the process runs with other options than the active ones"],
        ),
        (
            "the environment file is foreign",
            Scene::deployed().facts(|facts| conf(facts, model::host::MARK, "# mine")),
            &["an environment file that etcd-ha did not write"],
        ),
        (
            "the unit was changed without a reload",
            Scene::deployed().facts(|facts| {
                facts.service.unit_text =
                    facts.service.unit_text.as_ref().map(|text| text.replace("RestartSec=2", "RestartSec=9"));
                facts.unit.needs_reload = true;
            }),
            &["the unit file", "systemd has not reloaded the changed unit file"],
        ),
        (
            "a drop-in, and disabled",
            Scene::deployed().facts(|facts| {
                facts.unit.drop_ins = "/etc/systemd/system/etcd.service.d/nice.conf".into();
                facts.unit.enabled = "disabled".into();
            }),
            &[
                "drop-ins of the unit (/etc/systemd/system/etcd.service.d/nice.conf)",
                "the unit is disabled, so a reboot does not start it",
            ],
        ),
        (
            "another certificate",
            Scene::deployed().facts(|facts| {
                active(facts).files.insert("ssl/peer.pem".into(), scene::file("other", 0o644, "etcd:etcd"));
            }),
            &["the certificates, or their owners and modes"],
        ),
        ("the CA is gone", Scene::deployed().facts(|facts| _ = active(facts).files.remove("ssl/ca.pem")), &["the CA"]),
        (
            "it runs what was active before",
            Scene::deployed().facts(|facts| scene::run(facts, Some("older"))),
            &["the process runs with older files than the active ones"],
        ),
        (
            "a run was killed",
            Scene::deployed().facts(|facts| {
                facts.config.generations.insert("staged-1".into(), Generation::default());
                facts.config.generations.insert("older-1".into(), Generation::default());
                facts.config.fallback = Some("older-1".into());
            }),
            &["staged files of an interrupted run", "the last change is not confirmed yet"],
        ),
        (
            "the host rolled back",
            Scene::deployed().facts(|facts| facts.config.rolled_back = Some("1 abc failed".into())),
            &["the host rolled the last change back"],
        ),
        (
            "the release is foreign",
            Scene::deployed().facts(|facts| _ = active(facts).files.insert("bin".into(), scene::link("/usr/bin"))),
            &["an unknown version instead of 3.5.16"],
        ),
    ] {
        assert_eq!(drift_of(scene), want, "{what}");
    }
}

#[test]
fn headlines() {
    for (states, want) in [
        (&[Follows, Leads, Follows][..], "healthy, 3 of 3 voters, tolerates 1 failure; leader node02"),
        (&[Follows, Leads, Down], "degraded, 2 of 3 voters, tolerates no failure; leader node02"),
        (&[Follows, Leads, Stuck], "degraded, 2 of 3 voters, tolerates no failure; leader node02"),
        (&[NoLeader, Down, Down], "unhealthy, 0 of 3 voters, no quorum (2 needed)"),
        (&[Leads, Down, Down], "degraded, 1 of 3 voters, but a read proves a quorum; leader node01"),
        (&[Down, Down, Down], "no member answers, the quorum is unknown"),
    ] {
        let status = status(&Scene::deployed().members(states));
        assert_eq!(status.head(), format!("cluster prod: {want}"), "{states:?}");
    }
    assert_eq!(status(&Scene::fresh()).head(), "cluster prod: not deployed yet");
}

/// State, role and cause of `node01`.
fn first(scene: &Scene, unreachable: Option<&str>) -> (String, &'static str, Option<String>) {
    let status = status_if(scene, unreachable);
    let member = &status.members[0];
    (member.state.name().to_owned(), member.role, member.cause.clone())
}

#[test]
fn states_of_members() {
    let down = || Scene::deployed().members(&[Down, Leads, Follows]);
    let mut causes = String::new();
    for (what, scene, unreachable, want) in [
        ("healthy", Scene::deployed(), None, ("healthy", "voter")),
        ("leads", Scene::deployed().members(&[Leads, Follows, Follows]), None, ("healthy", "leader")),
        (
            "alarm",
            Scene::deployed().members(&[testing::State::Alarm("NOSPACE"), Leads, Follows]),
            None,
            ("NOSPACE", "voter"),
        ),
        ("no leader", Scene::deployed().members(&[NoLeader, Down, Down]), None, ("no leader", "voter")),
        (
            "learner",
            Scene::deployed().members(&[testing::State::Learner, Leads, Follows]),
            None,
            ("learner", "learner"),
        ),
        ("its reads fail", Scene::deployed().members(&[Stuck, Leads, Follows]), None, ("unhealthy", "voter")),
        ("stopped", down().facts(stop), None, ("stopped", "voter")),
        ("crashing", down().facts(crash), None, ("failed", "voter")),
        (
            "its data is gone",
            down().facts(|facts| {
                crash(facts);
                facts.data = None;
            }),
            None,
            ("no data", "voter"),
        ),
        ("starting", down().facts(|facts| starting(facts, None)), None, ("starting", "voter")),
        ("runs and does not answer", down(), None, ("no answer", "voter")),
        (
            "its host is off",
            down(),
            Some("host `node01`: no answer from `10.19.0.55:22` within 2 s"),
            ("unreachable", "voter"),
        ),
        ("not deployed", Scene::fresh(), None, ("not deployed", "-")),
    ] {
        let (state, role, cause) = first(&scene, unreachable);
        assert_eq!((state.as_str(), role), want, "{what}");
        causes += &format!("{what}: {}\n", cause.as_deref().unwrap_or("-"));
    }
    insta::assert_snapshot!(causes);
}

#[test]
fn members_that_the_inventory_or_the_cluster_does_not_list() {
    let probes = testing::probes(&[Follows, Leads, Follows, Follows]);
    let mut scene = Scene::deployed();
    // The fourth member is not in the inventory, and the first one is not in the member lists.
    let mut probes: Vec<_> = probes.into_iter().take(3).collect();
    probes[0].report = testing::probes(&[Down]).remove(0).report;
    let health = testing::listing(probes, |list| list.retain(|member| member.name != "node01"));
    scene.members = Some(Arc::new(health));
    let status = status(&scene);
    let rows: Vec<(&str, &str)> =
        status.members.iter().map(|member| (member.name.as_str(), member.state.name())).collect();
    assert_eq!(
        rows,
        [("node01", "not a member"), ("node02", "healthy"), ("node03", "healthy"), ("node04", "not in inventory")]
    );
    assert_eq!(
        status.members[3].cause.as_deref(),
        Some("member a4 (node04) is not in the inventory, and does not serve: its state is unknown")
    );
    assert_eq!(status.problems, Vec::<String>::new());
}

#[test]
fn lag_quota_and_alarms_belong_to_one_member() {
    let mut health = cluster(&[Follows, Leads, testing::State::Behind(7)]);
    for member in &mut health.members {
        let report = member.probe.report.as_mut().unwrap();
        // Every member reports the alarms of all.
        report.alarms = Ok(vec![Alarm { member: testing::id(2), kind: "NOSPACE".into() }]);
    }
    let mut scene = Scene::deployed().facts(|facts| {
        let process = facts.process.as_mut().unwrap();
        process.variables.insert("ETCD_QUOTA_BACKEND_BYTES=4096".into());
    });
    scene.members = Some(Arc::new(health));
    let status = status(&scene);
    let of = |index: usize| {
        let member = &status.members[index];
        (member.lag, member.quota, member.alarms.join(","))
    };
    assert_eq!(of(0), (Some(0), 4096, String::new()));
    assert_eq!(of(1), (Some(0), 2 << 30, "NOSPACE".into()));
    assert_eq!(of(2), (Some(7), 2 << 30, String::new()));
}

#[test]
fn only_root_sees_that_no_cluster_was_formed() {
    for (uid, want) in [(0, true), (1000, false)] {
        let scene = Scene { membership: Scene::fresh().membership, ..Scene::deployed() };
        let findings = status(&scene.facts_of_all(|facts| facts.login.uid = Some(uid))).findings;
        assert_eq!(findings.iter().any(|finding| finding.cause == cause::Cause::NotFounded), want, "{uid}");
    }
}

#[test]
fn the_drift_is_unknown_without_root() {
    for (uid, is_known) in [(0, true), (1000, false)] {
        let status = status(&Scene::deployed().facts(|facts| facts.login.uid = Some(uid)));
        assert_eq!(status.members[0].drift.is_some(), is_known, "{uid}");
    }
}

#[test]
fn a_schedule_that_cannot_be_read_is_not_absent() {
    let with_timers = Scene::deployed().facts_of_all(|facts| {
        facts.backups.timer = Some(model::host::BackupTimer { digest: "a".into(), ..Default::default() });
    });
    let mut scheduled = with_timers.clone();
    scheduled.inventory.backup.schedule = Some("hourly".into());
    let unobserved = scheduled.clone().unobserved("node01").unobserved("node02").unobserved("node03");
    let without_root = scheduled.clone().facts_of_all(|facts| facts.login.uid = Some(1000));
    for (scene, expected) in [
        (unobserved, "last good backup: unknown"),
        (without_root, "last good backup: unknown"),
        (scheduled, "none yet from these timers"),
        (with_timers, "the members have a timer"),
    ] {
        let text = status::table::of(&status(&scene), false, common::text::Style::new(false), usize::MAX);
        assert!(text.contains(expected) && !text.contains("none scheduled"), "{text}");
    }
}
