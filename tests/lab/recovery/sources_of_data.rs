//! The first advice gets all data back that is still somewhere.

use crate::members::{Members, node};
use crate::site::{Inventory, Ran, Site, shell};
use crate::waiting::eventually;
use std::time::Duration;

const DATABASE: &str = "/var/lib/etcd/member/snap/db";

/// Runs the first command in the output that replaces the data, and returns that command.
fn follow_first_choice(site: &Site, advice: &Ran) -> String {
    eprintln!("{}", advice.report());
    let commands = ["etcd-ha recover", "etcd-ha restore", "etcd-ha deploy"];
    let is_choice = |line: &&str| commands.iter().any(|command| line.trim().starts_with(command));
    let line = advice.stdout.lines().find(is_choice).unwrap_or_else(|| panic!("no choice: {}", advice.report()));
    let command = line.trim().trim_start_matches("etcd-ha ");
    let consent = if command.starts_with("deploy") { "" } else { " --yes-restore lab" };
    site.run_printed_line(&format!("{command}{consent}")).exits(0);
    command.to_owned()
}

fn start_until_it_fails(site: &Site) {
    site.lab.read("node01", "systemctl start --no-block etcd");
    let has_crashed = || site.lab.read("node01", "systemctl show --value -p NRestarts etcd") != "0";
    eventually("etcd has crashed", Duration::from_secs(30), has_crashed);
}

pub fn a_log_gets_a_backup_or_an_older_database_as_its_base() {
    let site = Site::up(1).with_release();
    site.write(&Inventory { settings: "snapshot-count: 20".to_owned(), ..site.inventory(1..=1) });
    site.run("deploy").exits(0);
    let members = Members::of(&site, 1);
    let write_keys = |prefix: &str, count: usize| {
        let etcdctl = members.etcdctl_line(1);
        site.lab.read("node01", &format!("for key in $(seq {count}); do {etcdctl} put /{prefix}/$key 1; done"));
    };
    let count_keys = || members.etcdctl(1, "get / --prefix --keys-only").split_whitespace().count();

    // The disk has lost the database's last writes, and there is no backup.
    write_keys("first", 5);
    site.lab.read("node01", &format!("systemctl stop etcd; cp -p {DATABASE} /root/old.db; systemctl start etcd"));
    write_keys("second", 50);
    site.lab.read("node01", &format!("systemctl stop etcd; cp -p /root/old.db {DATABASE}"));
    start_until_it_fails(&site);
    let advice = site.run("explain").exits(3).says(&["older than the newest raft snapshot"]);
    follow_first_choice(&site, &advice);
    assert_eq!(count_keys(), 55);

    // The log of a restored cluster lacks the restored keys, so only a backup can take the place of a damaged database.
    site.run("backup").exits(0);
    write_keys("third", 30);
    site.lab.break_member(1, "stop damage-database");
    start_until_it_fails(&site);
    assert!(follow_first_choice(&site, &site.run("explain").exits(3)).starts_with("recover"));
    assert_eq!(count_keys(), 85);

    // All data of the host is gone, and the newest backup is cut off.
    write_keys("fourth", 5);
    let intact = site.run("-o json backup").exits(0).stdout;
    write_keys("fifth", 5);
    std::thread::sleep(Duration::from_secs(1));
    let cut_off = site.run("-o json backup").exits(0).stdout;
    let path_of =
        |json: &str| serde_json::from_str::<serde_json::Value>(json).unwrap()["backup"].as_str().unwrap().to_owned();
    shell(&site.path(""), &format!("truncate -s 5000 '{}'", path_of(&cut_off)));
    site.lab.break_member(1, "stop delete-data");
    let advice = site.run("explain").exits(3).says(&["damaged"]);
    assert!(follow_first_choice(&site, &advice).contains(&path_of(&intact)));
    assert_eq!(count_keys(), 90);
}

/// Leaves only the data folder, with an owner for whom the host has no account.
fn install_new_system(site: &Site, host: usize) {
    let script = "systemctl disable --now --quiet etcd; for unit in /etc/systemd/system/etcd*.timer; do \
        systemctl disable --now --quiet ${unit##*/} || :; done; \
        rm -rf /etc/etcd /opt/etcd /etc/systemd/system/etcd* /usr/local/bin/etcd* /var/log/etcd* /var/backups/etcd*; \
        systemctl daemon-reload; userdel etcd; chown -R 4321:4321 /var/lib/etcd";
    site.lab.read(&node(host), script);
}

