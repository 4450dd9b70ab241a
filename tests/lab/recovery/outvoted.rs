//! Data that only one member has: the others have started again with empty disks, or are gone.

use crate::adoption::adopt;
use crate::members::{Members, node};
use crate::restore::RECOVER;
use crate::site::{Ran, Site};
use crate::terminal::Terminal;
use crate::waiting::eventually;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(90);
const KEEP_OLD: &str = "recover -i lab.yaml --from etcd1 --take-over";
const KEEP_NEW: &str = "replace -i lab.yaml etcd1 --discard-writes --take-over";

fn put(site: &Site, host: &str, prefix: &str, keys: usize) {
    site.lab.read(host, &format!("for n in $(seq {keys}); do /root/ctl put {prefix}$n value || exit; done"));
}

fn count(site: &Site, host: usize, prefix: &str) -> usize {
    site.lab.read(&node(host), &format!("/root/ctl get --prefix --keys-only {prefix}")).matches(prefix).count()
}

fn start(site: &Site, hosts: &[&str]) {
    for host in hosts {
        site.lab.read(host, "systemctl start --no-block etcd");
    }
    for host in hosts {
        eventually("the member serves", LIMIT, || site.lab.exec(host, "/root/ctl get key").status.success());
    }
}

fn raft_term(site: &Site, host: &str) -> u64 {
    let fields = site.lab.read(host, "/root/ctl endpoint status -w fields");
    fields.lines().find_map(|line| line.strip_prefix("\"RaftTerm\" : ")).unwrap().parse().unwrap()
}

/// Moves the leadership between node02 and node03 until the raft term has this value.
fn raise_term(site: &Site, term: u64) {
    eventually("the term has risen", LIMIT, || {
        for (from, to) in [("node01", "etcd2"), ("node02", "etcd3"), ("node03", "etcd2")] {
            let id = format!("$(/root/ctl member list | grep ' {to},' | cut -d , -f 1)");
            site.lab.exec(from, &format!("systemctl is-active etcd && /root/ctl move-leader {id}"));
        }
        raft_term(site, "node02") >= term
    });
}

/// etcd1 on node01 is stopped, and has 5 old keys. The others have founded the cluster again, and have 20 new keys. The side with
/// the higher raft term wins an election between them.
fn founded_again(old_term_is_higher: bool) -> Site {
    let site = Site::set_up_like_kubespray();
    if old_term_is_higher {
        raise_term(&site, 12);
        // A leader with a shorter log than its follower panics, and the others may then elect one of themselves.
        for _ in 0..6 {
            put(&site, "node01", "old/", 5);
        }
    }
    let old_term = raft_term(&site, "node01");
    put(&site, "node01", "old/", 5);
    for host in 1..=3 {
        site.lab.read(&node(host), "systemctl stop etcd; sed -i /CORRUPT_CHECK/d /etc/etcd.env");
    }
    for host in ["node02", "node03"] {
        site.lab.read(host, "rm -r /var/lib/etcd/member");
    }
    start(&site, &["node02", "node03"]);
    if !old_term_is_higher {
        // The stop of a leader is one more term.
        raise_term(&site, old_term + 3);
    }
    put(&site, "node02", "new/", 20);
    site
}

fn saved_backup(ran: &Ran) -> String {
    ran.line_with("the data of etcd1 is saved as a backup").rsplit(' ').next().unwrap().to_owned()
}

pub fn the_only_member_with_the_old_data_can_overrule_the_others() {
    let site = founded_again(false);
    site.lab.read("node01", "systemctl start --no-block etcd");
    eventually("the member runs", LIMIT, || site.lab.exec("node01", "ss -Hltn | grep :2380").status.success());
    adopt(&site, "").never_says(&["loses nothing"]);
    let ran = site.run("repair --take-over --yes").exits(3).says(&["of 5 keys on etcd1", KEEP_OLD, KEEP_NEW]);
    site.run(&format!("backup verify {}", saved_backup(&ran))).exits(0);
    site.run("remove etcd1 --take-over --yes").fails(4, "own-writes").says(&["--discard-writes"]);
    assert_eq!(site.lab.read("node01", "ls /var/lib/etcd"), "member");

    site.lab.read("node02", "systemd-run -q sh -c 'while sleep 1; do /root/ctl put busy x; done'");
    for words in [KEEP_OLD, "remove etcd1 --discard-writes --take-over"] {
        let terminal = Terminal::open(&site, &format!("etcd-ha {words}"));
        let (_, screen) = terminal.answer(&[(", to continue: ", "no\n"), ("[Y/n] ", "n\n")]);
        assert!(screen.contains("of 5 keys on etcd1") && screen.contains("nothing was changed"), "{screen}");
    }
    let ran = site.run_with(&format!("{KEEP_OLD} --yes-restore lab")).exits(0);
    assert_eq!([1, 2, 3].map(|host| count(&site, host, "old/")), [5; 3]);
    let of_others = ran.line_with("snapshot from before");
    site.run(&format!("backup put-back {} --prefix new/", of_others.rsplit(' ').next().unwrap())).exits(0);
    assert_eq!(count(&site, 1, "new/"), 20);
}

