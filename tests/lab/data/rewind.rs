//! `backup timeline` and `backup rewind`.

pub mod random;

use crate::members::{Members, node};
use crate::site::{Inventory, Site, files_below, shell};
use crate::terminal::Terminal;
use crate::waiting::eventually;
use serde_json::Value;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

const LIMIT: Duration = Duration::from_secs(120);
const WAL: &str = "/var/lib/etcd/member/wal";

/// The revision after a command of etcdctl.
pub fn revision_of(members: &Members<'_>, words: &str) -> i64 {
    let answer: Value = serde_json::from_str(&members.etcdctl(members.hosts[0], &format!("{words} -w json"))).unwrap();
    answer["header"]["revision"].as_i64().unwrap()
}

/// The last line of a command's JSON.
#[track_caller]
fn json_of(site: &Site, words: &str) -> Value {
    serde_json::from_str(site.run(&format!("{words} -o json")).exits(0).stdout.lines().last().unwrap()).unwrap()
}

/// Rewinds, and returns the name of the backup, which members must have confirmed.
#[track_caller]
pub fn rewind(site: &Site, flags: &str) -> String {
    let ran = site.run(&format!("backup rewind {flags}")).exits(0).says(&["verified against"]);
    ran.never_says(&["not exact", "etcd's history"]).stdout.split_once(": ").unwrap().0.to_owned()
}

/// Runs the command that `timeline` prints for the largest deletion. Returns that deletion and the name of the backup.
#[track_caller]
pub fn rewind_largest(site: &Site, flags: &str) -> (Value, String) {
    let deletion = json_of(site, &format!("backup timeline {flags}"))["deletions"][0].take();
    let ran = site.run_printed_line(deletion["command"].as_str().unwrap().trim_start_matches("etcd-ha ")).exits(0);
    (deletion, ran.says(&["verified against"]).stdout.split_once(": ").unwrap().0.to_owned())
}

#[track_caller]
pub fn value_in(site: &Site, backup: &str, key: &str) -> String {
    site.run(&format!("backup get {backup} {key}")).exits(0).stdout
}

pub fn compact(members: &Members<'_>) {
    members.etcdctl(members.hosts[0], &format!("compact --physical {}", revision_of(members, "put later yes")));
}

pub fn a_deleted_prefix_comes_back_without_preparation() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    ["put app/1 one", "put app/2 to-be-damaged", "put other x"].iter().for_each(|words| _ = members.etcdctl(1, words));
    let accident = revision_of(&members, "del app/ --prefix");
    compact(&members);
    let before = site.host_states(1..=3);
    let (deletion, name) = rewind_largest(&site, "");
    assert!(
        deletion["first_revision"] == accident && deletion["prefix"] == "app/" && deletion["keys"] == 2,
        "{deletion}"
    );
    site.assert_unchanged(&before);
    assert_eq!(site.run(&format!("backup diff {name}")).stdout, "deleted  app/1\ndeleted  app/2\nadded    later\n");
    site.run("backup list").exits(0).says(&["rewound: 3 keys"]);
    site.run("backup verify latest").exits(2).says(&["there is no backup"]);
    site.run(&format!("backup put-back {} --prefix app/", name.trim_start_matches("lab.backups/"))).exits(0);
    assert_eq!(members.etcdctl(2, "get app/1 --print-value-only"), "one");
    let saved = files_below(&site.path("state/etcd-ha/lab/wal"));
    assert_eq!(
        saved.iter().map(|file| file.metadata().unwrap().permissions().mode() & 0o777).collect::<Vec<_>>(),
        [0o600; 2]
    );
    assert_eq!(shell(&site.path("state/etcd-ha/lab"), "ls -A incoming"), "");
    site.run("backup rewind --before-revision 999").exits(2).says(&["there is no revision 999"]);
    site.run("backup rewind --at 1m -o json").fails(4, "backup.no-time-marks");
}

