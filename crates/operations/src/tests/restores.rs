//! The passes on hosts that know of an earlier restore.

use super::*;
use model::host::{HostRestore, Stage};

/// The same hosts at this stage of a restore of `a.db`.
fn at(stage: Stage, scene: Scene) -> Scene {
    let record = decide(&Scene::deployed(), backup("a.db"), None).0.unwrap().remove(0).scope.restore.unwrap().record;
    let (old_release, old_environment) = Default::default();
    let restore = HostRestore {
        record,
        stage,
        has_data: true,
        has_old: true,
        has_failed: false,
        has_low_index: false,
        was_opened: false,
        old_release,
        old_environment,
    };
    scene.facts_of_all(|facts| facts.restores.last = Some(restore.clone()))
}

fn of_backup(again: bool) -> Data {
    Data::Backup { name: Some("a.db".to_owned()), again, other_cluster: false }
}

#[test]
fn a_complete_restore_still_deletes_the_hosts_that_it_left_out() {
    let mut scene = at(Stage::Done, scene(&[Leads, Follows, Down], 3));
    let gone = scene.inventory.hosts.remove(2);
    scene.facts.remove(&gone.name);
    let scene = scene.facts_of_all(|facts| facts.restores.left_out = vec![OtherHost::of(&gone)]);
    for (data, step) in [(of_backup(false), "Play"), (of_backup(true), "Restore")] {
        let pass = decide(&scene, Intent::Restore { data, without: vec![gone.clone()] }, None).0.unwrap().remove(0);
        assert!(format!("{:?}", pass.step).starts_with(step), "{:?}", pass.step);
        let text = pass.edit.unwrap().new;
        assert!(text.contains("node02") && !text.contains("node03"), "{text}");
    }
    assert!(said(&scene, backup("a.db")).ends_with("is complete"));
    let recover = Intent::Restore { data: Data::Survivor { from: None }, without: vec![gone.clone()] };
    assert!(said(&scene, recover).contains("nothing to recover"));
    let old = scene.facts_of_all(|facts| facts.restores.last.as_mut().unwrap().record.begun -= time::Duration::WEEK);
    assert!(said(&old, Intent::Restore { data: of_backup(false), without: vec![gone] }).ends_with("is complete"));
}

#[test]
fn a_restore_that_cannot_go_on_begins_anew_on_request() {
    let unfinished = || at(Stage::Swapped, Scene::deployed());
    let lost = || unfinished().facts(|facts| facts.restores.last.as_mut().unwrap().has_data = false);
    for (what, scene, again, want) in [
        ("all hosts have the data", unfinished(), true, "Restore 1"),
        ("a disk is lost, or not mounted", lost(), false, "Restore 1"),
        ("the same with `--again`", lost(), true, "Restore 2"),
        ("a new host", unfinished().facts(|facts| facts.restores.last = None), true, "Restore 2"),
        ("another version", unfinished().wanting_version("3.5.30"), true, "Restore 2"),
    ] {
        assert_eq!(said(&scene, Intent::Restore { data: of_backup(again), without: Vec::new() }), want, "{what}");
    }
}

#[test]
fn no_host_discards_old_data_while_a_member_does_not_serve() {
    let discard =
        |states| said(&at(Stage::Done, scene(states, 3)), Intent::Restore { data: Data::Current, without: Vec::new() });
    assert_eq!(discard(&[Leads, Follows, Follows]), "restore-discard");
    let intent = || Intent::Restore { data: Data::Current, without: Vec::new() };
    let silent = at(Stage::Done, scene(&[Leads, Follows, Down], 3)).unobserved("node03");
    assert!(said(&silent, intent()).starts_with("host `node03`: the member does not serve"));
    assert!(said(&at(Stage::Stopped, scene(&[Down, Down, Down], 3)), intent()).ends_with("is not finished"));
    assert!(discard(&[Leads, Follows, Down]).starts_with("host `node03`: the member does not serve"));
}

