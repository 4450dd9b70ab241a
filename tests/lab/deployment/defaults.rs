//! What a cluster gets without being asked: compaction, backups, and a comparison of its data.

use crate::members::{Members, node};
use crate::site::{Inventory, Site};
use crate::versions::version_of;
use crate::waiting::eventually;
use std::time::Duration;

const WIPE: &str = "systemctl disable -q --now etcd etcd-ha-backup.timer; rm -r /etc/systemd/system/etcd* /etc/etcd /opt/etcd \
    /var/lib/etcd; systemctl daemon-reload";

/// Does what the timers do at the full hour, and waits for the end.
pub fn run_round(site: &Site, hosts: usize) {
    std::thread::scope(|scope| {
        for host in 1..=hosts {
            scope.spawn(move || site.lab.exec(&node(host), "systemctl reset-failed; systemctl start etcd-ha-backup"));
        }
    });
}

pub fn backups_on(site: &Site, host: usize) -> Vec<String> {
    let names = site.lab.read(&node(host), "ls /var/backups/etcd 2>/dev/null | grep '[.]db' || :");
    names.lines().map(str::to_owned).collect()
}

/// The retention that each member has logged at its last start.
pub fn logged_retentions(site: &Site, hosts: usize) -> Vec<String> {
    let script = "journalctl -u etcd -o cat | grep -o 'compaction-retention\":\"[^\"]*' | tail -n 1 | cut -d '\"' -f 3";
    (1..=hosts).map(|host| site.lab.read(&node(host), script)).collect()
}

pub fn the_shortest_inventory_compacts_and_survives_the_loss_of_all_data() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    assert_eq!(logged_retentions(&site, 3), ["24h0m0s"; 3]);
    for host in 1..=3 {
        let timer = site.lab.read(&node(host), "systemctl show etcd-ha-backup.timer -p ActiveState -p TimersCalendar");
        assert!(timer.contains("ActiveState=active") && timer.contains("*-*-* *:00:00"), "{timer}");
    }
    members.etcdctl(1, "put key kept");
    run_round(&site, 3);
    site.run("status --strict").exits(0).says(&["last good backup: ", "data last compared: just now"]);

    for host in 1..=3 {
        site.lab.read(&node(host), "systemctl stop etcd; rm -r /var/lib/etcd");
    }
    site.run("restore latest --yes-restore lab").exits(0);
    assert_eq!(members.etcdctl(2, "get key --print-value-only"), "kept");
    assert_eq!(logged_retentions(&site, 3), ["24h0m0s"; 3]);

    // Reinstalled hosts do not get an empty cluster beside its backups.
    (1..=3).for_each(|host| _ = site.lab.read(&node(host), WIPE));
    site.run("deploy").fails(4, "change.empty-twin").says(&["backups exist", "--new-cluster", "replace HOST --with"]);
    assert_eq!(site.pids(), [0; 3]);
    site.run("deploy --new-cluster").exits(0).is_healthy(3);
    site.run("destroy --data --yes-destroy lab").exits(0);
    // The hosts tell that to a colleague, too.
    crate::site::shell(&site.path(""), "find . -name 'destroyed-*' -delete");
    site.run("deploy").exits(0).is_healthy(3);
}

pub fn the_inventory_wins_over_the_defaults() {
    let site = Site::up(1).with_release();
    let write = |settings: &str, sections: &str| {
        site.write(&Inventory {
            settings: settings.to_owned(),
            sections: sections.to_owned(),
            ..site.inventory(1..=1)
        });
    };
    write("auto-compaction-retention: 0", "auto_maintain: false\nbackup: { schedule: never }\n");
    let defects = etcd::version::short_warning(&site.version.parse().unwrap());
    assert_eq!(site.run("deploy").exits(0).contains("has known defects"), defects.is_some());
    assert_eq!(logged_retentions(&site, 1), ["0s"]);
    assert_eq!(site.lab.read("node01", "ls /etc/systemd/system | grep etcd"), "etcd.service");
    Members::of(&site, 1).etcdctl(1, "put key value");

    write("", "");
    site.run("plan").exits(0).says(&["before compaction begins", "auto-compaction-retention", "backup timer (hourly)"]);
    site.run("deploy").exits(0).says(&["before compaction begins"]).never_says(&["has known defects"]);
    assert_eq!(logged_retentions(&site, 1), ["24h0m0s"]);
    site.run("deploy").exits(0).is_unchanged(1);
    site.run("rollback").exits(0);
    assert_eq!(logged_retentions(&site, 1), ["0s"]);
    assert_eq!(site.lab.read("node01", "ls /etc/systemd/system | grep etcd"), "etcd.service");
    site.run("deploy").exits(0);

    // The only member does not restart for a default alone.
    write("", "auth: { enabled: false }\nclients: { api: { kind: kubernetes } }\n");
    let pid = site.pid(1);
    site.run("deploy").exits(0).says(&["compact beside Kubernetes", "--allow-outage"]);
    assert_eq!(site.pid(1), pid);
    site.run_printed_line(&crate::peer_port::command_of_strict_status(&site, "deploy")).exits(0);
    assert_eq!(logged_retentions(&site, 1), ["0s"]);
}