pub fn data_disks_outlive_their_systems() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let value_on = |host: usize| members.etcdctl(host, "get key --print-value-only");
    let list_ids = || members.etcdctl(1, "member list");
    site.run("backup").exits(0);
    members.etcdctl(1, "put key first");
    let ids = list_ids();

    install_new_system(&site, 3);
    site.run("explain").exits(3).says(&["etcd-ha repair"]);
    site.run("repair").exits(0);
    assert_eq!((value_on(3), list_ids()), ("first".to_owned(), ids));

    // One member is behind, and another one serves a snapshot that was restored by hand. That one is no vote for the quorum.
    members.etcdctl(1, "snapshot save /root/early.db");
    site.lab.read("node02", "systemctl stop etcd");
    members.etcdctl(3, "put key newest");
    site.lab.read("node03", "systemctl stop etcd");
    let by_hand = "systemctl kill -s KILL etcd; systemctl stop etcd; cd /root; etcdutl snapshot restore early.db --data-dir new; \
        rm -r early.db /var/lib/etcd/member; mv new/member /var/lib/etcd; chown -R etcd /var/lib/etcd; systemctl start etcd";
    site.lab.read("node01", by_hand);
    site.run("explain").exits(3).says(&["etcd-ha repair"]);
    site.run("repair").exits(0);
    assert_eq!(value_on(1), "newest");
    let ids = list_ids();

    // Two of the disks are from before the last write, and must not outvote the third.
    for host in ["node01", "node02"] {
        site.lab.read(host, "systemctl stop etcd; cp -a /var/lib/etcd/member /root/stale; systemctl start etcd");
    }
    members.etcdctl(3, "put key acknowledged");
    (1..=3).for_each(|host| install_new_system(&site, host));
    for host in ["node01", "node02"] {
        site.lab.read(host, "rm -r /var/lib/etcd/member; mv /root/stale /var/lib/etcd/member");
    }
    site.run("deploy").fails(4, "data.kept-disk").never_says(&["did not set up"]);
    assert!(follow_first_choice(&site, &site.run("explain").exits(3)).ends_with("--take-over"));
    assert_eq!((value_on(2), list_ids()), ("acknowledged".to_owned(), ids));
    site.run("plan --detailed-exitcode").exits(0);

    // One disk is no quorum, and still has more than the backup.
    members.etcdctl(1, "put key second");
    assert_eq!(value_on(2), "second");
    (1..=3).for_each(|host| install_new_system(&site, host));
    for host in ["node01", "node03"] {
        site.lab.read(host, "rm -r /var/lib/etcd/member");
    }
    site.lab.read("node02", "cp -a /var/lib/etcd/member /root/old-disk");
    site.run("deploy --take-over").fails(4, "kept-disk.no-quorum");
    assert!(follow_first_choice(&site, &site.run("explain").exits(3)).starts_with("recover"));
    assert_eq!(value_on(3), "second");

    // The disk from before that recovery is back, and a backup has later writes.
    members.etcdctl(1, "put key third");
    site.run("backup").exits(0);
    (1..=3).for_each(|host| install_new_system(&site, host));
    (1..=3).for_each(|host| _ = site.lab.read(&node(host), "rm -rf /var/lib/etcd/* /var/lib/etcd/.[!.]*"));
    site.lab.read("node02", "mv /root/old-disk /var/lib/etcd/member");
    assert!(follow_first_choice(&site, &site.run("explain").exits(3)).starts_with("restore"));
    assert_eq!(value_on(2), "third");
}

