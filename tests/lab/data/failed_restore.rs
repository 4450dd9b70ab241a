//! Restores, undos and recoveries that fail on their way.

pub mod failing_steps;

use self::failing_steps::{FailingSteps, Manner};
use crate::members::{Members, node};
use crate::restore::{RECOVER, RESTORE, UNDO, value};
use crate::site::{Inventory, Ran, Site};
use crate::waiting::eventually;
use std::time::Duration;

const ALL_HOSTS: &[usize] = &[1, 2, 3];
const SWAP_IN: &str = "mv -T new ../member";
const UNDONE: &str = "the restore was undone, and the old members serve again";
const LOCKED_OUT: &str = "lab: clients are locked out";

/// Takes a backup in which `key` is `saved`, and then sets `key` to `later`.
fn back_up_and_write(site: &Site) -> Members<'_> {
    let members = Members::of(site, 3);
    members.etcdctl(1, "put key saved");
    site.run("backup").exits(0);
    members.etcdctl(1, "put key later");
    members
}

/// Runs the command in the line that has `words`, and confirms with the cluster's name.
#[track_caller]
fn run_printed_command(site: &Site, ran: &Ran, words: &str) -> Ran {
    let line = ran.line_with(words);
    let (_, command) = line.rsplit_once("`etcd-ha ").unwrap_or_else(|| panic!("no command in: {line}"));
    site.run_printed_line(&format!("{} --yes-restore lab", command.split('`').next().unwrap()))
}

fn can_write(members: &Members<'_>, host: usize) -> bool {
    let put = format!("{} --command-timeout 3s put probe 1", members.etcdctl_line(host));
    members.site.lab.exec(&node(host), &put).status.success()
}

pub fn the_old_members_come_back() {
    let site = Site::deployed();
    let members = back_up_and_write(&site);
    let mut steps = FailingSteps::install(&site);

    // The checks before the stop must not take this for a fault.
    site.lab.read("node01", "echo 'export PATH=$UNSET:$PATH' >/root/.bashrc");

    // No host can put the restored data in place, and one member did not run.
    site.run("stop --limit node03").exits(0);
    let running = Members::of(&site, 2);
    let writer = running.writer("during");
    steps.arm(ALL_HOSTS, SWAP_IN, Manner::ForGood);
    let failed = site.run(RESTORE).exits(6).says(&[UNDONE, "mv: Input/output error"]).never_says(&["not finished"]);
    assert!(can_write(&members, 1) && can_write(&members, 2), "{}", failed.report());
    writer.stop();
    assert_eq!((value(&members), site.pid(3)), ("later".to_owned(), 0));
    steps.disarm();
    site.run("start").exits(0);

    // The old members back up the data that was to go.
    site.run("backup").exits(0);
    site.run(RESTORE).fails(4, "restore.latest-changed-since-failure");

    // A host dies in the middle of its swap.
    steps.arm(&[3], SWAP_IN, Manner::Hangs);
    let backup = failed.line_with("same backup again").split(' ').next_back().unwrap().replace('`', "");
    let inventory = std::fs::read_to_string(site.path("lab.yaml")).unwrap();
    let restoring = site.start(&format!("restore {backup} --yes-restore lab"));
    eventually("node03 swaps its data", Duration::from_secs(120), || steps.has_failed_on(3));
    site.lab.run(&["kill", "node03"]);
    let partly = restoring.wait().exits(6).says(&[UNDONE, "not finished on node03"]).never_says(&["--without"]);
    assert!(can_write(&members, 1), "{}", partly.report());
    assert_eq!(std::fs::read_to_string(site.path("lab.yaml")).unwrap(), inventory);
    site.lab.run(&["start", "node03"]);
    let pids = [site.pid(1), site.pid(2)];
    run_printed_command(&site, &partly, "not finished on node03").exits(0).is_healthy(3);
    assert_eq!((value(&members), [site.pid(1), site.pid(2)]), ("later".to_owned(), pids));

    // One host can start neither member.
    let block = "/etc/systemd/system/etcd.service.d/block.conf";
    let write_block = format!("mkdir -p $(dirname {block}); printf '[Service]\\nExecStartPre=/bin/false\\n' >{block}");
    site.lab.read("node02", &format!("{write_block}; systemctl daemon-reload"));
    let degraded = site.run(&format!("restore {backup} --no-snapshot --yes-restore lab")).exits(6);
    degraded.says(&[UNDONE, "the member on node02 does not serve", ".db --no-snapshot`"]);
    site.lab.read("node02", &format!("rm {block}; systemctl daemon-reload; systemctl restart etcd"));
    site.wait_until_healthy();

    // No member can be started, so the undo fails, too.
    steps.arm(ALL_HOSTS, "systemctl start", Manner::ForGood);
    let locked_out = run_printed_command(&site, &failed, "same backup again").exits(3).says(&[LOCKED_OUT]);
    let last_lines: Vec<&str> = locked_out.stderr.lines().rev().filter(|line| !line.starts_with("  log: ")).collect();
    assert!(last_lines[1].contains(LOCKED_OUT) && last_lines[0].contains("--undo`"), "{}", locked_out.report());
    steps.disarm();
    run_printed_command(&site, &locked_out, "then run").exits(0).is_healthy(3);
    assert_eq!(value(&members), "later");

    run_printed_command(&site, &failed, "same backup again").exits(0).is_healthy(3);
    assert_eq!(value(&members), "saved");
    members.assert_healthy();
}

