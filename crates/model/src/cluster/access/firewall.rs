//! What the hosts' firewall rules mean for the members.

use crate::cluster::Cluster;
use crate::desired::config::options_in;
use crate::host::{HostFacts, OpenPort};
use crate::inventory;
use crate::inventory::{Host, is_loopback};
use etcd::api::{Listed, MemberUrl};

pub fn is_managed(cluster: &Cluster<'_>) -> bool {
    cluster.inventory.firewall == inventory::Firewall::Manage
}

/// The addresses of other hosts in these entries of the member list.
pub fn other_addresses<'a>(listed: impl Iterator<Item = &'a Listed>, host: &Host) -> Vec<String> {
    let others = listed.filter(|member| member.name != host.name).flat_map(|member| urls(&member.peer_urls));
    others.map(|url| url.host().to_owned()).filter(|address| address != host.peer_address()).collect()
}

pub fn has_rules(cluster: &Cluster<'_>, facts: &HostFacts) -> bool {
    is_managed(cluster) && facts.firewall.program.is_some() && !facts.firewall.open.is_empty()
}

/// Whether the host has missed the join of a member. Rules that only the inventory asks for are left to `deploy`.
pub fn keeps_member_out(cluster: &Cluster<'_>, host: &Host, facts: &HostFacts) -> bool {
    let others = other_addresses(cluster.members.iter().flat_map(|members| members.list()), host);
    let mut rules = others.iter().filter_map(|address| OpenPort::for_peer(host.peer_port, address));
    has_rules(cluster, facts) && rules.any(|rule| facts.firewall.open.iter().all(|open| open.source != rule.source))
}

pub fn urls(texts: &[String]) -> impl Iterator<Item = MemberUrl> {
    texts.iter().filter_map(|text| text.parse().ok())
}

/// The URLs in an option of the host's active files, if other hosts can reach them. After a rollback, the inventory has others.
pub fn active_urls(facts: &HostFacts, option: &str) -> Vec<MemberUrl> {
    let options = options_in(facts.config.environment.as_deref().unwrap_or_default());
    let list = options.iter().find_map(|line| line.strip_prefix(option)?.strip_prefix('=')).unwrap_or_default();
    list.split(',').filter_map(|text| text.parse::<MemberUrl>().ok()).filter(|url| !is_loopback(url.host())).collect()
}
