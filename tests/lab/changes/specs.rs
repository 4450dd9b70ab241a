//! The stored specs between commands: what a rollback undoes, and what other commands leave alone.

use crate::members::{HEALTH, Members, node};
use crate::site::{Inventory, Site, shell};
use crate::terminal::Terminal;
use std::net::TcpStream;
use std::time::Duration;

fn served_names(site: &Site, host: usize) -> String {
    let ask = format!("openssl s_client -connect {}:2379 </dev/null 2>/dev/null", site.lab.address(host));
    shell(&site.path(""), &format!("{ask} | openssl x509 -noout -ext subjectAltName"))
}

pub fn a_rollback_undoes_the_last_deploy_and_no_revocation() {
    let site = Site::deployed();
    let members = Members::of(&site, 3);
    let mut inventory = site.inventory(1..=3);
    let deploy = |inventory: &Inventory| {
        site.write(inventory);
        site.run("deploy").exits(0);
    };
    inventory.hosts[0].2 = "extra_names: [old.lab.test]".to_owned();
    deploy(&inventory);
    inventory.hosts[2].2 = "etcd: { settings: { heartbeat-interval: 120 } }".to_owned();
    deploy(&inventory);
    site.run("rollback --dry-run").exits(0).says(&["heartbeat-interval: 120ms → default"]).never_says(&["extra_names"]);
    site.run("rollback").exits(0);
    site.run("rollback").exits(0).is_unchanged(3);
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", None);
    assert!(served_names(&site, 1).contains("old.lab.test"));

    inventory.hosts[0].2.clear();
    deploy(&inventory);
    site.run("certs issue --name thief").exits(0);
    shell(&site.path(""), "cp lab.pki/clients/thief*.pem .");
    let is_admitted = |host: usize| {
        let files = Some((site.path("thief.pem"), site.path("thief-key.pem")));
        members.tls(host, 2379, files, HEALTH).contains("true")
    };
    assert!(is_admitted(1) && !served_names(&site, 1).contains("old.lab.test"));
    site.run("certs revoke thief").exits(0);
    site.run("rollback").exits(0).is_healthy(3);
    members.assert_variable("ETCD_HEARTBEAT_INTERVAL", None);
    assert!(served_names(&site, 1).contains("old.lab.test") && !(1..=3).any(is_admitted));
}

pub fn a_recorded_client_keeps_its_last_endpoint() {
    let site = Site::deployed();
    site.run("connect kubeadm").exits(0);
    site.write(&Inventory { etcd: "client_port: 2479\npeer_port: 2480".to_owned(), ..site.inventory(1..=3) });
    for command in ["status", "health", "backup", "certs renew", "restart --limit node01"] {
        site.run(command).exits(0);
    }
    site.run_with("etcdctl -i lab.yaml get key").exits(0);
    let serves = |port: u16| [1, 2, 3].map(|host| TcpStream::connect((site.lab.address(host), port)).is_ok());
    site.lab.read("node02", "systemctl stop etcd; rm -r /var/lib/etcd/member");
    site.run("repair --yes").exits(0);
    assert_eq!(serves(2379), [true; 3]);

    let (_, screen) = Terminal::open(&site, "etcd-ha deploy --limit node01").answer(&[("[Y/n] ", "y\n")]);
    assert!(screen.split_once("[Y/n]").unwrap().0.contains(":2379; recorded: "), "{screen}");
    site.run("deploy --limit node02").exits(0).says(&["clients lose https://"]);
    site.run("deploy").exits(4).says(&["--cut-off-clients"]);
    assert_eq!(serves(2379), [false, false, true]);
    site.run("deploy --cut-off-clients").exits(0);
    assert_eq!(serves(2479), [true; 3]);
    site.run("rollback").exits(0);
    assert_eq!(serves(2379), [true; 3]);
}

