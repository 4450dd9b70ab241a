//! The commands that a refusal may advise.

use super::adopted::TLS;
use super::with_one_cluster_id;
use crate::advice::commands::checked;
use crate::tasks::tests::adopted::found;
use crate::{Evidence, Halt, Need};
use common::error::Explain as _;
use diagnosis::cause::Cause;
use diagnosis::command::{Command, Source};
use diagnosis::refusal::{Joint, Refusal};
use model::cluster::scene::{CLUSTER, Scene, stop};
use model::cluster::testing::State::{Down, Follows, Leads, NoLeader};
use model::cluster::{BackupSearch, DataCopy, Fact, Needs, Reason};

/// The hint of a refusal that offers these commands, after the check.
fn hint(scene: &Scene, commands: &[Command]) -> String {
    let refusal = commands
        .iter()
        .fold(Refusal::of(Cause::Stopped), |refusal, command| refusal.run(Joint::Or, "", command.clone(), ""));
    let mut evidence = Evidence { has_backup: Some(true), ..Evidence::default() };
    evidence.cluster.logs = Some(scene.wals.clone());
    evidence.cluster.members.in_quorum = Some(Vec::new());
    loop {
        match checked(&refusal, &scene.cluster(), &evidence) {
            Err(Halt::Needs(Need::Observation(needs))) => evidence.needs = needs,
            Err(Halt::Needs(Need::Answers(hosts))) => {
                evidence.cluster.members.answers.extend(hosts.into_iter().map(|host| (host, None)))
            }
            result => return result.unwrap().hint().unwrap(),
        }
    }
}

#[test]
fn a_refusal_advises_only_commands_that_run() {
    let stopped = || Scene::deployed().facts(stop).members(&[Down, Leads, Follows]);
    let no_quorum = || Scene::deployed().facts(stop).members(&[Down, Down, NoLeader]);
    let host_down = || Scene::deployed().members(&[Leads, Follows, Down]).unobserved("node03");
    let mut read_only = found(TLS);
    read_only.inventory.hosts.iter_mut().for_each(|host| host.adopted.as_mut().unwrap().read_only = true);
    let start = || Command::Start(vec!["node01".into()]);
    let replace = || Command::Replace("node01".into());
    let remove = || Command::Remove("node03".into());
    let recover = Command::Restore(Source::Survivor(None), Vec::new());
    let rows = [
        ("stopped", stopped(), vec![start()]),
        ("stopped, with two ways", stopped(), vec![replace(), start()]),
        ("stopped, with the wrong way", stopped(), vec![replace()]),
        ("no quorum, start", no_quorum(), vec![start()]),
        ("no quorum, remove", no_quorum(), vec![remove()]),
        ("a quorum, recover", Scene::deployed(), vec![recover]),
        ("a host is down, remove", host_down(), vec![remove()]),
        ("a host is down, restore", host_down(), vec![Command::restore_latest()]),
        ("nothing is deployed", Scene::fresh(), vec![start()]),
        ("adopted, deploy", with_one_cluster_id(found(TLS)), vec![Command::DEPLOY]),
        ("adopted, stop", found(TLS), vec![Command::STOP]),
        ("adopted, too old for the next hint", found(TLS).running(["3.2.26"; 3]), vec![Command::RebootAll]),
        ("read-only", read_only, vec![start()]),
    ];
    insta::assert_snapshot!(
        rows.map(|(what, scene, commands)| format!("{what}\n    {}\n", hint(&scene, &commands))).concat()
    );
}

#[test]
fn a_refusal_names_the_copy_that_loses_least_first() {
    let copy = |name: &str, cluster, is_left_out| DataCopy {
        name: name.to_owned(),
        cluster: Some(cluster),
        is_left_out,
        ..DataCopy::default()
    };
    let (snapshot, backup) = (copy("s.db", CLUSTER.0, true), copy("b.db", CLUSTER.0, false));
    for (what, best, problem, want) in [
        ("nothing was found", vec![], None, "latest"),
        ("a backup", vec![backup.clone()], None, "latest"),
        ("a newer snapshot", vec![snapshot.clone(), backup.clone()], None, "s.db latest"),
        ("only a snapshot", vec![snapshot.clone()], None, "s.db"),
        ("a bucket does not answer", vec![snapshot], Some(String::new()), "s.db latest"),
        ("a snapshot of a restore that was undone", vec![copy("s.db", 7, true), backup], None, "latest s.db"),
    ] {
        let scene = Scene { backup_search: BackupSearch { best, problem, ..Default::default() }, ..Scene::deployed() };
        let hint = hint(&scene, &[Command::restore_latest()]);
        let names: Vec<&str> =
            hint.split("`etcd-ha restore ").skip(1).filter_map(|rest| rest.split('`').next()).collect();
        assert_eq!(names.join(" "), want, "{what}: {hint}");
        assert!(!hint.contains("loses nothing"), "{what}: {hint}");
    }
}

#[test]
fn the_check_of_advice_asks_for_nothing_that_leads_only_to_a_warning() {
    let mut scene = Scene::fresh();
    let former_member = pki::Profile { names: vec!["10.0.0.9".to_owned()], ..Default::default() };
    scene.member_certificates = vec![former_member];
    let mut cluster = scene.cluster();
    cluster.local.backup_search = None;
    cluster.local.pki = Fact::Unknown(Reason::NotRequested("pki"));
    let evidence = Evidence { needs: Needs { hashes: true, ..Needs::default() }, ..Evidence::default() };
    for command in [Command::DEPLOY, Command::Restore(Source::Backup("a.db".to_owned()), Vec::new())] {
        let refusal = Refusal::of(Cause::NotDeployed).run(Joint::Or, "", command.clone(), "");
        let checked_refusal = checked(&refusal, &cluster, &evidence).unwrap();
        assert_eq!(Vec::from_iter(checked_refusal.commands()), [&command]);
    }
}
