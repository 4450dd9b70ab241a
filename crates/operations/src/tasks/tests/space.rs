//! The decisions of the tasks that free space.

use super::{Case, case, changes, fails, not_yet, nothing, probe};
use crate::tasks::service::compact::{Compact, History};
use crate::tasks::{ControllerTaskKind, TaskKind};
use model::cluster::health::ClusterHealth;
use model::cluster::scene::{Scene, stop};
use model::cluster::testing::State::*;
use model::cluster::testing::{State, probes};
use std::sync::Arc;

const HEALTHY: &[State] = &[Follows, Leads, Follows];
const FULL: &[State] = &[Follows, Leads, Alarm("NOSPACE")];

/// Members whose databases have this size and use, in MiB. The quota is 2048 MiB.
fn sized(states: &[State], size: u64, in_use: u64) -> Scene {
    let mut probes = probes(states);
    for report in probes.iter_mut().filter_map(|probe| probe.report.as_mut().ok()) {
        (report.status.db_size, report.status.db_in_use) = (size << 20, in_use << 20);
    }
    Scene { members: Some(Arc::new(ClusterHealth::assess(probes))), ..Scene::deployed() }
}

fn running_with(scene: Scene, variable: &str) -> Scene {
    scene.facts_of_all(|facts| _ = facts.process.as_mut().unwrap().variables.insert(variable.to_owned()))
}

fn wanting(mut scene: Scene, name: &str, value: &str) -> Scene {
    scene.inventory.hosts.iter_mut().for_each(|host| _ = host.settings.insert(name.to_owned(), value.to_owned()));
    scene
}

pub(super) fn cases() -> Vec<Case> {
    [compact(), defragment(), disarm()].concat()
}

fn compact() -> Vec<Case> {
    let long = History { newest: 50_000, has_earlier: true, is_long: true, is_mostly_old: true, has_api_server: false };
    let (short, kubernetes) = (History { is_long: false, ..long }, History { has_api_server: true, ..long });
    let some =
        || changes(["compact the history except for the last 10000 revisions, and defragment if that frees enough"]);
    let all =
        || changes(["compact the whole history, since the database is full: watches that lag have to start over"]);
    let retention = |scene, value| running_with(scene, &format!("ETCD_AUTO_COMPACTION_RETENTION={value}"));
    let is_retention = |variable: &String| variable.starts_with("ETCD_AUTO_COMPACTION_RETENTION=");
    let usual = || {
        Scene::deployed()
            .facts_of_all(|facts| facts.process.as_mut().unwrap().variables.retain(|line| !is_retention(line)))
    };
    let full = || sized(FULL, 2048, 2000);
    [
        ("nothing else compacts", usual(), long, some()),
        ("the history is short", usual(), short, nothing()),
        ("an API server compacts", usual(), kubernetes, nothing()),
        ("the same near the quota", sized(HEALTHY, 2000, 2000), kubernetes, nothing()),
        ("etcd compacts", retention(usual(), "1h"), long, nothing()),
        ("the default keeps its day", retention(usual(), "24h"), long, nothing()),
        ("the default near the quota", retention(sized(HEALTHY, 1500, 1500), "24h"), long, some()),
        ("that is turned off", retention(usual(), "0h"), long, some()),
        ("that is not deployed yet", wanting(usual(), "auto-compaction-retention", "1h"), long, some()),
        ("it is full", full(), short, all()),
        ("live keys nearly fill it", sized(HEALTHY, 1700, 1700), History { is_mostly_old: false, ..short }, nothing()),
        (
            "few revisions nearly fill it",
            sized(HEALTHY, 1700, 1700),
            short,
            changes([
                "compact the whole history, since the database is nearly full: watches that lag have to start over",
            ]),
        ),
        ("the same if others compact", retention(full(), "1h"), kubernetes, all()),
        ("the same before the alarm", sized(HEALTHY, 2048, 2000), short, all()),
        ("free pages make room", sized(FULL, 2048, 1000), kubernetes, nothing()),
        ("there is no history left", full(), History { has_earlier: false, ..short }, probe()),
        ("there is no quorum", usual().members(&[NoLeader, Down, Down]), long, not_yet("the members have no quorum")),
    ]
    .map(|(what, scene, history, want)| {
        let task = TaskKind::Controller(ControllerTaskKind::Compact(Compact { history: Some(history) }));
        Case { what, task, scene, want }
    })
    .into()
}

fn defragment() -> Vec<Case> {
    let (half, text) = (|states| sized(states, 400, 200), "defragment the database: 200.00 MiB of 400.00 MiB are free");
    let tight = half(HEALTHY).facts(|facts| facts.mounts.space.values_mut().for_each(|space| space.free = 300 << 20));
    let near = || sized(HEALTHY, 90, 45);
    [
        ("little is free", sized(HEALTHY, 400, 350), nothing()),
        ("half is free", half(HEALTHY), changes([text])),
        ("one member", half(&[Leads]), changes([&format!("{text}; the only member serves no client meanwhile")])),
        ("two", half(&[Leads, Follows]), changes([&format!("{text}; with two members, writes may wait meanwhile")])),
        (
            "the quota is near",
            running_with(near(), "ETCD_QUOTA_BACKEND_BYTES=104857600"),
            changes(["defragment the database: 45.00 MiB of 90.00 MiB are free"]),
        ),
        ("that quota is not deployed yet", wanting(near(), "quota-backend-bytes", "104857600"), nothing()),
        ("it is full", sized(FULL, 2048, 2048), changes(["defragment the database: 0 B of 2.00 GiB are free"])),
        ("only the alarm is left", sized(FULL, 200, 200), nothing()),
        ("the disk is too small", tight, fails("300.00 MiB are free on /, and the defragmentation needs 328.00 MiB")),
        (
            "a version with a defect",
            half(HEALTHY).running(["3.5.5"; 3]),
            fails("in etcd 3.5.5, a crash during a defragmentation can corrupt data"),
        ),
        ("it is busy", half(&[Down, Leads, Follows]), not_yet("the member does not answer")),
        ("it is stopped", half(&[Down, Leads, Follows]).facts(stop), nothing()),
    ]
    .map(|(what, scene, want)| case("defragment", what, scene, want))
    .into()
}

fn disarm() -> Vec<Case> {
    let done = || changes(["disarm the alarm NOSPACE, so that the cluster accepts writes again"]);
    let full =
        || fails("the cluster refuses writes: the database of `node03` still has 2.00 GiB of a quota of 2.00 GiB");
    let quota = |scene, value| wanting(scene, "quota-backend-bytes", value);
    [
        ("there is no alarm", sized(HEALTHY, 2000, 2000), nothing()),
        ("there is room", sized(FULL, 200, 200), done()),
        ("a lower quota is not deployed yet", quota(sized(FULL, 200, 200), "1048576"), done()),
        ("a higher one is not deployed yet", quota(sized(FULL, 2048, 2048), "8589934592"), full()),
        ("it is full before the alarm", sized(HEALTHY, 2048, 2048), full()),
    ]
    .map(|(what, scene, want)| case(r#"{"disarm_alarm": {"in_force": true}}"#, what, scene, want))
    .into()
}
