//! The inventory of the README's three machines, without changes.

use crate::fixture::{release_url, releases};
use crate::members::{Members, node};
use crate::site::Site;
use crate::waiting::eventually;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::time::{Duration, Instant};

pub fn prod_yaml_can_be_deployed_unchanged() {
    let site = Site::up(3);
    let text = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../inventories/prod.yaml")).unwrap();
    // Use the network of this lab, not that of lab 0, which belongs to the user.
    let here = site.lab.address(1).replace(".55", ".");
    assert!(text.contains("10.19.0.55") && text.contains("/app/etcddata"));
    // Only `LAB_RELEASES` has the version of the example.
    let version = etcd::version::recommended().to_string();
    site.write_file("inventories/prod.yaml", &text.replace("10.19.0.", &here).replace(&version, &site.version));
    // Keys and known hosts in OpenSSH's default files.
    fs::create_dir_all(site.path("home/.ssh")).unwrap();
    fs::copy(site.lab.identity(), site.path("home/.ssh/id_ed25519")).unwrap();
    fs::set_permissions(site.path("home/.ssh/id_ed25519"), fs::Permissions::from_mode(0o600)).unwrap();
    fs::copy(site.lab.known_hosts(), site.path("home/.ssh/known_hosts")).unwrap();
    let release = release_url(&releases());
    let run = |words: &str| {
        let begun = Instant::now();
        let words = format!("{words} -i inventories/prod.yaml");
        let output = site.command(&words).env("ETCD_HA_RELEASE", &release).output().unwrap();
        crate::site::Ran::new(&words, &output, begun.elapsed())
    };
    run("deploy").exits(0).is_healthy(3);
    let members = Members {
        bin: "/app/etcd/bin",
        config: "/app/etcd/config",
        pki: site.path("inventories/prod.pki"),
        ..Members::of(&site, 3)
    };
    members.assert_healthy();
    run("deploy").exits(0).is_unchanged(3);
    run("health").exits(0).says(&["cluster is healthy"]);
    members.assert_variable("ETCD_QUOTA_BACKEND_BYTES", Some("8589934592"));
    members.assert_variable("ETCD_AUTO_COMPACTION_RETENTION", Some("24h"));
    for host in 1..=3 {
        let files = "ls /app/etcddata; ls -d /var/lib/etcd /opt/etcd /etc/etcd /usr/local/bin/etcd 2>/dev/null || true";
        assert_eq!(site.lab.read(&node(host), files), "member", "{}", node(host));
    }
    for file in ["ca.pem", "node01-server.pem", "node03-peer.pem", "admin.pem"] {
        let openssl =
            Command::new("openssl").args(["x509", "-noout", "-text", "-in"]).arg(members.pki.join(file)).output();
        let text = String::from_utf8(openssl.unwrap().stdout).unwrap();
        assert!(text.contains("Public-Key: (2048 bit)") && text.contains("rsaEncryption"), "{file}: {text}");
        assert!(text.contains("C = DE, L = Berlin, O = example"), "{file}: {text}");
        // 87600 hours are 3650 days.
        for (days, valid) in [(3648, true), (3651, false)] {
            let mut check = Command::new("openssl");
            check
                .args(["x509", "-noout", "-checkend", &format!("{}", days * 86_400), "-in"])
                .arg(members.pki.join(file));
            assert_eq!(check.output().unwrap().status.success(), valid, "{file} in {days} days");
        }
    }
    // The cluster survives a reboot.
    site.lab.run(&["reboot", "node02"]);
    eventually("healthy after a reboot", Duration::from_secs(60), || run("health").code == Some(0));
}

