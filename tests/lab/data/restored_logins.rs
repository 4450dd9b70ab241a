//! What clients with a password notice of a restore.

use crate::failed_restore::failing_steps::{FailingSteps, Manner};
use crate::members::{Members, node};
use crate::restore::{RECOVER, RESTORE, UNDO, kill_after};
use crate::rewind;
use crate::site::{Inventory, Site, shell};
use crate::versions::{at_hand, late_3_5, newest_of};

const NEEDS_RESTART: &str = "restart all clients that log in with a password, or their requests hang; known: `web`";
const REFUSED: &str = "invalid auth token";
/// curl's exit code if its time has run out.
const NO_ANSWER: &str = "exit 28";

fn inventory(site: &Site, clients: &str) -> Inventory {
    let sections = format!(
        "tls: {{ client_certificates: ignore }}\nauth: {{ enabled: true, password: {{ file: root }} }}
clients:\n  web: {{ write: [/web/], password: {{ file: web }} }}\n{clients}"
    );
    let mut inventory = Inventory { sections, ..site.inventory(1..=3) };
    inventory.hosts[1].2 = "paths: { wal: /srv/wal }".to_owned();
    inventory
}

fn deploy(site: &Site, clients: &str) {
    for user in ["root", "web"] {
        site.write_file(user, &format!("of-{user}"));
    }
    site.write(&inventory(site, clients));
    site.run("deploy").exits(0);
    as_root(site, "put /web/a saved");
}

#[track_caller]
fn as_root(site: &Site, words: &str) -> String {
    let password = std::fs::read_to_string(site.path("root")).unwrap();
    Members::of(site, 3).etcdctl(1, &format!("--user root:{password} {words}"))
}

/// Whether etcd lets this `USER:PASSWORD` run the command.
fn may(site: &Site, login: &str, words: &str) -> bool {
    let line = format!("{} --user {login} {words}", Members::of(site, 3).etcdctl_line(1));
    site.lab.exec("node01", &line).status.success()
}

fn call_gateway(site: &Site, host: usize, path: &str, words: &str) -> String {
    let url = format!("https://{}:2379{path}", site.lab.name(host));
    shell(&site.path(""), &format!("curl -s --noproxy '*' -m 5 --cacert lab.pki/ca.pem {url} {words} || echo exit $?"))
}

