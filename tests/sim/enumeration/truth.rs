//! Judges a site by what is simulated, and not by what the program reports.

use crate::addresses::listens_at_own_address;
use crate::clients::Content;
use crate::host_files::name;
use crate::machine::Phase;
use crate::member_list::listed;
use crate::site::Site;

/// Why the inventory's hosts are not one healthy cluster with the user's data. `None` if they are.
pub fn why_not_healthy(site: &Site, hosts: &[usize]) -> Option<String> {
    let Some(index) = site.cluster_of(hosts[0]) else { return Some(format!("{} does not serve", name(hosts[0]))) };
    for &place in hosts {
        if let Some(reason) = why_member_is_not_healthy(site, index, place) {
            return Some(format!("{} {reason}", name(place)));
        }
    }
    let cluster = &site.clusters[index];
    let content = Content { cluster: index, log: cluster.committed };
    let reason = if cluster.members.len() != hosts.len() {
        "the cluster has members that the inventory lacks"
    } else if cluster.no_space_alarm.is_some() {
        "the cluster refuses writes"
    } else if !site.includes(content, Content::named(&site.backups[0].name)) {
        "the cluster lacks even the writes in the backup"
    } else {
        return None;
    };
    Some(reason.to_owned())
}

/// Why the host has no voter of this cluster that serves, and would serve again after a restart.
fn why_member_is_not_healthy(site: &Site, cluster: usize, place: usize) -> Option<&'static str> {
    let machine = &site.machines[place];
    if site.cluster_of(place) != Some(cluster) || !site.is_healthy(place) || !site.votes(place) {
        return Some("does not serve");
    }
    if crate::pods::has_displaced_manifest(machine) {
        return Some("lacks a manifest of kubeadm");
    }
    if machine.disk.is_data_unlinked {
        return Some("runs on deleted files");
    }
    let member = site.clusters[cluster].at(place).expect("it votes");
    let interface = machine.interface.as_ref().expect("it has an interface");
    if member.url.address != interface.address || !listens_at_own_address(machine) {
        return Some("has another address than its member");
    }
    None
}

/// Whether a running host has intact data with every acknowledged write.
pub fn has_copy_of_all_writes(site: &Site) -> bool {
    let written = site.clients.written.expect("clients have written");
    let running_hosts = site.machines.iter().filter(|machine| machine.up);
    let intact_data = running_hosts.filter_map(|machine| machine.disk.data.as_ref()).filter(|data| !data.damaged);
    intact_data.filter_map(|data| site.content_of(data)).any(|content| site.includes(content, written))
}

/// Describes the site without what changes by itself, such as logs, leaders and process IDs. Equal texts mean that
/// nothing was gained in between.
pub fn summarize_site(site: &Site) -> String {
    let mut text = site.inventory.clone();
    for (place, machine) in site.machines.iter().enumerate() {
        let disk = &machine.disk;
        let is_started = matches!(machine.unit.phase, Phase::Running | Phase::Waiting);
        let process = [is_started, machine.is_frozen(), site.is_healthy(place)];
        let host = [
            site.is_reached(place),
            machine.has_port_taken,
            crate::pods::has_displaced_manifest(machine),
            disk.is_data_unlinked,
        ];
        let data = disk.data.as_ref().map(|data| format!("{} {} {}", data.cluster, data.member, data.has_large_file));
        text += &format!("{process:?} {host:?} {data:?} {:?}\n", disk.active);
    }
    for cluster in &site.clusters {
        text += &format!("{:?} {:?}\n", listed(cluster), cluster.no_space_alarm);
    }
    text
}
