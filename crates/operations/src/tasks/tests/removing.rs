//! Deleting a cluster: the files that are deleted, and those that are kept.

use super::{Case, case, changes, fails, nothing, refusal, task};
use crate::tasks::{Decision, ShortForm, TaskKind, install::remove_member_files};
use common::error::ExitStatus;
use common::testing::sh;
use etcd::snapshot::manifest::{Manifest, Proof};
use etcd::wal::Wal;
use hosts::host::installed_files_script;
use model::cluster::SnapshotPlace;
use model::cluster::scene::{Scene, WAL, stop};
use model::cluster::testing::State::*;
use model::host::{DataDir, HostLayout, InstalledFile, InstalledFiles, InstalledKind as Kind, MARK};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

const ALL: &str = r#"{"remove_member_files": {"data": true}}"#;
const OWNED: &str = r#"{"check_owner": {"data": true}}"#;
const LAST: &str = r#"{"snapshot": {"before": "destroy"}}"#;
const SILENT: &str = "cannot take a snapshot: no member answers, and `node03`, which cannot be reached, may have data";

fn installed(files: &[(Kind, &str, u64)], others: &[&str]) -> Option<InstalledFiles> {
    let file = |&(kind, path, bytes): &(Kind, &str, u64)| InstalledFile { kind, path: path.to_owned(), bytes };
    let others = others.iter().map(|&path| path.to_owned()).collect();
    Some(InstalledFiles { ours: files.iter().map(file).collect(), others })
}

fn whole() -> Scene {
    let files = [
        (Kind::Unit, "/etc/systemd/system/etcd.service", 4096),
        (Kind::Link, "/usr/local/bin/etcd", 0),
        (Kind::Release, "/opt/etcd/releases/3.5.16", 60 << 20),
        (Kind::Folder, "/opt/etcd/releases", 4096),
        (Kind::Config, "/etc/etcd/generations/a-b/ssl", 0),
        (Kind::Record, "/etc/etcd/generations/a-b/etcd.conf", 4096),
        (Kind::Folder, "/etc/etcd/generations/a-b", 4096),
        (Kind::Record, "/etc/etcd/active", 0),
        (Kind::Folder, "/etc/etcd", 4096),
        (Kind::Data, "/var/lib/etcd/member", 122 << 20),
        (Kind::Folder, "/var/lib/etcd", 4096),
    ];
    Scene { installed: installed(&files, &["/etc/etcd/notes", "/opt/etcd/mine"]), ..Scene::deployed() }
}

/// Only `node01` was observed.
fn alone(mut scene: Scene) -> Scene {
    scene.facts.retain(|name, _| name == "node01");
    scene
}

/// The end of its last complete record.
const WHOLE: usize = 1016;

/// A snapshot that an earlier `destroy` took at this time of day, from the member that wrote [`WAL`].
fn kept(taken: &str) -> Manifest {
    let json = format!(
        r#"{{"file":"20261124T010000Z-3.5.16-to-3.5.16.db","cluster":"prod","cluster_id":"3031b7d57c33bbb",
        "member":"node01","member_id":"1","from":"3.5.16","to":"3.5.16","applied":9,"revision":1,"keys":1,"hash":"0",
        "size":1,"sha256":"0","taken":"2026-11-24T{taken}:00Z","etcd_ha":"0.1.0"}}"#
    );
    serde_json::from_str(&json).unwrap()
}

/// The state after an interrupted `destroy`: only `node01` has data, [`WAL`] read up to `read`, and there is a snapshot.
fn given_up(mut scene: Scene, kept: Manifest, read: usize) -> Scene {
    let mut wal = Wal::named("0000000000000000-0000000000000000.wal").unwrap();
    if wal.read(&WAL[..read]) && read == WHOLE {
        wal.read(&[]);
    }
    scene.facts.extend(Scene::fresh().facts.into_iter().filter(|(name, _)| name != "node01"));
    let scene = scene.facts(|facts| {
        facts.unit.enabled = "disabled".into();
        facts.data = Some(DataDir { wal: WAL.to_vec(), ..DataDir::default() });
    });
    Scene { kept: vec![kept], wals: [("node01".to_owned(), wal)].into(), ..scene }
}

