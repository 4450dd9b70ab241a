//! What the options for a member's first start say about its cluster. They count only where no data tells more.

use super::member::Member;
use etcd::api::Listed;
use etcd::identity::{ClusterId, MemberId, cluster_id, member_id};

fn entry(name: &str, peer_urls: Vec<String>) -> Listed {
    Listed { id: MemberId(0), name: name.to_owned(), peer_urls, client_urls: Vec::new(), learner: false }
}

/// The member itself, and then the others in its `initial-cluster`, whose IDs are unknown.
pub fn initial_members(member: &Member) -> Vec<Listed> {
    let own_urls = member.options.get("initial-advertise-peer-urls").into_iter().flat_map(|urls| urls.split(','));
    let mut own = entry(member.name(), own_urls.map(str::to_owned).collect());
    own.id = member.process.identity.map(|identity| identity.member).unwrap_or_default();
    let mut members = vec![own];
    let pairs = member.options.get("initial-cluster").into_iter().flat_map(|list| list.split(','));
    for (name, url) in pairs.filter_map(|pair| pair.trim().split_once('=')) {
        let url = url.to_owned();
        match members.iter_mut().find(|listed| listed.name == name || listed.peer_urls.contains(&url)) {
            Some(listed) if listed.peer_urls.contains(&url) => {}
            Some(listed) => listed.peer_urls.push(url),
            None => members.push(entry(name, vec![url])),
        }
    }
    if members[0].peer_urls.is_empty() {
        members[0].peer_urls.push("http://localhost:2380".to_owned());
    }
    members
}

/// The ID that etcd gives a cluster that is founded with the member's options.
pub fn initial_cluster_id(member: &Member) -> ClusterId {
    let token = member.options.get("initial-cluster-token").map_or("etcd-cluster", String::as_str);
    let ids: Vec<MemberId> = initial_members(member).iter().map(|listed| member_id(&listed.peer_urls, token)).collect();
    cluster_id(&ids)
}
