//! The steps that etcd-ha prints for pods, and a control plane that shrinks to one node.

use super::nodes::{Nodes, PATIENCE};
use super::{RESTORE, set_up_shop};
use crate::adoption::{edit, inventory};
use crate::site::Ran;
use crate::terminal::Terminal;
use crate::waiting::eventually;

const MANAGED: &str = "managed_by: kubeadm";
const READ_ONLY: &str = "read_only: true";
const PARK_ETCD: &str = "mv /etc/kubernetes/manifests/etcd.yaml /root; while pgrep -x etcd; do sleep 0.2; done";
const RUN_JOB: &str = "systemctl start etcd-ha-backup.service";

/// The printed command that contains `words`, from its `beginning` on.
#[track_caller]
fn find_command(advice: &Ran, beginning: &str, words: &str) -> String {
    let line = advice.line_with(words);
    let start = line.find(beginning).unwrap_or_else(|| panic!("no command with {words:?}\n{}", advice.report()));
    line[start..].to_owned()
}

fn rejoin_emptied_pod_as_advised(nodes: &Nodes) {
    let site = &nodes.site;
    // As after `kubeadm upgrade`, the manifest lists only the member itself.
    let own_entry = format!("--initial-cluster=node03=https://{}:2380", site.lab.address(3));
    nodes.on(3, &format!("{PARK_ETCD}; rm -r /var/lib/etcd/member"));
    nodes.on(3, &format!("sed -i '/initial-cluster-state/d; s|--initial-cluster=.*|{own_entry}|' /root/etcd.yaml"));
    nodes.on(3, "mv /root/etcd.yaml /etc/kubernetes/manifests");
    eventually("the pod founds an empty cluster", PATIENCE, || site.run("status").contains("other cluster"));

    let advice = site.run("explain").exits(3).says(&["move kube-apiserver.yaml out", MANAGED]);
    let arguments = |words: &str| find_command(&advice, "etcd-ha ", words).replacen("etcd-ha ", "", 1);
    nodes.on(3, "mv /etc/kubernetes/manifests/kube-apiserver.yaml /root");
    site.run_printed_line(&arguments("--unconfirmed --from node03")).exits(0);
    let members = site.run_printed_line(&arguments("yaml member list")).exits(0);
    let entry = members.line_with(", node03,");
    let (member_id, _) = entry.split_once(',').unwrap();
    site.run_printed_line(&arguments("member remove ID").replace("ID", member_id)).exits(0);
    nodes.on(3, &format!("{PARK_ETCD}; mv /var/lib/etcd/member /root"));
    nodes.on(3, &find_command(&advice, "kubeadm join", "kubeadm join phase"));
    nodes.on(3, "mv /root/kube-apiserver.yaml /etc/kubernetes/manifests");
    nodes.wait_for_api_servers();
    nodes.assert_all_serve(&["kept"]);
    assert_eq!(nodes.count_voters(), 3);
}

/// A restore by hand leaves another cluster ID in the inventory than the members have.
fn update_outdated_cluster_id_as_advised(nodes: &Nodes) {
    let site = &nodes.site;
    let current = inventory(site);
    let cluster_id = current.split_once("cluster_id: ").unwrap().1.split('"').nth(1).unwrap();
    edit(site, cluster_id, "1234abcd");
    nodes.on(3, &format!("mv /etc/kubernetes/manifests/kube-apiserver.yaml /root; {PARK_ETCD}"));
    let advice = site.run("explain").says(&["kubeadm init phase etcd local --config"]).never_says(&["etcd.conf"]);
    let adopt = find_command(&advice, "adopt ", "etcd-ha adopt ");
    site.run_printed_line(&adopt).exits(0);
    assert_eq!(inventory(site), current);
}

fn list_secrets(nodes: &Nodes) -> String {
    nodes.kubectl(1, "-n shop get secrets -o jsonpath={..metadata.name}")
}

fn enable_authentication(nodes: &Nodes) {
    for user in ["root", "node01", "kube-apiserver-etcd-client", "kube-etcd-healthcheck-client"] {
        nodes.etcdctl(&format!("user add {user}:of-the-lab"));
        nodes.etcdctl(&format!("user grant-role {user} root"));
    }
    nodes.etcdctl("auth enable");
}

fn restore_emptied_single_node(nodes: &Nodes) {
    let site = &nodes.site;
    edit(site, "hosts:\n", "backup: { schedule: yearly }\nhosts:\n");
    site.run("deploy --yes").exits(0);
    nodes.on(1, RUN_JOB);
    nodes.lose_data(1);
    let health = "[ -d /var/lib/etcd/member/wal ] && ss -Hltn sport = :2381 | grep -q .";
    eventually("the pod founds an empty cluster", PATIENCE, || site.lab.exec("node01", health).status.success());
    nodes.on(1, &format!("! {RUN_JOB}"));
    site.run("deploy --yes");
    nodes.on(1, &format!("! {RUN_JOB}"));

    let manifests = "sha256sum /etc/kubernetes/manifests/*; pgrep -x etcd";
    let before = nodes.on(1, manifests);
    site.run("restore latest --dry-run").exits(0);
    assert_eq!(nodes.on(1, manifests), before);
    let mut terminal = Terminal::open(site, "etcd-ha restore latest");
    terminal.wait_for("Type the cluster's name", 1);
    terminal.press("lab\n");
    let (code, screen) = terminal.end();
    assert_eq!(code, Some(0), "{screen}");
    eventually("the API server is ready", PATIENCE, || nodes.try_kubectl(1, "get --raw /readyz").status.success());
    assert_eq!(list_secrets(nodes), "kept");
    nodes.on(1, RUN_JOB);
}

pub fn kubeadm_follows_printed_steps_and_shrinks_to_one_node() {
    let nodes = set_up_shop();
    let site = &nodes.site;
    site.run("backup").exits(0);
    nodes.kubectl(1, "-n shop delete secret kept");
    site.run("backup put-back latest --namespace shop --yes").exits(0);
    nodes.assert_all_serve(&["kept"]);

    edit(site, MANAGED, READ_ONLY);
    rejoin_emptied_pod_as_advised(&nodes);
    update_outdated_cluster_id_as_advised(&nodes);
    edit(site, READ_ONLY, MANAGED);

    enable_authentication(&nodes);
    nodes.script("lab kill node03");
    site.run("remove node03 --yes").exits(0);
    site.run("remove node02 --yes").exits(0);
    restore_emptied_single_node(&nodes);
    nodes.create("late");
    site.run(RESTORE).exits(0);
    assert_eq!(list_secrets(&nodes), "kept");
}