/// One host or all, once or for good. The rounds of a test take turns, beginning with `ETCD_HA_FAILURE_KIND`.
fn choose_failure(round: usize) -> (&'static [usize], Manner) {
    let first_kind: usize = std::env::var("ETCD_HA_FAILURE_KIND").map_or(0, |kind| kind.parse().unwrap());
    let kinds =
        [(&[2][..], Manner::Once), (ALL_HOSTS, Manner::ForGood), (&[2], Manner::ForGood), (ALL_HOSTS, Manner::Once)];
    kinds[(first_kind + round) % kinds.len()]
}

pub fn each_step_of_a_restore_can_fail() {
    let site = Site::deployed();
    let members = back_up_and_write(&site);
    let mut steps = FailingSteps::install(&site);
    let mut undone_restores = 0;
    for round in 0.. {
        let (hosts, manner) = choose_failure(round);
        members.etcdctl(1, "put key later");
        steps.arm_next(hosts, manner);
        let ran = site.run(&format!("{RESTORE} --again"));
        let is_served = can_write(&members, 1);
        let failed_steps = steps.disarm();
        let case = format!("{failed_steps:?} on {hosts:?}, {manner:?}\n{}", ran.report());
        eprintln!("exit {:?} after {failed_steps:?} on {hosts:?}, {manner:?}", ran.code);
        if failed_steps.is_empty() {
            assert_eq!((ran.code, value(&members)), (Some(0), "saved".to_owned()), "{case}");
            break;
        }
        assert_eq!(is_served, !ran.contains(LOCKED_OUT), "{case}");
        assert_eq!(ran.code == Some(6), ran.contains(UNDONE), "{case}");
        let has_begun_to_open = ran.contains("open_fence");
        let can_be_undone = hosts.len() == 1 || manner == Manner::Once;
        assert!(is_served || !can_be_undone || (has_begun_to_open && hosts.len() > 1), "{case}");
        if ran.contains("then run `etcd-ha") {
            run_printed_command(&site, &ran, "then run `etcd-ha").exits(0).is_healthy(3);
        } else if has_begun_to_open && ran.code != Some(0) {
            site.run("restore --continue --yes-restore lab").exits(0).is_healthy(3);
        }
        assert_eq!(value(&members), if has_begun_to_open { "saved" } else { "later" }, "{case}");
        undone_restores += usize::from(ran.code == Some(6));
        site.wait_until_healthy();
    }
    assert!(undone_restores >= 10, "{undone_restores} of {:?}", steps.failed);
    members.assert_healthy();
}