pub fn another_data_folder_is_found() {
    let site = Site::deployed_alone();
    let members = Members::of(&site, 1);
    let value_of = |key: &str| members.etcdctl(1, &format!("get {key} --print-value-only"));
    let run_line = |advice: &Ran, words: &str| {
        site.run_printed_line(advice.line_with(words).trim().trim_start_matches("etcd-ha ")).exits(0);
    };
    members.etcdctl(1, "put early yes");
    site.run("backup").exits(0);
    site.lab.read("node01", "systemctl stop etcd; cp -a /var/lib/etcd/member /root/early; systemctl start etcd");
    members.etcdctl(1, "put late yes");

    // The data is on the host, but not where etcd looks for it.
    for accident in [
        "mv member member.bak",
        "mv member/* .; rmdir member",
        "rmdir snap || :; mkdir /srv/parts; mv member/* /srv/parts",
        "mkdir /srv/disk; mv member /srv/disk/data; ln -s /mnt/disk/data member",
        "mkdir /mnt/empty; mount --bind /mnt/empty /var/lib/etcd",
    ] {
        site.lab.read("node01", &format!("systemctl stop etcd; cd /var/lib/etcd; {accident}"));
        let advice = site.run("explain").exits(3).says(&["loses nothing"]);
        let finding = advice.stdout.split("\n\n").find(|finding| finding.contains("loses nothing")).unwrap();
        let first_advice = finding.split("only if it is an older copy").next().unwrap();
        for command in first_advice.lines().filter_map(|line| line.trim().strip_prefix("etcd-ha ")) {
            site.run_printed_line(command).exits(0);
        }
        assert_eq!(value_of("late"), "yes", "{accident}");
    }

    // Somebody has put older data in its place.
    let swap = "systemctl stop etcd; mkdir /var/lib/etcd.bak; mv /var/lib/etcd/member /var/lib/etcd.bak; \
        mv /root/early /var/lib/etcd/member; systemctl start etcd";
    site.lab.read("node01", swap);
    site.run("undelete late").exits(1).says(&["/var/lib/etcd.bak", "backup put-back"]);
    let unit = "/etc/systemd/system/other.service";
    site.lab
        .read("node01", &format!("printf '[Service]\\nExecStart=/bin/etcd --data-dir=/var/lib/etcd.bak\\n' >{unit}"));
    site.run("explain").exits(0).never_says(&["etcd.bak"]);
    site.lab.read("node01", &format!("rm {unit}"));
    run_line(&site.run("explain").exits(0), "backup put-back");
    assert_eq!((value_of("early"), value_of("late")), ("yes".to_owned(), "yes".to_owned()));

    // The prefix that the user names has only a part of what a request has deleted.
    members.etcdctl(1, "del early m");
    site.run("undelete early --yes").exits(0).says(&["the same request deleted 1 more key"]);

    // fsck has lost the names of the files.
    members.etcdctl(1, "put last yes");
    let orphan = "mkdir -p lost+found; mv member/snap/db lost+found/#131074; rm -r member /var/lib/etcd.bak";
    site.lab.read("node01", &format!("systemctl stop etcd; cd /var/lib/etcd; {orphan}"));
    assert!(follow_first_choice(&site, &site.run("explain").exits(3)).contains("#131074"));
    assert_eq!(value_of("last"), "yes");
}