#[test]
fn each_kind_of_restore_asks_the_members_that_it_leaves_out_before_all_else() {
    let interrupted = Data::Backup { name: None, again: false, other_cluster: false };
    for data in [of_backup(true), interrupted, Data::Survivor { from: None }, Data::Before { allow_outage: true }] {
        let mut scene = at(Stage::Swapped, scene(&[Leads, Follows, Down], 3));
        let gone = scene.inventory.hosts.remove(2);
        scene.facts.remove(&gone.name);
        let other = OtherHost::of(&gone);
        let request = request(&scene, Intent::Restore { data, without: vec![gone] });
        let mut evidence = Evidence::default();
        evidence.needs.pki = true;
        evidence.hosts.insert(other.clone(), None);
        evidence.cluster.members.answers.insert(other.clone(), None);
        let remarks = next_pass(&request, &scene.cluster(), &evidence).remarks;
        assert!(format!("{remarks:?}").contains("its etcd cannot be disabled"), "{remarks:?}");
        evidence.cluster.members.refusing.extend([other]);
        let passes = next_pass(&request, &scene.cluster(), &evidence).passes;
        assert!(matches!(passes, Err(Halt::Refused(error)) if line(&error).contains("would go on serving")));
    }
}

#[test]
fn a_run_undoes_only_its_own_new_restore_of_a_serving_cluster() {
    let restore = |data| Intent::Restore { data, without: Vec::new() };
    let interrupted = || at(Stage::Stopped, Scene::deployed());
    let without_data = interrupted().facts(|facts| facts.restores.last = None);
    let behind_fence = at(Stage::Verified, Scene::deployed()).facts(|facts| facts.restores.fenced = true);
    let continuation = Data::Backup { name: None, again: false, other_cluster: false };
    for (what, scene, data, undoes) in [
        ("a healthy cluster", Scene::deployed(), of_backup(false), true),
        ("one member is down", scene(&[Leads, Follows, Down], 3), of_backup(false), true),
        ("an earlier run has only staged the data", at(Stage::Staged, Scene::deployed()), of_backup(false), true),
        ("after a complete restore", at(Stage::Done, Scene::deployed()), of_backup(true), true),
        ("no quorum", scene(&[Down, Down, Down], 3), of_backup(false), false),
        ("new hosts", Scene::fresh(), of_backup(false), false),
        ("the same command continues", interrupted(), of_backup(false), false),
        ("`--continue`", interrupted(), continuation, false),
        ("`--again` gives a restore up", without_data, of_backup(true), false),
        ("a member is closed to clients", behind_fence, of_backup(true), false),
        ("`--undo`", interrupted(), Data::Before { allow_outage: true }, false),
    ] {
        let pass = decide(&scene, restore(data), None).0.unwrap().remove(0);
        assert_eq!(pass.scope.restore.unwrap().old_cluster.is_some(), undoes, "{what}");
    }
}

#[test]
fn latest_must_not_change_its_meaning_after_a_failed_restore() {
    let undone = |states: &[State], has_failed, sha256: &str| {
        at(Stage::Undone, scene(states, 3)).facts_of_all(|facts| {
            let restore = facts.restores.last.as_mut().unwrap();
            (restore.has_failed, restore.record.sha256) = (has_failed, sha256.to_owned());
        })
    };
    let serving = [Leads, Follows, Follows];
    for (what, scene, name, is_refused) in [
        ("a newer backup", undone(&serving, true, "other"), "latest", true),
        ("the same backup", undone(&serving, true, ""), "latest", false),
        ("by its name", undone(&serving, true, "other"), "b.db", false),
        ("the user has undone the restore", undone(&serving, false, "other"), "latest", false),
        ("the cluster is down by now", undone(&[Down, Down, Down], true, "other"), "latest", false),
    ] {
        let said = said(&scene, backup(name));
        assert_eq!(said.contains("has failed, and the latest backup is"), is_refused, "{what}: {said}");
    }
}

#[test]
fn an_unreadable_password_refuses_all_but_the_way_back() {
    let scene = at(Stage::Swapped, Scene::deployed());
    let mut cluster = scene.cluster();
    cluster.local.password_problem = Some("`auth.password`: cannot read `pw`".to_owned());
    for (data, is_refused) in [
        (of_backup(false), true),
        (Data::Backup { name: None, again: false, other_cluster: false }, true),
        (Data::Survivor { from: None }, true),
        (Data::Before { allow_outage: false }, false),
        (Data::Current, false),
    ] {
        let request = request(&scene, Intent::Restore { data: data.clone(), without: Vec::new() });
        let next = next_pass(&request, &cluster, &Evidence::default());
        let names_password = |text: String| text.contains("`auth.password`: cannot read `pw`");
        let is_refused_for_password = matches!(&next.passes, Err(Halt::Refused(error)) if names_password(line(error)));
        assert_eq!(is_refused_for_password, is_refused, "{data:?}");
        assert_eq!(names_password(format!("{:?}", next.remarks)), !is_refused, "{data:?}");
    }
}
