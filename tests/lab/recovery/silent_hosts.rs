//! Hosts for which nothing answers, and the recovery of a survivor that stays alone.

use crate::members::{Members, node};
use crate::restore::{RECOVER, RESTORE, UNDO, kill_after, revision, value};
use crate::site::{Inventory, Ran, Site, shell};
use crate::waiting::eventually;
use std::time::Duration;

fn recover_alone() -> String {
    format!("{RECOVER} --without node02,node03")
}

/// Writes the inventory of three hosts without the lab's own time limit, which would replace the one under test.
fn write_inventory(site: &Site, sections: &str) {
    let mut inventory = Inventory { sections: sections.to_owned(), ..site.inventory(1..=3) };
    inventory.ssh = inventory.ssh.replace("connect_timeout: 3s", "");
    site.write(&inventory);
}

fn on_both_others(site: &Site, verb: &str) {
    for host in ["node02", "node03"] {
        site.lab.run(&[verb, host]);
    }
}

/// Returns the ID of the cluster that has accepted a write through this host, if one has.
fn try_write(members: &Members<'_>, host: usize, key: &str) -> Option<u64> {
    let put = format!("{} --command-timeout 2s put {key} kept -w json", members.etcdctl_line(host));
    let output = members.site.lab.exec(&node(host), &put);
    let answer: serde_json::Value = serde_json::from_slice(&output.stdout).ok()?;
    answer["header"]["cluster_id"].as_u64()
}

fn list_copies(site: &Site) -> String {
    shell(&site.path(""), "find state -path '*/recovered/*.db'")
}

/// Fills a tree of several levels, and ends with a deletion and a compaction, so that no key has the newest revision.
fn fill(members: &Members<'_>) {
    let etcdctl = members.etcdctl_line(1);
    let script = format!(
        "for batch in 1 2 3; do {{ echo; seq -f \"put fill/$batch/%g $(printf %01000d 0)\" 100; echo; echo; }} | {etcdctl} txn; done"
    );
    members.site.lab.read("node01", &script);
    for words in ["put key saved", "put gone 1", "del gone"] {
        members.etcdctl(1, words);
    }
    members.etcdctl(1, &format!("compact --physical {}", revision(members)));
}

pub fn a_lone_survivor_opens_before_its_data_is_downloaded() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    write_inventory(&site, "");
    fill(&members);
    let old_revision = revision(&members);
    on_both_others(&site, "silence");
    on_both_others(&site, "kill");

    kill_after(&site, &recover_alone(), "(301 keys, ");
    let killed = site.start(&recover_alone()).kill_at("Close unused ports");
    assert_eq!(killed.stderr.matches("waiting for node02").count(), 1, "{}", killed.report());
    eventually("a client can write", Duration::from_secs(30), || try_write(&members, 1, "early").is_some());
    eventually("the lock is free", Duration::from_secs(30), || site.run("lock status").code != Some(5));
    assert!(revision(&members) > old_revision + 1_000_000);
    members.etcdctl(1, &format!("compact --physical {}", revision(&members)));

    let finished = site.run(&recover_alone()).exits(0).is_healthy(1);
    assert!(!finished.stderr.contains("put-back"), "{}", finished.report());
    let copy = finished.line_with("snapshot from before").rsplit(' ').next().unwrap().to_owned();
    assert_eq!(site.run(&format!("backup get {copy} key")).exits(0).stdout, "saved");
    assert_eq!((value(&members), members.etcdctl(1, "get early --print-value-only")), ("saved".into(), "kept".into()));
    assert_eq!(site.lab.read("node01", "cd /var/lib/etcd; find . -name source -o -name '*salvage'"), "");

    on_both_others(&site, "heal");
    on_both_others(&site, "start");
    write_inventory(&site, "");
    site.run(&format!("{UNDO} --allow-outage")).exits(0).is_healthy(3);
    assert_eq!((value(&members), members.etcdctl(1, "get early")), ("saved".into(), String::new()));
}

