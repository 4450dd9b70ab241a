//! A database that old revisions have filled up to etcd's default quota.
//!
//! A compaction frees the pages of all members, but each file shrinks only when its member is defragmented. A member
//! whose file is at its quota raises NOSPACE again with the next write.

use crate::site::Site;
use etcd::options::DEFAULT_QUOTA_BYTES;
use model::cluster::space::quota_in_file;

/// The sizes of a database that has only the live keys, in bytes.
const SMALL_FILE: u64 = 25_000;
const LIVE_KEYS: u64 = 20_000;

/// Writes revisions until the cluster refuses more.
pub fn fill_database(site: &mut Site, cluster: usize) {
    site.clusters[cluster].filled_at = Some(site.clusters[cluster].committed);
    for data in site.machines.iter_mut().filter_map(|machine| machine.disk.data.as_mut()) {
        data.has_large_file = true;
    }
    raise_alarm_if_full(site, cluster);
}

/// The size of the database file on this host, in bytes.
pub fn measure_file(site: &Site, place: usize) -> u64 {
    let is_large = site.machines[place].disk.data.as_ref().is_some_and(|data| data.has_large_file);
    if is_large { DEFAULT_QUOTA_BYTES } else { SMALL_FILE }
}

/// The bytes that the cluster's keys and their old revisions take.
pub fn measure_pages_in_use(site: &Site, cluster: usize) -> u64 {
    if site.clusters[cluster].filled_at.is_some() { DEFAULT_QUOTA_BYTES } else { LIVE_KEYS }
}

/// Whether the member's file has reached the quota with which its process runs.
fn is_at_quota(site: &Site, place: usize) -> bool {
    let Some(process) = &site.machines[place].process else { return false };
    if site.machines[place].pod.as_ref().is_some_and(|pod| pod.has_higher_quota) {
        return false;
    }
    let size = measure_file(site, place);
    size > SMALL_FILE && size >= quota_in_file(&process.environment.text)
}

/// Raises NOSPACE if a member that follows the leader has no room for a write.
pub fn raise_alarm_if_full(site: &mut Site, cluster: usize) {
    if site.clusters[cluster].no_space_alarm.is_some() {
        return;
    }
    let mut members = site.clusters[cluster].members.iter();
    let full_member = members.find(|member| {
        is_at_quota(site, member.place)
            && site.cluster_of(member.place) == Some(cluster)
            && site.leader_of(member.place).is_some()
    });
    if let Some(id) = full_member.map(|member| member.id) {
        site.record(|| format!("member {id} raises NOSPACE"));
        site.clusters[cluster].no_space_alarm = Some(id);
    }
}

/// Shrinks the member's file to the pages in use.
pub fn defragment(site: &mut Site, place: usize) -> Result<(), &'static str> {
    let cluster = site.cluster_of(place).ok_or("the member does not answer")?;
    let data = site.machines[place].disk.data.as_mut().expect("a member has data");
    data.has_large_file = site.clusters[cluster].filled_at.is_some();
    Ok(())
}
