//! `backup`, and the backups that the members take by themselves.

use crate::members::{Members, node};
use crate::program::program;
use crate::s3::{S3, SECRET};
use crate::site::{Inventory, Ran, Site, files_below, shell};
use crate::waiting::eventually;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(120);

/// The first backup that a command printed.
fn name(ran: Ran) -> String {
    ran.stdout.split_once(": ").unwrap().0.to_owned()
}

pub fn a_backup_is_proven_and_a_bad_one_is_refused() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    for words in ["put a/1 one", "put a/2 two", "put truth the-whole-truth", "put b x", "del b", "compact 6"] {
        members.etcdctl(1, words);
    }
    let ran = site.run("backup").exits(0).says(&["3 keys at revision 6, verified against node0", " and node0"]);
    let file = name(ran);
    assert_eq!(fs::metadata(site.path(&file)).unwrap().permissions().mode() & 0o777, 0o600);
    for words in ["del a/1", "put a/2 changed", "put c new"] {
        members.etcdctl(1, words);
    }
    site.run("backup list").exits(0).says(&[&file]);
    assert_eq!(site.run("backup diff latest").exits(0).stdout, "deleted  a/1\nchanged  a/2\nadded    c\n");
    assert_eq!(site.run("backup get latest --prefix a/").exits(0).stdout, "a/1\none\na/2\ntwo\n");
    site.run("backup get latest b").exits(1).says(&["no key `b`"]);
    let put_back = format!("backup get latest a/1 | '{}' etcdctl put a/1", program().display());
    site.run_printed_line(&put_back).exits(0);
    assert_eq!(site.run("backup diff latest --prefix a/1").exits(0).stdout, "");

    // The private etcd and its data go away, even if the controller is killed.
    let mut drill = site.start("backup verify latest --drill");
    drill.read_until("restoring it");
    let drills = || shell(&site.path("state/etcd-ha/lab"), "ls incoming 2>/dev/null || :").contains("drill-");
    eventually("the drill has begun", LIMIT, drills);
    drill.kill();
    site.run("backup verify latest --drill").exits(0).says(&["drill passed: the restored etcd serves 3 keys"]);
    eventually("nothing is left", LIMIT, || !drills());

    let before = site.host_states(1..=3);
    let good = fs::read(site.path(&file)).unwrap();
    let mut flipped = good.clone();
    flipped[good.len() / 2] ^= 1;
    for (file, bytes, reason) in [
        (file.as_str(), &flipped[..], "its SHA-256 is not the one in its manifest"),
        (&file, &good[..8192], "it is truncated: it has 8192 bytes"),
        ("plain.db", &flipped, "the snapshot is damaged"),
        ("plain.db", &good[..8192], "is truncated"),
    ] {
        fs::write(site.path(file), bytes).unwrap();
        site.run(&format!("backup verify {file}")).exits(4).says(&[reason]);
        site.run(&format!("restore {file} --yes-restore lab")).fails(4, "task.bad-backup").says(&[reason]);
    }
    let other = concat!(env!("CARGO_MANIFEST_DIR"), "/../../crates/etcd/src/snapshot/etcd-3.5.16.db");
    site.run(&format!("restore {other} --yes-restore lab")).fails(4, "restore.other-cluster");
    site.run(&format!("restore {other} --other-cluster --dry-run")).exits(0);

    // These hosts have no programs for copies.
    site.write_file("s3.env", "AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b\n");
    let sections = "backup: { schedule: often, targets: [{ to: 's3://b', member_credentials: { file: s3.env } }] }\n";
    site.write(&Inventory { sections: sections.to_owned(), ..site.inventory(1..=3) });
    site.run("deploy").exits(1).says(&["does not accept `backup.schedule`", "need `curl`", "apt-get install curl"]);
    site.write(&Inventory { sections: "backup: { schedule: '*-02-30' }\n".to_owned(), ..site.inventory(1..=3) });
    site.run("deploy").exits(1).says(&["names no time in the future"]);
    site.assert_unchanged(&before);

    site.write(&site.inventory(1..=3));
    let change = "systemctl stop etcd; sed -i s/the-whole-truth/another-truth!!/ /var/lib/etcd/member/snap/db; systemctl start etcd";
    site.lab.read("node03", change);
    eventually("node03 serves its other data", LIMIT, || site.run("health").contains("differs from the majority's"));
    site.run("backup --from node03 -o json")
        .fails(4, "backup.bad-source")
        .says(&["the data of node03 differs from that of node0"]);
    site.run("backup --from node01").exits(0).says(&["that of node03, which is stale or damaged"]);
    site.run("restore latest --dry-run").exits(0).says(&["take a snapshot of member"]).never_says(&["member `node03`"]);
}

