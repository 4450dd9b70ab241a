//! `firewall: manage` with real firewalld and ufw. The members talk over IPv6, and clients over IPv4.

use crate::members::node;
use crate::site::{Inventory, Site};
use crate::terminal::Terminal;

/// The peer address of node02.
const NAME: &str = "second.lab.test";
const OWN_RULES: &str = "ufw allow 22/tcp\nufw allow 2379/tcp";

#[track_caller]
fn on(site: &Site, host: usize, script: &str) -> String {
    site.lab.read(&node(host), &format!("set -e; {script}"))
}

/// An address in a second network of node01, which has node01 as 1 and a client as 2.
fn in_second_network(site: &Site, number: u8) -> String {
    format!("fd19:{}:0:1::{number}", site.lab.id())
}

/// node01 has firewalld with its two interfaces in other zones than the default, and node02 with a zone for the members' network. node03
/// has ufw, with a rule that etcd-ha also needs. node04 has no firewall.
fn hosts() -> Site {
    let site = Site::up_from(4, "firewalls");
    for host in 1..=4 {
        let (own, second) = (site.lab.ipv6(host), site.lab.ipv6(2));
        on(&site, host, &format!("ip address add {own}/64 dev eth0 nodad; echo '{second} {NAME}' >>/etc/hosts"));
    }
    let [own, client] = [1, 2].map(|number| in_second_network(&site, number));
    for command in [
        "ip netns add client; ip link add eth1 type veth peer name eth0 netns client".to_owned(),
        format!("ip address add {own}/64 dev eth1 nodad; ip link set eth1 up"),
        format!("ip -n client address add {client}/64 dev eth0 nodad; ip -n client link set eth0 up"),
        "firewall-offline-cmd --zone=dmz --add-interface=eth1".to_owned(),
    ] {
        on(&site, 1, &command);
    }
    let zones = [
        "--zone=internal --add-interface=eth0".to_owned(),
        format!("--zone=work --add-source=fd19:{}::/64", site.lab.id()),
    ];
    for (host, zone) in (1..).zip(zones) {
        on(&site, host, &format!("firewall-offline-cmd {zone}; systemctl start firewalld"));
    }
    on(&site, 3, &format!("{OWN_RULES}; ufw logging off; ufw --force enable"));
    site
}

fn write_inventory(site: &Site, hosts: usize, sections: &str) {
    let mut inventory = Inventory { sections: sections.to_owned(), ..site.inventory(1..=hosts) };
    for (host, (_, _, keys)) in (1..).zip(&mut inventory.hosts) {
        *keys = format!("peer_address: '{}'", if host == 2 { NAME.to_owned() } else { site.lab.ipv6(host) });
    }
    inventory.hosts[0].2 += &format!(", extra_names: ['{}']", in_second_network(site, 1));
    site.write(&inventory);
}

/// Whether the client in the second network of node01 reaches the client port and the peer port.
fn open_in_second_network(site: &Site) -> [bool; 2] {
    let address = in_second_network(site, 1);
    let connect =
        |port: u16| format!("nsenter --net=/run/netns/client timeout 5 bash -c ': </dev/tcp/{address}/{port}'");
    [2379, 2380].map(|port| site.lab.exec("node01", &connect(port)).status.success())
}

/// Whether node04 reaches the client port and the peer port of each of the other hosts.
fn open_for_fourth(site: &Site) -> [[bool; 2]; 3] {
    let is_open = |address: String, port: u16| {
        site.lab.exec("node04", &format!("timeout 5 bash -c ': </dev/tcp/{address}/{port}'")).status.success()
    };
    [1, 2, 3].map(|host| [is_open(site.lab.address(host), 2379), is_open(site.lab.ipv6(host), 2380)])
}

#[track_caller]
fn assert_only_own_rules(site: &Site) {
    for host in [1, 2] {
        let rules = on(site, host, "firewall-cmd --list-all-zones; cat /etc/firewalld/zones/*.xml");
        assert!(!rules.contains("rule priority"), "{rules}");
    }
    assert_eq!(on(site, 3, "ufw show added | tail -n +2"), OWN_RULES);
}

