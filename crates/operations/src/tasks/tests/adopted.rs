//! The decisions of tasks about members that others have set up.

use super::{Case, case, changes, fails, nothing};
use model::cluster::adopted::recognized;
use model::cluster::scene::{CLUSTER, Scene, stop};
use model::host::facts::{ConfigFolder, PathProblems, Service};
use model::host::{FOUND, HostFacts, OtherUnit, Started, Supervisor};
use model::inventory::Adopted;
use std::sync::Arc;

/// Three members of an adopted cluster, whose own units have started them with these flags.
pub(crate) fn found(flags: &str) -> Scene {
    let mut scene = Scene::deployed();
    for host in &mut scene.inventory.hosts {
        host.adopted =
            Some(Adopted { cluster_id: CLUSTER, read_only: false, unread: false, supervisor: Default::default() });
        let started = Started {
            arguments: flags.replace("10.19.0.55", &host.address).split(' ').map(str::to_owned).collect(),
            program: Some("/bin/etcd".to_owned()),
            ..Started::default()
        };
        let facts = HostFacts {
            service: Service {
                unit_text: Some("[Service]\n".to_owned()),
                started: Some(started),
                ..scene.facts[&host.name].service.clone()
            },
            path_problems: PathProblems {
                not_owned: Some("/var/lib/etcd/member".to_owned()),
                ..scene.facts[&host.name].path_problems.clone()
            },
            config: ConfigFolder { environment: None, active: None, ..scene.facts[&host.name].config.clone() },
            ..HostFacts::clone(&scene.facts[&host.name])
        };
        scene.facts.insert(host.name.clone(), Arc::new(recognized(host, "prod", facts)));
    }
    scene
}

pub(super) fn cases() -> Vec<Case> {
    let running = || found("--name=a");
    let kept = || running().facts(|facts| facts.config.active = Some(FOUND.to_owned()));
    let ready_to_move = kept()
        .facts(stop)
        .facts(|facts| (facts.unit.enabled, facts.path_problems.not_owned) = ("disabled".into(), None));
    let keep = || changes(["take the member over, and keep its unit and program for a rollback"]);
    let halt = || changes(["stop etcd: clients cannot read or write from here on"]);
    let plain_before = Scene::deployed().facts(|facts| {
        facts.config.previous_environment = Some("ETCD_LISTEN_PEER_URLS=http://10.19.0.55:2380\n".to_owned());
        facts.config.previous = Some("0-0".to_owned());
        facts.config.generations.insert("0-0".to_owned(), facts.generation().unwrap().clone());
    });
    vec![
        case("keep_found", "it runs as found", running(), keep()),
        case("keep_found", "its unit may have changed since", kept(), keep()),
        case("keep_found", "it was kept and stopped", kept().facts(stop), nothing()),
        case(
            "keep_found",
            "it was kept and stops",
            kept().facts(|facts| facts.unit.active = "deactivating".into()),
            nothing(),
        ),
        case("keep_found", "it is ours", Scene::deployed(), nothing()),
        case("stop_found", "it runs", running(), halt()),
        case("stop_found", "a reboot would start it", kept().facts(stop), halt()),
        case("stop_found", "it is stopped permanently", ready_to_move, nothing()),
        case("stop_found", "it is ours", Scene::deployed(), nothing()),
        case("prepare_host", "the old process needs its data", running(), nothing()),
        case(
            "prepare_host",
            "our user could not reach it",
            running().facts(|facts| facts.path_problems.closed_parents = ["/srv".to_owned()].into()),
            changes(["let others pass `/srv`, but not list it, so that `etcd` reaches its data"]),
        ),
        case("restart", "it runs as found", running().rolling(), nothing()),
        case("activate", "it is not its turn", running(), nothing()),
        case("start", "it is down", running().facts(stop), changes(["start etcd"])),
        case(
            "activate_previous",
            "its peers have moved to TLS",
            plain_before,
            fails("before the last change it served peers without TLS, and the other members call it with TLS now"),
        ),
    ]
}