/// Has the members take a backup as their timers would, without waiting.
fn trigger(site: &Site) {
    (1..=3).for_each(|host| drop(site.lab.read(&node(host), "systemctl start --no-block etcd-ha-backup")));
}

fn wait_for_jobs(site: &Site) {
    let state = |host| site.lab.read(&node(host), "systemctl is-active etcd-ha-backup || :");
    eventually("the jobs have ended", LIMIT, || (1..=3).all(|host| state(host) != "activating"));
}

pub fn backups_reach_s3_and_ssh_targets_that_restart() {
    let site = Site::up_from(4, "clients").with_release();
    let mut s3 = S3::up(&site);
    site.write_file("backup.key", &site.lab.read("node04", "age-keygen | tee /root/key"));
    let (recipient, ssh) = (
        site.lab.read("node04", "age-keygen -y /root/key"),
        format!("ssh://ops@{}/home/ops/etcd", site.lab.address(4)),
    );
    let member_key = shell(&site.path(""), "ssh-keygen -q -t ed25519 -N '' -f member && cat member.pub");
    let (endpoint, public_key) = (s3.endpoint(), site.lab.read("node04", "cat /etc/ssh/ssh_host_ed25519_key.pub"));
    let write = |more: &str| {
        let sections = format!(
            "backup:\n  {more}\n  keep: {{ last: 2 }}\n  targets:\n\
             \x20 - {{ to: 's3://backups/lab', endpoint: '{endpoint}', ca: s3.pem, credentials: {{ command: cat s3.env }}, \
             member_credentials: {{ file: s3.env }} }}\n\
             \x20 - {{ to: '{ssh}', public_key: '{public_key}', member_credentials: {{ file: member }} }}\n"
        );
        site.write(&Inventory { sections, ..site.inventory(1..=3) });
    };
    let encrypted = |more: &str| {
        write(&format!("{more}\n  encrypt: {{ recipients: {recipient}, identity: {{ file: backup.key }} }}"))
    };
    encrypted("schedule: '2099-01-01'");
    site.run("deploy").exits(1).says(&["cannot copy to ssh://"]).never_says(&[SECRET]);
    let find = format!("grep -rl {SECRET} /etc /var/log | xargs stat -c '%a %U'");
    assert_eq!(site.lab.read("node01", &find), "600 root");
    // The members' key can only add backups, as the guide describes it.
    let receive = site.lab.read("node01", "cat /etc/etcd/backup-job/2.receive.sh");
    fs::write(site.lab.folder().join("node04/m/home/ops/receive.sh"), receive).unwrap();
    site.lab.read(
        "node04",
        &format!("echo 'restrict,command=\"sh receive.sh\" {member_key}' >>/home/ops/.ssh/authorized_keys"),
    );
    site.run("deploy").exits(0).says(&["try the backup job again"]).never_says(&[SECRET]);
    site.run("deploy").exits(0).is_unchanged(3);
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put key in-plain-text");

    // One member takes the backup, and waits for a target that is down.
    s3.kill();
    trigger(&site);
    let taken = || {
        (1..=3)
            .map(|host| site.lab.read(&node(host), "ls /var/backups/etcd || :").matches(".db.age").count())
            .sum::<usize>()
    };
    eventually("a member has taken it", LIMIT, || taken() > 0);
    std::thread::sleep(Duration::from_secs(2));
    s3.start();
    wait_for_jobs(&site);
    site.run("status").exits(0).says(&["last good backup: ", " s ago"]).never_says(&["failed", "overdue"]);
    assert_eq!(taken(), 1);
    assert_eq!(site.run("backup list").exits(0).stdout.matches("not verified yet").count(), 3);
    assert_eq!(
        site.run("backup verify latest").exits(0).stdout.matches("1 key at revision 2, verified against").count(),
        3
    );
    assert_eq!(site.lab.read("node04", "cat /home/ops/etcd/*.age | grep -c in-plain-text || :"), "0");

    for line in site.run("backup list").stdout.lines().skip(1) {
        let copy = line.split(' ').next().unwrap();
        assert_eq!(site.run(&format!("backup get {copy} key")).exits(0).stdout, "in-plain-text");
    }

    // With authentication, the members need a certificate for it.
    site.run("certs issue --name backup").exits(0);
    for words in [
        "user add root:x",
        "user add backup:x",
        "role add root",
        "user grant-role root root",
        "user grant-role backup root",
        "auth enable",
    ] {
        members.etcdctl(1, words);
    }
    trigger(&site);
    wait_for_jobs(&site);
    site.run("status").says(&["its last backup failed"]);
    encrypted(
        "schedule: '*:*:0/10'\n  client: { cert: lab.pki/clients/backup.pem, key: lab.pki/clients/backup-key.pem }",
    );
    site.run("deploy").exits(0);
    let at_ssh = || site.lab.read("node04", "ls /home/ops/etcd").matches(".json").count();
    eventually("the timer has taken two more", LIMIT, || at_ssh() >= 3);
    (1..=3).for_each(|host| drop(site.lab.read(&node(host), "systemctl stop etcd-ha-backup.timer")));
    wait_for_jobs(&site);
    site.run("backup prune --dry-run").exits(0).says(&["would delete s3://backups/lab/lab-"]);
    site.run("backup").exits(0).says(&["deleted s3://backups/lab/lab-", &format!("deleted {ssh}/lab-")]);
    assert_eq!((at_ssh(), files_below(&site.path("s3/backups")).len()), (2, 4));
    site.lab.read(
        "node04",
        "for file in /home/ops/etcd/*.age; do age -d -i /root/key $file | grep -q in-plain-text || exit; done",
    );
    site.run("restore latest --yes-restore lab").exits(0).is_healthy(3);
    site.run_with("etcdctl auth disable").exits(0);

    // The controller's uploads, large enough for several parts, survive a restart in the middle.
    write("schedule: '*:*:0/10'");
    let fill =
        format!("for n in $(seq 15); do head -c 1300000 /dev/urandom | {} put large/$n; done", members.etcdctl_line(1));
    site.lab.read("node01", &fill);
    site.lab.run(&["rate", "node04", "4mbit"]);
    let mut run = site.start("backup");
    let has_part = || {
        fs::read_dir(site.path("s3"))
            .unwrap()
            .flatten()
            .any(|file| file.file_name().to_string_lossy().starts_with(".upload"))
    };
    let begun = std::time::Instant::now();
    while !has_part() {
        assert!(begun.elapsed() < LIMIT, "no upload in parts");
        std::thread::sleep(Duration::from_millis(5));
    }
    s3.kill();
    // Otherwise the server may be back before the next request.
    run.read_until("cannot write to `s3://");
    s3.start();
    eventually("the upload has begun", LIMIT, || site.lab.read("node04", "ls -A /home/ops/etcd").contains(".incoming"));
    site.lab.run(&["kill", "node04"]);
    site.lab.run(&["start", "node04"]);
    site.lab.run(&["rate", "node04", "off"]);
    run.wait()
        .exits(0)
        .says(&["cannot write to `s3://", "cannot write to `ssh://", "trying again"])
        .never_says(&[SECRET, "X-Amz"]);
    assert_eq!(site.run("backup verify latest").exits(0).stdout.matches("16 keys").count(), 2);

    eventually("status warns", LIMIT, || site.run("status").contains("two backups are overdue"));
    site.run("destroy --data --no-snapshot --yes-destroy lab").exits(0);
    assert_eq!(site.lab.read("node01", "ls -d /etc/etcd /etc/systemd/system/etcd* 2>/dev/null || :"), "");
}
