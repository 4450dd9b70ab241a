//! An application that was set up before the fault. It judges the cluster without `etcd-ha`.

use super::cluster::Cluster;
use crate::site::shell;
use crate::waiting::eventually;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

const PASSWORD: &str = "kept-by-the-client";

/// etcdctl with its own copy of the certificates, which no command of `etcd-ha` updates.
pub struct Client {
    folder: PathBuf,
    /// The members' addresses before the fault.
    first_addresses: Vec<String>,
    password: Option<&'static str>,
}

impl Client {
    /// Copies etcdctl and the certificates, and waits until all members serve.
    pub fn set_up(cluster: &Cluster) -> Self {
        let site = &cluster.site;
        let etcdctl = site.lab.read("node01", "realpath /usr/local/bin/etcdctl");
        let copy_files = format!(
            "cp -r '{certificates}' client && cp '{lab}/node01/m{etcdctl}' client",
            certificates = cluster.client_certificates().display(),
            lab = site.lab.folder().display(),
        );
        shell(&site.path(""), &copy_files);

        let first_addresses = cluster.addresses.values().cloned().collect();
        let client = Self { folder: site.path("client"), first_addresses, password: None };
        for address in &client.first_addresses {
            let serves = || client.build_command(address, "get any").output().unwrap().status.success();
            eventually("the member serves", Duration::from_secs(60), serves);
        }
        client
    }

    /// The password of etcd's root, if authentication is on.
    pub fn password(&self) -> Option<&'static str> {
        self.password
    }

    /// Turns etcd's authentication on. From now on, this client logs in as root.
    pub fn enable_authentication(&mut self) {
        for arguments in [&format!("user add root:{PASSWORD}"), "user grant-role root root", "auth enable"] {
            self.run(&self.first_addresses[0], arguments);
        }
        self.password = Some(PASSWORD);
    }

    /// Writes a key through each member, and returns the keys once all members have them.
    pub fn write_keys(&self, prefix: &str) -> BTreeSet<String> {
        let mut keys = BTreeSet::new();
        for address in &self.first_addresses {
            let key = format!("ledger/{prefix}/{address}");
            self.run(address, &format!("put {key} {key}"));
            keys.insert(key);
        }
        for address in &self.first_addresses {
            assert!(self.read_ledger(address).is_superset(&keys));
        }
        keys
    }

    /// Overwrites one key until its old revisions fill the database, and etcd raises NOSPACE.
    pub fn fill_database(&self) {
        const VALUE_BYTES: usize = 1_000_000;
        let address = &self.first_addresses[0];
        let value_file = self.folder.join("value");
        fs::write(&value_file, "x".repeat(VALUE_BYTES)).unwrap();
        eventually("etcd raises NOSPACE", Duration::from_secs(180), || {
            let value = File::open(&value_file).unwrap();
            let put = self.build_command(address, "put filler").stdin(value).output().unwrap();
            !put.status.success() && self.run(address, "alarm list").contains("NOSPACE")
        });
    }

    /// Checks that the members at these addresses are all the voters of one cluster, accept writes, and have these keys.
    pub fn assert_is_served(&self, addresses: &[String], required_keys: &BTreeSet<String>) {
        let mut expected_keys = required_keys.clone();
        for address in addresses {
            let key = format!("ledger/repaired/{address}");
            self.run(address, &format!("put {key} {key}"));
            expected_keys.insert(key);
        }
        let first_ledger = self.read_ledger(&addresses[0]);
        let lost_keys: Vec<&String> = expected_keys.difference(&first_ledger).collect();
        assert!(lost_keys.is_empty(), "acknowledged writes are lost: {lost_keys:?}");
        for address in &addresses[1..] {
            assert_eq!(self.read_ledger(address), first_ledger, "{address} has other keys");
        }

        let member_list = self.run(&addresses[0], "member list");
        assert_eq!(member_list.lines().count(), addresses.len(), "other members are listed:\n{member_list}");
        for address in addresses {
            assert!(member_list.contains(&format!("//{address}:2380")), "{address} is not listed:\n{member_list}");
        }
        if self.password.is_some() {
            assert!(self.run(&addresses[0], "auth status").contains("Status: true"), "authentication is off");
        }
    }

    /// Reads the ledger's values, each of which repeats its key. The read waits until the member has caught up.
    fn read_ledger(&self, address: &str) -> BTreeSet<String> {
        self.run(address, "get ledger/ --prefix --print-value-only").lines().map(str::to_owned).collect()
    }

    /// Runs etcdctl against one member, and returns its output. Panics if it fails.
    fn run(&self, address: &str, arguments: &str) -> String {
        let output = self.build_command(address, arguments).output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "the client's `{arguments}` failed at {address}:\n{errors}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// etcdctl for one member, with this client's credentials.
    fn build_command(&self, address: &str, arguments: &str) -> Command {
        let mut command = Command::new(self.folder.join("etcdctl"));
        command.current_dir(&self.folder).env_clear();
        command.arg(format!("--endpoints=https://{address}:2379"));
        command.args(["--cacert=ca.pem", "--cert=admin.pem", "--key=admin-key.pem"]);
        command.args(["--dial-timeout=20s", "--command-timeout=20s"]);
        command.args(arguments.split(' '));
        if let Some(password) = self.password {
            command.env("ETCDCTL_USER", format!("root:{password}"));
        }
        command
    }
}
