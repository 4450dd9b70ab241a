//! `etcd-ha undelete`, judged by etcdctl.

mod advice;
pub mod random;

pub use advice::the_printed_commands_bring_back_every_key;

use crate::adoption::edit;
use crate::members::Members;
use crate::rewind::{compact, revision_of};
use crate::site::{Inventory, Ran, Site, shell};
use crate::terminal::Terminal;
use crate::versions::{at_hand, late_3_5, newest_of};
use crate::waiting::eventually;
use serde_json::Value;
use std::time::Duration;

fn deployed(site: Site) -> Site {
    site.run("deploy").exits(0);
    site
}

/// Runs commands of etcdctl, with `; ` between them.
#[track_caller]
fn client(members: &Members<'_>, commands: &str) {
    for words in commands.split("; ") {
        members.etcdctl(1, words);
    }
}

/// Keys and values, on one line.
#[track_caller]
fn below(members: &Members<'_>, prefix: &str) -> String {
    members.etcdctl(1, &format!("get --prefix {prefix}")).replace('\n', " ")
}

#[track_caller]
fn run_printed(site: &Site, ran: &Ran, start: &str) {
    let line = ran
        .stdout
        .lines()
        .rev()
        .find_map(|line| line.trim().strip_prefix("etcd-ha ").filter(|rest| rest.starts_with(start)));
    let line = line.unwrap_or_else(|| panic!("no `{start}`: {}", ran.report()));
    site.run_printed_line(&line.replace("--overwrite", "--overwrite --yes")).exits(0);
}

/// The advised command that has these words, without the program's name.
fn find_advice<'a>(ran: &'a Ran, words: &str) -> Option<&'a str> {
    ran.stderr.lines().filter_map(|line| line.strip_prefix("  etcd-ha ")).find(|command| command.contains(words))
}

#[track_caller]
fn follow_advice(site: &Site, ran: &Ran, words: &str) -> Ran {
    let Some(command) = find_advice(ran, words) else { panic!("no command with `{words}`: {}", ran.report()) };
    site.run_printed_line(command)
}

fn one_member() -> Site {
    let site = Site::up(1).with_release();
    site.write(&site.inventory(1..=1));
    deployed(site)
}

pub fn each_key_gets_the_value_from_before_its_deletion() {
    let site = one_member();
    let members = Members::of(&site, 1);
    site.run("undelete /c/").exits(1).says(&["no key was deleted"]);
    site.run("restore latest --yes-restore lab").exits(2).says(&["etcd-ha undelete"]);
    client(
        &members,
        "put /c/s/1 old; put /c/token x; del /c/token; put /c/s/1 new; put /c/s/2 new; del /c/s/1; del /c/s/2",
    );
    site.run("undelete /c/ --dry-run").exits(0).says(&["by the user `node01`", "/c/s/2", "2 of 2 keys would be back"]);
    assert_eq!(below(&members, "/c/"), "");
    site.run("undelete /c/ --yes").exits(0).says(&["2 of 2 keys are back"]).never_says(&["snapshot", "replaying"]);
    site.run("undelete /c/ --yes").exits(0).says(&["2 of 2 keys are back"]);
    assert_eq!(below(&members, "/c/"), "/c/s/1 new /c/s/2 new");

    let lease = members.etcdctl(1, "lease grant 6000").split(' ').nth(1).unwrap().to_owned();
    client(&members, &format!("put /l/held x --lease {lease}; put /l/again old; del /l/ --prefix; put /l/again new"));
    compact(&members);
    site.run("undelete /l/ --yes").exits(1).says(&["replaying", "written again since", "1 of 2 keys are back"]);
    assert_eq!(below(&members, "/l/"), "/l/again new /l/held x");
    client(&members, &format!("lease revoke {lease}"));
    assert_eq!(below(&members, "/l/"), "/l/again new");

    let all = below(&members, "''");
    client(&members, "del '' --prefix");
    let (code, screen) = Terminal::open(&site, "etcd-ha undelete -i lab.yaml")
        .answer(&[("Enter for none] ", "1\n"), ("4 keys? [y/N] ", "y\n")]);
    assert!(code == Some(0) && screen.contains("4 of 4 keys are back"), "{screen}");
    assert_eq!(below(&members, "''"), all);
}

