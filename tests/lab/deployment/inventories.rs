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
    members.assert_variable("ETCD_AUTO_COMPACTION_RETENTION", Some("1h"));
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

pub fn a_first_deploy_says_if_anyone_can_write() {
    let site = Site::up(1);
    for (sections, is_open) in [
        ("", false),
        ("tls: { clients: http }", true),
        ("tls: { client_certificates: ignore }", true),
        ("tls: { clients: http }\nauth: { enabled: true, password: { command: echo s3cret } }", false),
    ] {
        site.write(&crate::site::Inventory { sections: format!("{sections}\n"), ..site.inventory(1..=1) });
        let plan = site.run("plan").exits(0);
        assert_eq!(plan.contains("anyone who reaches the client port"), is_open, "{}", plan.report());
    }
}