pub fn data_is_found_by_its_content() {
    let site = Site::deployed_alone();
    let members = Members::of(&site, 1);
    let etcdctl = members.etcdctl_line(1);
    let value = || members.etcdctl(1, "get key --print-value-only");
    members.etcdctl(1, "put key backed-up");

    // Each accident comes after a backup and a later write. `older` is newer by its time, and older by its content.
    let save = format!("{etcdctl} snapshot save");
    for (case, accident) in [
        ("snapshot", format!("{save} '/root/before the change'; systemctl stop etcd; rm -r member")),
        ("archive", "systemctl stop etcd; tar -czf /tmp/data.tgz member; rm -r member".to_owned()),
        ("gzipped", "systemctl stop etcd; gzip member/snap/db member/wal/*.wal".to_owned()),
        // The log of a restored cluster needs a base, and only that snapshot is left.
        (
            "base",
            format!(
                "{etcdctl} put key early; {save} /srv/base.db; {etcdctl} put key base; systemctl stop etcd; rm member/snap/*"
            ),
        ),
    ] {
        site.run("backup").exits(0);
        site.lab.read("node01", &format!("rm -f /root/older.db; {save} /root/older.db"));
        members.etcdctl(1, &format!("put key {case}"));
        site.lab.read("node01", &format!("cd /var/lib/etcd; {accident}; touch -d '+1 hour' /root/older.db"));
        if case == "base" {
            shell(&site.path(""), "rm -r lab.backups; find . -path '*etcd-ha/lab/*' -name '*.db*' -delete");
            site.lab.read("node01", "rm /root/older.db");
        }
        follow_first_choice(&site, &site.run("explain").exits(3).never_says(&["backups exist"]));
        assert_eq!(value(), case);
    }

    // Only the log was moved, and it has a write that the database lacks.
    site.lab.read("node01", &format!("systemctl stop etcd; cp -p {DATABASE} /root/stale; systemctl start etcd"));
    members.etcdctl(1, "put key logged");
    site.lab.read(
        "node01",
        &format!("systemctl stop etcd; mv /root/stale {DATABASE}; mv /var/lib/etcd/member/wal /srv/log"),
    );
    let advice = site.run("explain").exits(3).says(&["/srv/log"]);
    let first_advice = advice.stdout.split("only if it is an older copy").next().unwrap();
    for command in first_advice.lines().filter_map(|line| line.trim().strip_prefix("etcd-ha ")) {
        site.run_printed_line(command).exits(0);
    }
    assert_eq!(value(), "logged");

    // Another tool has edited the data folder, so the member serves an empty cluster.
    let edit =
        "sed -i '/^ETCD_DATA_DIR=/s,/var/lib/etcd,&/default,' /etc/etcd/active/etcd.conf; systemctl restart etcd";
    site.lab.read("node01", edit);
    let advice = site.run("explain").says(&["etcd.conf was edited"]).never_says(&["change of the inventory"]);
    site.run_printed_line(advice.line_with("backup put-back").trim().trim_start_matches("etcd-ha ")).exits(0);
    assert_eq!(value(), "logged");
}

pub fn kept_disks_keep_their_version_and_their_passwords() {
    let site = Site::up(3).with_release();
    site.write_file("root.password", "a secret of root\n");
    let auth = "auth: { enabled: true, password: { file: root.password } }\n".to_owned();
    let inventory = Inventory { sections: auth, ..site.inventory(1..=3) };
    site.write(&inventory);
    site.run("deploy").exits(0);
    let value = || site.run_with("etcdctl -i lab.yaml get key --print-value-only").exits(0).stdout.trim().to_owned();
    let read_version = || site.lab.read("node02", "etcd --version | head -n 1 | cut -d . -f 1,2");
    site.run_with("etcdctl -i lab.yaml put key kept").exits(0);
    let version = read_version();

    (1..=3).for_each(|host| install_new_system(&site, host));
    site.lab.run(&["cut", "node03"]);
    site.run("deploy --take-over").never_says(&["did not set up"]);
    assert!(!site.lab.exec("node01", "test -e /etc/etcd/active").status.success());
    site.lab.run(&["heal", "node03"]);
    site.run("deploy --take-over --dry-run").exits(0);
    assert!(!site.lab.exec("node01", "test -e /etc/etcd").status.success());
    // The inventory has lost a host, too.
    site.write(&Inventory { hosts: inventory.hosts[..2].to_vec(), ..inventory });
    site.run("deploy --take-over --prune").exits(0);
    assert_eq!((value(), read_version()), ("kept".to_owned(), version));
    assert_eq!(site.run_with("etcdctl -i lab.yaml member list").exits(0).stdout.lines().count(), 2);

    // The database that a log lacks comes first if it has more than the intact member.
    site.lab.read("node01", "systemctl stop etcd; cp -a /var/lib/etcd/member /root/stale; systemctl start etcd");
    site.wait_until_healthy();
    site.run_with("etcdctl -i lab.yaml put key later").exits(0);
    site.lab.read("node02", "sleep 1; systemctl stop etcd; rm -r /var/lib/etcd/member/wal");
    site.lab.read("node01", "systemctl stop etcd; rm -r /var/lib/etcd/member; mv /root/stale /var/lib/etcd/member");
    assert!(follow_first_choice(&site, &site.run("explain").exits(3)).contains("--from node02"));
    assert_eq!(value(), "later");
}
