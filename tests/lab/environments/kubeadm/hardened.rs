//! Nodes whose data folder belongs to another user than the pod's, and whose images have no `etcdutl`.

use super::nodes::{ALL, Nodes, PATIENCE};
use super::{RESTORE, UNDO, set_up_shop};
use crate::adoption::edit;
use crate::waiting::eventually;

const OWNERS: &str = "stat -c %u /var/lib/etcd /var/lib/etcd/member | xargs";
const ETCD_PROCESS: &str = "pgrep -x etcd";

/// Gives the data folders to other users, in a different way on each node.
fn harden(nodes: &Nodes) {
    for host in ALL {
        nodes.on(host, "useradd --system --uid 900 --user-group etcd");
    }
    nodes.on(1, "chown etcd:etcd /var/lib/etcd");
    // etcd goes on to create its log files as root.
    nodes.on(2, "chown -R etcd:etcd /var/lib/etcd; chown root:root /var/lib/etcd/member/wal/*.wal");
    // This pod's user has no account.
    nodes.on(
        3,
        "chown -R 1234:1234 /var/lib/etcd /etc/kubernetes/pki/etcd; cd /etc/kubernetes/manifests
        sed 's/^  securityContext:$/&\\n    runAsUser: 1234\\n    runAsGroup: 1234/' etcd.yaml >.new; mv .new etcd.yaml",
    );
    eventually("the pod runs as its new user", PATIENCE, || nodes.on(3, "ps -o uid= -C etcd || :").trim() == "1234");
    nodes.wait_for_api_servers();
}

/// Makes the running pod look like one from an image without `etcdutl`.
fn delete_etcdutl(nodes: &Nodes, host: usize) {
    nodes.on(host, "rm /proc/$(pgrep -x etcd)/root/usr/local/bin/etcdutl");
}

pub fn kubeadm_nodes_with_the_cis_owner_are_rescued() {
    let nodes = set_up_shop();
    let site = &nodes.site;
    harden(&nodes);
    let manifests = nodes.manifests();
    let needs_release = !nodes.etcdctl("version").contains("version: 3.5");
    delete_etcdutl(&nodes, 1);

    edit(site, "hosts:\n", "backup: { schedule: yearly }\nhosts:\n");
    for ran in [site.run("check"), site.run("deploy --yes").exits(0)] {
        assert_eq!(ran.contains("image has no `etcdutl`"), needs_release, "{}", ran.report());
    }
    nodes.on(1, "systemctl start etcd-ha-backup.service");
    site.run("backup").exits(0);
    nodes.create("late");

    let processes = ALL.map(|host| nodes.on(host, ETCD_PROCESS));
    nodes.on(2, "chattr +i /etc/kubernetes/manifests/etcd.yaml");
    let refused = site.run(RESTORE);
    nodes.on(2, "chattr -i /etc/kubernetes/manifests/etcd.yaml");
    refused.exits(4).says(&["node02", "`/etc/kubernetes/manifests/etcd.yaml` cannot be moved"]);
    assert_eq!(ALL.map(|host| nodes.on(host, ETCD_PROCESS)), processes);

    site.run(RESTORE).exits(0);
    nodes.assert_all_serve(&["kept"]);
    assert_eq!(ALL.map(|host| nodes.on(host, OWNERS)), ["900 0", "900 0", "1234 1234"]);
    assert_eq!(nodes.on(1, "ls /opt/etcd-ha").contains("releases"), needs_release);

    site.run(UNDO).exits(0);
    nodes.assert_all_serve(&["kept", "late"]);

    nodes.lose_data(2);
    site.run("repair --yes").exits(0);
    nodes.assert_all_serve(&["kept", "late"]);

    // Only node01 keeps its data. Its pod is down, so only root can read that data.
    nodes.create("last");
    site.run("stop --yes").exits(0);
    nodes.on(2, "rm -r /var/lib/etcd/member");
    nodes.on(3, "rm -r /var/lib/etcd/member");
    site.run("backup --unconfirmed").exits(0).never_says(&["may lack the last writes"]);
    site.run("recover --yes-restore lab").exits(0).never_says(&["may lack the last writes"]);
    nodes.assert_all_serve(&["kept", "last", "late"]);
    assert_eq!((nodes.count_voters(), nodes.manifests()), (3, manifests));
}
