//! What a colleague, a package or configuration management does to a cluster. One `repair` or `deploy` has to undo each.

use crate::members::{Members, node};
use crate::site::{Inventory, Site, shell};
use crate::waiting::eventually;
use std::time::Duration;

const LIMIT: Duration = Duration::from_secs(60);

fn on_hosts(site: &Site, hosts: &[usize], script: &str) {
    for host in hosts {
        site.lab.read(&node(*host), script);
    }
}

fn wait_for_crash(site: &Site, host: usize) {
    eventually("the member crashes", LIMIT, || {
        site.lab.read(&node(host), "systemctl show etcd -p NRestarts --value") != "0"
    });
}

fn run_nft(site: &Site, hosts: &[usize], rules: &str) {
    for host in hosts {
        shell(&site.path(""), &format!("ip netns exec lab{}-{} nft '{rules}'", site.lab.id(), node(*host)));
    }
}

/// Has each host drop the packets that other machines send to this port.
fn close_port(site: &Site, hosts: &[usize], port: u16) {
    let chain = "add table ip pushed; add chain ip pushed in { type filter hook input priority 0; }";
    run_nft(site, hosts, &format!("{chain}; add rule ip pushed in iifname eth0 tcp dport {port} drop"));
}

pub fn one_repair_undoes_what_others_did_to_the_files() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    members.etcdctl(1, "put before kept");
    let assert_repaired = || {
        site.run("repair --yes").exits(0).is_healthy(3);
        members.assert_healthy();
        for host in 1..=3 {
            assert_eq!(members.etcdctl(host, "get before --print-value-only"), "kept");
        }
    };

    on_hosts(
        &site,
        &[1, 2, 3],
        "systemctl stop etcd; mkdir /etc/etcd/notes; chown -R root: /etc/etcd; chmod -R go-rwx /etc/etcd",
    );
    on_hosts(&site, &[1, 2, 3], "systemctl start --no-block etcd");
    wait_for_crash(&site, 3);
    site.run("explain").exits(3).says(&["may not enter /etc/etcd,", "etcd-ha repair"]).never_says(&["paths.install"]);
    assert_repaired();
    assert_eq!(site.lab.read("node01", "stat -c %a /etc/etcd /etc/etcd/notes"), "755\n700");

    // etcd reads the revocation list at each handshake.
    on_hosts(&site, &[2], "rm /etc/etcd/active/ssl/crl.der");
    site.run("explain").exits(3).says(&["revocation list", "etcd-ha repair"]);
    assert_repaired();
    on_hosts(&site, &[1, 2, 3], "echo junk >/etc/etcd/active/ssl/crl.der");
    assert_repaired();

    add_member_again(&members, &site, &format!("https://{}:2380", site.lab.address(9)));
    site.run("explain").exits(3).says(&["etcd-ha repair"]).never_says(&["only once they serve"]);
    assert_repaired();

    add_member_again(&members, &site, &format!("https://{}:2381", site.lab.address(3)));
    let removal = site.run("explain").exits(3).line_with("member remove");
    site.run_printed_line(removal.trim().strip_prefix("etcd-ha ").unwrap()).exits(0);
    assert_repaired();
}

/// Wipes the member of node03, adds it with a wrong peer URL, and leaves its unit in a loop.
fn add_member_again(members: &Members<'_>, site: &Site, wrong_url: &str) {
    let list = members.etcdctl(1, "member list");
    let id = list.lines().find(|line| line.contains("node03")).unwrap().split(',').next().unwrap();
    site.lab.read("node03", "systemctl stop etcd; rm -r /var/lib/etcd/member");
    // etcd changes the member list only if the members have been connected for five seconds.
    for words in [format!("remove {id}"), format!("add node03 --peer-urls {wrong_url}")] {
        let script = format!("{} member {words}", members.etcdctl_line(1));
        eventually(&words, LIMIT, || site.lab.exec("node01", &script).status.success());
    }
    site.lab.read("node03", "systemctl start --no-block etcd");
    wait_for_crash(site, 3);
}