pub fn a_saved_log_keeps_its_base() {
    let site = Site::up(1).with_release();
    site.write(&Inventory { sections: "backup: { keep: { last: 1 } }\n".into(), ..site.inventory(1..=1) });
    site.run("deploy").exits(0);
    let members = Members::of(&site, 1);
    // The log gets a second file, and loses its first.
    let fill = format!("head -c 1400000 /dev/zero | tr '\\0' x | {} put filler", members.etcdctl_line(1));
    site.lab.read("node01", &format!("set -e; for n in $(seq 48); do {fill}; done; rm {WAL}/0000000000000000-*.wal"));
    compact(&members);
    members.etcdctl(1, "defrag");
    site.run("backup").exits(0);
    members.etcdctl(1, "put key lost");
    let accident = format!("--before-revision {}", revision_of(&members, "del key"));
    compact(&members);
    site.run("backup timeline").exits(0).says(&[&accident]);

    // Earlier releases saved only the log.
    let state = site.path("state/etcd-ha/lab");
    shell(&state, "rm -rf bases");
    (0..2).for_each(|_| _ = site.run("backup").exits(0));
    assert_eq!(value_in(&site, &rewind(&site, &accident), "key"), "lost");

    // Others prune without knowing the log.
    shell(&site.path(""), "rm lab.backups/lab-*Z*");
    assert_eq!(value_in(&site, &rewind(&site, &accident), "key"), "lost");

    // The copy ends with its log.
    site.run("backup").exits(0);
    let old = files_below(&state.join("bases"));
    site.run("restore latest --yes-restore lab").exits(0);
    site.run("backup").exits(0);
    shell(&state, r#"sed -i 's/"time": "20../"time": "2020/' wal/*.json"#);
    rewind(&site, &format!("--before-revision {}", revision_of(&members, "put key new")));
    assert!(old.len() == 2 && !old.iter().any(|file| file.exists()), "{old:?}");
}

pub fn a_gap_is_closed_by_other_members_saved_logs_or_the_history() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let first = revision_of(&members, "put key first");
    site.run("backup").exits(0);
    members.etcdctl(1, "put key to-be-damaged");
    let accident = format!("--before-revision {}", revision_of(&members, "del key"));
    compact(&members);
    let damage = |host| {
        let at = format!("$(grep -abo to-be-damaged {WAL}/*.wal | cut -d : -f 1)");
        site.lab.read(&node(host), &format!("printf X | dd of=$(echo {WAL}/*.wal) bs=1 seek={at} conv=notrunc"))
    };
    // Damage just before the zeros at the end would look like a power cut.
    members.etcdctl(1, &format!("put filler {}", "x".repeat(2000)));
    let leader = members.leader();
    (1..=3).filter(|host| *host != leader).for_each(|host| _ = damage(host));
    assert_eq!(value_in(&site, &rewind(&site, &accident), "key"), "to-be-damaged");
    damage(leader);
    assert_eq!(value_in(&site, &rewind(&site, &accident), "key"), "to-be-damaged");

    fs::remove_dir_all(site.path("state/etcd-ha/lab/wal")).unwrap();
    let range = format!("`--before-revision` can be {} to {}", first + 4, first + 5);
    site.run(&format!("backup rewind {accident}")).exits(4).says(&["cannot be reached", "is damaged at byte", &range]);

    let lease = members.etcdctl(1, "lease grant 600").split(' ').nth(1).unwrap().to_owned();
    let many = format!("(echo; seq -f 'put many/%g {} --lease {lease}' 120; echo; echo)", "x".repeat(3000));
    (0..2).for_each(|_| _ = site.lab.read("node01", &format!("{many} | {} txn", members.etcdctl_line(1))));
    members.etcdctl(1, &format!("lease revoke {lease}"));
    site.run("backup timeline").exits(0).says(&["only etcd's history", "120 keys with the prefix `many/`"]);
    compact(&members);
    let ran = site.run(&format!("backup rewind --before-revision {}", first + 7)).exits(0);
    let name = ran.says(&["come from etcd's history", "122 keys"]).stdout.split_once(": ").unwrap().0.to_owned();
    site.run(&format!("restore {name} --yes-restore lab")).exits(0).is_healthy(3);
    eventually("the keys expire with their lease", LIMIT, || members.etcdctl(1, "get many/1").is_empty());

    // The log of a restored cluster lacks the restored data.
    members.etcdctl(1, "put key restored");
    let accident = revision_of(&members, "del key");
    compact(&members);
    assert_eq!(value_in(&site, &rewind(&site, &format!("--before-revision {accident}")), "key"), "restored");
    fs::remove_dir_all(site.path("state/etcd-ha/lab/bases")).unwrap();
    site.run(&format!("backup rewind --before-revision {accident}")).exits(4).says(&["continues no backup"]);
}

pub fn a_replay_that_the_members_contradict_is_refused() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put truth the-whole-truth");
    let rewind = format!("backup rewind --before-revision {}", revision_of(&members, "put key x"));
    compact(&members);
    let on_all = |script: &str| (1..=3).for_each(|host| _ = site.lab.read(&node(host), script));
    // The only member that runs has missed the last writes.
    site.lab.read("node03", "systemctl stop etcd");
    members.etcdctl(1, "put missed yes");
    let missed = format!("backup rewind --before-revision {}", revision_of(&members, "del missed"));
    on_all("systemctl stop etcd");
    site.lab.read("node03", "systemctl start --no-block etcd");
    site.run(&missed).exits(0).says(&["4 keys", "the result is unconfirmed"]);
    on_all("systemctl stop etcd");
    site.run(&rewind).exits(0).says(&["the result is unconfirmed"]);
    site.run("backup list").exits(0).says(&["rewound, unconfirmed: 1 key"]);
    on_all("sed -i s/the-whole-truth/another-truth!!/ /var/lib/etcd/member/snap/db; systemctl start --no-block etcd");
    site.wait_until_healthy();
    site.run(&rewind).exits(4).says(&["is not exact", "differs from that of node0"]);
}

