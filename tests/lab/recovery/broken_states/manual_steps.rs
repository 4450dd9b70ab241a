//! Performs the typed manual steps on the hosts, as a person would.

use super::cluster::{Cluster, find_partner};
use crate::members::node;
use crate::states::{Data, Reach};
use std::collections::BTreeMap;

/// Performs the step with this JSON name on a host. Returns `false` if a person would find nothing to do there.
pub fn perform_manual_step(cluster: &mut Cluster, step: &str, host: usize) -> bool {
    if step == "raise-quota" {
        return raise_quota(cluster);
    }
    if cluster.state_of(host).reach == Reach::Dead {
        return step == "enter-address" && enter_fresh_host(cluster, host);
    }
    match step {
        "restore-access" => start_sshd(cluster, host),
        "restore-address" => restore_address(cluster, host),
        "return-data" => return_data(cluster, host),
        "remove-obstacle" => free_peer_port(cluster, host),
        "put-data-aside" => {
            cluster.site.lab.break_member(host, "stop delete-data");
            true
        }
        // The inventory has the address of each living host, and only old revisions fill the database.
        "enter-address" | "make-room" => false,
        _ => panic!("the lab cannot perform the manual step `{step}`"),
    }
}

/// Writes the address of a fresh host into the inventory, in the place of a dead host's. Returns whether that was there.
fn enter_fresh_host(cluster: &mut Cluster, dead_host: usize) -> bool {
    let dead_address = cluster.site.lab.address(dead_host);
    if !cluster.list_member_addresses().contains(&dead_address) {
        return false;
    }
    let fresh_host = cluster.add_fresh_host();
    cluster.replace_in_inventory(&dead_address, &cluster.addresses[&fresh_host]);
    true
}

/// Starts sshd, and returns whether it was stopped.
fn start_sshd(cluster: &Cluster, host: usize) -> bool {
    if is_active(cluster, host, "ssh") {
        return false;
    }
    cluster.site.lab.read(&node(host), "systemctl start ssh");
    true
}

/// Ends the program that has taken etcd's peer port, and returns whether there was one.
fn free_peer_port(cluster: &Cluster, host: usize) -> bool {
    if !is_active(cluster, host, "thief") {
        return false;
    }
    cluster.site.lab.break_member(host, "free-port");
    true
}

/// Whether a systemd unit runs on the host.
fn is_active(cluster: &Cluster, host: usize, unit: &str) -> bool {
    cluster.site.lab.exec(&node(host), &format!("systemctl is-active {unit}")).status.success()
}

/// Gives the host its first address back, and returns whether it had another one. A partner that holds the address
/// returns to its own, too.
fn restore_address(cluster: &mut Cluster, host: usize) -> bool {
    let own_address = cluster.site.lab.address(host);
    if cluster.addresses[&host] == own_address {
        return false;
    }
    let mut new_addresses = BTreeMap::new();
    let partner = find_partner(host);
    if cluster.addresses.get(&partner) == Some(&own_address) {
        new_addresses.insert(partner, cluster.site.lab.address(partner));
    }
    new_addresses.insert(host, own_address);
    cluster.change_addresses(&new_addresses);
    true
}

/// Stops etcd on the host and on its partner, and gives each the data that the other has of it. Returns `false` if the
/// host does not hold the data of a living partner.
fn return_data(cluster: &mut Cluster, host: usize) -> bool {
    if cluster.has_returned_data || !matches!(cluster.state_of(host).data, Data::Moved | Data::Copied) {
        return false;
    }
    let partner = find_partner(host);
    if cluster.state_of(partner).reach == Reach::Dead {
        return false;
    }
    let lab = &cluster.site.lab;
    lab.break_member(host, "stop save-data=returned");
    lab.break_member(partner, "stop save-data=displaced load-data=returned");
    let are_swapped = matches!(cluster.state_of(partner).data, Data::Moved | Data::Copied);
    lab.break_member(host, if are_swapped { "load-data=displaced" } else { "delete-data" });
    cluster.has_returned_data = true;
    true
}

/// Writes the advised quota into the inventory. Returns whether the inventory had another one.
fn raise_quota(cluster: &Cluster) -> bool {
    const SETTING: &str = "quota-backend-bytes: 1GiB";
    let inventory = std::fs::read_to_string(cluster.site.path("lab.yaml")).unwrap();
    let old_setting = inventory.lines().map(str::trim).find(|line| line.starts_with("quota-backend-bytes:")).unwrap();
    cluster.site.write_file("lab.yaml", &inventory.replace(old_setting, SETTING));
    old_setting != SETTING
}
