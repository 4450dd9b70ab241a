//! The first pass of a repair, or its advice.

use super::*;
use common::error::Explain as _;
use diagnosis::explain::Explanation;
use diagnosis::finding::{Finding, after_refusal};
use diagnosis::remedy::Fix;
use diagnosis::{Details, Observation};
use etcd::api::Listed;
use model::cluster::health::{ClusterHealth, HealthIssue};
use model::cluster::testing::State::{Alarm, Learner, NoLeader};
use model::cluster::testing::probes;
use model::host::{OtherUnit, Supervisor};
use model::inventory::Host;
use report::Style;

fn lose_data(facts: &mut HostFacts) {
    stop(facts);
    facts.data = None;
}

/// The scene with this change on a host.
fn on(mut scene: Scene, host: &str, change: fn(&mut HostFacts)) -> Scene {
    change(Arc::make_mut(scene.facts.get_mut(host).unwrap()));
    scene
}

/// The first pass after these, or the advice.
fn next(scene: &Scene, done: &[(Fix, &str)]) -> String {
    let inventory = Arc::new(scene.inventory.clone());
    let request = Request {
        inventory,
        limit: Vec::new(),
        intent: Intent::Repair,
        take_over: crate::TakeOver::No,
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
    let done = done.iter().map(|(fix, host)| Step::Repair(*fix, vec![(*host).to_owned()])).collect();
    let mut evidence = Evidence { done, has_backup: Some(true), ..Evidence::default() };
    evidence.cluster.logs = Some(scene.wals.clone());
    evidence.needs.hashes = true;
    evidence.cluster.members.in_quorum = Some(Vec::new());
    evidence.cluster.members.answers.extend(scene.inventory.hosts.iter().map(|host| (OtherHost::of(host), None)));
    evidence.cluster.own_writes = own_writes::everywhere(scene, &OwnWrites::None);
    match plan_and_check(&request, scene, &evidence) {
        Ok(passes) => format!("{:?}", passes[0].step),
        Err(Halt::Refused(error)) => error.hint().unwrap(),
        Err(Halt::LeftToUser(choices)) => choices.into_error(&scene.inventory).hint().unwrap(),
        Err(Halt::Needs(need)) => panic!("{need:?}"),
    }
}

#[test]
fn what_loses_nothing_runs_and_the_rest_is_advice() {
    let with = |states: &[State]| Scene::deployed().members(states);
    let first_down = || with(&[Down, Leads, Follows]);
    let full = |facts: &mut HostFacts| facts.mounts.space.values_mut().for_each(|space| space.free = 0);
    let two_down = || with(&[Down, Down, NoLeader]).facts(lose_data);
    let mut moves = with(&[Leads, Follows, Follows]).facts_of_all(|facts| facts.releases.clear());
    moves.inventory.hosts.iter_mut().for_each(|host| host.paths.install = "/srv/etcd".to_owned());
    for (what, scene, done, want) in [
        ("a pending move of the releases", moves, &[][..], "Play"),
        (
            "a member that serves without files",
            with(&[Leads, Follows, Follows]).facts(|facts| facts.releases.clear()),
            &[],
            "choice: `etcd-ha deploy -i prod.yaml`",
        ),
        ("a healthy cluster", with(&[Leads, Follows, Follows]), &[][..], "Play"),
        (
            "half a revocation",
            with(&[Leads, Follows, Follows]).facts(|facts| _ = facts.tls.revoked.insert("1f".to_owned())),
            &[],
            r#"Repair(Revoke, ["node02", "node03"])"#,
        ),
        ("a stopped member", first_down().facts(stop), &[], r#"Repair(Start, ["node01"])"#),
        ("it did not start", first_down().facts(stop), &[(Fix::Start, "node01")], "by hand: `etcd-ha explain`"),
        ("a lost disk", first_down().facts(lose_data), &[], r#"Repair(Rebuild, ["node01"])"#),
        ("a learner", with(&[Learner, Leads, Follows]), &[], r#"Repair(Rebuild, ["node01"])"#),
        ("a full disk", first_down().facts(lose_data).facts(full), &[], "by hand: free some space"),
        (
            "a silent host",
            first_down().unobserved("node01"),
            &[],
            "`etcd-ha replace -i prod.yaml node01 --with NAME=ADDRESS`",
        ),
        ("a lost disk and a stopped member", on(two_down(), "node02", stop), &[], r#"Repair(Start, ["node02"])"#),
        (
            "two stopped members, whose disks may be old, do not outvote the third",
            on(with(&[Down, Down, NoLeader]).facts(stop), "node02", stop),
            &[],
            r#"Repair(Start, ["node01"])"#,
        ),
        ("two lost disks", on(two_down(), "node02", lose_data), &[], "choice: `etcd-ha recover"),
        ("a lost disk and a silent host", two_down().unobserved("node02"), &[], "--without node02` loses"),
        ("a full database", with(&[Leads, Follows, Alarm("NOSPACE")]), &[], "Repair(FreeSpace"),
    ] {
        let said = next(&scene, done);
        assert!(said.contains(want), "{what}: {said}");
    }
}

#[test]
fn an_old_inventory_or_a_forced_cluster_costs_no_member() {
    let changed = |states: &[State], change: fn(&mut Vec<Listed>)| {
        let mut probes = probes(states);
        probes.iter_mut().flat_map(|probe| &mut probe.report).flat_map(|report| &mut report.members).for_each(change);
        Scene { members: Some(Arc::new(ClusterHealth::assess(probes))), ..Scene::deployed() }
    };
    let moved = |list: &mut Vec<Listed>| {
        list.iter_mut()
            .filter(|member| member.name == "node01")
            .for_each(|member| member.peer_urls = vec!["https://10.0.0.9:2380".into()]);
    };
    let said = next(&changed(&[Down, Leads, Follows], moved).facts(lose_data), &[]);
    assert!(said.contains("if this inventory is an old copy"), "{said}");
    let forced = changed(&[Down, Down, Leads], |list| list.retain(|member| member.name == "node03"));
    let said = next(&on(with_one_cluster_id(forced).facts(lose_data), "node02", stop), &[]);
    assert!(said.contains("choice: `etcd-ha replace -i prod.yaml node02`") && !said.contains("yaml node01"), "{said}");
}

#[test]
fn an_alarm_costs_no_member_that_agrees_with_the_majority() {
    let mut health = cluster(&[Alarm("CORRUPT"), Leads, Follows]);
    health.members.iter_mut().for_each(|member| member.issue = None);
    let scene = Scene { members: Some(Arc::new(health)), ..Scene::deployed() };
    assert_eq!(next(&scene, &[]), r#"Repair(Disarm, [""])"#);
    assert!(
        next(&scene, &[(Fix::Disarm, "")]).ends_with("the cluster refuses writes\n    alarm CORRUPT, raised by node01")
    );
}

#[test]
fn a_new_member_gets_the_version_and_the_settings_that_run() {
    let mut scene = Scene::deployed().members(&[Down, Leads, Follows]).facts(lose_data).wanting_version("3.5.30");
    scene.inventory.hosts.iter_mut().for_each(|host| _ = host.settings.insert("log-level".into(), "warn".into()));
    let inventory = decide(&scene, Intent::Repair, None).0.unwrap().remove(0).scope.inventory;
    assert_eq!(inventory.version.to_string(), "3.5.16");
    assert!(inventory.hosts.iter().all(|host| host.settings.is_empty()));
}

#[test]
fn a_pending_move_is_no_disaster() {
    type Change = fn(&mut Host);
    let changes: [(Change, bool); 4] = [
        (|host| host.client_port += 10, true),
        (|host| host.peer_port += 10, true),
        (|host| host.address.push('0'), true),
        (|host| host.paths.data.push('2'), false),
    ];
    for (change, can_deploy) in changes {
        let mut scene = Scene::deployed().members(&[Down, Down, Down]).facts_of_all(stop);
        scene.inventory.hosts.iter_mut().for_each(change);
        let said = next(&scene, &[]);
        assert!(said.contains("take that change of the inventory back") && !said.contains("restore"), "{said}");
        assert_eq!(said.contains("choice: `etcd-ha deploy"), can_deploy, "{said}");
    }
}

#[test]
fn a_member_with_wrong_data_leaves_without_waiting_for_a_release() {
    let mut health = cluster(&[Follows, Leads, Follows]);
    health.members[0].issue = Some(HealthIssue::Diverged);
    let scene = Scene { members: Some(Arc::new(health)), ..Scene::deployed() };
    assert_eq!(decide(&scene, Intent::Repair, None).0.unwrap()[0].playbook.name, "repair-remove-wrong");
}

#[test]
fn only_a_host_that_has_lost_its_backup_job_gets_one() {
    let with_job = |facts: &mut HostFacts| facts.backups.timer = Some(Default::default());
    let lost = || Scene::deployed().members(&[Down, Leads, Follows]).facts(lose_data);
    let schedules = |scene: Scene| {
        format!("{:?}", decide(&scene, Intent::Repair, None).0.unwrap()[0].playbook).contains("ScheduleBackups")
    };
    assert!(!schedules(lost()) && !schedules(lost().facts_of_all(with_job)));
    assert!(schedules(on(lost(), "node02", with_job)));
}

#[test]
fn a_pending_host_does_not_block_maintenance() {
    let mut probes = probes(&[Leads, Follows, Down]);
    probes
        .iter_mut()
        .flat_map(|probe| &mut probe.report)
        .flat_map(|report| &mut report.members)
        .for_each(|list| list.truncate(2));
    let scene =
        Scene { members: Some(Arc::new(ClusterHealth::assess(probes))), ..Scene::deployed().unobserved("node03") };
    assert_eq!(decide(&scene, Intent::Maintain, None).0.unwrap()[0].scope.inventory.hosts.len(), 2);
}

fn evidence(scene: &Scene, has_backup: bool) -> Evidence {
    let mut evidence = Evidence { has_backup: Some(has_backup), ..Evidence::default() };
    evidence.cluster.logs = Some(scene.wals.clone());
    evidence.needs.hashes = true;
    evidence.cluster.members.in_quorum = Some(Vec::new());
    evidence.cluster.members.answers.extend(scene.inventory.hosts.iter().map(|host| (OtherHost::of(host), None)));
    evidence.cluster.own_writes = own_writes::everywhere(scene, &OwnWrites::None);
    evidence
}

/// The findings of a repair that has tried nothing yet.
fn found(scene: &Scene, has_backup: bool) -> Vec<Finding> {
    advice::commands::advice(&scene.cluster_for(Default::default()), &evidence(scene, has_backup), &Details::default())
        .unwrap()
}

/// What `explain` prints.
pub(super) fn explained(scene: &Scene) -> String {
    Explanation::of(&Observation::new(&scene.cluster(), &Details::default()), found(scene, true))
        .text(200, Style::new(false))
}

#[test]
fn an_address_that_a_host_has_lost_is_not_to_be_taken_back() {
    let mut scene = Scene::deployed().members(&[Down, Down, Down]).facts_of_all(stop);
    for host in &mut scene.inventory.hosts {
        host.address = host.address.replace("10.19.0.", "10.20.0.");
        let address = host.address.parse().unwrap();
        Arc::make_mut(scene.facts.get_mut(&host.name).unwrap()).network.sources = [(address, address)].into();
    }
    for said in [next(&scene, &[]), explained(&scene)] {
        assert!(!said.contains("take that change") && !said.contains("correct"), "{said}");
        assert_eq!(said.matches("etcd-ha ").count(), said.matches("etcd-ha deploy -i prod.yaml").count(), "{said}");
        assert!(said.contains("etcd-ha deploy"), "{said}");
    }
}

#[test]
fn a_pending_move_hides_no_fault_of_another_host() {
    let mut scene = Scene::deployed().members(&[Leads, Follows, Down]).unobserved("node03");
    scene.inventory.hosts[0].paths.data.push('2');
    let said = explained(&scene);
    assert!(said.contains("1. node03: the host cannot be reached") && said.contains("2. notice: node01: "), "{said}");
}

#[test]
fn explain_knows_what_repair_finds_on_members_that_serve() {
    let serving = || Scene::deployed().members(&[Leads, Follows, Follows]);
    let half_revoked = serving().facts(|facts| _ = facts.tls.revoked.insert("1f".to_owned()));
    for (scene, cause, command) in [
        (half_revoked, "node02: the member still accepts", "etcd-ha repair"),
        (serving().facts(|facts| facts.releases.clear()), "node01: the member serves, but", "etcd-ha deploy"),
        (serving().facts(|facts| facts.unit.enabled = "disabled".into()), "a reboot would not", "etcd-ha repair"),
    ] {
        let said = explained(&scene);
        assert!(said.contains(cause) && said.contains(command), "{said}");
    }
}

#[test]
fn no_restore_is_a_choice_while_the_member_of_a_silent_host_answers() {
    let scene = Scene::deployed().members(&[Down, Down, NoLeader]).facts(lose_data).unobserved("node02");
    let mut evidence = evidence(&scene, true);
    evidence.cluster.members.refusing.push(OtherHost::of(&scene.inventory.hosts[1]));
    let said = after_refusal(
        &advice::commands::advice(&scene.cluster(), &evidence, &Details::default()).unwrap(),
        "prod.yaml",
    );
    assert!(said.iter().all(|line| !line.contains("choice: ")), "{said:?}");
}

#[test]
fn a_repair_of_hosts_with_only_their_data_ends() {
    let scene = Scene::deployed().members(&[Down, Down, Down]).facts_of_all(stop);
    let scene = scene.facts_of_all(|facts| (facts.service.unit_text, facts.releases) = Default::default());
    assert_eq!(
        decide(&scene, Intent::Repair, None).0.unwrap_err(),
        "the cluster is not healthy yet: take one of the steps below"
    );
}

#[test]
fn a_preview_brings_no_member_up_that_is_about_to_crash_again() {
    for (restarts, is_log_zeroed, comes_up) in [(0, false, true), (3, false, false), (0, true, false)] {
        let mut scene = Scene::deployed().members(&[Down, Leads, Follows]);
        let facts = Arc::make_mut(scene.facts.get_mut("node01").unwrap());
        (facts.unit.active, facts.unit.sub, facts.unit.restarts) = ("activating".into(), "start".into(), restarts);
        facts.data.iter_mut().filter(|_| is_log_zeroed).for_each(|data| data.wal.fill(0));
        let mut foreseen = model::cluster::Foreseen::default();
        foreseen.wait(&scene.cluster());
        let is_ready = scene.cluster().after(&foreseen).facts.of("node01").is_known_and(|facts| facts.unit.ready());
        assert_eq!(is_ready, comes_up, "{restarts} restarts, zeroed: {is_log_zeroed}");
    }
}

#[test]
fn a_restore_is_a_choice_only_if_there_is_a_backup() {
    let scene = Scene::deployed().members(&[Down, Down, Down]).facts_of_all(lose_data);
    for has_backup in [true, false] {
        let said = after_refusal(&found(&scene, has_backup), "prod.yaml").join("\n");
        assert_eq!(
            (said.contains(" latest "), said.contains("no backup was found")),
            (has_backup, !has_backup),
            "{said}"
        );
    }
}

#[test]
fn explain_prints_the_remedies_of_repair_for_any_two_faults() {
    let faults: [Option<fn(&mut HostFacts)>; 4] = [
        Some(stop),
        Some(lose_data),
        Some(|facts| {
            *facts = HostFacts { system: facts.system.clone(), login: facts.login.clone(), ..HostFacts::default() }
        }),
        None,
    ];
    for (first, second) in faults.iter().flat_map(|first| faults.iter().map(move |second| (first, second))) {
        let mut scene = Scene::deployed().members(&[Down, Down, NoLeader]);
        for (host, fault) in [("node01", first), ("node02", second)] {
            scene = fault.map_or_else(|| scene.clone().unobserved(host), |fault| on(scene.clone(), host, fault));
        }
        let advice = found(&scene, true);
        let known: String = advice.iter().map(|finding| finding.text("prod.yaml")).collect();
        let known = known
            + if advice.iter().any(|finding| finding.fix().is_some()) { "`etcd-ha repair -i prod.yaml`" } else { "" };
        let said = explained(&scene);
        let commands =
            said.lines().filter_map(|line| Some(&line[line.find("  etcd-ha ").or(line.find(": etcd-ha "))? + 2..]));
        let changing: Vec<&str> = commands.filter(|command| !command.contains(" backup ")).collect();
        assert!(
            !changing.is_empty() && changing.iter().all(|command| known.contains(&format!("`{command}`"))),
            "{said}{known}"
        );
    }
}

#[test]
fn a_deploy_that_its_preflight_refuses_is_not_advised() {
    let mut scene = Scene::deployed().members(&[Down, Leads, Follows]).facts(lose_data);
    scene.inventory.hosts[1].peer_port += 10;
    for said in [next(&scene, &[]), explained(&scene)] {
        assert!(said.contains("take that change") && !said.contains("etcd-ha deploy -i"), "{said}");
    }
}

#[test]
fn data_that_was_too_large_to_compare_is_left_to_a_repair() {
    let mut health = cluster(&[Follows, Leads, Follows]);
    health.members[0].issue = Some(HealthIssue::Diverged);
    for (is_foreign, want) in
        [(false, "etcd-ha repair -i prod.yaml"), (true, "etcd-ha repair -i prod.yaml --take-over")]
    {
        let scene = Scene { members: Some(Arc::new(health.clone())), ..Scene::deployed() };
        let scene = scene.facts(|facts| {
            facts.service.supervisor =
                if is_foreign { Supervisor::OtherUnit(OtherUnit::Adopted) } else { Supervisor::OwnUnit }
        });
        let mut evidence = evidence(&scene, true);
        evidence.cluster.own_writes = own_writes::everywhere(&scene, &OwnWrites::NotCompared);
        let said =
            advice::commands::advice(&scene.cluster(), &evidence, &Details::default()).unwrap()[0].text("prod.yaml");
        assert!(said.contains(&format!("only this member has: `{want}`")), "{said}");
    }
}
