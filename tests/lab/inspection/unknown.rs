//! Hosts that this machine cannot use, beside a cluster that serves its clients.

use crate::members::{Members, node};
use crate::site::{Inventory, Site};

const COMMANDS: [&str; 3] = ["status", "explain", "repair --dry-run"];

pub fn a_host_without_ssh_is_no_fault_of_the_cluster() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let signal_sshd = |signal: &str| {
        for host in [2, 3] {
            site.lab.read(&node(host), &format!("kill -{signal} $(systemctl show ssh -p MainPID --value)"));
        }
    };
    signal_sshd("STOP");
    members.etcdctl(1, "put during slow");
    site.run("status").exits(0).says(&["healthy, 3 of 3 voters"]);
    for command in COMMANDS {
        site.run(command).says(&["node02: the host is up, but too slow"]).never_says(&[
            "no quorum",
            "recover",
            "not healthy",
        ]);
    }
    signal_sshd("CONT");

    site.lab.read("node03", "systemctl stop ssh");
    site.run("health").exits(0);
    site.run("explain").exits(0).says(&["node03: the host is up, but SSH does not work", "etcd is healthy there"]);
    site.run("restart --limit node01").exits(4).says(&["its member may be down"]);

    site.lab.run(&["kill", "node03"]);
    for command in ["explain", "repair --dry-run"] {
        site.run(command).exits(3).says(&["etcd-ha replace -i lab.yaml node03 --with NAME=ADDRESS"]);
    }
    site.lab.run(&["kill", "node02"]);
    for command in COMMANDS {
        site.run(command).exits(3).says(&["no quorum"]);
    }
    let screen = site
        .run("explain")
        .says(&["backup -i lab.yaml --unconfirmed", "recover -i lab.yaml --without node02,node03"])
        .stdout;
    assert!(screen.lines().count() <= 20 && screen.lines().all(|line| line.len() <= 80), "{screen}");
    site.write(&Inventory { sections: "backup: { keep: { last: 1 } }\n".into(), ..site.inventory(1..=3) });
    site.run("backup --unconfirmed --dry-run")
        .exits(0)
        .says(&["a copy of the best data folder"])
        .never_says(&["delete"]);
    site.run("backup --unconfirmed").exits(0);
}

pub fn a_second_member_that_never_starts_is_named() {
    let site = Site::up(2);
    site.write(&site.inventory(1..=1));
    site.run("deploy").exits(0);
    site.write(&site.inventory(1..=2));
    for command in ["status", "explain"] {
        site.run(command).exits(0).says(&["healthy", "node02: the host is not deployed yet"]);
    }

    site.write(&site.inventory(1..=1));
    let members = Members::of(&site, 1);
    members.etcdctl(1, "put before kept");
    members.etcdctl(1, &format!("member add node02 --peer-urls https://{}:2380", site.lab.address(2)));
    site.run("explain").exits(3).says(&["there is no quorum", "but never started", "etcd-ha recover -i lab.yaml"]);
    site.run("recover --yes-restore lab").exits(0);
    assert_eq!(members.etcdctl(1, "get before --print-value-only"), "kept");
}
