//! Two clusters on the same hosts, as for Kubernetes and its events.

use crate::site::Site;
use crate::versions::{late_3_5, version_of};
use crate::waiting::eventually;
use std::time::Duration;

/// Whatever is done to one cluster leaves the other one alone.
pub fn two_clusters_live_on_the_same_hosts() {
    let site = Site::deployed();
    let first = site.inventory(1..=3);
    let mut second = first.clone();
    second.version = version_of("trixie");
    second.cluster = "events".to_owned();
    second.etcd = "client_port: 3379\npeer_port: 3380".to_owned();
    second.sections = "service: etcd-events\n".to_owned();
    site.write(&second);
    std::fs::rename(site.path("lab.yaml"), site.path("events.yaml")).unwrap();
    site.write(&first);
    let events = |words: &str| site.run_with(&format!("{words} -i events.yaml"));

    let pids = site.pids();
    events("deploy --yes").exits(0).is_healthy(3);
    assert_eq!(site.pids(), pids, "the first cluster was restarted");
    site.run_with("etcdctl -i events.yaml put one event").exits(0);
    site.run_with("etcdctl -i lab.yaml put one node").exits(0);
    assert_eq!(site.lab.read("node01", "ls -d /opt/etcd* /etc/etcd* /var/lib/etcd*").lines().count(), 7);
    assert_eq!(site.lab.read("node01", "ls /etc/etcd-ha.d/*.spec").lines().count(), 2);
    events("logs").exits(0).says(&["node03"]);

    let version = late_3_5();
    events(&format!("upgrade {version} --yes")).exits(0).is_healthy(3);
    events("rollback").exits(0).is_healthy(3);
    assert_eq!(site.pids(), pids, "the first cluster was restarted");
    site.run("deploy").exits(0).is_unchanged(3);
    site.run_with("etcdctl -i events.yaml get one").exits(0).says(&["event"]);

    // A reboot would cost the other cluster its quorum.
    site.lab.read("node02", "systemctl stop etcd-events");
    let refused = site.run("reboot --all --limit node01 --health-timeout 3").exits(4);
    refused.says(&["its `etcd-events.service` may be needed, since that of `node02` is down"]);
    events("start").exits(0).is_healthy(3);
    // The same if that member runs, but does not serve. Authentication does not hide it.
    for words in ["user add root:x", "role add root", "user grant-role root root", "auth enable"] {
        site.run_with(&format!("etcdctl -i events.yaml {words}")).exits(0);
    }
    site.lab.read("node03", "systemctl kill -s STOP etcd-events");
    let healthy = || events("health").contains("2 of 3");
    eventually("the other two serve", Duration::from_secs(60), healthy);
    site.run("reboot --all --limit node01").exits(4).says(&["`etcd-events.service` would have no quorum"]);
    site.lab.read("node03", "systemctl kill -s CONT etcd-events");
    eventually("it serves again", Duration::from_secs(60), || events("health").contains("cluster is healthy"));
    site.run("reboot --all").exits(0).is_healthy(3);
    events("health").exits(0).says(&["cluster is healthy"]);

    events("destroy --data --yes-destroy events").exits(0);
    site.run("health").exits(0).says(&["cluster is healthy"]);
    site.run_with("etcdctl -i lab.yaml get one").exits(0).says(&["node"]);
    assert_eq!(site.lab.read("node01", "ls -d /opt/etcd* /etc/etcd* /var/lib/etcd*").lines().count(), 4);
    assert_eq!(site.lab.read("node01", "ls /etc/etcd-ha.d/*.spec").lines().count(), 1);
}
