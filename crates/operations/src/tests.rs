//! The passes of each intent, as tables.

mod adopted;
mod client_networks;
mod copies;
mod new_cluster;
mod own_writes;
mod record_gaps;
mod refusals;
mod repairs;
mod restores;
mod safeguards;

use super::*;
use crate::advice::repair_findings::check_findings_of_repair;
use crate::playbook::{Playbook, embedded};
use common::error::line;
use model::cluster::own_writes::OwnWrites;
use model::cluster::scene::{Scene, stop};
use model::cluster::testing::State::{Down, Follows, Leads};
use model::cluster::testing::{State, cluster, inventory};
use model::desired::upgrade::Choice;
use model::host::{HostFacts, OtherHost};
use std::sync::Arc;

fn request(scene: &Scene, intent: Intent) -> Request {
    Request {
        inventory: Arc::new(scene.inventory.clone()),
        limit: Vec::new(),
        intent,
        take_over: TakeOver::No,
        cuts_off_clients: false,
        may_disable_auth: false,
        new_cluster: false,
        discards_writes: false,
        as_inventory: false,
        keeps_backup_users: false,
        discards_v2_keys: false,
        dry_run: false,
        nonce: 7,
    }
}

/// The planner's result after the check that a run makes of its findings.
fn plan_and_check(request: &Request, scene: &Scene, evidence: &Evidence) -> Result<Vec<Pass>, Halt> {
    let cluster = scene.cluster();
    check_findings_of_repair(next_pass(request, &cluster, evidence), &cluster, evidence).passes
}

/// The passes for a scene, and what the decision has asked for. Other hosts have these facts, or cannot be reached.
fn decide(scene: &Scene, intent: Intent, others: Option<&Arc<HostFacts>>) -> (Result<Vec<Pass>, String>, Vec<Need>) {
    decide_on(&request(scene, intent), scene, others)
}

fn decide_on(
    request: &Request,
    scene: &Scene,
    others: Option<&Arc<HostFacts>>,
) -> (Result<Vec<Pass>, String>, Vec<Need>) {
    decide_with(request, scene, others, &OwnWrites::None)
}

/// Each comparison of two members' data has the result `own_writes`.
fn decide_with(
    request: &Request,
    scene: &Scene,
    others: Option<&Arc<HostFacts>>,
    own_writes: &OwnWrites,
) -> (Result<Vec<Pass>, String>, Vec<Need>) {
    let (mut evidence, mut asked) = (Evidence::default(), Vec::new());
    loop {
        let need = match plan_and_check(request, scene, &evidence) {
            Ok(passes) => return (Ok(passes), asked),
            Err(Halt::Refused(error)) => return (Err(line(&error)), asked),
            Err(Halt::LeftToUser(choices)) => return (Err(line(&choices.into_error(&scene.inventory))), asked),
            Err(Halt::Needs(need)) => need,
        };
        assert!(!asked.contains(&need), "asked twice: {need:?}");
        asked.push(need.clone());
        match need {
            Need::Observation(needs) => evidence.needs = needs,
            Need::Hosts(hosts) => {
                evidence.hosts.extend(hosts.iter().map(|host| (OtherHost::of(host), others.cloned())))
            }
            Need::Answers(hosts) => evidence.cluster.members.answers.extend(hosts.into_iter().map(|host| (host, None))),
            Need::Clients => evidence.clients = Some(Vec::new()),
            Need::Connections(_) => evidence.cluster.connections = Some([].into()),
            Need::Quorum => evidence.cluster.members.in_quorum = Some(Vec::new()),
            Need::Users => evidence.cluster.users = Some(None),
            Need::RemovedUsers => evidence.cluster.removed_users = Some(Default::default()),
            Need::RefusedPasswords => evidence.cluster.refused_passwords = Some(Default::default()),
            Need::IssuedCertificates => evidence.issued_certificates = Some(Default::default()),
            Need::CaKey => evidence.ca_key = Some(Ok(())),
            Need::Auth => evidence.cluster.auth = Some(None),
            Need::PutBack { .. } => evidence.put_back = Some(None),
            Need::V2KeysOn(hosts, folder) => evidence.assume_no_v2_keys(hosts, folder.as_ref()),
            Need::Logs => evidence.cluster.logs = Some(scene.wals.clone()),
            Need::Revision => evidence.cluster.revision = Some(40),
            Need::Snapshot(origin) => evidence.set_snapshot(origin.clone(), snapshot(&origin)),
            Need::Proof => evidence.of_snapshot.proven = true,
            Need::Hash(bumped) => _ = evidence.of_snapshot.hashes.insert(bumped, 1),
            Need::TakeOver => evidence.takes_over = Some(false),
            Need::OwnWrites(suspect) => evidence.cluster.own_writes.push((*suspect, own_writes.clone())),
            Need::FailedDeploys => evidence.cluster.failed_deploys = Some([].into()),
            Need::UnsavedOldData => evidence.cluster.unsaved_old_data = Some(Vec::new()),
            Need::PastService => evidence.cluster.past_service = Some(Default::default()),
            Need::UnresolvedNames => evidence.cluster.unresolved_names = Some(Vec::new()),
            Need::Firewalls => evidence.cluster.firewalls = Some(Default::default()),
            Need::Databases => evidence.cluster.databases = Some([].into()),
            Need::UnusedData => unreachable!("each observation has that"),
            Need::BasesForLogs(_) => evidence.cluster.hosts_with_base_for_log = Some([].into()),
            Need::Backup => evidence.has_backup = Some(true),
            Need::NewerBackup(_, revision) => _ = evidence.newer_backups.insert(revision, Default::default()),
        }
    }
}

