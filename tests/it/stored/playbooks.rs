//! The playbooks of the releases, and copies with steps of users.

use super::{RELEASES, files, fixture};
use etcd_ha::playbook::{Playbook, Tasks};

/// A line for each play: its mode and its tasks.
fn outline(playbook: &Playbook) -> Vec<String> {
    let line = |tasks: &Tasks| match tasks {
        Tasks::Controller(tasks) => ("controller", tasks.iter().map(|named| named.task.name()).collect::<Vec<_>>()),
        Tasks::Hosts { mode, tasks, .. } => (mode.name(), tasks.iter().map(|named| named.task.name()).collect()),
    };
    playbook
        .plays
        .iter()
        .map(|play| line(&play.tasks))
        .map(|(mode, tasks)| format!("{mode}: {}", tasks.join(" ")))
        .collect()
}

fn of_plays(plays: &[&str]) -> Playbook {
    let plays: String = plays.iter().map(|play| format!("  - {{ name: x, {play} }}\n")).collect();
    Playbook::parse("mine.yaml", &format!("name: mine\nplays:\n{plays}")).unwrap()
}

#[test]
fn all_load() {
    for (release, count) in RELEASES.into_iter().zip([8, 17]) {
        let files = files(&fixture(release).join("playbooks"));
        assert_eq!(files.len(), count);
        for file in files {
            Playbook::load(&file).unwrap();
        }
    }
}

#[test]
fn the_first_deploy_playbook_gets_what_its_tasks_included() {
    let deploy = Playbook::load(&fixture("first/playbooks/deploy.yaml")).unwrap();
    assert_eq!(
        outline(&deploy)[4..],
        [
            "parallel: prepare_host stage_release stage_config",
            "parallel: activate",
            "sequence: start",
            "rolling: revive revive",
            "parallel: wait_healthy confirm",
            "parallel: record_cluster",
            "controller: downgrade",
            "controller: take_raft_snapshots",
            "rolling: activate restart",
            "controller: health",
        ]
    );
}

#[test]
fn steps_of_users_keep_their_places() {
    for (mode, tasks, want) in [
        (
            "rolling",
            "hand_over_leadership, OWN, restart, wait_healthy, confirm",
            "rolling: hand_over_leadership command restart",
        ),
        (
            "rolling",
            "OWN, hand_over_leadership, restart, wait_healthy, OWN, confirm",
            "rolling: command restart wait_healthy command confirm",
        ),
        (
            "rolling",
            "{ restart: { in_force: yes } }, wait_healthy, confirm, OWN",
            "rolling: restart wait_healthy confirm command",
        ),
        ("rolling", "{ hand_over_leadership: { always: true } }, restart", "rolling: hand_over_leadership restart"),
        ("rolling", "wait_healthy", "rolling: wait_healthy"),
        ("parallel", "{ start: { in_force: true } }, wait_healthy, OWN", "parallel: start wait_healthy command"),
        ("parallel", "stage_certificates, OWN", "parallel: stage_config command"),
        ("sequence", "{ systemd: { unit: etcd, state: restarted } }, wait_healthy", "rolling: systemd wait_healthy"),
    ] {
        let tasks = tasks.replace("OWN", "{ command: { argv: [date] } }");
        assert_eq!(outline(&of_plays(&[&format!("mode: {mode}, tasks: [{tasks}]")])), [want], "{tasks}");
    }
}

#[test]
fn a_snapshot_means_what_it_meant_in_the_release_of_its_playbook() {
    for (snapshot, other, want) in [
        ("snapshot", "wait_healthy", "before: Some(Upgrade)"),
        ("snapshot", "restart", "before: None"),
        ("{ snapshot: { always: true } }", "restart", "before: Some(Anything)"),
        ("{ snapshot: { always: false } }", "restart", "before: Some(Upgrade)"),
    ] {
        let playbook = of_plays(&[&format!("hosts: controller, tasks: [{snapshot}]"), &format!("tasks: [{other}]")]);
        assert!(format!("{playbook:?}").contains(want), "{playbook:?}");
    }
}

#[test]
fn only_a_stop_of_all_hosts_at_once_is_an_outage() {
    for (play, want) in [
        ("tasks: [stop]", true),
        ("mode: sequence, hosts: [b, a], tasks: [stop]", true),
        ("hosts: [a], tasks: [stop]", false),
        ("mode: rolling, tasks: [stop]", false),
        ("tasks: [restart]", false),
    ] {
        assert_eq!(of_plays(&[play]).stops_all(&["a", "b"]), want, "{play}");
    }
}
