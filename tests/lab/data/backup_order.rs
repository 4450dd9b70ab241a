//! Backups whose dates or cluster IDs could mislead.

use crate::defaults::run_round;
use crate::members::{Members, node};
use crate::restore::RESTORE;
use crate::site::{Inventory, Site, shell};
use crate::waiting::eventually;
use serde_json::Value;
use std::time::Duration;

const STEP_BACK: &str = "the revision went back";

/// Puts a script before the host's `date`, which it ends in.
fn wrap_date(site: &Site, host: usize, script: &str) {
    let install = format!(
        "cat >/usr/local/bin/date <<'END'\n#!/bin/sh\n{script}\nexec /usr/bin/date \"$@\"\nEND\nchmod 755 /usr/local/bin/date"
    );
    site.lab.read(&node(host), &install);
}

fn shift_clock(site: &Site, host: usize, shift: &str) {
    wrap_date(site, host, &format!("case $1 in +*) set -- -d '{shift}' \"$@\";; esac"));
}

fn manifests_on_members(site: &Site) -> Vec<Value> {
    let texts = (1..=3).map(|host| site.lab.read(&node(host), "cat /var/backups/etcd/*.json 2>/dev/null || :"));
    let text: String = texts.collect();
    serde_json::Deserializer::from_str(&text).into_iter().map(Result::unwrap).collect()
}

fn seconds_ahead(site: &Site, manifest: &Value) -> i64 {
    let script = format!("echo $(($(date -d {} +%s) - $(date +%s)))", manifest["taken"]);
    shell(&site.path(""), &script).trim().parse().unwrap()
}

pub fn a_job_that_spans_a_restore_stores_nothing() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put key saved");
    site.run("backup").exits(0);
    for host in 1..=3 {
        // The job has asked the members by the time that it names its backup.
        wrap_date(&site, host, "case $* in *%Y%m%dT%H%M%SZ) while [ -e /etc/hold ]; do sleep 0.21; done;; esac");
        site.lab.read(&node(host), "touch /etc/hold; systemctl start --no-block etcd-ha-backup");
    }
    let holds = |host: usize| site.lab.exec(&node(host), "pgrep -f 'sleep 0[.]21'").status.success();
    eventually("a job is held", Duration::from_secs(60), || (1..=3).any(holds));
    site.run(RESTORE).exits(0);
    (1..=3).for_each(|host| _ = site.lab.read(&node(host), "rm /etc/hold"));
    let has_ended = |host: usize| site.lab.read(&node(host), "systemctl is-active etcd-ha-backup || :") != "activating";
    eventually("the jobs have ended", Duration::from_secs(120), || (1..=3).all(has_ended));
    assert_eq!(manifests_on_members(&site), [Value::Null; 0]);

    run_round(&site, 3);
    let status: Value = serde_json::from_str(&members.etcdctl(1, "get key -w json")).unwrap();
    let cluster_id = format!("{:x}", status["header"]["cluster_id"].as_u64().unwrap());
    let manifests = manifests_on_members(&site);
    assert!(
        !manifests.is_empty() && manifests.iter().all(|manifest| manifest["cluster_id"] == cluster_id),
        "{manifests:?}"
    );
    site.run("status --strict").exits(0);
}

pub fn a_wrong_clock_or_one_second_reorders_no_backups() {
    // These hosts have curl.
    let site = Site::up_from(3, "clients").with_release();
    site.run("deploy").exits(0);
    let members = Members::of(&site, 3);
    site.write(&Inventory { sections: "backup: { keep: { last: 2 } }\n".to_owned(), ..site.inventory(1..=3) });
    let back_up = |value: &str| {
        members.etcdctl(1, &format!("put key {value}"));
        site.run("backup --yes").exits(0)
    };
    let latest = || site.run("backup get latest key").exits(0).never_says(&[STEP_BACK]).stdout;
    let count = || shell(&site.path(""), "ls lab.backups/*.db | wc -l").trim().to_owned();
    let redate_newest = |time: &str| {
        let script = format!(
            "set -e; cd lab.backups; old=$(basename $(ls -t *.db | head -n 1) .db); new=lab-$(date -u -d '{time}' +%Y%m%dT%H%M%SZ)-9
            sed -e \"s/$old/$new/\" -e \"s/\\(taken\\|finished\\)\\\": \\\"[^\\\"]*/\\1\\\": \\\"$(date -u -d '{time}' +%FT%TZ)/\" $old.json >$new.json
            mv $old.db $new.db; rm $old.json"
        );
        shell(&site.path(""), &script);
    };

    // An earlier release has dated a backup by a controller that was ahead.
    back_up("misdated");
    redate_newest("+3 hours");
    back_up("second").says(&["a wrong clock"]).never_says(&[STEP_BACK]);
    assert_eq!(latest(), "second");
    back_up("third").never_says(&[STEP_BACK]);
    assert_eq!((latest().as_str(), count().as_str()), ("third", "2"));

    // Two backups overlap, and the one that began first has the later data.
    let at = |second: u32| format!("2026-01-01 00:00:0{second} UTC");
    shell(&site.path(""), "rm lab.backups/lab-*");
    back_up("earlier");
    redate_newest(&at(1));
    back_up("later");
    redate_newest(&at(0));
    site.run("backup prune --yes").exits(0).never_says(&[STEP_BACK]);
    assert_eq!(latest(), "later");

    // The same two backups, a minute apart, show a real step back.
    shell(&site.path(""), "sed -i 's/T00:00:01Z\"/T00:01:01Z\"/' lab.backups/*.json");
    site.run("restore latest --dry-run").exits(4).says(&[STEP_BACK]);

    // This machine's clock is ahead.
    shell(&site.path(""), "rm lab.backups/lab-*");
    if common::testing::installed("faketime") {
        let library = shell(&site.path(""), "faketime now printenv LD_PRELOAD");
        let mut command = site.command("backup -i lab.yaml");
        let output = command
            .env("LD_PRELOAD", library.trim())
            .env("FAKETIME", "+3h")
            .env("DONT_FAKE_MONOTONIC", "1")
            .output()
            .unwrap();
        assert!(String::from_utf8_lossy(&output.stderr).contains("ahead of the hosts'"), "{output:?}");
        let manifest = serde_json::from_str(&shell(&site.path(""), "cat lab.backups/*.json")).unwrap();
        assert!(seconds_ahead(&site, &manifest) <= 1, "{manifest}");
    }

    // Each member's `date` is ahead, but the other members tell the right time.
    (1..=3).for_each(|host| shift_clock(&site, host, "+3 hours"));
    run_round(&site, 3);
    let manifests = manifests_on_members(&site);
    assert!(
        !manifests.is_empty() && manifests.iter().all(|manifest| seconds_ahead(&site, manifest) <= 0),
        "{manifests:?}"
    );
}

pub fn a_broken_manifest_fails_the_verification() {
    let site = Site::deployed();
    site.run("backup").exits(0);
    let backup = shell(&site.path(""), "ls lab.backups/lab-*.db");
    let stem = backup.trim().trim_end_matches(".db");
    for (damage, exit) in [("sed -i s/lab-2/lab-1/", 4), ("truncate -s 100", 4), ("rm", 0)] {
        shell(&site.path(""), &format!("{damage} {stem}.json"));
        let verified = site.run(&format!("backup verify {stem}.db")).exits(exit);
        assert_eq!(verified.contains("the manifest beside"), exit != 0, "{}", verified.report());
    }
}
