//! Which backups stay, which one is `latest`, and what encryption covers.

use crate::members::Members;
use crate::site::{Inventory, Site, files_below, shell};
use serde_json::{Value, json};
use std::fs;

/// Holds the lock of a host in the name of another run.
const HOLD_LOCK: &str = r#"systemd-run -q --unit holder flock /run/etcd-ha/lock sleep 600
while flock -n /run/etcd-ha/lock true; do sleep 0.1; done
printf 'x\n1 1 0\n{"run":"x","by":"eve@host","command":"deploy"}\n' >/run/etcd-ha/holder"#;

/// Takes a backup, and returns its path.
#[track_caller]
fn backup(site: &Site, flags: &str) -> String {
    site.run(&format!("backup {flags}")).exits(0).stdout.split_once(": ").unwrap().0.to_owned()
}

fn manifest(backup: &str) -> String {
    backup.trim_end_matches(".age").replace(".db", ".json")
}

fn edit(site: &Site, backup: &str, change: impl FnOnce(&mut Value)) {
    let mut json = serde_json::from_slice(&fs::read(site.path(&manifest(backup))).unwrap()).unwrap();
    change(&mut json);
    site.write_file(&manifest(backup), &json.to_string());
}

/// Leaves the fields that the first version of the members' job wrote.
fn as_of_first_version(site: &Site, backup: &str) {
    let fields = ["file", "cluster", "cluster_id", "ca", "member", "taken", "size", "sha256"];
    edit(site, backup, |json| json.as_object_mut().unwrap().retain(|name, _| fields.contains(&name.as_str())));
}

fn flip_a_bit(site: &Site, backup: &str) {
    let mut bytes = fs::read(site.path(backup)).unwrap();
    bytes[9000] ^= 1;
    fs::write(site.path(backup), bytes).unwrap();
}

fn configure(site: &Site, more: &str) {
    let sections = format!("backup:\n  keep: {{ last: 1 }}\n  targets: [{{ to: bk }}]\n  {more}\n");
    site.write(&Inventory { sections, ..site.inventory(1..=1) });
}

pub fn the_last_good_backup_outlives_damage_wipes_and_wrong_keys() {
    let site = Site::up_from(1, "clients").with_release();
    configure(&site, "");
    site.run("deploy").exits(0).never_says(&["starts empty"]);
    let members = Members::of(&site, 1);
    for words in ["put /a in-plain-text", "put /empty ''", r#"put "$(printf '/n\377\nadded')" odd"#, "compact 4"] {
        members.etcdctl(1, words);
    }
    let good = damage(&site);
    wipe(&site, &members, &good);
    encryption(&site);
    locking(&site);
}

/// Deletions take the lock and are recorded, but need no host.
fn locking(site: &Site) {
    let recorded = |command: &str| {
        let runs = site.run("history -o json").exits(0).stdout;
        let runs = runs.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        runs.filter(|run| run["command"] == command && run["hosts"][0]["exit"] == 0).count()
    };
    // The first `connect` issues a certificate, which needs no lock and has an entry of its own.
    site.run("connect kubeadm").exits(0);
    let commands = ["backup", "backup prune", "backup delete", "connect"];
    let before = commands.map(recorded);
    assert!(before[0] > 0 && before[2] > 0, "{before:?}");
    let old = backup(site, "--to bk");

    site.lab.read("node01", HOLD_LOCK);
    site.run("backup").exits(0).says(&["old backups stay in ", "another run holds the lock"]);
    for words in ["backup prune", &format!("backup delete {old}"), "connect kubeadm --role"] {
        site.run(words).exits(5).says(&["another run holds the lock: `etcd-ha deploy` of eve@host"]);
    }
    for words in ["backup prune --dry-run", &format!("backup delete --dry-run {old}")] {
        site.run(words).exits(0).says(&[&format!("would delete {old}")]);
    }
    site.run_with("etcdctl -i lab.yaml user list").exits(0).never_says(&["apiserver"]);
    assert!(site.path(&old).exists());
    assert_eq!(commands.map(recorded), before);

    site.lab.read("node01", "systemctl stop holder");
    site.run("backup prune").exits(0).says(&[&format!("deleted {old}")]).never_says(&["holds no lock"]);
    assert_eq!(site.run("backup prune").exits(0).stdout, "");
    site.run("connect kubeadm --role").exits(0).never_says(&["holds no lock"]);
    assert_eq!(commands.map(recorded), [before[0], before[1] + 1, before[2], before[3] + 1]);
    site.run("lock status").exits(0);

    let (old, _) = (backup(site, "--to bk"), backup(site, "--to bk"));
    site.lab.run(&["kill", "node01"]);
    site.run("backup prune").exits(0).says(&[&format!("deleted {old}"), "this run holds no lock"]);
}

