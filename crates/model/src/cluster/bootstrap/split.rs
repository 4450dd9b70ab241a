//! Hosts that were one cluster, and have the data of several now.
//!
//! There are two signs for the right cluster, and each can be wrong. Members that started empty can be the majority, and a restore
//! by hand outdates the expected cluster ID.

use super::found::Found;
use super::strays::is_left_out;
use crate::cluster::Cluster;
use crate::cluster::health::{ClusterHealth, MemberHealth, quorum};
use crate::inventory::Inventory;
use etcd::identity::{ClusterId, WalHead};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Clusters between which only the user can choose.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Split {
    /// At least two. The side with the expected ID comes first, and then the larger ones.
    pub sides: Vec<Side>,
    /// Whether the expected ID is the inventory's `adopted.cluster_id`. Otherwise it is the ID in the members' own files.
    pub is_adopted: bool,
}

/// The hosts with the data of one cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Side {
    pub cluster: ClusterId,
    /// At least one.
    pub hosts: Vec<String>,
    pub has_expected_id: bool,
    /// Whether these are most of the hosts that are known to have data.
    pub is_majority: bool,
}

/// What the signs say about the right cluster.
pub(super) enum Signs {
    NoConflict,
    /// The signs conflict, but a restore has created this cluster.
    DecidedByRestore(ClusterId),
    Undecided(Split),
}

pub(super) fn weigh_signs(found: &[Found]) -> Signs {
    let mut holders: Vec<&Found> =
        found.iter().filter(|host| host.wal.is_some() && !is_left_out(host, found)).collect();
    let is_adopted = holders.iter().any(|host| host.adopted.is_some());
    // In a deployed cluster, data without our files is foreign. An adopted member is just not recognized while its pod is down.
    if !is_adopted {
        holders.retain(|host| host.recorded().is_some());
    }
    let expected_ids: BTreeSet<ClusterId> = holders.iter().filter_map(|host| host.recorded()).collect();
    let sides = group_by_cluster(&holders, &expected_ids);
    // Hosts that were set up for different clusters have never been one.
    if expected_ids.len() != 1 || sides.len() < 2 {
        return Signs::NoConflict;
    }
    let is_conflict = match sides.iter().find(|side| side.is_majority) {
        Some(majority) => !majority.has_expected_id,
        // The files on all hosts break a tie. The inventory alone does not, since it may be out of date.
        None => is_adopted,
    };
    if !is_conflict {
        return Signs::NoConflict;
    }
    let last_restore = holders.iter().filter_map(|host| Some((host.restored?, host.cluster()?))).max();
    match last_restore {
        Some((_, cluster)) => Signs::DecidedByRestore(cluster),
        None => Signs::Undecided(Split { sides, is_adopted }),
    }
}

fn group_by_cluster(holders: &[&Found], expected_ids: &BTreeSet<ClusterId>) -> Vec<Side> {
    let mut hosts_by_cluster: BTreeMap<ClusterId, Vec<String>> = BTreeMap::new();
    for holder in holders {
        if let Some(cluster) = holder.cluster() {
            hosts_by_cluster.entry(cluster).or_default().push(holder.host.clone());
        }
    }
    let mut sides = Vec::new();
    for (cluster, hosts) in hosts_by_cluster {
        let is_majority = hosts.len() >= quorum(holders.len());
        sides.push(Side { cluster, hosts, has_expected_id: expected_ids.contains(&cluster), is_majority });
    }
    sides.sort_by_key(|side| Reverse((side.has_expected_id, side.hosts.len())));
    sides
}

/// Adds the adopted members that tell their cluster although their logs were not read, for example for lack of root. Otherwise
/// the other side would pass for the only one.
pub fn add_answering_members(found: &mut Vec<Found>, inventory: &Inventory, members: &ClusterHealth) {
    // After a restore by etcd-ha, the adopted ID is out of date, and the restore's record decides.
    if found.iter().any(|host| host.restored.is_some()) {
        return;
    }
    for (probe, report) in members.reports() {
        let Some(adopted) = inventory.host(&probe.host).and_then(|host| host.adopted) else { continue };
        let Some(cluster) = members.proven_cluster(&probe.host) else { continue };
        if found.iter().any(|host| host.host == probe.host && host.wal.is_some()) {
            continue;
        }
        found.retain(|host| host.host != probe.host);
        let wal = Some(WalHead { member: report.status.member, cluster, had_leader: true });
        found.push(Found { host: probe.host.clone(), wal, adopted: Some(adopted.cluster_id), ..Found::default() });
    }
}

