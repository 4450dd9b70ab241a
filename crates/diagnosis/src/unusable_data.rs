//! Finds the members that have to be rebuilt.

use crate::why::crash_cause;
use etcd::api::CORRUPT;
use etcd::identity::MemberId;
use model::cluster::bootstrap::Found;
use model::cluster::{HostNode, MemberState};
use model::host::HostLayout;
use model::inventory::Host;

/// The member that only a new one can replace, and why.
pub fn member_with_unusable_data(node: &HostNode<'_>) -> Option<(MemberId, String)> {
    let id = match node.member_state() {
        MemberState::Lost { id, .. } => return Some((id, "has lost its data".to_owned())),
        MemberState::Voter(id) | MemberState::Learner(id) => id,
        _ => return None,
    };
    let members = node.cluster.members.as_deref()?;
    // etcd's alarm may name a member whose data is right, so it counts only if our comparison names none.
    let mut wrong: Vec<MemberId> = members.with_wrong_data().filter_map(|member| member.id).collect();
    if wrong.is_empty() {
        wrong.extend(members.alarms().filter(|alarm| alarm.kind == CORRUPT).map(|alarm| alarm.member));
    }
    if wrong.contains(&id) {
        return Some((id, "has other data than the others".to_owned()));
    }
    if Found::runs_without_files(node.host, node.facts) {
        return Some((id, "has lost its data files".to_owned()));
    }
    let cause = crash_cause(node.facts).filter(|cause| cause.needs_new_member)?;
    Some((id, format!("cannot start: {}", cause.cause)))
}

/// Names the folders that a person has to move with a member's data. A write-ahead log on its own disk has the member's ID.
#[must_use]
pub fn name_data_folders(host: &Host) -> String {
    let member_folder = format!("{}/member", host.paths.data);
    if host.paths.wal.is_none() {
        return member_folder;
    }
    format!("{member_folder} and {}", HostLayout::of(host).wal)
}
