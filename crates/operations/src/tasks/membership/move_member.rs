//! `move_member`: tells the other members the new address of one. The member listens there after its next restart.

use crate::tasks::{Decision, HostTask, TaskContext};
use diagnosis::refusal::ConnectionObstacle;
use etcd::api::Listed;
use hosts::fleet::{TaskError, certificate_names, change_member_list};
use model::cluster::{Change, HostNode, MemberState};
use model::desired::addresses::{former_address, has_place_of, peer_url};
use model::desired::config::peer_url_in;
use model::desired::former::former_names;
use serde::Deserialize;

/// Tell the other members the new address of a member.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MoveMember {
    /// Take the address from the member's active files, and not from the inventory.
    #[serde(default)]
    pub as_active: bool,
}

impl MoveMember {
    /// The member's entry in the member list and its new URL, if the entry has another one.
    #[must_use]
    pub fn moved<'a>(&self, node: &HostNode<'a>) -> Option<(&'a Listed, String)> {
        let MemberState::Voter(id) = node.member_state() else { return None };
        let listed = node.cluster.members.as_deref()?.list().iter().find(|member| member.id == id)?;
        if !self.as_active {
            let url = peer_url(node.host);
            return (!listed.peer_urls.contains(&url)).then_some((listed, url));
        }
        let url = peer_url_in(node.facts.config.environment.as_deref()?)?;
        let is_gone = former_address(node.facts).is_some_and(|address| node.facts.has_lost_address(address));
        (!has_place_of(&listed.peer_urls, url) && !is_gone).then(|| (listed, url.to_owned()))
    }
}

/// The address from which the host connects to other members, if its certificate does not name it. They would refuse it.
fn unnamed_source(node: &HostNode<'_>) -> Option<String> {
    let mut names = certificate_names(node.host).names;
    names.extend(former_names(node.host, node.facts).names);
    // Only certificates that etcd-ha issues are known.
    let address = node.host.peer_address().parse().ok().filter(|_| node.host.tls.is_issued())?;
    let others = node.cluster.inventory.hosts.iter().filter_map(|host| host.peer_address().parse().ok());
    let others = others.filter(|other| *other != address && node.facts.has_address(address));
    let sources = others.filter_map(|other| node.facts.network.sources.get(&other));
    sources.map(ToString::to_string).find(|source| !names.contains(source))
}

impl HostTask for MoveMember {
    fn check(&self, node: &HostNode<'_>) -> Result<Decision, TaskError> {
        if node.turn.is_none() {
            return Ok(Decision::Nothing);
        }
        let Some((listed, new)) = self.moved(node) else {
            return Ok(Decision::Nothing);
        };
        // Up to 3.5.30 and 3.6.11, etcd gives a learner a vote when any member is updated.
        if node.cluster.members.as_deref().is_some_and(|members| members.list().iter().any(|member| member.learner)) {
            return Err(TaskError::refused(ConnectionObstacle::MoveBesideLearner));
        }
        if !self.as_active
            && let Some(source) = unnamed_source(node)
        {
            return Err(TaskError::refused(ConnectionObstacle::SourceNotCertified { address: source.to_string() }));
        }
        let old = listed.peer_urls.join(", ");
        Ok(Decision::one(Change::MoveMember, format!("tell the others its new address: {new} instead of {old}")))
    }

    async fn apply(&self, node: &HostNode<'_>, context: &TaskContext<'_>) -> Result<(), TaskError> {
        let Some((listed, url)) = self.moved(node) else { return Ok(()) };
        let (id, url) = (listed.id, url.parse().map_err(|_| TaskError::unobserved(node.host))?);
        change_member_list(context.fleet, async |leader| leader.move_member(id, &url).await).await
    }
}