pub fn the_peer_port_is_open_for_members_only() {
    let site = hosts();
    write_inventory(&site, 3, "firewall: manage\n");
    site.run("plan").exits(0).says(&["firewalld on `node01`: open port", "ufw on `node03`: open port"]);
    assert_only_own_rules(&site);
    site.run("deploy").exits(0).is_healthy(3);
    site.run("deploy").exits(0).is_unchanged(3);
    assert_eq!(open_for_fourth(&site), [[true, false]; 3]);
    assert_eq!(open_in_second_network(&site), [true, false]);

    site.write_file("password", "secret\n");
    for words in ["user add root:secret", "user grant-role root root", "auth enable"] {
        site.run_with(&format!("etcdctl {words}")).exits(0);
    }
    write_inventory(&site, 4, "firewall: manage\nauth: { user: root, password: { file: password } }\n");
    let (code, screen) = Terminal::open(&site, "etcd-ha deploy").answer(&[("[Y/n]", "y\n"), ("[y/N]", "y\n")]);
    assert!(code == Some(0) && screen.contains("does nothing on `node04`"), "{screen}");
    assert_eq!(open_for_fourth(&site), [[true, true]; 3]);

    // A member leaves while its host is down.
    site.lab.run(&["hide", "node04"]);
    on(&site, 4, "systemctl stop etcd");
    site.run("remove node04").exits(0);
    assert_eq!(open_for_fourth(&site), [[true, false]; 3]);

    site.run("destroy --yes-destroy lab").exits(0);
    assert_only_own_rules(&site);
}

/// node03 is a client with two addresses, of which the user has admitted only the first.
pub fn limits_of_the_user_hold_and_rules_survive_a_reboot() {
    let site = Site::up_from(3, "firewalls").with_release();
    let clients = [site.lab.address(3), site.lab.address(40)];
    let [admitted, stranger] = &clients;
    on(&site, 3, &format!("ip address add {stranger}/32 dev eth0"));
    // For each of the two addresses, whether it reaches the client ports of the two members.
    let reached = || {
        clients.each_ref().map(|from| {
            [1, 2].map(|host| {
                let to = site.lab.address(host);
                on(&site, 3, &format!("ip route replace {to} dev eth0 src {from}"));
                site.lab.exec("node03", &format!("timeout 5 bash -c ': </dev/tcp/{to}/2379'")).status.success()
            })
        })
    };
    let write = |more: &str| {
        let sections = format!("tls: {{ clients: http }}\nfirewall: manage\n{more}\n");
        site.write(&Inventory { sections, ..site.inventory(1..=2) });
    };
    for command in [
        format!("firewall-offline-cmd --zone=work --add-source={admitted}"),
        "firewall-offline-cmd --zone=work --add-service=etcd-client".to_owned(),
        "systemctl enable --now firewalld; firewall-cmd --zone=internal --change-interface=eth0".to_owned(),
    ] {
        on(&site, 1, &command);
    }
    on(&site, 2, r"printf '[db]\ntitle=db\ndescription=db\nports=2370:2379/tcp\n' >/etc/ufw/applications.d/db");
    on(
        &site,
        2,
        &format!("ufw allow 22/tcp; ufw allow from {admitted} to any app db; ufw logging off; ufw --force enable"),
    );
    write("");
    site.run("deploy").exits(0).says(&["your setting on `node01`", "your setting on `node02`"]);
    assert_eq!(reached(), [[true; 2], [false; 2]]);

    write("client_networks: all");
    site.run("plan").exits(0).says(&["clients need no credentials"]).never_says(&["more change"]);
    site.run("deploy").exits(0);
    site.lab.run(&["reboot", "node01"]);
    site.wait_until_healthy();
    assert_eq!(on(&site, 1, "systemctl start firewalld; firewall-cmd --zone=internal --list-interfaces"), "");
    assert_eq!(reached(), [[true; 2]; 2]);

    write("client_networks: [192.0.2.0/24, 'fd00::/32', 198.51.100.1]");
    site.run("plan").exits(0).says(&["2379 for 192.0.2.0/24", "close port 2379 for all"]).never_says(&["credentials"]);
    site.run("deploy").exits(0);
    site.run("deploy").exits(0).is_unchanged(2);
    assert_eq!(reached(), [[true; 2], [false; 2]]);

    // No file shows this change.
    on(&site, 1, "firewall-cmd --zone=home --change-interface=eth0");
    site.run("deploy").exits(0).says(&["firewalld on `node01`: check the rules"]);
    write(&format!("client_networks: {stranger}/31"));

    // The new rules reach only one of the hosts.
    let failing = r#"printf '#!/bin/sh\n[ "$1" != allow ] && exec /usr/sbin/ufw.real "$@"\n' >ufw; chmod +x ufw"#;
    on(&site, 2, &format!("cd /usr/sbin; mv ufw ufw.real; {failing}"));
    site.run("deploy").exits(1).never_says(&["nothing was changed"]);
    assert_eq!(reached(), [[true; 2], [true, false]]);
    on(&site, 2, "mv /usr/sbin/ufw.real /usr/sbin/ufw");
    site.run("deploy").exits(0);
    assert_eq!(reached(), [[true; 2]; 2]);
}