pub fn both_sides_are_offered_if_the_old_data_wins_the_election() {
    let site = founded_again(true);
    site.lab.read("node03", "systemctl stop etcd");
    site.lab.read("node01", "systemctl start --no-block etcd");
    eventually("the member leads", LIMIT, || {
        site.lab
            .exec("node01", "journalctl _PID=$(systemctl show etcd -p MainPID --value) | grep 'became leader'")
            .status
            .success()
    });
    site.lab.read("node03", "systemctl start --no-block etcd");
    adopt(&site, "").never_says(&["loses nothing"]);
    let ran = site.run("repair --take-over --yes").exits(3).says(&["of 5 keys on etcd1", KEEP_OLD, "--from etcd2"]);
    site.run(&format!("backup verify {}", saved_backup(&ran))).exits(0);
    site.run_with(&format!("{KEEP_OLD} --yes-restore lab")).exits(0);
    assert_eq!([1, 2, 3].map(|host| count(&site, host, "old/")), [5; 3]);
}

pub fn a_stopped_member_is_not_started_into_another_history() {
    let site = founded_again(false);
    adopt(&site, "");
    site.run("repair --dry-run").exits(3).says(&["etcd1 has 5 keys at revision 6", "has 20 keys at revision 21"]);
    site.run("deploy --take-over --yes").exits(4).says(&["may have writes that the other members lack"]);

    for host in ["node02", "node03"] {
        site.lab.read(host, "systemctl stop etcd");
    }
    site.run("repair --yes").exits(3).says(&[KEEP_OLD, "--from etcd2"]);
    start(&site, &["node02", "node03"]);
    let backup = saved_backup(&site.run("repair --yes").exits(3).says(&[KEEP_OLD, KEEP_NEW]));
    assert_eq!(site.lab.read("node01", "systemctl is-active etcd || :"), "inactive");

    site.run_with(KEEP_NEW).exits(0).says(&[&backup]).is_healthy(3);
    site.run(&format!("backup put-back {backup} --prefix old/")).exits(0);
    assert_eq!([count(&site, 1, "old/"), count(&site, 1, "new/")], [5, 20]);
}

pub fn a_database_that_is_ahead_of_its_log_is_recovered() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put key backed-up");
    site.run("backup").exits(0);
    site.lab.read("node01", "cp /var/lib/etcd/member/wal/*.wal /root");
    for value in 1..=9 {
        members.etcdctl(1, &format!("put key {value}"));
    }
    site.lab.read("node01", "systemctl stop etcd; cp /root/*.wal /var/lib/etcd/member/wal");
    for host in ["node02", "node03"] {
        site.lab.read(host, "systemctl stop etcd; rm -r /var/lib/etcd/member");
    }
    site.lab.read("node01", "systemctl start --no-block etcd");
    site.run("repair --dry-run").says(&["etcd-ha recover"]);
    site.run(RECOVER).exits(0).never_says(&["may lose less", "may lack the last writes"]).is_healthy(3);
    assert_eq!(members.etcdctl(2, "get key --print-value-only"), "9");

    for (damage, value) in
        [("dd if=/dev/zero of=$(ls wal/*.wal) bs=256K count=1 conv=notrunc", "10"), ("rm -r wal", "11")]
    {
        members.etcdctl(1, &format!("put key {value}"));
        site.lab.read("node01", &format!("systemctl stop etcd; cd /var/lib/etcd/member; {damage}"));
        for host in ["node02", "node03"] {
            site.lab.read(host, "systemctl stop etcd; rm -r /var/lib/etcd/*");
        }
        site.run("repair --yes").exits(3).says(&["etcd-ha recover -i lab.yaml --from node01"]);
        site.run(&format!("{RECOVER} --from node01")).exits(0).says(&["may lack the last writes"]).is_healthy(3);
        assert_eq!(members.etcdctl(2, "get key --print-value-only"), value);
    }
}
