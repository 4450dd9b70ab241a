//! What members, hosts and clients remember besides the keys, and what a restore does to it.

use crate::members::{Members, node};
use crate::restore::{RECOVER, RESTORE, UNDO, kill_after};
use crate::site::{Inventory, Ran, Site, local_etcdctl, shell};
use crate::terminal::Terminal;
use crate::versions::version_of;
use crate::waiting::eventually;
use serde_json::Value;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

const CONTINUE: &str = "restore --continue --yes-restore lab";
pub const RESTART_CLIENTS: &str = "restart all clients that log in with a password";
const EARLIER_CERTIFICATES: [&str; 2] = ["certificates that no backup has", "`etcd-ha certs rotate-ca"];

/// A client on the controller, with its own copy of the files that it had when it was set up.
struct Client<'a> {
    site: &'a Site,
    name: &'static str,
    etcdctl: PathBuf,
    host: usize,
}

impl<'a> Client<'a> {
    fn with_files_of(site: &'a Site, name: &'static str) -> Self {
        let folder = if name == "admin" { "lab.pki" } else { "lab.pki/clients" };
        shell(
            &site.path(""),
            &format!("mkdir -p apps; cp lab.pki/ca.pem {folder}/{name}.pem {folder}/{name}-key.pem apps"),
        );
        let unpacked = site.path("release/etcdctl");
        Self { site, name, etcdctl: if unpacked.exists() { unpacked } else { local_etcdctl(site) }, host: 1 }
    }

    fn url(&self) -> String {
        format!("https://{}:2379", self.site.lab.name(self.host))
    }

    fn tls_flags(&self) -> String {
        format!("--cacert apps/ca.pem --cert apps/{0}.pem --key apps/{0}-key.pem", self.name)
    }

    fn etcdctl_line(&self, words: &str) -> String {
        format!("{} --endpoints {} {} {words}", self.etcdctl.display(), self.url(), self.tls_flags())
    }

    /// All that a command prints, and its exit code if it fails.
    fn run(&self, line: &str) -> String {
        shell(&self.site.path(""), &format!("{line} 2>&1 || echo exit $?")).trim().to_owned()
    }

    fn call(&self, words: &str) -> String {
        self.run(&self.etcdctl_line(words))
    }

    fn curl(&self, path: &str, words: &str) -> String {
        self.run(&format!("curl -s --noproxy '*' -m 5 {} {}{path} {words}", self.tls_flags(), self.url()))
    }