/// A shipped inventory with the addresses, the release and the logins of this lab. Its settings and folders stay.
fn fit_to_lab(site: &Site, name: &str) -> String {
    let mut text = fs::read_to_string(format!("{}/inventories/{name}.yaml", crate::program::REPOSITORY)).unwrap();
    let addresses = [
        ["10.19.0.55", "192.0.2.10", "192.0.2.11", "198.51.100.1"].as_slice(),
        &["10.19.0.56", "192.0.2.12", "198.51.100.2"],
        &["10.19.0.57", "192.0.2.13", "203.0.113.7", "2001:db8::3"],
        &["core-4.example.net", "198.51.100.4"],
        &["198.51.100.5"],
    ];
    for (host, of_host) in (1..).zip(addresses) {
        text = of_host.iter().fold(text, |text, address| text.replace(address, &site.lab.address(host)));
    }
    let keys_of_other_machines = ["release:", "url:", "sha256:", "amd64:", "arm64:", "identity:", "known_hosts:"];
    let lacks_feature_gates = site.version.starts_with("3.5.") || site.version.starts_with("3.4.");
    let mut fitted = String::new();
    for line in text.lines() {
        let key = line.split_whitespace().next().unwrap_or_default();
        if key == "version:" {
            fitted += &format!("  version: {}\n", site.version);
        } else if !(keys_of_other_machines.contains(&key) || (key == "feature-gates:" && lacks_feature_gates)) {
            fitted += &format!("{}\n", line.replace("port: 2222", "port: 22"));
        }
    }
    fitted + &format!("release: {{ url: \"{}\" }}\n", release_url(&releases()))
}

/// Takes an inventory from its first deploy to its end, and checks that nothing of the members stays on the hosts.
fn live_through(site: &Site, text: &str) {
    site.write_file("lab.yaml", text);
    fs::create_dir_all(site.path("home/.ssh")).unwrap();
    fs::copy(site.lab.identity(), site.path("home/.ssh/id_ed25519")).unwrap();
    fs::copy(site.lab.known_hosts(), site.path("home/.ssh/known_hosts")).unwrap();
    let cluster = text.lines().find_map(|line| line.strip_prefix("cluster: ")).unwrap().trim();
    let value = || site.run_with("etcdctl -i lab.yaml get key --print-value-only").exits(0).stdout;
    site.run("deploy").exits(0);
    site.run_with("etcdctl -i lab.yaml put key kept").exits(0);
    for command in ["backup", "certs renew", "maintain", &format!("restore latest --yes-restore {cluster}")] {
        site.run(command).exits(0);
    }
    site.run(&format!("destroy --yes-destroy {cluster}")).exits(0).never_says(&["not created by etcd-ha"]);
    site.run("deploy").exits(0);
    assert_eq!(value(), "kept\n");
    site.run(&format!("destroy --data --yes-destroy {cluster}")).exits(0).never_says(&["not created by etcd-ha"]);
    let folders = "ls -d /app/etcd* /opt/etcd /etc/etcd /var/lib/etcd /data/etcd /srv/etcd* 2>/dev/null || :";
    assert_eq!(site.lab.read("node01", folders), "");
    site.run("deploy").exits(0);
    assert_eq!(value(), "");
}

pub fn each_shipped_inventory_lives_to_its_end() {
    let hosts_by_name = [("five", 5), ("lab", 3), ("prod", 3), ("single", 1), ("sudo", 3)];
    assert_eq!(
        fs::read_dir(format!("{}/inventories", crate::program::REPOSITORY))
            .unwrap()
            .filter(|file| file.as_ref().unwrap().path().extension().is_some_and(|end| end == "yaml"))
            .count(),
        hosts_by_name.len()
    );
    for (name, hosts) in hosts_by_name {
        let site = Site::up(hosts);
        live_through(&site, &fit_to_lab(&site, name));
    }
}

pub fn folders_in_each_other_are_destroyed() {
    let site = Site::up(1);
    let paths = "paths: { install: /app/etcd, config: /app/etcd/config, bin: /app/etcd/bin, data: /app/etcd/data, wal: /app/etcd/wal }\n";
    live_through(&site, &(fit_to_lab(&site, "single") + paths));
}