pub(super) fn cases() -> Vec<Case> {
    let stopped = |scene: Scene| {
        let mut scene = scene.facts(stop);
        for facts in scene.facts.values_mut() {
            stop(std::sync::Arc::make_mut(facts));
        }
        Scene { members: None, ..scene }
    };
    let not_the_last =
        fails("cannot take a snapshot: no member runs, and no earlier snapshot is known to have all data");
    let foreign =
        |facts: &mut model::host::HostFacts| facts.service.unit_text = Some("[Service]\nExecStart=/bin/etcd\n".into());
    vec![
        case(
            "remove_member_files",
            "nothing is there",
            Scene { installed: installed(&[], &[]), ..Scene::fresh() },
            nothing(),
        ),
        case(
            "remove_member_files",
            "the data stays, and what says whose it is",
            whole(),
            changes([
                "stop etcd permanently",
                "delete /etc/systemd/system/etcd.service",
                "delete /usr/local/bin/etcd",
                "delete /opt/etcd/releases/3.5.16 (60.00 MiB)",
                "delete /opt/etcd/releases",
                "delete /etc/etcd/generations/a-b/ssl",
            ]),
        ),
        case(
            ALL,
            "the data goes, too",
            whole(),
            changes([
                "stop etcd permanently",
                "delete /etc/systemd/system/etcd.service",
                "delete /usr/local/bin/etcd",
                "delete /opt/etcd/releases/3.5.16 (60.00 MiB)",
                "delete /opt/etcd/releases",
                "delete /etc/etcd/generations/a-b/ssl",
                "delete /etc/etcd/generations/a-b/etcd.conf",
                "delete /etc/etcd/generations/a-b",
                "delete /etc/etcd/active",
                "delete /etc/etcd",
                "delete the data in /var/lib/etcd/member (122.00 MiB)",
                "delete /var/lib/etcd",
            ]),
        ),
        case(
            "remove_member_files",
            "only data and its record are left",
            Scene {
                installed: installed(
                    &[(Kind::Record, "/etc/etcd/active", 0), (Kind::Data, "/var/lib/etcd/member", 1)],
                    &[],
                ),
                ..Scene::fresh()
            },
            nothing(),
        ),
        case("check_owner", "all is ours", alone(Scene::deployed()), nothing()),
        case("check_owner", "nothing is there", Scene::fresh(), nothing()),
        case(
            "check_owner",
            "a foreign unit",
            alone(Scene::deployed()).facts(foreign),
            fails("host `node01`: `/etc/systemd/system/etcd.service` was not written by etcd-ha"),
        ),
        case(
            "check_owner",
            "another etcd runs there",
            Scene::fresh().facts(|facts| {
                facts.unit.main_pid = 7;
                facts.unit.fragment = "/lib/systemd/system/etcd.service".into();
            }),
            fails("host `node01`: another etcd runs there, from `/lib/systemd/system/etcd.service`"),
        ),
        case(
            "check_owner",
            "a cluster of another name",
            {
                let mut scene = alone(Scene::deployed());
                scene.inventory.cluster = "test".into();
                scene
            },
            fails("host `node01`: its member was set up for cluster `prod`, the inventory is of cluster `test`"),
        ),
        case(
            OWNED,
            "data that is no member's",
            alone(Scene::deployed()).facts(|facts| facts.data = Some(DataDir::default())),
            fails("host `node01`: data dir `/var/lib/etcd` is not empty, but is no etcd data dir"),
        ),
        case(
            LAST,
            "members run",
            Scene::deployed(),
            changes(["take a snapshot of member `node01` before anything is deleted: \
                 `/state/snapshots/20261124T021500Z-3.5.16-to-3.5.16.db`"]),
        ),
        case(LAST, "no host has data", Scene::fresh(), nothing()),
        case(LAST, "the only host with data does not answer", Scene::fresh().unobserved("node03"), fails(SILENT)),
        case(
            LAST,
            "the same, and the user wants no snapshot",
            Scene { snapshots: SnapshotPlace::Unwanted, ..Scene::fresh().unobserved("node03") },
            nothing(),
        ),
        case(LAST, "no member runs", stopped(Scene::deployed()), fails("cannot take a snapshot: no member runs")),
        case(
            LAST,
            "no member answers",
            Scene::deployed().members(&[Down, Down, Down]),
            fails("cannot take a snapshot: no member answers"),
        ),
        case(
            LAST,
            "only a corrupt member answers",
            Scene::deployed().members(&[Down, Down, Alarm("CORRUPT")]),
            fails("cannot take a snapshot: all members that answer have the alarm CORRUPT"),
        ),
        case(
            LAST,
            "no member runs, and the user wants no snapshot",
            Scene { snapshots: SnapshotPlace::Unwanted, ..stopped(Scene::deployed()) },
            nothing(),
        ),
        case(
            LAST,
            "nothing was written after the snapshot",
            given_up(stopped(Scene::deployed()), kept("02:00"), WHOLE),
            nothing(),
        ),
        case(
            LAST,
            "a host that does not answer may have later writes",
            given_up(stopped(Scene::deployed()), kept("02:00"), WHOLE).unobserved("node03"),
            fails(SILENT),
        ),
        case(
            LAST,
            "something may have been written after the snapshot",
            given_up(stopped(Scene::deployed()), kept("02:00"), 600),
            not_the_last.clone(),
        ),
        case(
            LAST,
            "the snapshot does not say what is in it",
            given_up(stopped(Scene::deployed()), Manifest { applied: None, ..kept("02:00") }, WHOLE),
            not_the_last.clone(),
        ),
        case(
            LAST,
            "the snapshot is damaged",
            given_up(
                stopped(Scene::deployed()),
                Manifest { proof: Proof::Damaged { reason: "a page".into(), kind: None }, ..kept("02:00") },
                WHOLE,
            ),
            not_the_last.clone(),
        ),
        case(
            LAST,
            "the snapshot is old",
            given_up(stopped(Scene::deployed()), kept("01:00"), WHOLE),
            not_the_last.clone(),
        ),
        case(
            LAST,
            "the snapshot is of the future",
            given_up(stopped(Scene::deployed()), kept("02:30"), WHOLE),
            not_the_last.clone(),
        ),
        case(
            LAST,
            "a boot would start members",
            given_up(stopped(Scene::deployed()), kept("02:00"), WHOLE).facts(stop),
            not_the_last,
        ),
    ]
}

