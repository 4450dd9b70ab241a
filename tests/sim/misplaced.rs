//! Processes that run on another member's data.
//!
//! etcd takes its ID from the data. So such a process acts as that member, and publishes its own name under that ID. If the
//! member runs already, the second process is a *duplicate*: it gets some of the member's messages, and adds no vote.

use crate::addresses::exchange_messages;
use crate::machine::Stage;
use crate::site::Site;

/// The cluster that lists the ID of the process on this host, although it counts that member at another place.
pub fn find_cluster_of_duplicate(site: &Site, place: usize) -> Option<usize> {
    let machine = &site.machines[place];
    if !site.plays_state || machine.stage() < Some(Stage::Peers) || machine.is_frozen() {
        return None;
    }
    let data = machine.disk.data.as_ref()?;
    let cluster = site.cluster_with(data.cluster)?;
    let member = site.clusters[cluster].with_id(data.member)?;
    (member.place != place).then_some(cluster)
}

/// The leader whose messages reach the duplicate on this host. A leader sends none to its own ID.
pub fn find_leader_of_duplicate(site: &Site, place: usize) -> Option<usize> {
    let cluster = &site.clusters[find_cluster_of_duplicate(site, place)?];
    let leader = cluster.leader?;
    let has_id_of_leader = cluster.at(leader)?.id == site.machines[place].disk.data.as_ref()?.member;
    (!has_id_of_leader && exchange_messages(site, place, leader)).then_some(leader)
}

/// Whether the leader tells a duplicate to commit entries that only the other process has got. etcd panics then.
pub fn is_duplicate_behind(site: &Site, place: usize) -> bool {
    let Some(leader) = find_leader_of_duplicate(site, place) else { return false };
    site.log(place) < site.log(leader)
}

/// Counts a member at this place if its only process runs here. The member that was counted here takes the other place,
/// so that each member keeps a place of its own.
pub fn count_member_where_it_runs(site: &mut Site, place: usize) {
    let Some(cluster) = find_cluster_of_duplicate(site, place) else { return };
    let id = site.machines[place].disk.data.as_ref().expect("a process has data").member;
    let old_place = site.clusters[cluster].with_id(id).expect("the cluster lists it").place;
    if site.cluster_of(old_place) == Some(cluster) {
        return;
    }
    for member in &mut site.clusters[cluster].members {
        if member.id == id {
            member.place = place;
        } else if member.place == place {
            member.place = old_place;
        }
    }
}