pub fn a_lone_survivor_that_differs_from_its_copy_fails_the_recovery() {
    let site = Site::up(3).with_release();
    write_inventory(&site, "auth: { enabled: true }\n");
    site.run("deploy").exits(0);
    let etcdctl = |words: &str| site.run_with(&format!("etcdctl -i lab.yaml {words}")).exits(0).stdout;
    etcdctl("put key saved-value");
    on_both_others(&site, "silence");

    kill_after(&site, &recover_alone(), "stop_for_swap: changed");
    assert_eq!(list_copies(&site), "");
    site.lab.read("node01", "sed -i s/saved-value/wrong-value/g /var/lib/etcd/restore-*/new/snap/db");
    let failed = site.run(&recover_alone()).exits(3).says(&["node01 serves other data than its copy has"]);

    let printed = failed.line_with("restores the copy");
    let command = printed.split('`').find_map(|part| part.strip_prefix("etcd-ha ")).unwrap();
    site.run_printed_line(&format!("{command} --yes-restore lab")).exits(0).is_healthy(1);
    assert_eq!(etcdctl("get key --print-value-only").trim(), "saved-value");
}

pub fn a_host_that_comes_back_during_a_recovery_forms_no_second_cluster() {
    const STOPS: bool = true;
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    write_inventory(&site, "");
    let backup = site.run("backup --to now").exits(0).stdout.split(':').next().unwrap().to_owned();
    let mut late_keys = Vec::new();
    for (step, must_stop) in [
        ("waiting for node02", STOPS),
        ("applying the log", STOPS),
        ("check_restore: ok", STOPS),
        ("stage_config: ", STOPS),
        ("check_logs: ok", STOPS),
        ("leave_out: ", STOPS),
        ("stop_for_swap: changed", !STOPS),
        ("swap_data: changed", !STOPS),
        ("verify_restore: ok", !STOPS),
        ("open_fence: changed", !STOPS),
        ("compare_with_copy: ok", !STOPS),
    ] {
        on_both_others(&site, "silence");
        eventually("the quorum is lost", Duration::from_secs(30), || try_write(&members, 1, "probe").is_none());
        let mut run = site.start(&recover_alone());
        run.read_until(step);
        run.signal("STOP");
        site.lab.run(&["heal", "node02"]);
        // The survivor may be stopping already, so the quorum need not come back.
        let key = format!("late/{}", late_keys.len());
        if (0..4).any(|_| try_write(&members, 2, &key).is_some()) {
            late_keys.push(key);
        }
        run.signal("CONT");
        let ran = run.wait();

        let has_recovered = ran.code == Some(0);
        assert!(!(must_stop && has_recovered) && matches!(ran.code, Some(0 | 4)), "{step}: {}", ran.report());
        eventually("one cluster serves", Duration::from_secs(60), || try_write(&members, 1, "probe").is_some());
        let (first, second) = (try_write(&members, 1, "probe"), try_write(&members, 2, "probe"));
        assert!(second.is_none() || second == first, "{step}: two clusters accept writes\n{}", ran.report());
        for key in &late_keys {
            assert_eq!(members.etcdctl(1, &format!("get {key} --print-value-only")), "kept", "{step}");
        }

        on_both_others(&site, "heal");
        if has_recovered {
            for host in ["node02", "node03"] {
                site.lab.read(host, "systemctl kill -s KILL etcd; systemctl stop etcd; rm -r /var/lib/etcd/member");
            }
            write_inventory(&site, "");
            site.run(&format!("restore {backup} --again --yes-restore lab")).exits(0);
            late_keys.clear();
        }
        site.wait_until_healthy();
    }
}

/// Cuts `hosts` off, and connects them again as soon as the run goes ahead without the first one.
fn run_with_hosts_that_answer_late(site: &Site, words: &str, hosts: &[&str]) -> Ran {
    for host in hosts {
        site.lab.run(&["silence", host]);
    }
    // Until the others have noticed the loss, the run would wait for their answers instead.
    std::thread::sleep(Duration::from_secs(4));
    let mut run = site.start(words);
    run.read_until(&format!("waiting for {}", hosts[0]));
    for host in hosts {
        site.lab.run(&["heal", host]);
    }
    run.wait()
}

