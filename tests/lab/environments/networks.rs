//! Networks that are more than a cable between the hosts.

use crate::members::{Members, node};
use crate::site::Site;

/// node01 is behind NAT: it does not have the address at which the others reach it, and cannot use it.
pub fn a_member_behind_nat_listens_on_the_addresses_of_its_host() {
    let site = Site::up(3).with_release();
    site.lab.run(&["nat", "node01"]);
    let mut inventory = site.inventory(1..=3);
    let own = site.lab.address(1);
    // Names and addresses that do not fit the hosts are found before anything is started.
    let id = site.lab.id();
    let mut wrong = site.inventory(1..=3);
    wrong.hosts[1].2 = format!("listen: [10.19.{id}.99]");
    site.write(&wrong);
    site.run("deploy").exits(1).says(&[&format!("the host does not have the address 10.19.{id}.99 of its `listen`")]);
    wrong.hosts[1].1 = "etcd2.example".to_owned();
    wrong.hosts[1].2 = format!("ssh: {{ address: {} }}", site.lab.address(2));
    site.write(&wrong);
    site.run("deploy").exits(1).says(&["cannot resolve the name `etcd2.example`", "/etc/hosts"]);

    let public = format!("10.19.{}.155", site.lab.id());
    inventory.hosts[0] = ("node01".to_owned(), public.clone(), format!("ssh: {{ address: {own} }}"));
    // node02 has a second address for clients.
    let second = format!("10.19.{id}.180");
    site.lab.read("node02", &format!("ip address add {second}/32 dev eth0"));
    inventory.hosts[1].2 = format!("extra_names: [{second}]");
    site.write(&inventory);
    site.run("deploy").exits(0).is_healthy(3);
    site.run("deploy").exits(0).is_unchanged(3);
    let members = Members::of(&site, 3);
    let served = members.variable(2, "ETCD_LISTEN_CLIENT_URLS").unwrap();
    assert!(served.starts_with("https://0.0.0.0:2379"), "{served}");
    assert_eq!(members.variable(1, "ETCD_LISTEN_PEER_URLS").as_deref(), Some("https://0.0.0.0:2380"));
    site.run("health --direct").exits(0).says(&["cluster is healthy"]);

    // Clients may use this address, too.
    inventory.hosts[0].2 += &format!(", listen: [{own}]");
    site.write(&inventory);
    site.run("deploy").exits(0).is_healthy(3);
    assert_eq!(members.variable(1, "ETCD_LISTEN_PEER_URLS"), Some(format!("https://{own}:2380")));
    site.run("deploy").exits(0).is_unchanged(3);

    // A name replaces the public address, which clients still use.
    for host in ["node01", "node02", "node03"] {
        site.lab.read(host, &format!("echo {public} etcd1.example >>/etc/hosts"));
    }
    inventory.hosts[0].1 = "etcd1.example".to_owned();
    inventory.hosts[0].2 = format!("ssh: {{ address: {own} }}");
    site.write(&inventory);
    site.run("deploy").exits(0);
    site.run("deploy").exits(0).is_unchanged(3);
    let files = "--cacert ca.pem --cert server.pem --key server-key.pem";
    site.lab.read(
        "node03",
        &format!("cd /etc/etcd/active/ssl; ../bin/etcdctl {files} --endpoints https://{public}:2379 get key"),
    );
}

/// Small packets pass between node02 and the others, and large ones do not. The members would start, and lose each other with the
/// first large value.
pub fn a_path_for_small_packets_only_is_found_beforehand() {
    let site = Site::up(3).with_release();
    site.lab.run(&["mtu", "node02", "1400"]);
    let words = ["does not reach `node02`", "large packets do not arrive", "smaller MTU"];
    site.run("deploy").exits(1).says(&words);
    site.run("check").exits(1).says(&["large packets do not arrive"]);
    for host in 1..=3 {
        site.lab.read(&node(host), "ip link set dev eth0 mtu 1400");
    }
    site.run("deploy").exits(0).is_healthy(3);

    // The network changes below a running cluster, and node02 no longer receives large values.
    site.lab.run(&["mtu", "node02", "1300"]);
    site.run(&format!("etcdctl --on node01 put large {}", "0".repeat(6000)));
    site.run("check").exits(1).says(&["large packets do not arrive"]);
    let words = ["only small packets pass", "node02 connects to node01", "smaller MTU"];
    site.run("explain").exits(3).says(&words);
    for host in 1..=3 {
        site.lab.read(&node(host), "ip link set dev eth0 mtu 1300");
    }
    site.wait_until_healthy();
    site.run("explain").exits(0);
}

/// Security rules for sshd often forbid forwarding.
pub fn hosts_that_forbid_ssh_forwarding_can_be_managed() {
    let site = Site::up(3).with_release();
    for host in 1..=3 {
        site.lab
            .read(&node(host), "echo 'AllowTcpForwarding no' >/etc/ssh/sshd_config.d/no.conf; systemctl restart ssh");
    }
    // node03 has no bash either, and is asked directly.
    site.lab.read("node03", "usermod -s /bin/sh root; mv /usr/bin/bash /usr/bin/bash.off");
    site.run("deploy").exits(0).is_healthy(3);
    site.run("status").exits(0).says(&["healthy"]);
    site.run("explain").exits(0);
    site.write_settings("snapshot-count: 20000");
    site.run("deploy").exits(0).is_healthy(3);
}
