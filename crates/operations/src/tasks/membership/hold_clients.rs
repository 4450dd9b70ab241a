//! Keeps clients away from a new member until it votes. Clients on its own host still reach it, and so does the controller.

use crate::tasks::scripts::{EndHoldScript, HoldClientsScript, StartHoldScript};
use hosts::host::member_script;
use model::cluster::{HostNode, MemberState};
use model::desired::addresses::listening;

/// Whether the member list has the host's member as a learner, even if that member has not started yet.
pub(crate) fn is_learner(node: &HostNode<'_>) -> bool {
    let (MemberState::Added(id) | MemberState::Learner(id)) = node.member_state() else { return false };
    let Some(members) = &node.cluster.members else { return false };
    members.list().iter().any(|member| member.id == id && member.learner)
}

/// The script that goes before the start of a member. Empty unless it is a learner.
pub(crate) fn before_start(node: &HostNode<'_>) -> String {
    if !is_learner(node) {
        return String::new();
    }
    let addresses: Vec<String> = listening(node.host, node.facts).iter().map(ToString::to_string).collect();
    let script = member_script(node.host, HoldClientsScript { addresses: &addresses.join(" ") }.section());
    StartHoldScript { hold: &node.layout().learner_unit(), hold_script: &script }.text()
}

/// The script that lets clients in.
pub(super) fn release(node: &HostNode<'_>) -> String {
    EndHoldScript { hold: &node.layout().learner_unit() }.text()
}
