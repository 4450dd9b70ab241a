//! `destroy` with and without data, and a deploy after it.

use crate::members::Members;
use crate::site::{Ran, Site, assert_same_files, files_below};
use crate::terminal::Terminal;
use crate::waiting::eventually;
use std::fs;
use std::time::Duration;

/// A manifest without the account database, in which the user etcd stays on purpose.
fn without_accounts(manifest: &str) -> String {
    let accounts =
        ["/etc/passwd", "/etc/shadow", "/etc/group", "/etc/gshadow", "/etc/subuid", "/etc/subgid", "/etc/.pwd"];
    let other = |line: &&str| !line.starts_with("etcd:x:") && accounts.iter().all(|path| !line.starts_with(path));
    manifest.lines().filter(other).map(|line| format!("{line}\n")).collect()
}

pub fn a_destroyed_cluster_can_be_deployed_again() {
    let site = Site::up(3);
    let before = [1, 2, 3].map(|host| site.manifest(host));
    site.run("deploy").exits(0);
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put kept 42");

    // A dry run changes nothing.
    let running = site.host_states(1..=3);
    site.run("destroy --dry-run").exits(0).says(&[
        "take a snapshot of member",
        "stop etcd permanently",
        "delete /etc/systemd/system/etcd.service",
        &format!("delete /opt/etcd/releases/{} (", site.version),
        "its data stays in `/var/lib/etcd`",
    ]);
    site.run("destroy --data --dry-run").exits(0).says(&["delete the data in /var/lib/etcd/member ("]);
    site.assert_unchanged(&running);
    site.run("destroy --yes-destroy prod").exits(2).says(&["nothing was changed"]);

    // Without `--data`. The first run is killed, and the same command finishes the job.
    let mut killed = site.start("destroy --yes-destroy lab");
    killed.read_until("Delete members");
    let begun = || site.lab.read("node01", "grep -c destroy /var/log/etcd-ha/lab.log || true") == "1";
    eventually("node01 has noted the run", Duration::from_secs(10), begun);
    killed.kill();
    // The hosts finish what the killed run started. A member that is stopping cannot give a snapshot.
    let busy = |node: usize| {
        site.lab.read(&format!("node{node:02}"), "systemctl list-jobs --no-legend; pgrep -fc 'head -c [0-9]' || true")
            != "0"
    };
    eventually("the hosts are idle", Duration::from_secs(30), || (1..=3).all(|node| !busy(node)));
    site.run("destroy --yes-destroy lab").exits(0);
    for node in 1..=3 {
        let left = site.lab.read(
            &format!("node{node:02}"),
            "systemctl is-enabled etcd 2>/dev/null; ls -d /opt/etcd /usr/local/bin/etcd* /etc/systemd/system/etcd.service \
             2>/dev/null; ls -A /etc/etcd /var/lib/etcd; true",
        );
        assert_eq!(
            left, "/etc/etcd:\nactive\netcd.conf\ngenerations\nlayout\n\n/var/lib/etcd:\nmember",
            "node{node:02}"
        );
    }
    // The snapshot and the keys on the controller stay.
    let kept = files_below(&site.path("state"));
    assert!(
        kept.iter().any(|path| path.to_string_lossy().ends_with(&format!("-{0}-to-{0}.db", site.version))),
        "{kept:?}"
    );
    assert!(!files_below(&site.path("lab.pki")).is_empty());

    site.run("repair --yes").says(&["as after `etcd-ha destroy`"]);
    site.lab.read("node01", "test ! -e /etc/systemd/system/etcd.service");

    // A deploy uses the data that is still there.
    site.run("deploy").exits(0).is_healthy(3);
    assert_eq!(members.etcdctl(2, "get kept --print-value-only"), "42");
    members.assert_healthy();

    // `destroy` refuses if the hosts belong to a cluster of another name.
    let mut other = site.inventory(1..=3);
    other.cluster = "other".to_owned();
    site.write(&other);
    site.run("destroy --data --yes-destroy other --no-snapshot").exits(4).says(&["was set up for cluster `lab`"]);
    site.write(&site.inventory(1..=3));
    members.assert_healthy();

    // An earlier run took a snapshot and stopped the members. That snapshot is enough only if nothing was written after
    // it.
    let keep = "name: keep\nplays:\n  - { name: Keep, hosts: controller, tasks: [snapshot] }\n";
    site.write_file("keep.yaml", keep);
    let stop_for_good =
        || (1..=3).for_each(|node| _ = site.lab.read(&format!("node{node:02}"), "systemctl disable --now etcd 2>&1"));
    site.run("playbook run keep.yaml").exits(0);
    members.etcdctl(1, "put later written-after-it");
    stop_for_good();
    site.run("destroy --data --yes-destroy lab")
        .exits(4)
        .says(&["no earlier snapshot is known to have all data", "`etcd-ha start`"]);
    site.run("start").exits(0);
    assert_eq!(members.etcdctl(2, "get later --print-value-only"), "written-after-it");
    site.run("playbook run keep.yaml").exits(0);
    stop_for_good();
    site.run("destroy --data --dry-run").exits(0).says(&["the snapshot of an earlier run has all data: `"]);
    let kept = files_below(&site.path("state"));
    let last = kept.iter().rfind(|path| path.extension().is_some_and(|extension| extension == "db")).unwrap();
    assert!(fs::read(last).unwrap().windows(16).any(|bytes| bytes == b"written-after-it"), "{}", last.display());
    site.run("start").exits(0);

    // No member runs, so there is no snapshot unless the user waives it.
    site.run("stop --yes").exits(0);
    site.run("destroy --data --yes-destroy lab").exits(4).says(&["no member runs", "`--no-snapshot`"]);
    // If a host is off, the others are finished, and the same command finishes the rest later.
    site.lab.run(&["kill", "node03"]);
    let ran = site.run("destroy --data --yes-destroy lab --no-snapshot").exits(1);
    ran.says(&["stopped at `Delete members and data`; "]);
    site.lab.run(&["start", "node03"]);
    // This member starts at boot, but alone it has no quorum. The next run deletes its data.
    site.run("destroy --data --yes-destroy lab --no-snapshot").exits(0).says(&["lab is destroyed"]);
    for (node, was) in (1..=3).zip(&before) {
        assert_same_files(&without_accounts(was), &without_accounts(&site.manifest(node)));
    }
    site.run("destroy --data --yes-destroy lab").exits(0).says(&["lab: no changes"]);

    // The hosts keep the records of all runs that changed them.
    let history = site.run("history").exits(0).says(&["not finished (", " done "]);
    let runs = history.stdout.lines().skip(1);
    let commands: Vec<_> = runs.map(|line| line.split_whitespace().nth(5).unwrap_or_default().to_owned()).collect();
    // The run after the killed one may have nothing left to do.
    let mut want = vec!["destroy", "destroy", "stop", "start", "start", "deploy", "destroy", "destroy", "deploy"];
    if commands.len() < want.len() {
        want.remove(6);
    }
    assert_eq!(commands, want, "{}", history.stdout);
    let mode = site.lab.read("node01", "stat -c '%a %U' /var/log/etcd-ha/lab.log");
    assert_eq!(mode, "640 root");
}