pub fn overwritten_keys_come_back_by_the_printed_commands() {
    let site = one_member();
    let members = Members::of(&site, 1);
    let write = |value: &str| {
        site.lab.read(
            "node01",
            &format!("(echo; seq -f 'put /o/%g {value}' 12; echo; echo) | {} txn", members.etcdctl_line(1)),
        );
    };
    write("stale");
    site.run("backup").exits(0);
    write("right");
    let right = below(&members, "/o/").replace("/o/7 right", "/o/7 later");
    write("wrong");
    client(&members, "put /o/7 later");
    let timeline = site.run("backup timeline").exits(0).says(&["12 keys with the prefix `/o/` overwritten"]);
    run_printed(&site, &timeline, "backup rewind");
    run_printed(&site, &timeline, "backup put-back");
    assert_eq!(below(&members, "/o/"), right);

    client(&members, "del /o/ --prefix; role add reader");
    site.run("backup put-back latest --prefix /o/ --dry-run").exits(0).says(&["_rewound-", "etcd-ha undelete"]);
    site.run("backup diff latest").exits(0).says(&["reader"]);
    run_printed(&site, &site.run("undelete").exits(0), "undelete");
    assert_eq!(below(&members, "/o/"), right);

    site.write_file("no-folder", "");
    site.run("backup rewind --before-revision 3 --to no-folder/below").exits(1).says(&["_rewound-"]);
    assert_eq!(site.run("backup get rewound /o/1").exits(0).stdout, "stale");
}

fn lose(members: &Members<'_>, key: &str) {
    client(members, &format!("put {key} needed; del {key}"));
    compact(members);
}

#[track_caller]
fn assert_comes_back(site: &Site, members: &Members<'_>, key: &str) {
    site.run(&format!("undelete {key} --yes")).exits(0).says(&["1 of 1 keys are back"]);
    assert_eq!(below(members, key), format!("{key} needed"));
}

pub fn the_way_back_survives_a_restore_and_a_recovery() {
    let site = one_member();
    let members = Members::of(&site, 1);
    client(&members, "put first x");
    site.run("backup").exits(0);
    lose(&members, "/before/restore");
    site.run("restore latest --yes-restore lab").exits(0);
    lose(&members, "/after/restore");
    assert_comes_back(&site, &members, "/after/restore");
    assert_comes_back(&site, &members, "/before/restore");

    client(&members, "put /t-a/1 a; put /t-b/1 b; put /t-b/2 b; del /t-a/1; put /t-b/1 b; del /t-b/ --prefix");
    lose(&members, "/until/recovery");
    site.lab.read("node01", "systemctl stop etcd");
    site.run("recover --from node01 --yes-restore lab").exits(0);
    lose(&members, "/since/recovery");
    assert_comes_back(&site, &members, "/until/recovery");
    assert_comes_back(&site, &members, "/since/recovery");
    let ran = site.run("undelete /t- --yes").exits(0).says(&["still absent: 1 key of"]);
    follow_advice(&site, &ran, "ordinary").exits(0).never_says(&["still absent"]);
    assert_eq!(below(&members, "/t-"), "/t-a/1 a /t-b/1 b /t-b/2 b");
    site.run("undelete /t- --yes").exits(0).never_says(&["still absent"]);
}

pub fn the_way_back_survives_an_upgrade() {
    let (from, to) = match at_hand().iter().map(|version| version.minor).max().unwrap() {
        ..=5 => crate::fixture::skip("needs etcd 3.6 in LAB_RELEASES"),
        6 => (late_3_5(), newest_of(6)),
        minor => (newest_of(minor - 1), newest_of(minor)),
    };
    let site = deployed(Site::up_with(1, &from));
    let members = Members::of(&site, 1);
    lose(&members, "/before/upgrade");
    site.run(&format!("upgrade {to} --allow-outage")).exits(0);
    lose(&members, "/after/upgrade");
    assert_comes_back(&site, &members, "/after/upgrade");
    assert_comes_back(&site, &members, "/before/upgrade");
}

pub fn a_time_that_cannot_be_read_is_an_error() {
    let site = Site::up_from(1, "clients").with_release();
    site.write_file("backup.key", &site.lab.read("node01", "age-keygen | tee /root/key"));
    let sections =
        format!("backup: {{ encrypt: {{ recipients: {} }} }}\n", site.lab.read("node01", "age-keygen -y /root/key"));
    site.write(&Inventory { sections, ..site.inventory(1..=1) });
    let site = deployed(site);
    let members = Members::of(&site, 1);
    client(&members, "put /old/key stale");
    site.run("backup").exits(0);
    lose(&members, "/old/key");
    lose(&members, "/gone/key");
    // The log gets a second file, and loses its first.
    let fill = format!("head -c 1400000 /dev/zero | {} put filler", members.etcdctl_line(1));
    site.lab.read(
        "node01",
        &format!("set -e; for n in $(seq 48); do {fill}; done; rm /var/lib/etcd/member/wal/0000000000000000-*"),
    );
    compact(&members);
    client(&members, "defrag");
    site.run("backup").exits(0);
    lose(&members, "/new/key");
    for command in ["undelete /new/", "backup timeline --prefix /new/"] {
        site.run(command)
            .exits(4)
            .says(&["cannot see before revision", "--identity"])
            .never_says(&["no key was deleted"]);
    }
    site.run("undelete /new/ --identity backup.key --yes").exits(0);
    assert_eq!(below(&members, "/new/"), "/new/key needed");
    assert_eq!(shell(&site.path("state"), "grep -rl /new/key . || :"), "");

    site.run("undelete /gone/ --identity backup.key").exits(4).says(&["cannot see before revision"]);
    site.run("undelete /old/ --identity backup.key").exits(4).says(&["older backup", "--yes"]);
    assert_eq!(below(&members, "/old/"), "");
    site.run("undelete /old/ --identity backup.key --yes").exits(0).says(&["with the values of an older backup"]);
    assert_eq!(below(&members, "/old/"), "/old/key stale");
}