/// Waits until a host has noted a time that is later than all writes so far, and returns a time after that mark.
pub fn time_after_a_mark(site: &Site) -> String {
    let (now, last) = (|| OffsetDateTime::now_utc(), "tail -n 1 /var/lib/etcd/member/time-marks | cut -d ' ' -f 1");
    let written = now().unix_timestamp() + 1;
    eventually("there is a new mark", LIMIT, || {
        site.lab.read("node01", last).parse().is_ok_and(|time: i64| written < time && time + 3 < now().unix_timestamp())
    });
    now().format(&Rfc3339).unwrap()
}

pub fn a_time_is_reached_with_passwords_encryption_and_a_host_down() {
    let site = Site::up_from(3, "clients").with_release();
    site.write_file("backup.key", &site.lab.read("node01", "age-keygen | tee /root/key"));
    let encrypt =
        format!("recipients: {}, identity: {{ file: backup.key }}", site.lab.read("node01", "age-keygen -y /root/key"));
    let sections = format!("backup: {{ rewind: true, keep: {{ last: 1 }}, encrypt: {{ {encrypt} }} }}\n");
    site.write(&Inventory { sections: sections.clone(), ..site.inventory(1..=3) });
    site.run("deploy").exits(0).says(&["note time marks"]);
    site.run("restart").exits(0);
    site.run("deploy").exits(0).is_unchanged(3);
    site.run("check --no-disk -o json").says(&["log space"]);
    let members = Members::of(&site, 3);
    members.assert_variable("ETCD_MAX_WALS", Some("32"));
    for words in ["user add root:first", "user grant-role root root", "user add app:second", "auth enable"] {
        members.etcdctl(1, words);
    }
    shell(&site.path(""), "umask 077; echo first >password");
    let sections = sections + "auth: { user: root, password: { file: password } }\n";
    site.write(&Inventory { sections, ..site.inventory(1..=3) });
    site.run("status").exits(0).says(&["reaches back to the creation"]).never_says(&["notes no times"]);
    site.run("backup").exits(0);
    let written = OffsetDateTime::now_utc();
    members.etcdctl(1, "--user root:first put key a-secret-value");
    let time = time_after_a_mark(&site);
    assert!(
        !site.lab.exec("node01", &format!("{} --user app:second del key", members.etcdctl_line(1))).status.success()
    );
    members.etcdctl(1, "--user root:first user add late:third");
    members.etcdctl(1, "--user root:first del key");
    let deleted = OffsetDateTime::now_utc();

    site.lab.run(&["kill", "node03"]);
    eventually("there is a leader", LIMIT, || site.run_with("etcdctl -i lab.yaml put later yes").code == Some(0));
    let (code, screen) =
        Terminal::open(&site, &format!("etcd-ha backup rewind --at {time} --dry-run -i lab.yaml")).end();
    assert!(
        code == Some(0) && screen.contains("would store 1 key") && !site.path("state/etcd-ha/lab/wal").exists(),
        "{screen}"
    );
    assert_eq!(value_in(&site, &rewind(&site, &format!("--at {time}")), "key"), "a-secret-value");
    let (deletion, name) = rewind_largest(&site, "--prefix key");
    let after = OffsetDateTime::parse(deletion["after"].as_str().unwrap(), &Rfc3339).unwrap();
    assert!(
        deletion["user"] == "root" && written.unix_timestamp() <= after.unix_timestamp() && after < deleted,
        "{deletion}"
    );
    assert_eq!(shell(&site.path(""), "grep -rl a-secret-value . || :"), "");
    site.lab.run(&["start", "node03"]);
    site.wait_until_healthy();
    site.run("backup").exits(0).says(&["deleted lab.backups/lab-"]).never_says(&["rewound", "the last backup before"]);

    site.run(&format!("restore {name} --yes-restore lab")).exits(0).is_healthy(3);
    let users = members.etcdctl(1, "--user root:first user list");
    let (of_jobs, others): (Vec<_>, Vec<_>) = users.lines().partition(|user| user.starts_with("etcd-ha-backup/"));
    assert_eq!((of_jobs.len(), others), (3, vec!["app", "late", "root"]), "{users}");
    let refused = site.run(&format!("backup rewind --before-revision {}", deletion["first_revision"])).exits(4);
    let flag = refused.stderr.split('`').find(|part| part.starts_with("--cluster-id")).unwrap();
    assert_eq!(value_in(&site, &rewind(&site, &format!("--at {time} {flag}")), "key"), "a-secret-value");
    assert_eq!(json_of(&site, "status")["rewind"]["reaches"], "backup");
    fs::remove_dir_all(site.path("state/etcd-ha/lab/bases")).unwrap();
    site.run("status --strict").exits(3).says(&["no longer reaches a backup"]).never_says(&["notes no times"]);
    site.run("backup").exits(0);
    assert_eq!(json_of(&site, "status")["rewind"]["reaches"], "backup");
    site.run("destroy --data --yes-destroy lab").exits(0);
    assert_eq!(site.lab.read("node02", "find /etc/systemd/system -name '*etcd*'"), "");
}