    /// Logs in at the HTTP gateway, and returns the token.
    #[track_caller]
    fn log_in(&self, password: &str) -> String {
        let answer =
            self.curl("/v3/auth/authenticate", &format!(r#"-d '{{"name":"{}","password":"{password}"}}'"#, self.name));
        json(&answer)["token"].as_str().unwrap_or_else(|| panic!("{answer}")).to_owned()
    }

    /// Reads the key `/web/a` at the HTTP gateway.
    fn read_with(&self, token: &str) -> String {
        self.curl("/v3/kv/range", &format!(r#"-H 'Authorization: {token}' -d '{{"key":"L3dlYi9h"}}'"#))
    }
}

#[track_caller]
fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

#[track_caller]
fn assert_has(text: &str, words: &str) {
    assert!(text.contains(words), "expected {words:?} in: {text}");
}

fn last_event(ran: &Ran) -> Value {
    json(ran.stdout.lines().last().unwrap())
}

/// Confirms a command at a terminal. Returns what it prints before its first question, and after its last, each on one line.
#[track_caller]
fn confirm_at_terminal(site: &Site, words: &str) -> (String, String) {
    let question = "to continue: ";
    let (code, screen) =
        Terminal::open(site, &format!("NO_COLOR=1 etcd-ha {words} -i lab.yaml")).answer(&[(question, "lab\n")]);
    assert_eq!(code, Some(0), "{screen}");
    let on_one_line = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let (before, rest) = screen.split_once(question).unwrap();
    // An undo asks again about the users that the copy has.
    let (between, after) = rest.rsplit_once(question).unwrap_or(("", rest));
    assert!(!between.contains("v2 key") && !between.contains("restart all clients"), "{screen}");
    (on_one_line(before), on_one_line(after))
}

pub fn a_refused_login_does_not_prevent_the_comparison() {
    let site = Site::up(3).with_release();
    let sections = "tls: { client_certificates: ignore }\nauth: { enabled: true, password: { file: password } }\n";
    site.write(&Inventory { sections: sections.to_owned(), ..site.inventory(1..=3) });
    site.write_file("password", "first");
    site.run("deploy").exits(0);
    let members = Members::of(&site, 3);
    let as_root = |words: &str| members.etcdctl(1, &format!("--user root:first {words}"));
    let change_password = || {
        as_root("user passwd root --interactive=false <<END\nsecond\nEND");
        site.write_file("password", "second");
    };
    as_root("put key saved-value");
    site.run("backup").exits(0);
    change_password();

    // All members get the same wrong data, so only the backup can show the difference.
    let restore = format!("{RESTORE} --keep-backup-users");
    kill_after(&site, &restore, "stop_for_swap: changed");
    for host in 1..=3 {
        site.lab.read(&node(host), "sed -i s/saved-value/wrong-value/g /var/lib/etcd/restore-*/new/snap/db");
    }
    site.run(CONTINUE).exits(3).says(&["differs from the backup"]).never_says(&["open_fence"]);

    // After a compaction, the members cannot tell their hash from before. They are compared with each other.
    let fenced = "/opt/etcd/releases/*/etcdctl --endpoints https://127.0.0.238:2379 --insecure-skip-tls-verify --user root:first";
    let written = json(&site.lab.read("node01", &format!("{fenced} put other 1 -w json")));
    site.lab.read("node01", &format!("{fenced} compact --physical {}", written["header"]["revision"]));
    let killed = site.start(CONTINUE).kill_at("open_fence: changed");
    killed.says(&["compared with each other, not with the backup"]);
    eventually("the lock is free", Duration::from_secs(30), || site.run("lock status").code != Some(5));
    let finished = last_event(&site.run(&format!("{CONTINUE} -o json")).exits(3));
    assert_eq!(finished["not_compared"], Value::Null, "{finished}");

    // A backup with an alarm, and the right data.
    site.write_file("password", "first");
    as_root("put key saved-value");
    let web = Client { name: "root", ..Client::with_files_of(&site, "admin") };
    let gateway = |path: &str, words: &str| {
        web.run(&format!("curl -s --noproxy '*' --cacert apps/ca.pem {}{path} {words}", web.url()))
    };
    let login = json(&gateway("/v3/auth/authenticate", r#"-d '{"name":"root","password":"first"}'"#));
    let alarm = r#"-d '{"action":"ACTIVATE","memberID":1,"alarm":"NOSPACE"}'"#;
    assert_has(
        &gateway("/v3/maintenance/alarm", &format!("-H 'Authorization: {}' {alarm}", login["token"].as_str().unwrap())),
        "NOSPACE",
    );
    site.run("backup").exits(0);
    as_root("alarm disarm");
    change_password();
    let restored = site.run(&restore).exits(3).says(&["refuse this machine's login"]);
    let restored = restored.never_says(&["not compared", "without a comparison", "with each other"]);
    assert_eq!(as_root("get key --print-value-only"), "saved-value");
    // Older versions of etcd let anyone disarm an alarm.
    if !as_root("alarm list").is_empty() {
        restored.says(&["the backup's alarms stay raised", "`etcd-ha etcdctl alarm disarm`"]);
        site.write_file("password", "first");
        site.run_with("etcdctl -i lab.yaml alarm disarm").exits(0);
    }
    assert_eq!(as_root("put key later"), "OK");
}

pub fn a_member_that_cannot_be_compared_ends_the_restore_with_3() {
    let site = Site::up(3).with_release();
    let fenced = "/opt/etcd/releases/*/etcdctl --endpoints https://127.0.0.238:2379 --insecure-skip-tls-verify";
    // Stops a restore behind the fence with this damage, and makes the backup's hash unavailable.
    let damage_and_compact = |hosts: usize, damaged_host: usize| {
        let sections = "tls: { client_certificates: ignore }\n".to_owned();
        site.write(&Inventory { sections, ..site.inventory(1..=hosts) });
        site.run("deploy --new-cluster").exits(0);
        Members::of(&site, hosts).etcdctl(1, "put key saved-value");
        let backup = site.run("backup --to now").exits(0).stdout.split(':').next().unwrap().to_owned();
        kill_after(&site, &format!("restore {backup} --yes-restore lab"), "stop_for_swap: changed");
        site.lab.read(&node(damaged_host), "sed -i s/saved-value/wrong-value/g /var/lib/etcd/restore-*/new/snap/db");
        site.run(CONTINUE).exits(4).never_says(&["open_fence"]);
        let written = json(&site.lab.read("node01", &format!("{fenced} put other 1 -w json")));
        site.lab.read("node01", &format!("{fenced} compact --physical {}", written["header"]["revision"]));
    };
    damage_and_compact(3, 2);
    site.run(CONTINUE).exits(3).says(&["at the same revision"]).never_says(&["open_fence"]);
    site.run(UNDO).exits(0);
    site.run("destroy --data --yes-destroy lab").exits(0);

    // The run that finishes the restore has to say so, too.
    damage_and_compact(1, 1);
    kill_after(&site, CONTINUE, "open_fence: changed");
    let finished = last_event(&site.run(&format!("{CONTINUE} -o json")).exits(3));
    assert_eq!(finished["not_compared"], serde_json::json!(["node01"]), "{finished}");
    assert_has(finished["message"].as_str().unwrap(), "could not be compared");
    Members::of(&site, 1).etcdctl(1, "put key served");
}

/// The rows of the table in docs/reference/recovery.md, except those that have a test of their own.
pub fn clients_from_before_a_restore_find_what_the_manual_says() {
    let site = Site::up(3).with_release();
    let clients = "auth: { enabled: true }\nclients:\n  app: { write: [/app/] }\n  gone: { write: [/app/] }\n";
    site.write(&Inventory { sections: clients.to_owned(), ..site.inventory(1..=3) });
    site.run("deploy").exits(0);
    for client in ["app", "gone", "web --prefix /web/ --gateway"] {
        site.run(&format!("connect client --name {client}")).exits(0);
    }
    let [admin, app, gone, web] = ["admin", "app", "gone", "web"].map(|name| Client::with_files_of(&site, name));
    let configuration = fs::read_to_string(site.path("lab.pki/clients/web.yaml")).unwrap();
    let password = configuration.lines().find_map(|line| line.strip_prefix("  password: ")).unwrap().trim_matches('"');
    let grant = |seconds: u32| app.call(&format!("lease grant {seconds}")).split(' ').nth(1).unwrap().to_owned();
    let status = || json(&admin.call("endpoint status -w json"))[0]["Status"]["header"].clone();

    let (early_lease, released_lease) = (grant(900), grant(900));
    assert_eq!(app.call(&format!("put /app/lock held --lease {released_lease}")), "OK");
    assert_eq!(admin.call("put /web/a 1"), "OK");
    let raise_alarm = r#"-d '{"action":"ACTIVATE","memberID":1,"alarm":"NOSPACE"}'"#;
    admin.call("user grant-role web root");
    let as_web = format!("-H 'Authorization: {}' {raise_alarm}", web.log_in(password));
    assert_has(&web.curl("/v3/maintenance/alarm", &as_web), "NOSPACE");
    admin.call("user revoke-role web root");
    // The revocation below starts the members' job, so this will not be the latest backup.
    let backup = site.run("backup").exits(0).stdout.split(':').next().unwrap().to_owned();
    admin.call("alarm disarm");

    app.call(&format!("lease revoke {released_lease}"));
    let late_lease = grant(900);
    site.run("connect client --name late --prefix /late/").exits(0);
    let late = Client::with_files_of(&site, "late");
    assert_eq!(late.call("put /late/a 1"), "OK");
    site.run("certs revoke gone").exits(0).never_says(&EARLIER_CERTIFICATES[..1]);
    // The restored members must not reach the index of the token by themselves.
    app.run(&format!("for n in $(seq 60); do {}; done", app.etcdctl_line("put /app/count $n")));
    let token = web.log_in(password);
    assert_has(&web.read_with(&token), "\"kvs\"");
    let before = status();
    let watch = app.etcdctl_line(&format!("watch /app/count --rev {}", before["revision"]));
    app.run(&format!("(timeout 300 {watch} >watch.log 2>&1 & echo $! >watch.pid)"));
    let watched = || fs::read_to_string(site.path("watch.log")).unwrap();
    eventually("the watch runs", Duration::from_secs(30), || watched().contains("60"));
    let seconds_left =
        |lease: &str| json(&admin.call(&format!("lease timetolive {lease} -w json")))["ttl"].as_i64().unwrap();

    let (question, result) = confirm_at_terminal(&site, &format!("restore {backup}"));

    // Logins and tokens.
    for text in [&question, &result] {
        assert!(!text.contains(RESTART_CLIENTS) && !text.contains(EARLIER_CERTIFICATES[0]), "{text}");
    }
    assert_has(&web.read_with(&token), "invalid auth token");
    assert_has(&web.read_with(&web.log_in(password)), "\"kvs\"");
    // Alarms, endpoints, and a login by certificate.
    assert_eq!(app.call("put /app/after 1"), "OK");
    // Users and rights. The certificate that was issued after the backup still connects.
    assert_has(&question, "this deletes the users `late`");
    assert_has(&late.call("put /late/a 1"), "permission denied");
    // Revoked certificates.
    let refused = gone.call("--command-timeout 2s get /app/lock");
    assert!(refused.contains("exit 1") && !refused.contains("held"), "{refused}");
    // Leases and locks.
    assert!(seconds_left(&early_lease) > 0);
    assert_eq!(seconds_left(&late_lease), -1);
    assert_eq!(app.call("get /app/lock --print-value-only"), "held");
    // IDs.
    let after = status();
    assert!(after["cluster_id"] != before["cluster_id"] && after["member_id"] != before["member_id"], "{after}");
    // Revisions, watches and the history.
    if result.contains("the revision was bumped") {
        assert!(after["revision"].as_i64() > before["revision"].as_i64(), "{after}");
        eventually("the watch ends", Duration::from_secs(60), || watched().contains("has been compacted"));
        assert_has(&app.call("get /app/lock --rev 2"), "has been compacted");
    } else {
        assert_has(&result, "restart all clients that watch keys");
    }
    app.run("kill $(cat watch.pid)");
    // The record of clients, for a machine whose folder has none.
    assert_has(&site.lab.read("node01", "cat /etc/etcd/pki-record"), "endpoints late client");

    let token = web.log_in(password);
    confirm_at_terminal(&site, "restore --undo");
    assert_has(&web.read_with(&token), "invalid auth token");
    assert_eq!(late.call("get /late/a --print-value-only"), "1");

    // A JSON Web Token gets an answer.
    shell(&site.path(""), "openssl ecparam -name prime256v1 -genkey -noout -out jwt.pem");
    let key = fs::read_to_string(site.path("jwt.pem")).unwrap();
    for host in 1..=3 {
        site.lab.read(&node(host), &format!("install -o etcd -m 400 /dev/stdin /etc/etcd-jwt.pem <<END\n{key}END"));
    }
    let settings = "auth-token: jwt,priv-key=/etc/etcd-jwt.pem,sign-method=ES256".to_owned();
    site.write(&Inventory { sections: clients.to_owned(), settings, ..site.inventory(1..=3) });
    site.run("deploy").exits(0);
    site.run("backup").exits(0);
    let token = web.log_in(password);
    site.run(RESTORE).exits(0).never_says(&[RESTART_CLIENTS]);
    assert_has(&web.read_with(&token), "\"kvs\"");
}

pub fn v2_keys_are_not_lost_unasked() {
    let site = Site::up_with(3, &version_of("trixie")).with_release();
    let mut inventory = Inventory { settings: "enable-v2: true".to_owned(), ..site.inventory(1..=3) };
    inventory.hosts[0].2 = "paths: { wal: /srv/wal }".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0);
    let client = Client::with_files_of(&site, "admin");
    let put = |key: &str| assert_has(&client.curl(&format!("/v2/keys/{key}"), "-X PUT -d value=1"), "\"set\"");
    let assert_gone = |key: &str| assert_has(&client.curl(&format!("/v2/keys/{key}"), ""), "Key not found");
    let assert_kept = |result: &str, loss: &str, key: &str| {
        let sentence = format!("{loss} 1 v2 key (/{key}); node01 keeps the v2 store in ");
        let (_, rest) = result.split_once(&sentence).unwrap_or_else(|| panic!("expected {sentence:?} in: {result}"));
        let folders = rest.split_once(" until ").unwrap().0.replace(" and ", " ");
        assert!(!folders.contains('*'), "{folders}");
        site.lab.read("node01", &format!("grep -rq /1/{key} {folders}"));
    };

    put("first");
    site.run("backup").exits(1).says(&["1 v2 key (/first)", "without_v2_keys: true"]);
    site.run("deploy").exits(4).says(&["1 v2 key (/first)", "without_v2_keys: true"]);
    let assert_refused = |command: &str| {
        let pids = site.pids();
        site.run(command).exits(4).says(&["1 v2 key", "`--discard-v2-keys`"]);
        assert_eq!(site.pids(), pids);
    };
    assert_refused(RESTORE);
    inventory.sections = "backup: { without_v2_keys: true }\n".to_owned();
    site.write(&inventory);
    site.run("backup").exits(0);
    site.run("deploy").exits(0).is_unchanged(3);
    kill_after(&site, &format!("{RESTORE} --discard-v2-keys"), "stage_data: changed");
    assert_refused(RESTORE);
    let (question, result) = confirm_at_terminal(&site, "restore latest --discard-v2-keys");
    assert_kept(&question, "the restored data lacks", "first");
    assert!(!result.contains("v2 key"), "the warning comes twice: {result}");
    assert!(!result.contains(RESTART_CLIENTS), "{result}");
    assert_gone("first");

    put("second");
    assert_refused(UNDO);
    let (question, result) = confirm_at_terminal(&site, "restore --undo --discard-v2-keys");
    assert_kept(&question, "this undo cannot bring back", "first");
    assert!(!result.contains("this undo cannot bring back"), "the warning comes twice: {result}");
    assert_has(&question, "the restored data lacks 1 v2 key (/second)");
    assert_kept(&result, "the restored data lacks", "second");
    assert_gone("first");
    site.run(UNDO).exits(0).never_says(&["v2 key"]);

    put("third");
    for host in [3, 2] {
        site.lab.read(&node(host), "systemctl stop etcd; rm -r /var/lib/etcd/member");
    }
    site.lab.read("node01", "systemctl stop etcd");
    assert_refused(&format!("{RECOVER} --dry-run"));
    assert_refused(RECOVER);
    let (question, result) = confirm_at_terminal(&site, "recover --discard-v2-keys");
    assert_has(&question, "the restored data lacks 1 v2 key (/third)");
    assert_kept(&result, "the restored data lacks", "third");
    assert_gone("third");
}

pub fn a_revocation_on_new_hosts_warns_of_earlier_certificates() {
    let site = Site::up(3).with_release();
    let keep_only_the_ca =
        || shell(&site.path(""), "find lab.pki -type f ! -name ca.pem ! -name ca-key.pem -delete; rm -rf state");
    let move_to = |host: usize| {
        site.lab.run(&["kill", &node(host - 1)]);
        keep_only_the_ca();
        site.write(&site.inventory(host..=host));
    };
    site.write(&site.inventory(1..=1));
    site.run("deploy").exits(0);
    site.run("backup").exits(0);
    // No backup has this certificate.
    site.run("certs issue --name shop").exits(0);
    let shop = Client::with_files_of(&site, "shop");
    assert_eq!(shop.call("put key 1"), "OK");

    move_to(2);
    site.run(RESTORE).exits(0).says(&EARLIER_CERTIFICATES);
    site.run("certs revoke shop").exits(4).says(&EARLIER_CERTIFICATES);

    // The new host gets an empty cluster first, and with it a record.
    move_to(3);
    let shop = Client { host: 3, ..shop };
    site.run("deploy").exits(0);
    let backup = shell(&site.path(""), "ls lab.backups/lab-*.db");
    site.run(&format!("restore {} --yes-restore lab", backup.trim())).exits(0).says(&EARLIER_CERTIFICATES);

    // Much later, on another machine.
    site.run("restore --discard-old --yes-restore lab").exits(0);
    keep_only_the_ca();
    site.run("deploy").exits(0);
    site.run("certs issue --name shop").exits(0);
    site.run("certs revoke shop --dry-run").exits(4).says(&EARLIER_CERTIFICATES);
    let revoked = site.run("certs revoke shop --allow-outage").exits(4);
    assert!(
        revoked.stderr.rfind(EARLIER_CERTIFICATES[0]) > Some(revoked.position("is revoked")),
        "{}",
        revoked.report()
    );
    assert_eq!(shop.call("put key 2"), "OK");

    site.run("certs issue --name other").exits(0);
    site.run("certs rotate-ca").exits(0).says(&["may cut off clients"]);
    site.run("certs revoke other --dry-run").exits(4).says(&EARLIER_CERTIFICATES);
    site.run("certs rotate-ca --finish --yes").exits(0);
    // With the new CA, only the member can be the one that refuses.
    shell(&site.path(""), "cp lab.pki/ca.pem apps");
    assert_has(&shop.call("--command-timeout 2s put key 3"), "exit 1");
    site.run("certs revoke other").exits(0).never_says(&EARLIER_CERTIFICATES[..1]);
}
