//! Connections to hosts: bastions, ssh_config, IPv6, and unusual sshd settings.

use crate::members::{Members, node};
use crate::site::Site;
use crate::waiting::eventually;
use common::testing::in_time;
use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

/// Makes a host unreachable from the controller, but not from the other hosts.
fn hide_from_the_controller(site: &Site, number: usize) {
    let address = site.lab.address(number);
    site.lab.run(&["hide", &node(number)]);
    let hidden = TcpStream::connect_timeout(&format!("{address}:22").parse().unwrap(), Duration::from_millis(500));
    assert!(hidden.is_err(), "{} can be reached", node(number));
}

/// The number of logins on a host so far.
fn logins(site: &Site, number: usize) -> usize {
    let script = "journalctl -u ssh -o cat --no-pager | grep -c '^Accepted publickey' || true";
    site.lab.read(&node(number), script).parse().unwrap()
}

/// Three members behind two bastions in a row, as configured in an ssh_config.
fn behind_bastions(site: &Site) -> String {
    let (outer, inner) = (4, 5);
    fs::copy(site.lab.known_hosts(), site.path("known_hosts")).unwrap();
    let address = |number| site.lab.address(number);
    let config = format!(
        "Host outer\n  HostName {}\n  User ops\n\
         Host inner\n  HostName {}\n  ProxyJump outer\n\
         Host node0?\n  ProxyJump inner\n\
         Host *\n  User root\n  IdentityFile {}\n  UserKnownHostsFile {}\n  ConnectTimeout 5\n",
        address(outer),
        address(inner),
        site.lab.identity().display(),
        site.path("known_hosts").display(),
    );
    site.write_file("ssh_config", &config);
    for number in [1, 2, 3, inner] {
        hide_from_the_controller(site, number);
    }
    config
}

pub fn hosts_behind_bastions_can_be_deployed() {
    let site = Site::up(5);
    let config = behind_bastions(&site);
    let mut inventory = site.inventory(1..=3);
    inventory.ssh = "config: ssh_config".to_owned();
    site.write(&inventory);

    let before = [4, 5].map(|bastion| logins(&site, bastion));
    site.run("deploy").exits(0).is_healthy(3);
    // All hosts, and the tunnels to etcd, share one connection to each bastion.
    assert_eq!([4, 5].map(|bastion| logins(&site, bastion)), before.map(|count| count + 1));
    let members = Members::of(&site, 3);
    members.assert_healthy();
    site.run("health").exits(0).says(&["cluster is healthy"]);
    inventory.settings = "heartbeat-interval: 120".to_owned();
    site.write(&inventory);
    site.run("deploy").exits(0).is_healthy(3);
    site.run("deploy").exits(0).is_unchanged(3);

    // `ssh-config` shows where each setting comes from.
    let shown = site.run("ssh show node02").exits(0);
    let line = |words: &[&str]| {
        let found = shown.stdout.lines().any(|line| line.split_whitespace().eq(words.iter().copied()));
        assert!(found, "no {words:?} in\n{}", shown.stdout);
    };
    line(&["jump", "host", "outer"]);
    line(&["jump", "host", "inner"]);
    line(&["host", "node02,", "as", "`ssh", "node02`"]);
    line(&["HostName", "inventory", &site.lab.address(2)]);
    line(&["User", "ssh_config", "ops"]);
    line(&["ProxyJump", "ssh_config", "inner"]);
    line(&["ServerAliveInterval", "default", "5"]);

    // Without the bastions, the hosts cannot be reached.
    let plain = inventory.clone();
    let with = |more: &str| {
        let mut inventory = plain.clone();
        inventory.ssh += more;
        site.write(&inventory);
    };
    with("\njump: none\nconnect_timeout: 1s");
    site.run("health").exits(3).says(&["no answer from"]);
    // The inventory's jump hosts override those of the ssh_config.
    with("\njump: [outer, inner]");
    site.run("health").exits(0);
    // A ProxyCommand works, too. Here it is OpenSSH.
    let command =
        format!("Host node0?\n  ProxyCommand ssh -F {} -q -W %h:%p inner\n", site.path("ssh_config2").display());
    // The limit covers three logins in a row here.
    let config = config.replace("ConnectTimeout 5", "ConnectTimeout 30");
    site.write_file("ssh_config2", &config);
    site.write_file("ssh_config", &format!("{command}{}", config.replace("Host node0?\n  ProxyJump inner\n", "")));
    with("");
    site.run("health --timeout 30").exits(0).says(&["cluster is healthy"]);
    site.write_file("ssh_config", &format!("Host node0?\n  ProxyCommand sh -c 'echo no way >&2; exit 1'\n{config}"));
    site.run("health").exits(3).says(&["ProxyCommand", "no way"]);

    // An error at a bastion names the bastion.
    site.write_file("ssh_config", &config);
    site.lab.read("node04", "echo 'AllowTcpForwarding no' >>/etc/ssh/sshd_config; systemctl restart ssh");
    site.run("plan").exits(1).says(&["the jump host before", "administratively prohibited", "AllowTcpForwarding"]);
    site.lab.read("node04", "sed -i '/AllowTcpForwarding/d' /etc/ssh/sshd_config; systemctl restart ssh");
    site.lab.run(&["kill", "node05"]);
    let ran = site.run("plan").exits(1).says(&["the jump host before"]);
    in_time(ran.took, 30);
}