pub fn an_emptied_host_keeps_the_address_that_a_name_has_replaced() {
    let site = Site::up(1).with_release();
    let address = site.lab.address(1);
    site.run("deploy").exits(0);
    site.lab.read("node01", &format!("echo {address} one.lab.test >>/etc/hosts"));
    let mut inventory = site.inventory(1..=1);
    inventory.hosts[0] = (node(1), "one.lab.test".to_owned(), format!("ssh: {{ address: {address} }}"));
    site.write(&inventory);
    for command in ["deploy", "destroy --data --yes-destroy lab", "deploy", "plan --detailed-exitcode"] {
        site.run(command).exits(0);
    }
    assert!(served_names(&site, 1).contains(&address));
}

pub fn a_turn_that_shuts_clients_out_is_rolled_back() {
    let site = Site::deployed();
    let playbook = site.run_with("playbook show deploy").stdout;
    let close = "{ command: { argv: [ip, rule, add, iif, lo, ipproto, '6', sport, '2379', prohibit] } }";
    site.write_file("closing.yaml", &playbook.replace("restart, promote_member", &format!("restart, {close}")));
    site.write(&Inventory { etcd: "peer_port: 2480".to_owned(), ..site.inventory(1..=3) });
    site.run("deploy --playbook closing.yaml").exits(6).says(&["cannot open a new connection to https://"]);
    for host in 1..=3 {
        site.lab.exec(&node(host), "ip rule del iif lo ipproto 6 sport 2379 prohibit");
    }
    let members = Members::of(&site, 3);
    assert_eq!(members.etcdctl(1, "member list").matches(":2380").count(), 3);
    members.assert_healthy();
}

pub fn the_advice_for_a_refused_key_works() {
    let site = Site::deployed_alone();
    site.run_with("etcdctl -i lab.yaml put key kept").exits(0);
    site.run("backup").exits(0);
    site.run("destroy --data --yes-destroy lab").exits(0);
    let sections = "service: etcd-main\npaths: { config: /etc/other }\n".to_owned();
    site.write(&Inventory { cluster: "other".to_owned(), sections, ..site.inventory(1..=1) });
    site.run_printed_line("restore lab.backups/lab-*.db --other-cluster --yes-restore other").exits(0);
    site.run_with("etcdctl -i lab.yaml get key").exits(0).says(&["kept"]);
}

pub fn the_only_member_gets_its_peer_url_back_after_a_failed_change() {
    let site = Site::deployed_alone();
    let refuse_new_port = "[Service]\nExecStartPre=+/bin/sh -c '! grep -q :2480 /etc/etcd/active/etcd.conf'";
    let folder = "/etc/systemd/system/etcd.service.d";
    let add_drop_in =
        format!("mkdir -p {folder}; cat >{folder}/port.conf <<'END'\n{refuse_new_port}\nEND\nsystemctl daemon-reload");
    site.lab.read("node01", &add_drop_in);
    site.write(&Inventory { etcd: "peer_port: 2480".to_owned(), ..site.inventory(1..=1) });
    site.run("deploy").exits(6);
    let list = Members::of(&site, 1).etcdctl(1, "member list");
    assert!(list.contains(":2380"), "{list}");
}

pub fn a_firewall_returns_to_its_earlier_networks_and_ports() {
    let site = Site::up_from(1, "firewalls").with_release();
    site.lab.read("node01", "ufw allow 22/tcp; ufw logging off; ufw --force enable");
    let write = |etcd: &str, more: &str| {
        let sections = format!("firewall: manage\n{more}\n");
        site.write(&Inventory { etcd: etcd.to_owned(), sections, ..site.inventory(1..=1) });
    };
    let socket = format!("{}:2379", site.lab.address(1)).parse().unwrap();
    let connect = || TcpStream::connect_timeout(&socket, Duration::from_secs(3));
    write("", "");
    site.run("deploy").exits(0);
    for (etcd, more) in [("", "client_networks: [192.0.2.0/24]"), ("client_port: 2479", "")] {
        write(etcd, more);
        let _client = connect().unwrap();
        site.run("deploy").exits(4).says(&["clients lose", "connected: "]);
        site.run("deploy --cut-off-clients").exits(0);
        assert!(connect().is_err());
        site.run("rollback").exits(0);
        assert!(connect().is_ok());
    }
}