pub fn the_default_job_leaves_room_and_holds_no_secret_of_the_user() {
    let site = Site::up(1).with_release();
    site.write_file("password", "a-secret-of-the-user\n");
    crate::site::shell(&site.path(""), "chmod 600 password");
    let write = |backup: &str| {
        let sections = format!("auth: {{ enabled: true, user: root, password: {{ file: password }} }}\n{backup}\n");
        site.write(&Inventory { settings: "quota-backend-bytes: 64MiB".to_owned(), sections, ..site.inventory(1..=1) });
    };
    // 1088 MiB have to stay free. The old backups are sparse, so they cost no memory, and free nothing.
    site.lab.read("node01", "mkdir -p /var/lib/etcd /var/backups/etcd /disk; mount -t tmpfs -o size=1400m,mode=755 disk /disk
        mkdir /disk/data /disk/backups; mount --bind /disk/data /var/lib/etcd; mount --bind /disk/backups /var/backups/etcd");
    write("backup: { keep: { last: 5 }, targets: [{ to: s3://unreachable, endpoint: 'http://127.0.0.1:9' }] }");
    site.run("deploy --new-cluster").exits(0);
    assert_eq!(site.lab.read("node01", "grep -rl 'a-secret-of-the-user\\|unreachable' /etc/etcd || :"), "");
    for _ in 0..3 {
        run_round(&site, 1);
    }
    let backups = backups_on(&site, 1);
    assert_eq!(backups.len(), 3);
    site.run("status --strict").exits(0);

    // Other files leave the job 8 KiB too little, so its oldest backup goes.
    let free = "$(df --output=avail -k /disk | tail -n 1)";
    let database = "$(stat -c %s /var/lib/etcd/member/snap/db) / 1024";
    site.lab.read("node01", &format!("fallocate -l $(({free} - 1088 * 1024 - {database} + 8))K /disk/other"));
    run_round(&site, 1);
    let later = backups_on(&site, 1);
    assert!(!later.contains(&backups[0]) && later.last() > backups.last(), "{later:?}");
    assert!(site.lab.read("node01", &format!("echo {free}")).parse::<u64>().unwrap() >= 1088 * 1024);

    // The quota no longer fits, but twice the database and 1 GiB do.
    site.lab.read("node01", "fallocate -l 20M /disk/more");
    run_round(&site, 1);
    let on_small_disk = backups_on(&site, 1);
    assert_eq!(on_small_disk[..on_small_disk.len() - 1], later);
    site.run("status --strict").exits(0);

    // No deletion would make the next one fit, and etcd has room.
    site.lab.read("node01", "fallocate -l 120M /disk/more");
    run_round(&site, 1);
    assert_eq!(backups_on(&site, 1), on_small_disk);

    site.lab.read("node01", "fallocate -l 900M /disk/more");
    run_round(&site, 1);
    assert_eq!(backups_on(&site, 1), on_small_disk[on_small_disk.len() - 1..]);
    let needed = site.lab.read("node01", &format!("echo $((1024 + 2 * {database} / 1024))"));
    site.run("status").exits(0).says(&[&format!("needs {needed} MiB of space")]);
    site.run("status --strict").exits(3);
    site.run("deploy").exits(0).is_unchanged(1);

    // The hosts have no `age`.
    site.lab.read("node01", "rm /disk/other /disk/more /var/backups/etcd/lab-*");
    write("backup: { encrypt: { recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p] } }");
    site.run("deploy").exits(0).says(&["need `age`"]);
    site.run("status").says(&["need `age`"]);
    run_round(&site, 1);
    assert_eq!(site.lab.read("node01", "find /var/backups/etcd -type f -size +0"), "");
}

pub fn the_job_finds_wrong_data_in_a_large_database() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let put = members.etcdctl_line(1);
    site.lab.read(
        "node01",
        &format!("for n in $(seq 100); do head -c 1400000 /dev/zero | tr '\\0' x | {put} put filler/$n || exit; done"),
    );
    members.etcdctl(1, "put key the-right-value");
    site.run("status").exits(0).says(&["data last compared: not yet"]);
    run_round(&site, 3);
    site.run("status").exits(0).says(&["ago, by the backup job"]);

    let damage = "systemctl stop etcd; cd /var/lib/etcd/member/snap
        for at in $(grep -abo the-right-value db | cut -d : -f 1); do printf W | dd of=db bs=1 seek=$at conv=notrunc 2>/dev/null; done
        systemctl start etcd";
    // The leader is the last to take a backup, so another member has to notice.
    let damaged = members.leader();
    site.lab.read(&node(damaged), damage);
    eventually("it serves the wrong value", Duration::from_secs(60), || {
        members.etcdctl(damaged, "get key --print-value-only") == "Whe-right-value"
    });
    run_round(&site, 3);
    site.run("status").exits(3).says(&[&node(damaged)]);
    site.run("health").exits(3);
    site.run("repair").exits(0);
    assert_eq!(members.etcdctl(damaged, "get key --print-value-only"), "the-right-value");
    site.run("status").exits(0);
}