/// Runs a command again and again, with another failing step each time. The command has to bring back the value `later`.
/// Some failures do not stop the command, so `make_due` runs again after each success, until no step is left.
fn fail_each_step_of(members: &Members<'_>, words: &str, make_due: impl Fn()) {
    let site = members.site;
    let mut steps = FailingSteps::install(site);
    make_due();
    for round in 0.. {
        let (hosts, manner) = choose_failure(round);
        steps.arm_next(hosts, manner);
        let ran = site.run(words).never_says(&[UNDONE]);
        let failed_steps = steps.disarm();
        eprintln!("exit {:?} after {failed_steps:?} on {hosts:?}, {manner:?}", ran.code);
        if ran.code != Some(0) {
            assert!(!failed_steps.is_empty(), "{}", ran.report());
            continue;
        }
        assert_eq!(value(members), "later", "{}", ran.report());
        members.assert_healthy();
        if failed_steps.is_empty() {
            break;
        }
        make_due();
    }
    assert!(steps.failed.len() >= 10, "{:?}", steps.failed);
}

pub fn each_step_of_an_undo_can_fail() {
    let site = Site::deployed();
    let members = back_up_and_write(&site);
    fail_each_step_of(&members, UNDO, || {
        site.run(&format!("{RESTORE} --again")).exits(0);
    });
}

pub fn each_step_of_a_recovery_can_fail() {
    let site = Site::deployed();
    let members = back_up_and_write(&site);
    fail_each_step_of(&members, RECOVER, || {
        for host in ["node01", "node03"] {
            site.lab.read(host, "systemctl kill -s KILL etcd; systemctl stop etcd; rm -r /var/lib/etcd/member");
        }
    });
}

/// Without TLS, no certificate can stand in for the password.
pub fn only_an_undo_does_without_the_password() {
    let site = Site::up(1).with_release();
    let write_inventory = |password_source: &str, backup: &str| {
        let sections = format!(
            "tls: {{ clients: http, peers: http }}\nauth: {{ enabled: true, user: root, password: {password_source} }}\n{backup}"
        );
        site.write(&Inventory { sections, ..site.inventory(1..=1) });
    };
    let members = Members { scheme: "http", ..Members::of(&site, 1) };
    let read_key = || members.etcdctl(1, "--user root:secret get key --print-value-only");
    site.write_file("password", "secret\n");
    write_inventory("{ file: password }", "");
    site.run("deploy --yes").exits(0);
    members.etcdctl(1, "--user root:secret put key saved");
    site.run("backup").exits(0);
    members.etcdctl(1, "--user root:secret put key later");

    let before = site.host_states([1]);
    write_inventory("{ file: absent }", "");
    for words in [RESTORE, RECOVER, "restore latest --dry-run"] {
        site.run(words).fails(4, "restore.no-password").says(&["`auth.password`", "absent`"]);
    }
    write_inventory("{ command: 'echo >>calls; false' }", "");
    site.run(RESTORE).fails(4, "restore.no-password").says(&["`auth.password`", "`command`"]);
    assert_eq!(std::fs::read_to_string(site.path("calls")).unwrap(), "\n");
    site.assert_unchanged(&before);

    // The secret store answers only once, and the backup job's key is missing.
    let job = "backup: { schedule: hourly, client: { cert: absent.pem, key: absent-key.pem } }\n";
    write_inventory("{ command: 'cat password && rm password' }", job);
    site.run(RESTORE).exits(0).says(&["its backup job is not set up"]);
    assert_eq!(read_key(), "saved");
    site.run(UNDO).exits(0).says(&["goes on without the password"]);
    assert_eq!(read_key(), "later");
}