/// Returns a token whose raft index no restored cluster reaches by itself.
fn log_in_late(site: &Site) -> String {
    let put = format!("{} lease grant 5 --user web:of-web", Members::of(site, 3).etcdctl_line(1));
    site.lab.read("node01", &format!("for n in $(seq 25); do {put}; done"));
    let answer = call_gateway(site, 1, "/v3/auth/authenticate", r#"-d '{"name":"web","password":"of-web"}'"#);
    let json: serde_json::Value = serde_json::from_str(&answer).unwrap_or_else(|_| panic!("{answer}"));
    json["token"].as_str().unwrap().to_owned()
}

#[track_caller]
fn assert_answer(site: &Site, token: &str, expected: &str) {
    for host in 1..=3 {
        let answer = call_gateway(
            site,
            host,
            "/v3/kv/range",
            &format!(r#"-H 'Authorization: {token}' -d '{{"key":"L3dlYi9h"}}'"#),
        );
        assert!(answer.contains(expected), "{}: {answer}", node(host));
    }
}

fn old_tokens_fail_at_once(version: &str) {
    let site = Site::up_with(3, version).with_release();
    deploy(&site, "");
    site.run("backup").exits(0);
    as_root(&site, "put /web/a later");
    let token = log_in_late(&site);
    assert_answer(&site, &token, "kvs");
    site.run(RESTORE).exits(0).is_healthy(3).never_says(&[NEEDS_RESTART]);
    assert_answer(&site, &token, REFUSED);
    assert!(may(&site, "web:of-web", "put /web/b 1"));

    // The members start again with these files, and send their data to a new one.
    site.lab.read("node02", "systemctl kill -s KILL etcd");
    site.wait_until_healthy();
    site.run("replace node03 --yes").exits(0).is_healthy(3);
    assert_answer(&site, &token, REFUSED);
    let deleted = rewind::revision_of(&Members::of(&site, 3), "--user root:of-root del /web/b");
    site.run("undelete /web/b --yes").exits(0);
    assert_eq!(as_root(&site, "get /web/b --print-value-only"), "1");
    let minor = version.parse::<semver::Version>().unwrap().minor;
    if minor >= 5 {
        let rewound = rewind::rewind(&site, &format!("--before-revision {deleted}"));
        assert_eq!(rewind::value_in(&site, &rewound, "/web/b"), "1");
    }

    // A second restore begins above the first. Only etcd 3.4.23 has to swap the data back for the undo.
    let token = log_in_late(&site);
    site.run("backup").exits(0);
    as_root(&site, "put /web/a newest");
    site.run(RESTORE).exits(0);
    assert_answer(&site, &token, REFUSED);
    let token = log_in_late(&site);
    if etcd::version::can_bump_revision(&version.parse().unwrap()) {
        site.run(UNDO).exits(0).never_says(&[NEEDS_RESTART]);
        assert_answer(&site, &token, REFUSED);
    } else {
        site.run(UNDO).exits(3).says(&[NEEDS_RESTART]);
        assert_answer(&site, &token, NO_ANSWER);
    }
    assert_eq!(as_root(&site, "get /web/a --print-value-only"), "newest");

    let token = log_in_late(&site);
    for host in [3, 2] {
        site.lab.read(&node(host), "systemctl stop etcd; rm -rf /var/lib/etcd/member /srv/wal/wal");
    }
    site.run(RECOVER).exits(0).is_healthy(3).never_says(&[NEEDS_RESTART]);
    assert_answer(&site, &token, REFUSED);

    if let Some(next) = at_hand().into_iter().rfind(|next| next.minor == minor + 1) {
        let via = if minor == 5 { format!("--via {version}") } else { String::new() };
        site.run(&format!("upgrade {next} {via}")).exits(0).is_healthy(3);
        assert_answer(&site, &token, REFUSED);
        assert!(may(&site, "web:of-web", "put /web/c 1"));
    }
}

pub fn old_tokens_fail_at_once_with_3_4() {
    old_tokens_fail_at_once(&newest_of(4));
}

pub fn old_tokens_fail_at_once_with_3_5() {
    old_tokens_fail_at_once(&late_3_5());
}

pub fn old_tokens_fail_at_once_with_3_6() {
    old_tokens_fail_at_once(&newest_of(6));
}

pub fn old_tokens_fail_at_once_with_3_7() {
    old_tokens_fail_at_once(&newest_of(7));
}

pub fn a_restore_goes_on_if_the_raft_index_cannot_be_raised() {
    let site = Site::up(3).with_release();
    deploy(&site, "");
    site.run("backup").exits(0);
    let again = format!("{RESTORE} --again");
    let mut steps = FailingSteps::install(&site);

    // By then, the log of that host has the new index, and its database the old one.
    let token = log_in_late(&site);
    steps.arm(&[2], "dd of=new/snap/db", Manner::ForGood);
    kill_after(&site, RESTORE, "goes on without");
    site.run(RESTORE).exits(3).says(&[NEEDS_RESTART, "3 of 3 members"]);
    steps.disarm();
    assert_answer(&site, &token, NO_ANSWER);
    assert!(may(&site, "web:of-web", "put /web/b 1"));
    let hashes = as_root(&site, "endpoint hashkv --cluster -w fields | grep '\"Hash\"' | sort | uniq -c");
    assert!(hashes.trim().starts_with("3 "), "{hashes}");

    // The next restore raises it, also if it is killed on its way.
    let token = log_in_late(&site);
    for task in ["stage_data: changed", "stop_for_swap: changed"] {
        kill_after(&site, &again, task);
    }
    kill_after(&site, "restore --continue --yes-restore lab", "restrict_users: changed");
    site.run("restore --continue --yes-restore lab").exits(0).never_says(&[NEEDS_RESTART]);
    assert_answer(&site, &token, REFUSED);
}

pub fn a_restore_gives_no_access_back() {
    let site = Site::up(3).with_release();
    for user in ["gone", "shop", "vault"] {
        site.write_file(user, "first");
    }
    let vault = "  vault: { read: [/vault/], password: { file: vault } }\n";
    let clients = "  gone: { write: [/gone/], password: { file: gone } }
  shop: { write: [/shop/, /old/, /config/], password: { file: shop } }\n";
    deploy(&site, &format!("{vault}{clients}"));
    for words in ["user add by-hand:first", "user grant-role shop root"] {
        as_root(&site, words);
    }
    site.run("backup").exits(0);

    as_root(&site, "user revoke-role shop root");
    site.write_file("shop", "second");
    let clients = "  gone: { absent: true }
  shop: { write: [/shop/, /new/], read: [/config/], password: { file: shop } }\n";
    site.write(&inventory(&site, &format!("{vault}{clients}")));
    site.run("deploy").exits(0);
    std::fs::remove_file(site.path("vault")).unwrap();

    site.run(&format!("{RESTORE} --dry-run")).exits(0).never_says(&["brings back the users `gone`"]);
    site.run(RESTORE).exits(0).says(&["`clients.vault.password`", "from the backup: `by-hand`, `vault`"]);
    for (login, words, is_allowed) in [
        ("gone:first", "get /gone/a", false),
        ("shop:first", "get /shop/a", false),
        ("shop:second", "put /shop/a 1", true),
        ("shop:second", "get /old/a", false),
        ("shop:second", "get /config/a", true),
        ("shop:second", "put /config/a 1", false),
        ("shop:second", "get /new/a", false),
        ("shop:second", "user list", false),
        ("vault:first", "get /vault/a", true),
    ] {
        assert_eq!(may(&site, login, words), is_allowed, "{login} {words}");
    }

    // Without a login, no member is stopped in vain.
    as_root(&site, "user passwd root --interactive=false <<END\nnewer\nEND");
    site.write_file("root", "newer");
    let pids = site.pids();
    let backup = shell(&site.path(""), "ls lab.backups/lab-*.db");
    let again = format!("restore {} --again --yes-restore lab", backup.trim());
    site.run(&again).fails(4, "restore.no-login-to-backup");
    assert_eq!(site.pids(), pids);
    kill_after(&site, &format!("{again} --keep-backup-users"), "swap_data: changed");
    site.write_file("root", "of-root");
    site.run("restore --continue --yes-restore lab").exits(0);
    assert!(may(&site, "gone:first", "get /gone/a") && may(&site, "shop:first", "put /old/a 1"));
}