pub fn one_repair_rescues_members_that_serve_from_deleted_files() {
    let site = Site::up(3).with_release();
    // With these, etcd never looks for old files, so no member exits at a moment of its own.
    site.write_settings("max-wals: 0\nmax-snapshots: 0");
    site.run("deploy").exits(0);
    let members = Members::of(&site, 3);
    for (hosts, exited) in [(&[1, 2, 3][..], &[3][..]), (&[3], &[]), (&[1, 2], &[]), (&[1, 2, 3], &[])] {
        let value = format!("{}-{}", hosts.len(), exited.len());
        on_hosts(&site, hosts, "rm -rf /var/lib/etcd/*");
        members.etcdctl(1, &format!("put key {value}"));
        on_hosts(&site, exited, "systemctl restart --no-block etcd");
        for host in exited {
            wait_for_crash(&site, *host);
        }
        site.run("explain").exits(3).says(&["serves from deleted files"]).never_says(&["another CA"]);
        site.run("repair --yes").exits(0).is_healthy(3).never_says(&["another CA"]);
        on_hosts(&site, &[1, 2, 3], "systemctl restart etcd");
        for host in 1..=3 {
            assert_eq!(members.etcdctl(host, "get key --print-value-only"), value);
        }
    }
}

pub fn what_keeps_only_clients_out_is_found() {
    let site = Site::up(3).with_release();
    site.write_file("root.txt", "Secret-of-root");
    site.write_file("shop.txt", "Secret-of-shop");
    let sections = "auth: { enabled: true, password: { file: root.txt } }\n\
                    clients: { shop: { password: { file: shop.txt }, write: [/shop/] } }\n";
    site.write(&Inventory { sections: sections.into(), ..site.inventory(1..=3) });
    site.run("deploy").exits(0);
    site.run("status --strict").exits(0);
    site.run("explain").exits(0).says(&["nothing to explain", "not examined: clients' networks"]);

    site.run_with("etcdctl -i lab.yaml role delete shop").exits(0);
    std::fs::rename(site.path("shop.txt"), site.path("elsewhere.txt")).unwrap();
    site.run("explain")
        .says(&["users differ from the inventory", "/shop/", "etcd-ha deploy"])
        .never_says(&["shop.txt"]);
    site.run("status").exits(0).says(&["users differ from the inventory"]);
    assert_ne!(site.run("status --strict").code, Some(0));
    std::fs::rename(site.path("elsewhere.txt"), site.path("shop.txt")).unwrap();
    site.run("deploy").exits(0);
    site.run("status --strict").exits(0);

    site.lab.read("node02", "systemctl kill -s KILL etcd");
    wait_for_crash(&site, 2);
    site.wait_until_healthy();
    site.run("explain").exits(0).says(&["notice", "node02"]).never_says(&["nothing to explain"]);

    close_port(&site, &[1, 2, 3], 2379);
    site.run("explain").exits(0).says(&["do not reach the client port of node01, node02, node03"]);
    site.run("status --strict").exits(0);
    run_nft(&site, &[1, 2, 3], "delete table ip pushed");

    close_port(&site, &[1, 2, 3], 2380);
    on_hosts(&site, &[1, 2, 3], "systemctl stop etcd");
    on_hosts(&site, &[1, 2, 3], "systemctl start --no-block etcd");
    for host in 1..=3 {
        eventually("the member listens", LIMIT, || {
            site.lab
                .read(&node(host), "systemctl show etcd -p SubState --value; ss -Hltn 'sport = 2380'")
                .starts_with("start\n")
        });
    }
    site.run("explain")
        .exits(3)
        .says(&["the network between the members' hosts is interrupted"])
        .never_says(&["lossy"]);
    site.run("repair --yes").says(&["does not reach `node01` at"]).never_says(&["timed out"]);
}
