//! `add_member`: adds a member for a host to an existing cluster.
//!
//! The member joins as a learner: without a vote, it cannot cost the cluster its quorum. `promote_member` gives it one.

use crate::tasks::{Decision, HostTask, TaskContext};
use common::error::ExitStatus;
use etcd::api::{MemberUrl, NoMemberUrl};
use etcd::identity::MemberId;
use hosts::fleet::{TaskError, change_member_list, remove_from_member_list, write_left_out_hosts};
use model::cluster::{Change, HostNode, MemberState};
use model::desired::addresses::peer_url;
use model::inventory::Host;
use serde::Deserialize;
use std::collections::BTreeSet;

/// Add a member to an existing cluster.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AddMember {}

/// The member's peer URL, as etcd accepts it.
pub(super) fn peer_address(host: &Host) -> Result<MemberUrl, TaskError> {
    peer_url(host).parse().map_err(|error: NoMemberUrl| {
        TaskError::problem(ExitStatus::Usage, error.to_string(), "correct `address` in the inventory")
    })
}

/// The learner that lost its data. It never had a vote, so nothing depends on it.
fn lost_learner(node: &HostNode<'_>) -> Option<MemberId> {
    if let MemberState::Lost { id, learner: true } = node.member_state() { Some(id) } else { None }
}

/// Gives the new host the list of those that restores left out, so that it outlasts the present members. The host itself leaves it.
async fn pass_on_left_out(node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
    let known: BTreeSet<_> = node.cluster.observed().flat_map(|(_, facts)| &facts.restores.left_out).collect();
    let list: Vec<_> = known.into_iter().filter(|other| other.address != node.host.address).cloned().collect();
    for (host, facts) in node.cluster.observed() {
        let own = &facts.restores.left_out;
        if *own != list && (host.name == node.host.name || !own.is_empty()) {
            write_left_out_hosts(context.fleet, host, &list).await?;
        }
    }
    Ok(())
}

impl HostTask for AddMember {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if node.turn.is_none() || !node.is_to_be_added() {
            return Ok(Decision::Nothing);
        }
        Ok(match node.member_state() {
            MemberState::Lost { learner: false, .. } | MemberState::Removed(_) => Decision::Nothing,
            MemberState::Lost { .. } => {
                Decision::one(Change::AddMember, "add its member again, which lost its data before it had a vote")
            }
            _ => Decision::one(Change::AddMember, "add a member to the cluster; it gets a vote once it has all data"),
        })
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let url = peer_address(node.host)?;
        pass_on_left_out(node, context).await?;
        if let Some(id) = lost_learner(node) {
            remove_from_member_list(context.fleet, &node.host.name, id).await?;
        }
        change_member_list(context.fleet, async |leader| leader.add_learner(&url).await).await
    }
}