fn snapshot(origin: &Origin) -> Snapshot {
    let name = if let Origin::Backup(name) = origin { name.clone() } else { "a copy".to_owned() };
    Snapshot {
        foreign: (name == "foreign.db").then(|| "its CA differs".to_owned()),
        size: if name == "huge.db" { 1 << 40 } else { 1 << 20 },
        version: (name == "newer.db").then(|| semver::Version::new(3, 6, 0)),
        release: None,
        before_upgrade_from: ["upgrade.db", "latest"].contains(&name.as_str()).then(|| semver::Version::new(3, 4, 30)),
        has_later_ca: name == "rotated.db",
        revision: 9,
        newest: 9,
        name,
        ..Snapshot::default()
    }
}

/// The passes in a few words, or the refusal.
fn said(scene: &Scene, intent: Intent) -> String {
    said_with(scene, intent, TakeOver::No)
}

fn said_with(scene: &Scene, intent: Intent, take_over: TakeOver) -> String {
    let words = |pass: &Pass| match &pass.step {
        Step::Play => pass.playbook.name.clone() + if pass.outage { " (outage)" } else { "" },
        Step::Stopover(version) => format!("stopover {version}"),
        Step::TakeOver => format!("take over at {}", pass.scope.inventory.version),
        Step::Users => "users".to_owned(),
        Step::PeerCertificates => "peer certificates".to_owned(),
        Step::PeerAddresses => "peer addresses".to_owned(),
        Step::PeerNames => "peer names".to_owned(),
        Step::AnyPeerName => "any peer name".to_owned(),
        Step::Safeguards => "certificate checks".to_owned(),
        Step::StopOld => "stop old".to_owned(),
        Step::Deploy => "deploy".to_owned(),
        Step::ChangePki(change) => format!("{change:?}"),
        Step::Certificates => pass.playbook.name.clone(),
        Step::Prepare(host) => format!("prepare {host}"),
        Step::Join(host) => format!("join {host}"),
        Step::Leave(host) => format!("leave {host}"),
        Step::Repair(fix, hosts) => format!("{fix:?} {}", hosts.join(",")),
        Step::Restore { action, number, .. } => format!("{action:?} {number}"),
    };
    decide_on(&Request { take_over, ..request(scene, intent) }, scene, None)
        .0
        .map_or_else(|error| error, |passes| passes.iter().map(words).collect::<Vec<_>>().join(", "))
}

/// A cluster with these members, whose inventory has only the first `hosts` of them.
fn scene(states: &[State], hosts: usize) -> Scene {
    let listed = (1..=hosts).map(|n| format!("  - {{ name: node0{n}, address: 10.19.0.{} }}\n", 54 + n));
    let mut scene = Scene::deployed();
    scene.inventory =
        inventory(&format!("cluster: prod\netcd:\n  version: 3.5.16\nhosts:\n{}", listed.collect::<String>()));
    scene.facts.retain(|name, _| scene.inventory.host(name).is_some());
    let mut probes = model::cluster::testing::probes(states);
    probes.truncate(hosts);
    scene.members = Some(Arc::new(model::cluster::health::ClusterHealth::assess(probes)));
    scene
}

