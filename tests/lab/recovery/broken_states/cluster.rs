//! The hosts on which a state is played, and the operator's files about them.

use crate::adoption::{edit, existing, inventory, try_adopt_from};
use crate::fixture::{release_url, releases};
use crate::members::node;
use crate::site::{Inventory, Site, shell};
use crate::states::{HostState, State, Units};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// A few writes fill a database of this size.
const QUOTA_BYTES: usize = 16 * 1024 * 1024;

/// A cluster in a lab. A host is given by its number: 1 is node01.
pub struct Cluster {
    pub site: Site,
    pub state: State,
    /// The present address of each living host.
    pub addresses: BTreeMap<usize, String>,
    /// Whether a person has moved misplaced data back to its host.
    pub has_returned_data: bool,
    /// Includes the dead hosts.
    host_count: usize,
}

/// The other one of the two hosts that a state can affect.
pub fn find_partner(host: usize) -> usize {
    State::partner_of(host - 1) + 1
}

impl Cluster {
    /// Starts a healthy cluster with the size and the units of the state.
    pub fn start(state: &State) -> Self {
        let size = state.members;
        let name = format!("states-{}-{size}", state.units.word());
        let site = Site::prepared(&name, size, |site| match state.units {
            Units::Ours => deploy(site, size),
            Units::Adopted => install_like_kubespray(site, size),
            Units::Pods => panic!("only the simulation plays the states of pods"),
        });
        let addresses = (1..=size).map(|host| (host, site.lab.address(host))).collect();
        Self { site, state: state.clone(), addresses, has_returned_data: false, host_count: size }
    }

    /// Writes the inventory of the healthy cluster, with the password of etcd's root if there is one.
    pub fn complete_inventory(&self, password: Option<&str>) {
        let site = &self.site;
        if let Some(password) = password {
            shell(&site.path(""), &format!("umask 077; echo {password} >password"));
        }
        if self.state.units == Units::Adopted {
            let login = if password.is_some() { "--etcd-password-file password" } else { "" };
            shell(&site.path(""), "rm -f lab.yaml");
            try_adopt_from(site, 1, &format!("--take-ca-key {login}")).exits(0);
            edit(site, "hosts:\n", &format!("release: {{ url: \"{}\" }}\nhosts:\n", release_url(&releases())));
            return;
        }
        write_inventory(site, self.state.members);
        if password.is_some() {
            edit(site, "hosts:\n", "auth: { user: root, password: { file: password } }\nhosts:\n");
        }
    }

    /// The folder with the certificates that the cluster's set-up has issued for clients.
    pub fn client_certificates(&self) -> PathBuf {
        match self.state.units {
            Units::Ours => self.site.path("lab.pki"),
            Units::Adopted | Units::Pods => self.site.path("given"),
        }
    }

    /// How the state breaks this host.
    pub fn state_of(&self, host: usize) -> HostState {
        self.state.host(host - 1)
    }

    /// The hosts that the state breaks.
    pub fn list_affected_hosts(&self) -> Vec<usize> {
        (1..=self.state.affected.len()).collect()
    }

    /// The addresses of the hosts that the inventory has now.
    pub fn list_member_addresses(&self) -> Vec<String> {
        let text = inventory(&self.site);
        let mut addresses = Vec::new();
        for after_key in text.split(" address: ").skip(1) {
            let value = after_key.split([' ', ',', '\n']).next().unwrap();
            addresses.push(value.trim_matches('"').to_owned());
        }
        addresses
    }

    /// Gives hosts other addresses, and enters those in the inventory and in `known_hosts`.
    pub fn change_addresses(&mut self, new_addresses: &BTreeMap<usize, String>) {
        // Two hosts may swap their addresses, so all old ones leave the inventory first.
        for host in new_addresses.keys() {
            self.replace_in_inventory(&self.addresses[host], &format!("moving-{host}"));
        }
        for (&host, address) in new_addresses {
            self.site.lab.run(&["address", &node(host), address]);
            self.replace_in_inventory(&format!("moving-{host}"), address);
            self.addresses.insert(host, address.clone());
        }
        self.trust_host_keys();
    }

    /// Changes a host's `address` in the inventory.
    pub fn replace_in_inventory(&self, old_address: &str, new_address: &str) {
        edit(&self.site, &format!(" address: {old_address}"), &format!(" address: {new_address}"));
    }

    /// Boots a host without etcd, whose SSH key the operator trusts. Returns its number.
    pub fn add_fresh_host(&mut self) -> usize {
        self.host_count += 1;
        let host = self.host_count;
        self.site.lab.run(&["add", &node(host)]);
        self.addresses.insert(host, self.site.lab.address(host));
        self.trust_host_keys();
        host
    }

    /// Gives the operator the lab's `known_hosts`, which has each host's key under its present address.
    fn trust_host_keys(&self) {
        std::fs::copy(self.site.lab.known_hosts(), self.site.path("known_hosts")).unwrap();
    }
}

/// Writes the default inventory, with a small quota.
fn write_inventory(site: &Site, size: usize) {
    site.write(&Inventory { settings: format!("quota-backend-bytes: {QUOTA_BYTES}"), ..site.inventory(1..=size) });
}

/// Sets up a cluster with etcd-ha's own units and a small quota.
fn deploy(site: Site, size: usize) -> Site {
    let site = site.with_release();
    write_inventory(&site, size);
    site.run("deploy").exits(0);
    site
}

/// Sets up a cluster with Kubespray's units and a small quota.
fn install_like_kubespray(site: Site, size: usize) -> Site {
    let version = site.version.clone();
    let site = existing(site, "kubespray", Some(&version));
    if size == 1 {
        // The table says that etcd does not run without data. With `new`, a single member would start empty.
        site.lab.read("node01", "sed -i s/STATE=new/STATE=existing/ /etc/etcd.env");
    }
    let set_quota = format!("echo ETCD_QUOTA_BACKEND_BYTES={QUOTA_BYTES} >>/etc/etcd.env; systemctl restart etcd");
    for host in 1..=size {
        site.lab.read(&node(host), &set_quota);
    }
    site
}