/// Returns the first command that begins with these words in the output, without the program's name.
#[track_caller]
fn find_printed_command(ran: &Ran, words: &str) -> String {
    let line = ran.line_with(&format!("etcd-ha {words}"));
    let start = line.find(&format!("etcd-ha {words}")).unwrap() + "etcd-ha ".len();
    line[start..].split('`').next().unwrap().to_owned()
}

pub fn the_first_advice_loses_least() {
    let site = Site::up(1).with_release();
    let members = Members::of(&site, 1);
    let value_of = |key: &str| members.etcdctl(1, &format!("get {key} --print-value-only"));
    site.run("deploy").exits(0);
    members.etcdctl(1, "put changed old");
    site.run("backup").exits(0);
    members.etcdctl(1, "put changed new");
    members.etcdctl(1, "put after-backup 1");
    site.run("destroy --data --yes-destroy lab").exits(0);

    let restore = find_printed_command(&site.run("explain").exits(3).never_says(&["loses nothing"]), "restore");
    assert_eq!(find_printed_command(&site.run("repair --yes"), "restore"), restore);
    assert_eq!(find_printed_command(&site.run("plan").exits(0), "restore"), restore);
    site.run_printed_line(&format!("{restore} --yes-restore lab")).exits(0);
    assert_eq!(value_of("after-backup"), "1");

    // A needless restore, after which a client writes.
    site.run("restore latest --yes-restore lab").exits(0);
    members.etcdctl(1, "put after-restore 1");
    let undo = site.run("restore --undo --dry-run").exits(0);
    let put_back = find_printed_command(&undo, "backup put-back");
    site.run_printed_line(&put_back).exits(0);
    assert_eq!([value_of("after-backup"), value_of("after-restore"), value_of("changed")], ["1", "1", "old"]);
    let advice = undo.line_with("--until-revision");
    let flags = advice.split('`').find(|words| words.starts_with("--overwrite")).unwrap();
    // The terminal replaces the program's name by its path, and the snapshot's path has that name, too.
    let put_back = put_back.replace("etcd-ha", "etcd\\-ha");
    let (code, screen) = Terminal::open(&site, &format!("etcd-ha {put_back} {flags}")).answer(&[("[y/N] ", "y\n")]);
    assert_eq!(code, Some(0), "{screen}");
    assert_eq!([value_of("after-restore"), value_of("changed")], ["1", "new"]);
}