#[test]
fn only_data_of_the_adopted_cluster_is_recognized() {
    let mut scene = found("--name=a");
    let (host, facts) = (&mut scene.inventory.hosts[0], &scene.facts["node01"]);
    assert!(facts.supervisor() == Supervisor::OtherUnit(OtherUnit::Adopted) && facts.runs_as_found());
    host.adopted = Some(Adopted {
        cluster_id: etcd::identity::ClusterId(1),
        read_only: false,
        unread: false,
        supervisor: Default::default(),
    });
    let other = recognized(
        host,
        "prod",
        HostFacts {
            service: Service { supervisor: Supervisor::OwnUnit, ..facts.service.clone() },
            process: None,
            config: ConfigFolder { environment: None, ..facts.config.clone() },
            ..HostFacts::clone(facts)
        },
    );
    assert!(!other.awaits_takeover() && other.service.started.is_none());
}

/// Changes the facts of a host.
type Edit = fn(&mut HostFacts);

fn next_start(facts: &mut HostFacts) -> &mut Started {
    let started = facts.service.started.clone().unwrap();
    facts.service.next_start.get_or_insert(started)
}

fn use_config_file(facts: &mut HostFacts, text: Option<&str>) {
    next_start(facts).arguments = vec!["--config-file=/c".to_owned()];
    next_start(facts).file = text.map(str::to_owned);
}

#[test]
fn a_restart_is_judged_by_the_next_start_and_not_by_the_last_one() {
    use model::cluster::HostNode;
    use model::cluster::start_hazard::StartHazard::{ForcesNewCluster, NoData, OtherMinorVersion, UnreadableFiles};
    use model::cluster::start_hazard::find_start_hazard;
    let other_minor = |version: &str| Some(OtherMinorVersion { program: version.parse().unwrap(), cluster_minor: 5 });
    let table: &[(&str, Edit, _)] = &[
        ("nothing has changed", |_| {}, None),
        ("deleted data", |facts| facts.data = None, Some(NoData)),
        ("a flag", |facts| next_start(facts).arguments.push("-force-new-cluster".into()), Some(ForcesNewCluster)),
        ("a flag that is off", |facts| next_start(facts).arguments.push("--force-new-cluster=false".into()), None),
        (
            "a variable",
            |facts| next_start(facts).variables.push("ETCD_FORCE_NEW_CLUSTER=1".into()),
            Some(ForcesNewCluster),
        ),
        ("a key in the file", |facts| use_config_file(facts, Some("force-new-cluster: true")), Some(ForcesNewCluster)),
        (
            "a variable that the file overrides",
            |facts| {
                use_config_file(facts, Some("name: a"));
                next_start(facts).variables.push("ETCD_FORCE_NEW_CLUSTER=true".into());
            },
            None,
        ),
        (
            "a flag that only the last start had",
            |facts| {
                next_start(facts);
                facts.service.started.as_mut().unwrap().arguments.push("--force-new-cluster".into());
            },
            None,
        ),
        ("a lost file", |facts| use_config_file(facts, None), Some(UnreadableFiles)),
        ("a lost program", |facts| next_start(facts).program = None, Some(UnreadableFiles)),
        ("a masked unit", |facts| facts.unit.load = "masked".into(), Some(UnreadableFiles)),
        ("a later patch", |facts| next_start(facts).version = "3.5.30".parse().ok(), None),
        ("a later minor", |facts| next_start(facts).version = "3.6.1".parse().ok(), other_minor("3.6.1")),
        ("an earlier minor", |facts| next_start(facts).version = "3.4.30".parse().ok(), other_minor("3.4.30")),
    ];
    for (what, edit, expected) in table {
        let scene = found("--name=a").facts(*edit);
        let cluster = &scene.cluster();
        let host = &scene.inventory.hosts[0];
        let node = HostNode { cluster, host, facts: &scene.facts["node01"], turn: None, probe: None };
        assert_eq!(find_start_hazard(&node), *expected, "{what}");
    }
}
