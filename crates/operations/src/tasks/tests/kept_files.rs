//! Whatever activates files passes the checks of a deploy.

use super::running::kept;
use super::{Case, case, changes, fails, nothing};
use crate::playbook::{Playbook, Tasks, names};
use model::cluster::scene::{Scene, stop};
use model::cluster::testing::State::Down;
use model::host::HostFacts;

/// A host whose earlier environment file had these settings.
fn had(settings: &str) -> Scene {
    kept("3.5.16").facts(|facts| {
        let present = facts.config.environment.as_deref().unwrap();
        let earlier =
            present.replace("HA_CLUSTER=", &format!("# From the inventory's settings.\n{settings}\nHA_CLUSTER="));
        facts.config.previous_environment = Some(earlier);
    })
}

fn all_down(scene: Scene) -> Scene {
    scene.facts_of_all(stop).members(&[Down, Down, Down]).facts(|facts| facts.data_files.database_size = 11 << 20)
}

fn unconfirmed(facts: &mut HostFacts) {
    facts.config.fallback = facts.config.previous.take();
}

fn without_heartbeat(facts: &mut HostFacts) {
    facts.service.drop_ins =
        HostFacts::of(b"drop-in /own.conf\ndrop-in-unsets ETCD_HEARTBEAT_INTERVAL").service.drop_ins;
}

const LOW_QUOTA: &str = "ETCD_QUOTA_BACKEND_BYTES=8388608";
const FULL: &str = "its quota to 8.00 MiB, and the database has 11.00 MiB already: no more writes would be accepted";
const OVERRIDDEN: &str = "the drop-in `/own.conf` removes the option `heartbeat-interval`";

fn refused_rollbacks() -> Vec<(&'static str, Scene, String)> {
    let too_old = "the cluster version is 3.5.0, and etcd 3.4.23 refuses to start with it";
    vec![
        ("the data has grown", all_down(had(LOW_QUOTA)), format!("the earlier files lower {FULL}")),
        (
            "and nothing has confirmed the change",
            all_down(had(LOW_QUOTA)).facts(unconfirmed),
            format!("the earlier files lower {FULL}"),
        ),
        ("no member tells the version", all_down(kept("3.4.23")), too_old.into()),
        ("the last upgrade is not confirmed", kept("3.4.23").agreed("3.5.0").facts(unconfirmed), too_old.into()),
        (
            "a port is taken",
            had("ETCD_LISTEN_METRICS_URLS=http://0.0.0.0:2381").facts(|facts| _ = facts.network.listening.insert(2381)),
            "something else listens on the metrics port 2381".into(),
        ),
        (
            "a key is gone",
            had("ETCD_AUTH_TOKEN=jwt,priv-key=/etc/jwt")
                .facts(|facts| _ = facts.path_problems.missing_files.insert("/etc/jwt".into())),
            "`/etc/jwt` in the setting `auth-token` does not exist".into(),
        ),
        (
            "a certificate is gone",
            had("")
                .facts(|facts| _ = facts.config.generations.get_mut("older-1").unwrap().files.remove("ssl/peer.pem")),
            "`ssl/peer.pem` is missing among its earlier files".into(),
        ),
        ("a drop-in overrides it", had("ETCD_HEARTBEAT_INTERVAL=120").facts(without_heartbeat), OVERRIDDEN.into()),
    ]
}

pub(super) fn cases() -> Vec<Case> {
    let edited = Scene::deployed().wanting_another_setting().facts(without_heartbeat);
    let mut lowered = all_down(Scene::deployed());
    lowered.inventory.hosts[0].settings.insert("quota-backend-bytes".into(), "8388608".into());
    let staged = kept("3.5.16").facts(|facts| facts.config.previous = None);
    let mut cases = vec![
        case("delete_staged", "a rollback needs them", kept("3.5.16"), nothing()),
        case(
            "delete_staged",
            "no link leads there",
            staged,
            changes(["delete files that an interrupted run left staged"]),
        ),
        case("check_previous", "there is no quorum", all_down(had("ETCD_QUOTA_BACKEND_BYTES=16777216")), nothing()),
        case("check_previous", "the upgrade has failed here", all_down(kept("3.4.23")).facts(unconfirmed), nothing()),
        case(
            "check_previous",
            "the databases have the old version",
            all_down(kept("3.4.23")).agreed("3.4.0"),
            nothing(),
        ),
        case("check_previous", "a drop-in concerns another option", had("").facts(without_heartbeat), nothing()),
        case("preflight", "a drop-in overrides the edit", edited.clone(), fails(OVERRIDDEN)),
        case("activate", "a drop-in overrides the edit", edited.rolling(), fails(OVERRIDDEN)),
        case(
            "preflight",
            "a lower quota for members that are down",
            lowered,
            fails(&format!("the inventory lowers {FULL}")),
        ),
    ];
    for (what, scene, message) in refused_rollbacks() {
        cases.extend(
            ["check_previous", "activate_previous"].map(|task| case(task, what, scene.clone(), fails(&message))),
        );
    }
    cases
}

/// Each task that activates files, and the task with its checks.
const CHECKS: [(&str, &str); 5] = [
    ("activate", "preflight"),
    ("activate_certificates", "preflight"),
    ("activate_previous", "check_previous"),
    ("swap_data", "check_restore"),
    ("swap_back", "check_restore"),
];

#[test]
fn no_built_in_playbook_activates_files_without_the_checks() {
    for name in names() {
        let mut earlier_tasks = Vec::new();
        for play in Playbook::built_in(name).unwrap().plays().iter().cloned() {
            let Tasks::Hosts { tasks, .. } = play.tasks else { continue };
            for task in tasks.iter().map(|named| named.task.name()) {
                if let Some((_, check)) = CHECKS.iter().find(|(activation, _)| *activation == task) {
                    assert!(earlier_tasks.contains(check), "`{name}` has `{task}` without `{check}` before it");
                }
                earlier_tasks.push(task);
            }
        }
    }
}

#[test]
fn every_task_that_activates_files_has_a_check() {
    for case in super::all() {
        let crate::tasks::TaskKind::Host(task) = &case.task else { continue };
        let decision = task.check(&case.scene.node(&case.scene.cluster()));
        if matches!(decision, Ok(crate::tasks::Decision::Do(change, _)) if change.activates()) {
            assert!(CHECKS.iter().any(|(activation, _)| *activation == task.name()), "{}", task.name());
        }
    }
}

#[test]
fn no_host_joins_with_a_quota_below_the_database() {
    let mut scene = Scene::deployed().facts_of_all(|facts| facts.data_files.database_size = 11 << 20);
    scene.facts.insert("node01".into(), Scene::fresh().facts["node01"].clone());
    for (quota, is_refused) in [("8388608", true), ("16777216", false)] {
        scene.inventory.hosts[0].settings.insert("quota-backend-bytes".into(), quota.into());
        assert_eq!(diagnosis::fitness::quota_below_database(&scene.node(&scene.cluster())).is_some(), is_refused);
    }
}
