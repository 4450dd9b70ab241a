//! One cluster on which edits are played, one after the other.

use super::client::{PASSWORD, second};
use super::table::inventory_with;
use crate::fixture::releases;
use crate::members::{Members, node};
use crate::s3::{Kind, S3, SECRET};
use crate::site::{Site, local_etcdctl, shell};
use crate::versions::newest_of;
use serde_json::{Value, json};
use std::fs;

pub struct Stage<'a> {
    pub site: &'a Site,
    pub has_auth: bool,
    /// The inventory without any edit.
    plain: Value,
    variables: Vec<(&'static str, String)>,
    _s3: S3<'a>,
}

fn dns(host: usize) -> String {
    format!("host{host}.lab.test")
}

/// Hosts with a second network, names, and another program on port 8008.
pub fn hosts() -> Site {
    let site = Site::up_from(3, "clients").with_release();
    let names: String = (1..=3).map(|host| format!("{} {}\n", site.lab.address(host), dns(host))).collect();
    for host in 1..=3 {
        let address = second(&site, host);
        site.lab.read(&node(host), &format!("ip address add {address}/29 dev eth0; printf '{names}' >>/etc/hosts"));
        site.lab.read(&node(host), "systemd-run -q python3 -m http.server -d /mnt 8008");
    }
    site
}

impl<'a> Stage<'a> {
    /// Deploys the cluster, takes a backup, and sets up the client.
    pub fn new(site: &'a Site, has_auth: bool) -> Self {
        let mut plain: Value = serde_saphyr::from_str(&fs::read_to_string(site.path("lab.yaml")).unwrap()).unwrap();
        // A login takes 0.1 s of CPU time by default.
        plain["etcd"]["settings"]["bcrypt-cost"] = json!(4);
        for host in plain["hosts"].as_array_mut().unwrap() {
            host["ssh"] = json!({ "address": host["address"] });
        }
        site.write_file("lab.yaml", &plain.to_string());
        site.run("deploy").exits(0);
        site.run("certs issue --name app").exits(0);
        site.run("backup").exits(0);
        shell(&site.path(""), "mkdir client; cp lab.pki/ca.pem lab.pki/clients/app*.pem client");
        local_etcdctl(site);
        site.write_file("password", PASSWORD);
        if has_auth {
            let members = Members::of(site, 3);
            for user in ["root", "second", "app"] {
                members.etcdctl(1, &format!("user add {user}:{PASSWORD}"));
                members.etcdctl(1, &format!("user grant-role {user} root"));
            }
            members.etcdctl(1, "auth enable");
            plain["auth"] = json!({ "password": { "file": "password" } });
        }
        for host in 1..=3 {
            site.lab.read(&node(host), "cp -rL /etc/etcd/ssl /srv/own");
        }
        let s3 = S3::of_kind(site, Kind::Rclone);
        site.write_file("s3.ini", &format!("[members]\naws_access_key_id = lab\naws_secret_access_key = {SECRET}\n"));
        let variables = vec![
            ("$S3", s3.endpoint()),
            ("$IDENTITY", site.lab.identity().display().to_string()),
            ("$HOST_KEY", site.lab.read("node01", "cat /etc/ssh/ssh_host_ed25519_key.pub")),
            ("$RECIPIENT", site.lab.read("node01", "age-keygen 2>/dev/null | age-keygen -y")),
            ("$ARCHIVE", format!("{}/v{{version}}/etcd-v{{version}}-linux-{{arch}}.tar.gz", releases().display())),
        ];
        Self { site, has_auth, plain, variables, _s3: s3 }
    }

    /// Replaces the variables of the table for the host with this index.
    pub fn fill(&self, text: &str, index: usize) -> String {
        let (site, host) = (self.site, index + 1);
        let mut own = vec![("$ADDRESS", site.lab.address(host)), ("$SECOND", second(site, host)), ("$DNS", dns(host))];
        if text.contains("$NEXT_VERSION") {
            own.push(("$NEXT_VERSION", newest_of(semver::Version::parse(&site.version).unwrap().minor + 1)));
        }
        own.iter().chain(&self.variables).fold(text.to_owned(), |text, (name, value)| text.replace(name, value))
    }

    pub fn inventory(&self, parts: &[&Value]) -> String {
        inventory_with(&self.plain, parts, |text, index| self.fill(text, index))
    }

    /// What each host runs: the member's options, program and unit, the names in its certificate, and its other units.
    pub fn running(&self) -> Vec<String> {
        let script = "pid=$(systemctl show etcd -p MainPID --value); tr '\\0' '\\n' </proc/$pid/environ | grep ^ETCD_ | grep -v _INITIAL_CLUSTER; \
                      readlink /proc/$pid/exe; openssl x509 -noout -ext subjectAltName </etc/etcd/ssl/server.pem; \
                      sha256sum /etc/systemd/system/etcd*.* /etc/etcd/backup-job/* 2>/dev/null || :";
        (1..=3).map(|host| self.site.lab.read(&node(host), script)).collect()
    }
}