pub fn a_rescue_needs_only_the_release_of_its_backup() {
    let site = Site::deployed_alone();
    let members = Members::of(&site, 1);
    members.etcdctl(1, "put key kept");
    site.run("backup").exits(0);
    site.lab.read("node01", WIPE);
    crate::adoption::edit(&site, &format!("  version: {}\n", site.version), "  client_port: 2379\n");
    site.run("backup verify latest --drill").exits(0);
    site.run("restore latest --yes-restore lab").exits(0);
    assert_eq!(members.etcdctl(1, "get key --print-value-only"), "kept");
    assert!(members.etcdctl(1, "endpoint status").contains(&site.version));
}

pub fn an_inventory_without_a_version_keeps_that_of_its_cluster() {
    // The lab's own version may be the one that a new cluster gets.
    let site = Site::up_with(1, &version_of("trixie")).with_release();
    site.run("deploy").exits(0);
    site.write(&Inventory { settings: "heartbeat-interval: 110".to_owned(), ..site.inventory(1..=1) });
    crate::adoption::edit(&site, &format!("  version: {}\n", site.version), "");
    site.run("deploy").exits(0).is_healthy(1).never_says(&["take a snapshot of"]);
    let members = Members::of(&site, 1);
    assert_eq!(members.variable(1, "ETCD_HEARTBEAT_INTERVAL").as_deref(), Some("110"));
    assert!(members.binary(1).contains(&site.version));
    site.run("plan --detailed-exitcode").exits(0);
    site.run("status").exits(0).never_says(&[&etcd::version::recommended().to_string()]);
}

pub fn a_restore_onto_empty_hosts_takes_the_version_of_the_backup() {
    let version = version_of("bookworm");
    let site = Site::up_with(1, &version);
    site.run("deploy").exits(0);
    let members = Members::of(&site, 1);
    members.etcdctl(1, "put key kept");
    run_round(&site, 1);
    site.lab.read("node01", WIPE);
    crate::adoption::edit(&site, &format!("  version: {version}\n"), "  client_port: 2379\n");
    site.run("restore latest --yes-restore lab").exits(0);
    assert_eq!(members.etcdctl(1, "get key --print-value-only"), "kept");
    assert!(members.etcdctl(1, "endpoint status").contains(&version));
    assert_eq!(site.lab.read("node01", "systemctl is-active etcd-ha-backup.timer"), "active");
    assert_eq!(members.variable(1, "ETCD_AUTO_COMPACTION_RETENTION").as_deref(), Some("24h"));
    site.run("deploy").exits(0).is_unchanged(1);
}