pub fn replace_and_recover_beside_hosts_that_answer_late() {
    let site = Site::up(4).with_release();
    write_inventory(&site, "");
    site.run("deploy").exits(0);
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put key saved");
    let cluster = try_write(&members, 1, "probe");

    // A member that serves leaves after its successor has joined, and its host never starts it again.
    let replace = format!("replace node03 --with node04={}", site.lab.address(4));
    run_with_hosts_that_answer_late(&site, &replace, &["node03"]).exits(0).says(&["`node03` answers after all"]);
    assert_eq!(site.lab.read("node03", "systemctl is-active etcd || :").trim(), "inactive");
    assert_eq!(members.etcdctl(1, "member list").matches("started").count(), 3);

    let recover = format!("{RECOVER} --without node02,node04");
    let refused = run_with_hosts_that_answer_late(&site, &recover, &["node02", "node04"]);
    refused.exits(4).says(&["`node02` answers after all"]);
    eventually("the old cluster serves", Duration::from_secs(30), || try_write(&members, 2, "probe") == cluster);
    assert_eq!(value(&members), "saved");

    // The record of an earlier restore stays, since `--continue` and `--undo` work on it.
    site.run("backup").exits(0);
    site.run(RESTORE).exits(0);
    let cluster = try_write(&members, 1, "probe");
    assert!(cluster.is_some());
    let read_record = || site.lab.read("node01", "cat /etc/etcd/restore/record");
    let record = read_record();
    run_with_hosts_that_answer_late(&site, &recover, &["node02", "node04"]).exits(4);
    assert_eq!(read_record(), record);
    eventually("the old cluster serves", Duration::from_secs(30), || try_write(&members, 2, "probe") == cluster);
    site.run("deploy").exits(0).is_healthy(3);
}

pub fn a_recovery_finishes_if_its_copy_cannot_be_saved() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put key saved");
    on_both_others(&site, "silence");
    shell(&site.path(""), "mkdir -p state/etcd-ha/lab; touch state/etcd-ha/lab/recovered");

    site.run(&recover_alone()).exits(3).says(&["was not copied", "the data of node01 could not be compared"]);
    assert_eq!(value(&members), "saved");
    site.lab.read("node01", "grep -q saved /var/lib/etcd/restore-*/source/snap/db");
    site.run("deploy").exits(0).is_healthy(1);
}

pub fn a_restore_stops_if_a_silent_host_comes_back() {
    let site = Site::deployed();
    write_inventory(&site, "");
    let backup = site.run("backup --to now").exits(0).stdout.split(':').next().unwrap().to_owned();
    on_both_others(&site, "silence");
    // Without its data, node01 knows no member that could show the others.
    site.lab.read("node01", "systemctl kill -s KILL etcd; systemctl stop etcd; rm -r /var/lib/etcd/member");

    let mut run = site.start(&format!("restore {backup} --without node02,node03 --yes-restore lab"));
    run.read_until("check_restore: ok");
    run.signal("STOP");
    // An answer within the wait would make the run decide again.
    std::thread::sleep(Duration::from_secs(3));
    on_both_others(&site, "heal");
    let members = Members::of(&site, 3);
    eventually("the old cluster serves", Duration::from_secs(60), || try_write(&members, 2, "probe").is_some());
    run.signal("CONT");
    run.wait().exits(4).says(&["was silent when this run began"]);
    assert_eq!(try_write(&members, 1, "probe"), None);
}

pub fn a_restore_gives_up_on_one_dead_host_and_waits_for_a_broken_link() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    write_inventory(&site, "");
    let backup = site.run("backup --to now").exits(0).stdout.split(':').next().unwrap().to_owned();
    let restore = format!("restore {backup} --again --yes-restore lab");
    let silence_during_restore = |hosts: &[&str]| {
        let mut run = site.start(&restore);
        run.read_until("stop_for_swap: changed");
        run.signal("STOP");
        for host in hosts {
            site.lab.run(&["silence", host]);
        }
        run.signal("CONT");
        run
    };

    // This is how a fault of the controller's own link looks.
    let run = silence_during_restore(&["node01", "node02", "node03"]);
    std::thread::sleep(Duration::from_secs(6));
    site.lab.run(&["heal", "node01"]);
    on_both_others(&site, "heal");
    run.wait().exits(0).is_healthy(3);

    // The keepalive would end the connection before the run began to wait for the host.
    members.etcdctl(1, "put key later");
    let mut run = silence_during_restore(&["node03"]);
    run.read_until("waiting for node03");
    let undone = run.wait().exits(6).says(&["the old members serve again", "not finished on node03"]);
    let (before_wait, _) = undone.stderr.split_once("waiting for node03").unwrap();
    assert!(!before_wait.contains(": failed"), "{}", undone.report());
    assert!(try_write(&members, 1, "probe").is_some() && value(&members) == "later");
}
