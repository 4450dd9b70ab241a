//! Members whose process is suspended, at a limit, or the only holder of its deleted files.

use crate::adoption::{adopt, existing};
use crate::members::Members;
use crate::site::Site;
use crate::waiting::eventually;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(60);
const FREEZE_GROUP: &str = "echo 1 >\"$(find /sys/fs/cgroup -path '*/etcd.service/cgroup.freeze')\"";

pub fn suspended_members_go_on_without_a_restart_or_a_takeover() {
    let site = existing(Site::up(3), "kubespray", None);
    adopt(&site, "");
    let processes = site.pids();
    site.lab.read("node01", "systemctl kill -s STOP etcd");
    site.lab.read("node02", FREEZE_GROUP);
    site.run("explain").exits(3).says(&["a signal has stopped its process", "its control group is frozen"]);
    site.run("repair --dry-run").says(&["continue etcd's process"]);
    site.run("repair --yes").exits(0).never_says(&["timed out", "recover"]);
    assert_eq!(site.pids(), processes);
    site.lab.read("node01", "/root/ctl put key value");

    // Without a quorum, the files come back before the process could notice that they are gone.
    site.lab.read("node01", "systemctl kill -s STOP etcd; rm -r /var/lib/etcd/member");
    site.lab.read("node02", "systemctl kill -s STOP etcd");
    site.run("repair --yes").exits(0).says(&["write the deleted data files back"]).never_says(&["timed out"]);
    assert_eq!(site.lab.read("node01", "/root/ctl get key --print-value-only").trim(), "value");

    // A unit that would start on an empty folder stays down, and the advice does not lead to that refusal.
    site.lab
        .read("node03", "systemctl stop etcd; sed -i 's|^ETCD_DATA_DIR=.*|ETCD_DATA_DIR=/srv/empty|' /etc/etcd.env");
    site.run("explain").exits(3).says(&["/srv/empty", "--take-over"]).never_says(&["repair will start"]);
    site.lab.read("node03", "ln -s /var/lib/etcd /srv/empty");
    site.run("explain").exits(3).says(&["repair will start"]);
    site.run("repair --yes").exits(0);
    site.lab.read("node03", "/root/ctl put key other");
}

pub fn a_single_member_keeps_the_data_in_its_deleted_files() {
    let site = Site::deployed_alone();
    let members = Members::of(&site, 1);
    for (deleted, commands) in [
        ("wal/*.wal", &["repair --yes"][..]),
        ("snap/db", &["repair --yes"]),
        ("wal/*.wal snap/db", &["stop --yes", "start"]),
    ] {
        site.lab.read("node01", &format!("cd /var/lib/etcd/member && rm {deleted}"));
        members.etcdctl(1, &format!("put key '{deleted}'"));
        site.run("explain")
            .exits(3)
            .says(&["serves from deleted files", "etcd-ha repair"])
            .never_says(&["empty cluster"]);
        for command in commands {
            site.run(command).exits(0);
        }
        assert_eq!(members.etcdctl(1, "get key --print-value-only").trim(), deleted);
    }
}

pub fn the_printed_signal_keeps_a_member_whose_folders_are_gone() {
    let site = Site::up(1).with_release();
    let mut inventory = site.inventory(1..=1);
    // With these, etcd never looks for old files, so the member does not exit at a moment of its own.
    inventory.settings = "max-wals: 0\nmax-snapshots: 0".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0);
    let members = Members::of(&site, 1);
    site.lab.read("node01", "rm -r /var/lib/etcd/member");
    members.etcdctl(1, "put key value");

    let advice = site.run("explain").exits(3).line_with("kill -STOP");
    let command = advice.split('`').find(|part| part.starts_with("kill ")).unwrap();
    site.lab.read("node01", command);
    let status = format!("cat /proc/{}/status", site.pid(1));
    eventually("etcd is suspended", LIMIT, || site.lab.read("node01", &status).contains("T (stopped)"));

    site.run("explain").exits(3).says(&["etcd-ha repair"]).never_says(&["kill -STOP"]);
    site.run("repair --yes").exits(0);
    assert_eq!(members.etcdctl(1, "get key --print-value-only").trim(), "value");
}

pub fn limits_are_named_and_no_restart_is_tried() {
    let site = Site::deployed_alone();
    site.lab.read(
        "node01",
        "cd /etc/systemd/system; mkdir -p etcd.service.d; printf '[Service]\\nLimitNOFILE=250\\n' >etcd.service.d/limit.conf
         systemctl daemon-reload; systemctl restart etcd",
    );
    let process = site.pid(1);
    let address = site.lab.address(1);
    let connect = format!("exec {{a}}<>/dev/tcp/{address}/2379 {{b}}<>/dev/tcp/127.0.0.1/2379");
    site.lab.read(
        "node01",
        &format!("systemd-run -q -u client bash -c 'for i in {{1..160}}; do {connect}; done; sleep 600'"),
    );
    let count_connections = || site.lab.read("node01", "ss -Htn 'dport = :2379'").lines().count();
    eventually("the client has connected", LIMIT, || count_connections() >= 320);
    site.run("repair --yes")
        .exits(3)
        .says(&["limit of 250 open files", "connections from", "LimitNOFILE"])
        .never_says(&["frozen", "timed out", "recover"]);
    assert_eq!(site.pid(1), process);

    site.lab.read(
        "node01",
        "systemctl stop client etcd; mount --bind -o ro /var/lib/etcd /var/lib/etcd; systemctl start etcd || :",
    );
    for command in ["explain", "repair --yes"] {
        site.run(command).exits(3).says(&["with its data is read-only"]).never_says(&["unknown reason", "timed out"]);
    }
    site.lab.read("node01", "mount -o remount,bind,rw /var/lib/etcd");
    site.run("repair --yes").exits(0).is_healthy(1);
}

pub fn a_log_that_etcd_has_cut_leads_to_a_recovery() {
    let site = Site::up(1).with_release();
    let mut inventory = site.inventory(1..=1);
    inventory.settings = "snapshot-count: 30".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0);
    let members = Members::of(&site, 1);
    site.lab.read("node01", &format!("for n in $(seq 40); do {} put key $n; done", members.etcdctl_line(1)));
    site.lab.read(
        "node01",
        "systemctl stop etcd; cd /var/lib/etcd/member/wal
         dd if=/dev/zero of=$(ls *.wal) bs=512 seek=2 count=1 conv=notrunc; timeout 5 systemctl start etcd || :",
    );
    site.run("explain").exits(3).says(&["etcd-ha recover"]).never_says(&["rollback", "unknown reason"]);
    site.run("recover --from node01 --yes-restore lab").exits(0).says(&["may lack the last writes"]);
    assert_eq!(members.etcdctl(1, "get key --print-value-only").trim(), "40");
}
