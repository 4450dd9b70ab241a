//! Finds out to which cluster the data directories belong, and what that means for members without data.
//!
//! A wrong answer loses data silently. An old data directory with the same token joins as a healthy member with other
//! data, and members that lost their disks could form an empty cluster. Anything unclear is therefore refused.

use self::strays::{live_cluster, strays};
use crate::desired::{Founding, Membership};
use crate::host::HostFacts;
use etcd::identity::WalHead;

mod address;
mod error;
mod found;
pub mod misplaced;
mod owner;
pub mod split;
pub mod strays;

pub use address::find_lost_address;
pub use error::{BootstrapError, Damage, DataProblem, STALE_INVENTORY};
pub use found::{Found, moved, wal_head};
pub use owner::of_others;

/// Whether the host has data of a cluster that had a quorum. The member need not run.
#[must_use]
pub fn has_member(facts: &HostFacts) -> bool {
    wal_head(facts).is_some_and(|wal| wal.had_leader || facts.config.join.is_none())
}

/// Decides which cluster the members form or belong to.
///
/// `fresh` is a new cluster of the inventory's hosts. It is used only if no host has data. If a first deploy was
/// interrupted, the members keep its token: etcd may be starting with it right now.
///
/// # Errors
/// All hosts whose data does not fit.
pub fn membership(found: &[Found], fresh: Founding) -> Result<Membership, Vec<BootstrapError>> {
    // The tasks on a stray's host refuse to start it.
    let (live, strays) = (live_cluster(found), strays(found));
    let found: Vec<&Found> = found.iter().filter(|host| !strays.contains_key(&host.host)).collect();
    // If our member was there, the disk with its write-ahead log is gone.
    let not_etcd =
        found.iter().filter(|host| host.has_data() && host.wal.is_none() && !host.is_lost() && !host.joins());
    let mut problems: Vec<_> = not_etcd.map(|host| host.error(DataProblem::NotEtcd)).collect();
    let members: Vec<(&Found, WalHead)> = found.iter().filter_map(|host| Some((*host, host.wal?))).collect();
    let begun = || found.iter().filter_map(|host| host.founding.as_ref());
    let Some(&(first, head)) = members.iter().find(|(_, wal)| Some(wal.cluster) == live).or(members.first()) else {
        // A data directory can be empty because the inventory names another one than before.
        problems.extend(
            found.iter().filter(|host| !host.first_start || host.data || host.may_write()).copied().flat_map(moved),
        );
        // A member whose files were deleted still has the cluster's data, for as long as it runs.
        let mut ready_members = found.iter().filter(|host| host.is_ready && !host.first_start);
        if problems.is_empty()
            && let Some(cluster) = ready_members.find_map(|host| host.recorded())
        {
            return Ok(Membership::Standing(cluster));
        }
        if problems.is_empty() {
            let gone = found.iter().filter(|host| host.is_lost()).filter_map(|host| Some((host, host.recorded()?)));
            problems.extend(gone.map(|(host, cluster)| {
                host.error(if host.retired { DataProblem::Retired } else { DataProblem::Gone(cluster) })
            }));
        }
        let founding = begun().find(|begun| begun.peers == fresh.peers).cloned().unwrap_or(fresh);
        return if problems.is_empty() { Ok(Membership::Founding(founding)) } else { Err(problems) };
    };
    // A cluster that was restored from a snapshot has another ID than the recorded one. It is right if every host has its data.
    let restored = members.len() == found.len();
    let ours = |(host, wal): &&(&Found, WalHead)| match host.recorded() {
        Some(recorded) => recorded == wal.cluster || restored,
        None => host.is_kept_disk && found.iter().any(|other| other.recorded() == Some(wal.cluster)),
    };
    for (host, wal) in &members {
        if wal.cluster != head.cluster {
            let (cluster, other_host, other) = (wal.cluster, first.host.clone(), head.cluster);
            problems.push(host.error(DataProblem::Different { cluster, other_host, other }));
        }
    }
    let of_ours = members.iter().find(ours);
    for (host, wal) in members.iter().filter(|member| !ours(member) && member.1.cluster == head.cluster) {
        let cluster = wal.cluster;
        problems.push(host.error(match (host.recorded(), of_ours.filter(|(_, own)| own.cluster == cluster)) {
            (Some(_), _) => DataProblem::Mismatch(cluster),
            (None, Some((other, _))) => DataProblem::Unrecorded { cluster, other_host: other.host.clone() },
            (None, None) if host.is_kept_disk => DataProblem::KeptDisk(cluster),
            (None, None) => DataProblem::Foreign(cluster),
        }));
    }
    // Until a member has found a quorum, the file for its first start exists, and its WAL has no entry of a leader.
    if members.iter().all(|(host, wal)| !wal.had_leader && host.first_start) {
        for (host, join) in members.iter().filter_map(|(host, _)| Some((host, host.founding.as_ref()?))) {
            if join.peers != fresh.peers {
                problems.push(host.error(DataProblem::Abandoned(join.initial_cluster())));
            }
        }
        let founding = begun().find(|begun| begun.cluster_id() == head.cluster).cloned().unwrap_or(fresh);
        return if problems.is_empty() { Ok(Membership::Founding(founding)) } else { Err(problems) };
    }
    // A member may get another name and other addresses, but its data stays where it is. A removed one has none.
    for host in found.iter().filter(|host| !host.first_start && !host.retired) {
        problems.extend(moved(host).into_iter().find(|error| error.problem.moves_data()));
    }
    if problems.is_empty() { Ok(Membership::Standing(head.cluster)) } else { Err(problems) }
}

/// The same if not every host could be observed. `None` if all of them are needed.
///
/// The observed hosts suffice if each has data and one of them completed its first start: the cluster exists then, and
/// the data of the others makes no difference. So do members on most hosts; a host without data can then only join them.
#[must_use]
pub fn membership_of_some(found: &[Found], fresh: Founding) -> Option<Result<Membership, Vec<BootstrapError>>> {
    let stands = found.iter().any(|host| (host.environment.is_some() && !host.first_start) || host.adopted.is_some());
    let started_members = found.iter().filter(|host| host.wal.is_some() && !host.first_start).count();
    let has_majority = started_members >= super::health::quorum(fresh.peers.len());
    if stands && (has_majority || found.iter().all(Found::has_data)) { Some(membership(found, fresh)) } else { None }
}

#[cfg(test)]
mod tests;
