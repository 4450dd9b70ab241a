//! An adopted cluster in which most hosts have founded a second one, as kubeadm's members do after they lose their data.

use crate::adoption::{adopt, edit, inventory};
use crate::members::node;
use crate::site::{Ran, Site};
use crate::waiting::eventually;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(90);
const UNDECIDED: &str = "nothing proves which is right";

fn wait_until_serving(site: &Site, host: usize) {
    eventually("the member serves", LIMIT, || site.lab.exec(&node(host), "/root/ctl get side").status.success());
}

fn side_on(site: &Site, host: usize) -> String {
    site.lab.read(&node(host), "/root/ctl get side --print-value-only")
}

fn cluster_on(site: &Site, host: usize) -> String {
    let fields = site.lab.read(&node(host), "/root/ctl endpoint status -w fields");
    let id: u64 = fields.lines().find_map(|line| line.strip_prefix("\"ClusterID\" : ")).unwrap().parse().unwrap();
    format!("{id:x}")
}

/// etcd1 goes on alone with the adopted ID, and the key `side` is `old` there. On etcd2 and etcd3, the key is `new`.
fn split_cluster() -> Site {
    let site = Site::set_up_like_kubespray();
    site.lab.read("node01", "/root/ctl put side old");
    adopt(&site, "");
    for host in ["node02", "node03"] {
        site.lab.read(host, "systemctl stop etcd; rm -r /var/lib/etcd/member");
        site.lab.read(host, "sed -i 's/etcd1=[^,]*,//' /etc/etcd.env");
    }
    site.lab.read("node01", "echo ETCD_FORCE_NEW_CLUSTER=true >>/etc/etcd.env; systemctl restart etcd");
    site.lab.read("node01", "sed -i /FORCE_NEW/d /etc/etcd.env; systemctl restart etcd");
    for host in ["node02", "node03"] {
        site.lab.read(host, "systemctl start --no-block etcd");
    }
    (1..=3).for_each(|host| wait_until_serving(&site, host));
    site.lab.read("node02", "/root/ctl put side new");
    site
}

/// The arguments of the command in the line with these words.
fn printed_command(ran: &Ran, words: &str) -> String {
    let line = ran.line_with(words);
    line.split('`').find_map(|part| part.strip_prefix("etcd-ha ")).unwrap().to_owned()
}

fn saved_side(site: &Site, backup: &Ran) -> String {
    let (file, _) = backup.stdout.split_once(": ").unwrap();
    site.run(&format!("backup get {file} side")).exits(0).stdout
}

fn no_command_chooses_a_side(site: &Site) {
    let old = format!("cluster {} on etcd1", cluster_on(site, 1));
    let new = format!("cluster {} on etcd2, etcd3", cluster_on(site, 2));
    site.run("status").exits(3).says(&[UNDECIDED, &old, &new]).never_says(&["other cluster"]);
    site.run("explain -o json").exits(3).says(&["two-clusters", &old, &new]);

    let first = site.run("backup").exits(0).says(&[&format!("this is the data of {old}")]);
    assert_eq!(saved_side(site, &first), "old");
    let second = site.run(&printed_command(&first, "saves cluster")).exits(0);
    assert_eq!(saved_side(site, &second.says(&[&format!("this is the data of {new}")])), "new");

    for words in [
        "restore latest --take-over --yes-restore lab",
        "deploy --take-over --yes",
        "replace etcd1 --take-over --yes",
        "maintain",
        "undelete --prefix side",
        "backup put-back latest --prefix side",
    ] {
        site.run(words).exits(4).says(&[UNDECIDED]);
    }
    site.run("usage").says(&[UNDECIDED]);
    site.run("backup timeline").says(&[&format!("only the log of {old}")]);
    site.run_with("etcdctl put side any").exits(4).says(&[&old, &new, "--on HOST"]);
    site.run_with("etcdctl --on etcd3 defrag --cluster").exits(4).says(&["omit `--cluster`"]);
    site.run_with("etcdctl --on etcd3 endpoint health")
        .exits(0)
        .says(&["leaves out etcd1", &site.lab.address(2), &site.lab.address(3)])
        .never_says(&[&site.lab.address(1)]);

    let managed = inventory(site);
    edit(site, "  cluster_id:", "  read_only: true\n  cluster_id:");
    site.run("explain -o json").exits(3).says(&[&format!("to keep {old}: stop"), &format!("to keep {new}: stop")]);
    site.write_file("lab.yaml", &managed);
    assert_eq!([1, 2, 3].map(|host| side_on(site, host)), ["old", "new", "new"]);
}

/// The other side has the only quorum, and takes writes all the time.
fn keep_the_stopped_minority(site: &Site) {
    let choice = format!("keeps the data of cluster {}", cluster_on(site, 1));
    site.lab.read("node01", "systemctl stop etcd");
    site.lab.read("node02", "systemd-run -q sh -c 'while sleep 1; do /root/ctl put busy x; done'");
    site.run("status").exits(3).says(&["unhealthy", UNDECIDED]).never_says(&["was removed"]);
    site.run("backup").exits(0).says(&[UNDECIDED]);
    let choices = site.run("repair --take-over --yes").exits(3);
    site.run_with(&format!("{} --yes-restore lab", printed_command(&choices, &choice))).exits(0).is_healthy(3);
    assert_eq!([1, 2, 3].map(|host| side_on(site, host)), ["old"; 3]);
    site.run("backup").exits(0).never_says(&["adopted.cluster_id"]);
}

fn keep_the_majority(site: &Site) {
    let id = cluster_on(site, 2);
    site.run("repair --yes").exits(3).says(&[&format!("set `adopted.cluster_id` to \"{id}\"")]);
    edit(site, &cluster_on(site, 1), &id);
    site.run_with("etcdctl endpoint health").exits(0).never_says(&[&site.lab.address(1)]);
    let choices = site.run("repair --take-over --yes").exits(3).never_says(&[UNDECIDED]);
    site.run_with(&printed_command(&choices, "keeps the data of the others")).exits(0).is_healthy(3);
    assert_eq!([1, 2, 3].map(|host| side_on(site, host)), ["new"; 3]);
}

pub fn the_user_chooses_the_side_if_the_signs_disagree() {
    let site = split_cluster();
    no_command_chooses_a_side(&site);
    keep_the_stopped_minority(&site);
    drop(site);
    keep_the_majority(&split_cluster());
}