fn deploy(prune: bool) -> Intent {
    let playbook = Playbook::parse("deploy.yaml", embedded("deploy").unwrap()).unwrap();
    Intent::Deploy { playbook, upgrade: Choice::default(), prune }
}

fn replace(host: &str, with: &str) -> Intent {
    Intent::Replace { host: host.to_owned(), with: with.parse().ok() }
}

fn backup(name: &str) -> Intent {
    let data = Data::Backup { name: (!name.is_empty()).then(|| name.to_owned()), again: false, other_cluster: false };
    Intent::Restore { data, without: Vec::new() }
}

#[test]
fn passes_and_refusals() {
    let healthy = || scene(&[Leads, Follows, Follows], 3);
    let third_lost = || {
        let mut scene = scene(&[Leads, Follows, Down], 3);
        scene.facts.remove("node03");
        scene
    };
    let first_stopped = || scene(&[Down, Leads, Follows], 3).facts(stop);
    let remove = |host: &str, forget| Intent::Remove { host: host.parse().unwrap(), forget };
    let restore = |data| Intent::Restore { data, without: Vec::new() };
    let new = "node04=10.19.0.58";
    for (what, scene, intent, want) in [
        ("nothing special", healthy(), deploy(true), "deploy"),
        (
            "a lost member that the inventory lacks",
            scene(&[Leads, Follows, Down], 2),
            deploy(true),
            "leave node03, deploy",
        ),
        ("the same without `--prune`", scene(&[Leads, Follows, Down], 2), deploy(false), "deploy"),
        (
            "two minor versions",
            healthy().running(["3.4.30"; 3]).wanting_version("3.6.5"),
            deploy(false),
            "stopover 3.5.",
        ),
        ("maintenance", healthy(), Intent::Maintain, "maintain"),
        ("the same before an upgrade", healthy().wanting_version("3.6.5"), Intent::Maintain, "maintain"),
        ("the same if it is full", scene(&[Leads, State::Alarm("NOSPACE"), Follows], 3), Intent::Maintain, "maintain"),
        ("the same without a member", first_stopped(), Intent::Maintain, "all members have to serve; member `node01`"),
        ("the same without a cluster", Scene::fresh(), Intent::Maintain, "no member can be asked"),
        ("a stop", healthy(), Intent::Stop, "stop (outage)"),
        ("a destroy", healthy(), Intent::Destroy { data: true }, "destroy-data (outage)"),
        ("a removal", healthy(), remove("node02", false), "leave node02"),
        ("a typing error", healthy(), remove("node2", false), "there is no host `node2`"),
        ("another address", healthy(), remove("node02=10.0.0.1", false), "`node02` has the address 10.19.0.56"),
        ("no host is left out", healthy(), remove("node09", true), "no restore has left out `node09`"),
        ("a new member on the same host", healthy(), replace("node02", ""), "join node02"),
        ("a member that serves", healthy(), replace("node03", new), "join node04, leave node03"),
        ("a lost host", third_lost(), replace("node03", new), "prepare node04, leave node03, join node04"),
        (
            "the same name",
            third_lost(),
            replace("node03", "node03=10.19.0.58"),
            "prepare node03, leave node03, join node03",
        ),
        ("a backup", healthy(), backup("a.db"), "Restore 1"),
        ("another cluster's", healthy(), backup("foreign.db"), "`foreign.db` is a backup of another cluster"),
        ("one above the quota", healthy(), backup("huge.db"), "the data has 1"),
        ("nothing to continue", healthy(), backup(""), "the hosts have no restore to continue"),
        ("the old data", healthy(), restore(Data::Current), "restore-discard"),
    ] {
        let said = said(&scene, intent);
        assert!(said.starts_with(want), "{what}: {said}");
    }
    for (what, scene, intent) in [
        ("a member that is only stopped", first_stopped(), replace("node01", new)),
        ("a new host without an address", healthy(), replace("node01", "node04")),
        ("a recovery with a quorum", healthy(), restore(Data::Survivor { from: None })),
        ("an undo without a restore", healthy(), restore(Data::Before { allow_outage: false })),
    ] {
        assert!(decide(&scene, intent, None).0.is_err(), "{what}");
    }
}

#[test]
fn the_inventory_changes_after_the_pass_that_makes_it_true() {
    let passes = decide(&scene(&[Leads, Follows, Follows], 3), replace("node03", "node04=10.19.0.58"), None).0.unwrap();
    let has = |pass: &Pass| ["node03", "node04"].map(|host| pass.edit.as_ref().unwrap().new.contains(host));
    assert_eq!(passes.iter().map(has).collect::<Vec<_>>(), [[true, true], [false, true]]);
}