pub fn unusual_sshd_settings_are_supported() {
    let site = Site::up(3);
    // node01: one session at a time. node02: /tmp with noexec, and a Latin-1 locale. node03: sshd rejects connections
    // while another one has not logged in.
    site.lab.read("node01", "echo 'MaxSessions 1' >>/etc/ssh/sshd_config; systemctl restart ssh");
    site.lab.read(
        "node02",
        "mount -t tmpfs -o noexec,nosuid,nodev tmpfs /tmp; echo 'LC_ALL=de_DE.ISO-8859-1' >>/etc/environment; \
         printf 'export LANG=de_DE.ISO-8859-1\\nprintf \"Gr\\\\374\\\\337e\\\\n\"\\n' >>/root/.bashrc; \
         sed -i '1i printf \"Gr\\\\374\\\\337e\\\\n\"' /etc/bash.bashrc",
    );
    site.lab.read(
        "node03",
        "printf 'MaxStartups 1:100:1\\nLoginGraceTime 2\\n' >>/etc/ssh/sshd_config; systemctl restart ssh",
    );
    let address = format!("{}:22", site.lab.address(3));
    eventually("node03's sshd", Duration::from_secs(5), || TcpStream::connect(&address).is_ok());
    let held = TcpStream::connect(&address).unwrap();
    site.run("deploy").exits(0).is_healthy(3);
    drop(held);
    let members = Members::of(&site, 3);
    members.assert_healthy();
    site.run("deploy").exits(0).is_unchanged(3);
    site.run("health").exits(0);

    // A login shell that does not run commands is reported.
    site.lab
        .read("node02", "mv /root/.bashrc /root/.bashrc.old; echo 'exec cat' >/root/.bashrc; chsh -s /bin/bash root");
    site.run("plan").exits(1).says(&["node02"]);
    site.lab.read("node02", "mv /root/.bashrc.old /root/.bashrc");

    // node03's sshd accepts the connection and sends nothing. The other hosts are checked anyway.
    let pid = site.lab.read("node03", "systemctl show ssh -p MainPID --value");
    site.lab.read("node03", &format!("kill -STOP {pid}"));
    let ran = site.run("plan").exits(1).says(&["node03", "sent no SSH banner within 3 s"]);
    in_time(ran.took, 15);
    site.lab.read("node03", &format!("kill -CONT {pid}"));

    // A read-only file system.
    site.lab.read("node02", "mount --bind /opt /opt && mount -o remount,bind,ro /opt");
    site.run("plan").exits(1).says(&["node02", "`/opt/etcd` cannot be written"]);
    site.lab.read("node02", "umount /opt");
    site.run("deploy").exits(0).is_unchanged(3);
}

pub fn hosts_with_only_ipv6_addresses_can_be_deployed() {
    let site = Site::up(3);
    for number in 1..=3 {
        site.lab.run(&["ipv6", &node(number)]);
    }
    let mut inventory = site.inventory(1..=3);
    let known = fs::read_to_string(site.path("known_hosts")).unwrap();
    let mut renamed = known.clone();
    for number in 1..=3 {
        renamed = renamed.replace(&site.lab.address(number), &site.lab.ipv6(number));
        inventory.hosts[number - 1].1 = site.lab.ipv6(number);
    }
    fs::write(site.path("known_hosts"), renamed).unwrap();
    fs::set_permissions(site.path("known_hosts"), fs::Permissions::from_mode(0o600)).unwrap();
    site.write(&inventory);
    site.run("deploy").exits(0).is_healthy(3);
    site.run("health").exits(0);
    site.run("deploy").exits(0).is_unchanged(3);
}