#[test]
fn what_is_refused_touches_nothing_and_says_what_to_do() {
    for case in cases().iter().filter(|case| matches!(case.want, super::Want::Fails(_))) {
        let (exit, hint) = refusal(case, &case.scene.cluster());
        assert_eq!(exit, ExitStatus::Refused, "{}", case.what);
        let hint = hint.unwrap();
        let next = if case.task.name() == "snapshot" { "`--no-snapshot`" } else { "nothing was changed" };
        assert!(hint.contains(next), "{}: {hint}", case.what);
    }
}

#[test]
fn what_stays_is_said() {
    let scene = whole();
    let TaskKind::Host(some) = task("remove_member_files") else { panic!("it runs on hosts") };
    let foreign = "not created by etcd-ha, and therefore kept: `/etc/etcd/notes`, `/opt/etcd/mine`";
    let said = some.warnings(&scene.node(&scene.cluster()));
    let data = "its data stays in `/var/lib/etcd`, and so does `/etc/etcd/active/etcd.conf`, which names its cluster";
    assert_eq!(said, [data, foreign]);
    let TaskKind::Host(all) = task(ALL) else { panic!("it runs on hosts") };
    assert_eq!(all.warnings(&scene.node(&scene.cluster())), [foreign]);
}

#[test]
fn a_short_plan_names_the_data_and_the_folders_of_all_else() {
    let scene = whole();
    let TaskKind::Host(all) = task(ALL) else { panic!("it runs on hosts") };
    let Ok(Decision::Do(_, changes)) = all.check(&scene.node(&scene.cluster())) else { panic!("it deletes files") };
    let mut lines = Vec::new();
    for change in changes {
        let line = if let ShortForm::Shared(line) = change.short_form { line } else { change.text };
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    let files = "delete etcd-ha's files in /etc/etcd, /etc/systemd/system, /opt/etcd, /usr/local/bin, /var/lib/etcd";
    assert_eq!(lines, ["stop etcd permanently", files, "delete the data in /var/lib/etcd/member (122.00 MiB)"]);
}

/// Paths in a host's answer that cannot be ours are ignored.
#[test]
fn paths_that_cannot_be_ours_are_left_out() {
    let scene = Scene::deployed();
    let layout = HostLayout::of(&scene.inventory.hosts[0]);
    for line in [
        "config 4 /etc/passwd",
        "config 4 /etc/etcd/../passwd",
        "config 4 /etc/etcd/..",
        "config 4 /etc/etcd/",
        "data 4 /var/lib/etcd",
        "data 4 /var/lib/etcd/other",
        "release 4 /opt/etcd/releases/a/b",
        "link 4 /usr/local/bin/sh",
        "unit 4 /etc/systemd/system/ssh.service",
        "record 4 /etc/etcd/other/file",
        "config 4 /etc/etcd/generations/a/ssl/key.pem",
        "folder 4 /",
        "root 4 /etc/etcd/ssl",
        "config",
        "",
    ] {
        assert_eq!(InstalledFiles::read(&layout, line.as_bytes()), InstalledFiles::default(), "{line}");
    }
    let read = InstalledFiles::read(&layout, b"config x /etc/etcd/ssl\nother 4 /etc/etcd/my notes\n\xff\n");
    assert_eq!(read, installed(&[(Kind::Config, "/etc/etcd/ssl", 0)], &["/etc/etcd/my notes"]).unwrap());
}

/// The files that are found in a real file system, and those that remain afterwards.
#[test]
fn a_host_s_files_are_found_and_deleted() {
    for data in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name).display().to_string();
        let write = |name: &str, text: &str| {
            fs::create_dir_all(Path::new(&at(name)).parent().unwrap()).unwrap();
            fs::write(at(name), text).unwrap();
        };
        let scene = Scene::deployed().below([at("opt"), at("etc"), at("data"), at("bin")]);
        let units = at("units");
        write("units/etcd.service", &format!("{MARK}\n[Unit]\n"));
        write("opt/releases/3.5.16/.archive", "x\n");
        write("opt/releases/.incoming.ab12/new", "x");
        write("opt/own tool", "x");
        write("etc/generations/now/etcd.conf", &format!("{MARK}\nETCD_NAME=node01\n"));
        write("etc/generations/now/ssl/ca.pem", "x");
        write("etc/generations/older/etcd.conf", "x");
        write("data/member/wal/0.wal", "x");
        write("bin/other", "x");
        symlink("generations/now", at("etc/active")).unwrap();
        symlink("generations/older", at("etc/previous")).unwrap();
        symlink(at("etc/active/bin/etcd"), at("bin/etcd")).unwrap();
        symlink("/bin/true", at("bin/etcdctl")).unwrap();
        write("programs/systemctl", "#!/bin/sh\necho \"$*\" >>\"$LOG\"\n");
        std::process::Command::new("chmod").args(["755", &at("programs/systemctl")]).status().unwrap();
        let log = at("log");
        let run = |script: &str| {
            let script = script.replace("/etc/systemd/system", &units);
            let ran = sh(&format!("export LOG={log}\n{script}"), b"", Some(&folder.path().join("programs")));
            assert_eq!((ran.status, ran.stderr.as_str()), (0, ""));
        };
        let layout = HostLayout::of(&scene.inventory.hosts[0]);
        let find = || {
            let answer = at("answer");
            run(&format!("{{\n{}\n}} >{answer}", installed_files_script(&layout)));
            let said = fs::read_to_string(answer).unwrap().replace(&units, "/etc/systemd/system");
            InstalledFiles::read(&layout, said.as_bytes())
        };
        let found = find();
        assert_eq!(found.others, [at("opt/own tool")]);
        let cluster = scene.cluster();
        let node = scene.node(&cluster);
        let task = remove_member_files::RemoveMemberFiles { data };
        run(&remove_member_files::script(&node, &task.to_delete(&node, &found)));
        let mut left: Vec<String> = Vec::new();
        for top in ["units", "opt", "etc", "data", "bin"] {
            let output = std::process::Command::new("find").arg(at(top)).output().unwrap();
            let text = String::from_utf8(output.stdout).unwrap();
            left.extend(text.lines().map(|line| line.replace(&format!("{}/", folder.path().display()), "")));
        }
        left.sort();
        let mut want = vec!["bin", "bin/etcdctl", "bin/other", "opt", "opt/own tool", "units"];
        if !data {
            want.extend(["data", "data/member", "data/member/wal", "data/member/wal/0.wal"]);
            want.extend(["etc", "etc/active", "etc/generations"]);
            want.extend(["etc/generations/now", "etc/generations/now/etcd.conf"]);
        }
        want.sort_unstable();
        assert_eq!(left, want, "with data: {data}");
        // Disabled before it is stopped, so that a reboot never starts an incomplete member.
        let called = fs::read_to_string(&log).unwrap();
        let place = |words: &str| called.lines().position(|line| line.starts_with(words)).unwrap_or(usize::MAX);
        let order = ["disable", "stop etcd.service", "daemon-reload"].map(place);
        assert!(order.is_sorted() && order[2] < usize::MAX, "{called}");
        let again = find();
        let rest = task.to_delete(&node, &again);
        assert!(rest.is_empty(), "{rest:?}");
    }
}
