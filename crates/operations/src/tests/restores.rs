//! The passes on hosts that know of an earlier restore.

use super::*;
use model::host::{HostRestore, Stage};

/// The same hosts at this stage of a restore of `a.db`.
fn at(stage: Stage, scene: Scene) -> Scene {
    let record = decide(&Scene::deployed(), backup("a.db"), None).0.unwrap().remove(0).scope.restore.unwrap().record;
    let (old_release, old_environment) = Default::default();
    let restore = HostRestore { record, stage, has_data: true, has_old: true, old_release, old_environment };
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
        evidence.answers.insert(other.clone(), None);
        let remarks = next_pass(&request, &scene.cluster(), &evidence).remarks;
        assert!(format!("{remarks:?}").contains("its etcd cannot be disabled"), "{remarks:?}");
        evidence.refusing.extend([other]);
        let passes = next_pass(&request, &scene.cluster(), &evidence).passes;
        assert!(matches!(passes, Err(Halt::Refused(error)) if line(&error).contains("would go on serving")));
    }
}