impl Split {
    /// `None` if the hosts have one cluster, or it is clear which one is right.
    #[must_use]
    pub fn among(found: &[Found]) -> Option<Self> {
        match weigh_signs(found) {
            Signs::Undecided(split) => Some(split),
            Signs::NoConflict | Signs::DecidedByRestore(_) => None,
        }
    }

    /// The split that the observed hosts and the members' answers show, if there is one.
    #[must_use]
    pub fn of(cluster: &Cluster<'_>) -> Option<Self> {
        let mut found = cluster.found();
        if let Some(members) = &cluster.members {
            add_answering_members(&mut found, cluster.inventory, members);
        }
        Self::among(&found)
    }

    #[must_use]
    pub fn side_of(&self, host: &str) -> Option<&Side> {
        self.sides.iter().find(|side| side.has_host(host))
    }

    /// The side that is read if the user names none: the first one that serves.
    #[must_use]
    pub fn default_side(&self, members: &ClusterHealth) -> Option<&Side> {
        self.sides.iter().find(|side| side.serving_host(members).is_some())
    }
}

impl Side {
    #[must_use]
    pub fn has_host(&self, name: &str) -> bool {
        self.hosts.iter().any(|host| host == name)
    }

    #[must_use]
    pub fn serving_host(&self, members: &ClusterHealth) -> Option<&str> {
        self.hosts.iter().map(String::as_str).find(|host| members.member(host).is_some_and(MemberHealth::serves))
    }

    /// The host that stands for this side in a command. A member that serves is up to date, so it comes first.
    #[must_use]
    pub fn representative(&self, members: Option<&ClusterHealth>) -> &str {
        members.and_then(|members| self.serving_host(members)).unwrap_or(&self.hosts[0])
    }
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cluster {} on {}", self.cluster, self.hosts.join(", "))
    }
}

impl fmt::Display for Split {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let describe = |side: &Side| match side {
            Side { has_expected_id: true, .. } if self.is_adopted => format!("{side} (`adopted.cluster_id`)"),
            Side { has_expected_id: true, .. } => format!("{side} (the deployed ID)"),
            Side { is_majority: true, .. } => format!("{side} (most hosts)"),
            _ => side.to_string(),
        };
        let sides: Vec<String> = self.sides.iter().map(describe).collect();
        write!(f, "the hosts have {} clusters, and nothing proves which is right: {}", sides.len(), sides.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::scene::{CLUSTER, Scene};
    use crate::cluster::testing::State::{Elsewhere, Follows, Leads};
    use crate::cluster::testing::probes;
    use crate::inventory::Adopted;

    #[test]
    fn a_side_counts_although_its_host_cannot_be_observed() {
        let mut scene = Scene::deployed().unobserved("node01").facts_of_all(|facts| facts.config = Default::default());
        let mut probes = probes(&[Elsewhere, Leads, Follows]);
        let adopted = ClusterId(7);
        for (probe, cluster) in probes.iter_mut().zip([adopted, CLUSTER, CLUSTER]) {
            probe.report.as_mut().unwrap().status.cluster = cluster;
        }
        scene.members = Some(ClusterHealth::assess(probes).into());
        for host in &mut scene.inventory.hosts {
            host.adopted =
                Some(Adopted { cluster_id: adopted, read_only: false, unread: false, supervisor: Default::default() });
        }
        let sides = Split::of(&scene.cluster()).unwrap().sides;
        assert_eq!(sides.iter().map(|side| side.hosts.join(" ")).collect::<Vec<_>>(), ["node01", "node02 node03"]);
    }
}