fn damage(site: &Site) -> String {
    let (good, bad) = (backup(site, "--to bk"), backup(site, "--to bk"));
    let refuses = |why| drop(site.run("restore latest --dry-run").exits(4).says(&[why, &good, &bad]));
    for (file, why) in [(&manifest(&bad), "no readable manifest"), (&bad, "missing")] {
        fs::rename(site.path(file), site.path("aside")).unwrap();
        refuses(why);
        assert_eq!(site.run("backup prune").exits(0).stdout, "");
        fs::rename(site.path("aside"), site.path(file)).unwrap();
    }
    flip_a_bit(site, &bad);
    refuses("the next candidate");
    for words in ["backup prune --dry-run", "backup prune"] {
        assert_eq!(site.run(words).exits(0).says(&["DAMAGED"]).stdout, "");
    }
    refuses("marked as damaged");
    for name in ["latest", "./lab.yaml"] {
        site.run(&format!("backup delete {bad} {name}")).exits(2);
    }
    site.run(&format!("backup delete {}", bad.rsplit('/').next().unwrap())).exits(0);
    assert_eq!(files_below(&site.path("bk")).len(), 2);

    let (copy, folder) = (good.replace("bk/", "node01:/root/bk/"), site.lab.folder().join("node01/m/root"));
    shell(&site.path(""), &format!("cp -r bk {}", folder.display()));
    site.lab.read("node01", &format!("touch /root/{}.before-break", good.replace('/', "/.")));
    site.run(&format!("backup delete {copy}")).exits(0);
    assert_eq!(site.lab.read("node01", "ls -A /root/bk"), "");
    good
}

fn wipe(site: &Site, members: &Members<'_>, good: &str) {
    members.etcdctl(1, "del --prefix /");
    assert_eq!(site.run("backup diff latest --prefix /n").exits(0).stdout, "deleted  /n\\xff\\x0aadded\n");
    assert_eq!(site.run(r"backup get latest --escaped /n\xff\x0aadded").exits(0).stdout, "odd");
    site.run("backup get latest /empty").exits(0).says(&["the value is empty"]);
    let empty = backup(site, "--to bk");
    [good, &empty].iter().for_each(|backup| as_of_first_version(site, backup));
    site.run("restore latest --yes-restore lab").exits(4).says(&["most keys were lost", good, &empty]);
    site.run("backup").exits(0).says(&[&format!("deleted {empty}"), "the last backup before most keys were lost"]);
    assert!(site.run("backup list").exits(0).line_with(good).ends_with("the last before most keys were lost"));

    site.run("destroy --data --no-snapshot --yes-destroy lab").exits(0);
    site.run("explain -o json").exits(3).says(&["backups-exist", good]);
    for words in ["plan -o json", "deploy", "explain"] {
        site.run(words).exits(0).says(&["backups exist", good]);
    }
    let replaced = backup(site, "");
    site.run("restore latest --dry-run").exits(4).says(&[good]);
    site.run(&format!("restore {good} --yes-restore lab")).exits(0);
    let restored = backup(site, "");
    site.run("restore latest --dry-run").exits(0).says(&[&restored]);

    edit(site, &replaced, |json| json["taken"] = json!("2099-01-01T00:00:00Z"));
    site.run("backup get latest /a").exits(0).says(&[&format!("reading {restored}")]);

    // The replaced cluster goes on uploading.
    let now = shell(&site.path(""), "sleep 1; date -u +%FT%TZ");
    edit(site, &replaced, |json| json["taken"] = json!(now.trim()));
    site.run("backup get latest /a").exits(4).says(&["a cluster that was replaced", &restored]);
    assert_eq!(site.run("backup prune --dry-run").exits(0).stdout, "");
    site.run(&format!("backup delete {replaced}")).exits(0);
    assert!(site.path(good).exists());
}

fn encryption(site: &Site) {
    // The restore has kept this backup before there was a key.
    let base = shell(&site.path("state/etcd-ha/lab/bases"), "ls *-base.db");
    site.run(&format!("backup delete {}", base.trim())).exits(0);
    let [ours, other] = ["ours", "other"].map(|name| {
        site.write_file(name, &site.lab.read("node01", "age-keygen | tee /root/key"));
        site.lab.read("node01", "age-keygen -y /root/key")
    });
    let with_key = |recipient: &str| format!("encrypt: {{ recipients: {recipient}, identity: {{ file: ours }} }}");
    configure(site, &with_key(&ours));
    let readable = backup(site, "");
    configure(site, &format!("schedule: daily\n  {}", with_key(&other)));
    for words in ["backup", "deploy", "destroy --data --yes-destroy lab"] {
        site.run(words).exits(2).says(&["has no private key for any of"]);
    }
    configure(site, &format!("encrypt: {{ recipients: {other} }}"));
    let foreign = backup(site, "--to bk");
    site.run("backup prune --identity ours").exits(0).says(&["encrypted for another key"]);
    site.run("backup prune").exits(0);
    assert!(site.path(&readable).exists() && site.run("backup list").line_with(&foreign).contains("NOT DECRYPTED"));
    site.run("backup verify latest --identity other --drill").exits(0);
    site.run("backup list").never_says(&["NOT DECRYPTED"]);
    edit(site, &foreign, |json| json["proof"] = json!({ "state": "damaged", "reason": "a page is wrong" }));
    site.run("backup verify latest").exits(4).says(&["a page is wrong"]);

    configure(site, &with_key(&ours));
    let line = site.run("destroy --data --yes-destroy lab").exits(0).line_with("snapshot from before: ");
    let snapshot = line.rsplit('/').next().unwrap();
    assert!(snapshot.ends_with(".db.age") && site.run("backup list").line_with(snapshot).contains("3 keys"));
    let mut run = site.start(&format!("restore {snapshot} --yes-restore lab"));
    run.read_until("the backup: ");
    run.kill();
    assert_eq!(shell(&site.path("state"), "grep -rl in-plain-text . || :"), "");
    site.run(&format!("restore {snapshot} --yes-restore lab")).exits(0).is_healthy(1);
    assert_eq!(shell(&site.path("state"), "grep -rl in-plain-text . || :"), "");
    assert_eq!(Members::of(site, 1).etcdctl(1, "get /a --print-value-only"), "in-plain-text");
}
