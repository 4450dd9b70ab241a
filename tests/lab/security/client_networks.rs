//! `client_networks` on hosts whose firewalls would not limit the clients. node03 is a client with two addresses.

use crate::members::node;
use crate::site::{Inventory, Site};

const NO_FIREWALL: &str = "where neither firewalld nor ufw is on";

pub fn a_deploy_limits_the_clients_or_is_refused() {
    let site = Site::up_from(3, "firewalls");
    let on = |host: usize, script: &str| site.lab.read(&node(host), &format!("set -e; {script}"));
    let (admitted, stranger) = (site.lab.address(3), site.lab.address(40));
    on(3, &format!("ip address add {stranger}/32 dev eth0"));
    // For each of the two members, whether etcd answers a client with this address.
    let serves = |client: &str| {
        [1, 2].map(|host| {
            let member = site.lab.address(host);
            on(3, &format!("ip route replace {member} dev eth0 src {client}"));
            let request =
                format!(r#"exec 3<>/dev/tcp/{member}/2379; printf "GET /version HTTP/1.0\r\n\r\n" >&3; cat <&3"#);
            let answer = site.lab.exec("node03", &format!("timeout 5 bash -c '{request}'"));
            String::from_utf8_lossy(&answer.stdout).contains("etcdserver")
        })
    };
    let write = |more: &str| {
        let sections = format!("tls: {{ clients: http }}\n{more}\n");
        site.write(&Inventory { sections, ..site.inventory(1..=2) });
    };
    let limited = format!("firewall: manage\nclient_networks: [{admitted}]");
    let assert_refused = |words: &[&str]| {
        site.run("plan").exits(4).says(words);
        site.run("deploy").exits(4).says(words).says(&["nothing was changed", "`client_networks: all`"]);
    };

    write(&format!("client_networks: [{admitted}]"));
    site.run("deploy").exits(2).says(&["`firewall: manage`"]);
    write(&limited);
    let deployed = site.run("deploy");
    assert_eq!(serves(&stranger), [false; 2]);
    deployed.fails(4, "firewall.no-firewall").says(&["`node01`", "`node02`", NO_FIREWALL]);
    site.run("check --no-disk").says(&["limits no client on `node01`"]);

    on(1, "firewall-offline-cmd --add-port=2379/tcp; systemctl disable firewalld; systemctl start firewalld");
    on(2, "ufw allow 22/tcp; ufw logging off; ufw --force enable; /lib/ufw/ufw-init force-stop");
    assert_refused(&["`node01` after a reboot", "`systemctl enable firewalld`", &format!("`node02`, {NO_FIREWALL}")]);
    on(1, "systemctl enable firewalld");
    on(2, "ufw --force enable; ufw allow in on eth0 to any port 2379");
    assert_refused(&["opens port 2379 for all (zone public, ports: 2379/tcp)", "(allow in on eth0 from 0.0.0.0/0"]);
    for host in [1, 2] {
        on(host, "test ! -e /etc/etcd; test ! -e /opt/etcd");
    }

    on(1, "firewall-cmd --remove-port=2379/tcp; firewall-cmd --permanent --remove-port=2379/tcp");
    on(2, "ufw delete allow in on eth0 to any port 2379");
    site.run("deploy").exits(0);
    assert_eq!([serves(&admitted), serves(&stranger)], [[true; 2], [false; 2]]);

    // No rescue is refused.
    site.run("backup").exits(0);
    on(2, "ufw disable; systemctl stop etcd");
    site.run("repair --yes").exits(0);
    site.run("restore latest --yes-restore lab").exits(0).says(&[NO_FIREWALL]);
    assert_refused(&[NO_FIREWALL]);
    // The hosts remember the list.
    write("firewall: manage");
    assert_refused(&[NO_FIREWALL]);
    write("firewall: manage\nclient_networks: all");
    site.run("deploy").exits(0);
    assert_eq!(serves(&stranger), [true; 2]);
}