pub fn all_deletions_since_a_time_come_back_with_passwords_and_a_host_down() {
    let site = Site::up(3).with_release();
    site.write(&Inventory { sections: "backup: { rewind: true }\n".into(), ..site.inventory(1..=3) });
    site.run("deploy").exits(0);
    let members = Members::of(&site, 3);
    client(
        &members,
        "user add root:first; user grant-role root root; user add app:second; user grant-role app root; auth enable",
    );
    shell(&site.path(""), "umask 077; echo first >password");
    edit(&site, "backup:", "auth: { user: root, password: { file: password } }\nbackup:");
    let as_app = |commands: &str| {
        client(&members, &format!("--user app:second {}", commands.replace("; ", "; --user app:second ")))
    };
    as_app("put /a/revoked x; put /a/1 one; put /b/1 two; del /a/revoked");
    // The hosts note their marks at different moments.
    crate::rewind::time_after_a_mark(&site);
    let time = crate::rewind::time_after_a_mark(&site);
    as_app("del /a/1; del /b/1");
    site.lab.run(&["kill", "node03"]);
    eventually("there is a leader", Duration::from_secs(120), || {
        site.run_with("etcdctl -i lab.yaml put later yes").code == Some(0)
    });

    let dry = site.run(&format!("undelete / --since {time} --dry-run -o json")).exits(0);
    let lines: Vec<Value> = dry.stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let (deletion, end) = (&lines[0]["deletion"], lines.last().unwrap());
    assert!(deletion["user"] == "app" && deletion["after"].is_string() && end["back"] == 2, "{}", dry.report());
    as_app(&format!("compact {}", revision_of(&members, "--user app:second put later again")));
    site.run(&format!("undelete / --since {time}")).exits(0).says(&["by the user `app`", "2 of 2 keys are back"]);
    assert_eq!(below(&members, "/ --user app:second"), "/a/1 one /b/1 two");
    as_app("put /a/1 new");
    let ran = site.run(&format!("undelete / --since {time}")).exits(1).says(&["still absent: 1 key of"]);
    follow_advice(&site, &ran, "--overwrite").exits(0);
    follow_advice(&site, &ran, "ordinary").exits(0);
    assert_eq!(below(&members, "/ --user app:second"), "/a/1 one /a/revoked x /b/1 two");
}

pub fn no_released_lock_is_taken_again_and_no_guess_is_written_unasked() {
    let site = one_member();
    let members = Members::of(&site, 1);
    let grant = || members.etcdctl(1, "lease grant 900").split(' ').nth(1).unwrap().trim_start_matches('0').to_owned();
    let (session, ended) = (grant(), grant());
    let lock = format!("/app/lock/{session}");
    let take_locks = format!("put {lock} '' --lease {session}; put /app/leader/{ended} me --lease {ended}");
    client(&members, &format!("put /app/a 1; put /app/alive 2 --lease {session}; {take_locks}"));
    site.run("backup").exits(0);
    client(&members, &format!("del --prefix /app/; lease revoke {ended}"));
    let is_lock_free = || {
        site.lab.exec("node01", &format!("timeout 5 {} lock /app/lock true", members.etcdctl_line(1))).status.success()
    };

    let refused = site.run("undelete /app/").exits(4).says(&["only a guess"]);
    assert_eq!(below(&members, "/app/"), "");
    let printed = refused.line_with("writes its keys");
    let command = printed.split('`').find_map(|part| part.strip_prefix("etcd-ha ")).unwrap();
    site.run_printed_line(&format!("{command} --without-leases")).exits(0).says(&[&lock, "2 of 2 keys are back"]);
    assert_eq!(below(&members, "/app/"), "/app/a 1 /app/alive 2");

    client(&members, "del --prefix /app/");
    site.run("backup put-back latest --prefix /app/").exits(0).says(&[&lock, "put back 2 keys"]);
    assert!(is_lock_free());
    site.run(&format!("backup put-back latest --prefix {lock}")).exits(0).says(&["put back 1 key"]);
    assert!(!is_lock_free());
}
