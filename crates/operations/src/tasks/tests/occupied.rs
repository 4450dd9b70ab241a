//! `preflight` on hosts where something is already there: data, another etcd, files, links and listeners.

use super::preflight::data_error;
use super::{Case, case, fails};
use etcd::identity::{ClusterId, MemberId};
use model::cluster::bootstrap::DataProblem;
use model::cluster::scene::{Scene, file, link, starting};
use model::host::{OtherEtcd, Package};

fn bootstrap(what: &'static str, problem: DataProblem, words: &str) -> Case {
    let scene = Scene { membership: Some(Err(vec![data_error("node01", problem)])), ..Scene::fresh() };
    case("preflight", what, scene, fails(words))
}

pub(super) fn cases() -> Vec<Case> {
    let mut cases = vec![
        bootstrap(
            "something in the data dir",
            DataProblem::NotEtcd,
            "host `node01`: data dir `/var/lib/etcd` is not empty, but is no etcd data dir",
        ),
        bootstrap(
            "data of a foreign member",
            DataProblem::Foreign(ClusterId(0xabc)),
            "host `node01`: data dir `/var/lib/etcd` holds a member of cluster abc that etcd-ha did not set up",
        ),
        bootstrap(
            "data of the cluster without our file",
            DataProblem::Unrecorded { cluster: ClusterId(0xabc), other_host: "node02".into() },
            "host `node01`: data dir `/var/lib/etcd` holds a member of cluster abc, as that of `node02` does, but its \
             etcd.conf is gone",
        ),
        bootstrap(
            "data of another cluster",
            DataProblem::Different { cluster: ClusterId(0xabc), other_host: "node02".into(), other: ClusterId(0xdef) },
            "host `node01`: data dir `/var/lib/etcd` belongs to cluster abc, but that of `node02` to cluster def",
        ),
        bootstrap(
            "the same member twice",
            DataProblem::SameMember { member: MemberId(0xabc), other_host: "node02".into() },
            "host `node01`: data dir `/var/lib/etcd` holds the data of member abc, as that of `node02` does",
        ),
        bootstrap(
            "a bootstrap with other members",
            DataProblem::Abandoned("a=b".into()),
            "host `node01`: data dir `/var/lib/etcd` is left from a bootstrap that never had a quorum, \
             with other members (a=b)",
        ),
    ];
    let mut foreign = |what, scene: Scene, words: &str| cases.push(case("preflight", what, scene, fails(words)));
    foreign(
        "the distribution's etcd runs",
        Scene::deployed().facts(|facts| facts.unit.fragment = "/lib/systemd/system/etcd.service".into()),
        "another etcd runs there, from `/lib/systemd/system/etcd.service`",
    );
    let package = Package { name: "etcd-server".into(), is_deb: true };
    foreign(
        "the distribution's package, whose etcd is stopped",
        Scene { membership: Some(Err(vec![data_error("node01", DataProblem::NotEtcd)])), ..Scene::fresh() }
            .facts(|facts| facts.programs.packages = [package.clone()].into()),
        "its package `etcd-server` also manages etcd: an upgrade of it could restart the member, and its removal delete \
         `/var/lib/etcd` or the user `etcd`",
    );
    foreign(
        "no service can be kept from files",
        Scene::fresh().facts(|facts| facts.system.hides_nothing = true),
        "systemd cannot hide files from a service there, as in unprivileged containers, and would not start etcd",
    );
    foreign(
        "a drop-in for another program",
        Scene::fresh()
            .facts(|facts| facts.service.replaces = Some("/etc/systemd/system/etcd.service.d/old.conf".into())),
        "`/etc/systemd/system/etcd.service.d/old.conf` has systemd start another program instead of the member's",
    );
    foreign(
        "programs cannot be run",
        Scene::fresh().facts(|facts| facts.mounts.noexec = ["/".to_owned()].into()),
        "no program can be run from `/opt/etcd`, since / is mounted with `noexec`",
    );
    let elsewhere = "10.19.0.99".parse().unwrap();
    let mut listens = Scene::fresh().facts(|facts| {
        facts.network.sources = [(elsewhere, "10.19.0.55".parse().unwrap())].into();
    });
    listens.inventory.hosts[0].listen = vec![elsewhere];
    foreign("an address of another host", listens, "the host does not have the address 10.19.0.99 of its `listen`");
    let other = |uses_data, group: &str| {
        let other = OtherEtcd { process: 5896, uses_data, is_main_process: true, group: group.into() };
        Scene {
            membership: Some(Err(vec![data_error("node01", DataProblem::Foreign(ClusterId(0xabc)))])),
            ..Scene::fresh()
        }
        .facts(move |facts| {
            facts.network.listening = [2379, 2380].into();
            facts.neighbours.process = Some(other.clone());
        })
    };
    foreign(
        "another etcd with its own unit",
        other(true, "/system.slice/etcd-main.service"),
        "another etcd runs there (`etcd-main.service`), and uses port 2379, port 2380, `/var/lib/etcd`",
    );
    foreign(
        "another etcd without a unit",
        other(false, "/"),
        "another etcd runs there (process 5896), and uses port 2379, port 2380",
    );
    foreign(
        "the etcd of kubeadm",
        other(true, "/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod1.slice/cri-containerd-2.scope"),
        "the etcd of a Kubernetes control plane runs there, and uses port 2379, port 2380, `/var/lib/etcd`",
    );
    foreign(
        "another etcd that uses the data, for which the member waits",
        Scene::deployed().facts(|facts| {
            starting(facts, None);
            facts.network.listening = [2380].into();
            facts.neighbours.process =
                Some(OtherEtcd { process: 5896, uses_data: true, is_main_process: false, group: "/".into() });
        }),
        "another etcd runs there (process 5896), and uses `/var/lib/etcd`",
    );
    foreign(
        "another etcd without a unit file",
        Scene::deployed().facts(|facts| {
            facts.unit.fragment = String::new();
            facts.process.as_mut().unwrap().generation = None;
        }),
        "another etcd runs there, whose unit file is gone",
    );
    foreign(
        "someone else's unit",
        Scene::fresh().facts(|facts| facts.service.unit_text = Some("[Unit]\n".into())),
        "`/etc/systemd/system/etcd.service` is there and was not written by etcd-ha",
    );
    foreign(
        "a member of ours with another paths.config",
        Scene::deployed().facts(|facts| {
            let text = facts.service.unit_text.take().unwrap_or_default();
            facts.service.unit_text = Some(text.replace("EnvironmentFile=/etc/etcd/", "EnvironmentFile=/srv/etcd/"));
        }),
        "`/etc/systemd/system/etcd.service` belongs to a member with another `paths.config` than `/etc/etcd`",
    );
    foreign(
        "someone else's environment file",
        Scene::fresh().facts(|facts| facts.config.environment = Some("ETCD_NAME=other\n".into())),
        "`/etc/etcd/active/etcd.conf` is there and was not written by etcd-ha",
    );
    foreign(
        "a masked unit",
        Scene::fresh()
            .facts(|facts| facts.path_problems.non_regular_files = vec!["/etc/systemd/system/etcd.service".into()]),
        "`/etc/systemd/system/etcd.service` is not a file (is the unit masked?); if so, run `systemctl unmask`",
    );
    foreign(
        "a binary",
        Scene::fresh().facts(|facts| {
            facts.files.insert("/usr/local/bin/etcdctl".into(), file("", 0o755, "root:root"));
        }),
        "`/usr/local/bin/etcdctl` is there and does not belong to a release of etcd-ha",
    );
    foreign(
        "a link elsewhere",
        Scene::fresh().facts(|facts| {
            facts.files.insert("/usr/local/bin/etcd".into(), link("/opt/etcd-3.4/etcd"));
        }),
        "`/usr/local/bin/etcd` is there and does not belong to a release of etcd-ha",
    );
    foreign(
        "taken ports",
        Scene::fresh().facts(|facts| facts.network.listening = [2379, 2380].into()),
        "something else listens on the client port 2379\n    something else listens on the peer port 2380",
    );
    cases
}