#[test]
fn a_restore_needs_proof_and_raises_the_revision_above_the_members() {
    let (passes, asked) = decide(&scene(&[Leads, Follows, Follows], 3), backup("a.db"), None);
    let pass = passes.unwrap().remove(0);
    assert!(asked.contains(&Need::Proof) && pass.outage && pass.loss.is_some());
    assert!(pass.scope.restore.unwrap().record.revision > 40);
}

#[test]
fn a_restore_refuses_a_host_that_was_not_observed() {
    let scene =
        Scene { members: Some(Arc::new(cluster(&[Leads, Follows, Down]))), ..Scene::deployed().unobserved("node03") };
    let mut cluster = scene.cluster();
    cluster.facts.errors.insert(
        "node03",
        model::host::HostFailure {
            access: model::host::HostAccess::Silent,
            message: "no route".to_owned(),
            hint: None,
        },
    );
    let inventory = Arc::new(scene.inventory.clone());
    let request = Request {
        inventory,
        limit: Vec::new(),
        intent: backup("a.db"),
        take_over: TakeOver::No,
        cuts_off_clients: false,
        may_disable_auth: false,
        new_cluster: false,
        discards_writes: false,
        as_inventory: false,
        keeps_backup_users: false,
        discards_v2_keys: false,
        dry_run: false,
        nonce: 7,
    };
    let passes = next_pass(&request, &cluster, &Evidence::default()).passes;
    assert!(matches!(passes, Err(Halt::Refused(error)) if line(&error) == "no route"));
}

#[test]
fn a_restore_disables_former_members_that_the_inventory_lacks() {
    let (scene, third) = (scene(&[Leads, Follows, Down], 2), Scene::deployed().facts["node03"].clone());
    let mut stopped = third.clone();
    stop(Arc::make_mut(&mut stopped));
    assert_eq!(decide(&scene, backup("a.db"), Some(&third)).0.unwrap_err(), "`node03` is not gone: its etcd runs");
    let blank = Scene::fresh().facts["node03"].clone();
    for (there, want) in [(Some(&stopped), &["node03"][..]), (Some(&blank), &[]), (None, &[])] {
        let restore = decide(&scene, backup("a.db"), there).0.unwrap().remove(0).scope.restore.unwrap();
        assert_eq!(restore.to_disable.iter().map(|host| host.name.as_str()).collect::<Vec<_>>(), want);
        assert_eq!(restore.left_out.len(), 1);
    }
}

#[test]
fn an_upgrade_that_needs_a_newer_patroni_says_so() {
    for (version, kind, warns) in
        [("3.5.28", "patroni", true), ("3.5.27", "patroni", false), ("3.5.28", "kubeadm", false)]
    {
        let mut scene = scene(&[Leads, Follows, Follows], 3);
        scene.inventory.version = version.parse().unwrap();
        let client = pki::Connected { name: "db".parse().unwrap(), kind: kind.into(), endpoints: Vec::new() };
        let evidence = Evidence { clients: Some(vec![client]), ..Evidence::default() };
        let next = next_pass(&request(&scene, deploy(false)), &scene.cluster(), &evidence);
        assert!(next.passes.is_ok(), "{next:?}");
        assert_eq!(format!("{:?}", next.remarks).contains("needs Patroni 4.1.1"), warns, "{version}, {kind}");
    }
}

#[test]
fn a_new_member_gets_the_version_that_the_others_run() {
    let mut scene = scene(&[Leads, Follows, Down], 3);
    let runs = scene.cluster().answering().min().unwrap();
    let other = |minor| semver::Version::new(3, minor, 1);
    for written in [other(runs.minor - 1), other(runs.minor), other(runs.minor + 1), runs.clone()] {
        scene.inventory.version = written.clone();
        let pass = decide(&scene, replace("node03", ""), None).0.unwrap().remove(0);
        assert_eq!((&pass.scope.inventory.version, pass.warnings.is_empty()), (&runs, written == runs), "{written}");
    }
}

/// The scene with members that answer with the cluster ID of their data directories, which a whole preview compares.
fn with_one_cluster_id(mut scene: Scene) -> Scene {
    let health = Arc::make_mut(scene.members.as_mut().unwrap());
    for report in health.members.iter_mut().flat_map(|member| &mut member.probe.report) {
        report.status.cluster = model::cluster::scene::CLUSTER;
    }
    scene
}
