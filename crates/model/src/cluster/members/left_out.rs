//! The hosts that restores have left out. With their old data, they could form a second cluster.

use crate::host::{HostFacts, OtherHost};
use crate::inventory::{Host, Inventory, with_host};
use etcd::api::{Listed, MemberUrl};
use std::collections::BTreeMap;

/// More hosts than a cluster ever has. A host could name any number.
const MAX_HOSTS: usize = 32;

/// How to keep the cluster on the hosts that were left out, and to give up the restored one.
pub const KEEP_RIVAL: &str = "to keep that cluster instead, put its hosts back into the inventory, and run \
    `etcd-ha restore --undo --allow-outage`; that needs the old data, and loses the writes to this cluster since the restore";

/// Those of `hosts` that the inventory lacks, each once, under names that it does not use.
#[must_use]
pub fn outside(inventory: &Inventory, hosts: impl IntoIterator<Item = OtherHost>) -> Vec<OtherHost> {
    let mut by_address = BTreeMap::new();
    for mut host in hosts.into_iter().filter(|host| inventory.hosts.iter().all(|own| own.address != host.address)) {
        if inventory.hosts.iter().any(|own| own.name == host.name) {
            host.name.insert_str(0, "former-");
        }
        by_address.entry(host.address.clone()).or_insert(host);
    }
    by_address.into_values().take(MAX_HOSTS).collect()
}

/// The hosts that are still to be retired, by the lists on these hosts.
#[must_use]
pub fn left_out<'a>(inventory: &Inventory, hosts: impl Iterator<Item = &'a HostFacts>) -> Vec<OtherHost> {
    outside(inventory, hosts.filter(|facts| !facts.is_retired()).flat_map(|facts| facts.restores.left_out.clone()))
}

/// The host of a member, unless that has never started.
#[must_use]
pub fn host_of(member: &Listed) -> Option<OtherHost> {
    let url: MemberUrl = member.client_urls.first()?.parse().ok()?;
    OtherHost::new(&member.name, url.host(), url.port())
}

/// The entry that the inventory would have for a host that it lacks, with the settings that all hosts have.
#[must_use]
pub fn entry_for(inventory: &Inventory, other: &OtherHost) -> Option<Host> {
    let text = with_host(inventory.written(), &other.name, &other.address)?;
    inventory.edited(&text).ok()?.host(&other.name).cloned()
}

/// Why the host's member must not start, and what the user can do, if it is retired and still has its data.
#[must_use]
pub fn retirement(host: &Host, facts: &HostFacts) -> Option<(String, String)> {
    let (mark, name) = (facts.retired_data()?, &host.name);
    let successors: Vec<String> = facts.retirement.successors.iter().map(ToString::to_string).collect();
    let went_on = if successors.is_empty() {
        String::new()
    } else {
        format!(", and the cluster went on with {}", successors.join(", "))
    };
    let hint = format!(
        "if this inventory is an old copy, get the current one, in which `etcd-ha replace {name}` gives the host a new member. Only if no \
         other cluster has taken the place of this one: `etcd-ha exec {name} -- rm {mark}`, then `etcd-ha start`"
    );
    Some((format!("the member was retired{went_on}"), hint))
}
