//! The relation between a host and the cluster's member list.

use crate::cluster::bootstrap::Found;
use crate::cluster::bootstrap::misplaced::find_misplaced_member;
use crate::cluster::health::{ClusterHealth, HealthIssue, MemberHealth};
use crate::cluster::problem::Problem;
use crate::cluster::{Cluster, HostNode};
use crate::desired::Membership;
use crate::desired::addresses::{has_place_of, peer_url};
use crate::host::{HostFacts, Installation};
use crate::inventory::Host;
use etcd::api::{CallError, Listed};
use etcd::identity::MemberId;

/// What a cluster and a host know of each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberState {
    /// No member answers, so the member list is unknown.
    Unknown,
    /// The cluster has no member for the host, and the host has no data.
    New,
    /// The cluster expects the member, which has never started.
    Added(MemberId),
    /// The member has data, but no vote.
    Learner(MemberId),
    /// The member has data and a vote.
    Voter(MemberId),
    /// The member has started before, and its data is gone.
    Lost { id: MemberId, learner: bool },
    /// The host has data of a member that the cluster does not have.
    Removed(MemberId),
}

/// Matches a host with the member list: by the ID in its member's answer or in its log, otherwise by its peer URL, and at last
/// by its name. Returns that ID and the list's entry, or `None` if the list is unknown.
pub(in crate::cluster) fn entry<'m>(
    host: &Host,
    found: Option<&Found>,
    members: &'m ClusterHealth,
) -> Option<(Option<MemberId>, Option<&'m Listed>)> {
    let list = members.list();
    let clashes = members.problems.iter().any(|problem| matches!(problem, Problem::Clusters(..)));
    if list.is_empty() || clashes {
        return None;
    }
    let answer = members.member(&host.name).and_then(|member| member.probe.report.as_ref().ok());
    let by_url = find_entry_by_peer_url(host, found, members);
    let strays = members.member(&host.name).is_some_and(|member| matches!(member.issue, Some(HealthIssue::Stray(_))));
    let wal = found.and_then(|found| found.wal).map(|wal| wal.member);
    let own = answer.map(|report| report.status.member).or(wal);
    let listed = match own {
        Some(id) if find_misplaced_member(members, &host.name) == Some(id) => by_url,
        Some(id) => {
            // The data of a former member may have replaced that of the host's present one.
            let lost_member = by_url.filter(|member| strays || (answer.is_none() && member.name == host.name));
            list.iter().find(|member| member.id == id).or(lost_member)
        }
        None => by_url.or_else(|| list.iter().find(|member| member.name == host.name)),
    };
    Some((own, listed))
}

/// Finds the host's entry in the member list by its peer URL. A host with a new address is still listed with the old one, and its
/// new address may still be listed for the member of another host.
fn find_entry_by_peer_url<'m>(host: &Host, found: Option<&Found>, health: &'m ClusterHealth) -> Option<&'m Listed> {
    let entry_at = |url: &str| health.list().iter().find(|member| has_place_of(&member.peer_urls, url));
    if let Some(Found { lost_address: Some(_), configured_peer_url: Some(old_url), .. }) = found
        && let Some(old_entry) = entry_at(old_url)
        && old_entry.name == host.name
    {
        return Some(old_entry);
    }
    let entry = entry_at(&peer_url(host))?;
    let is_other_owner = |other: &MemberHealth| other.probe.host != host.name && other.id == Some(entry.id);
    if health.members.iter().any(is_other_owner) {
        return None;
    }
    Some(entry)
}

/// The relation of an observed host to the member list.
#[must_use]
pub fn member_state(host: &Host, facts: &HostFacts, members: &ClusterHealth) -> MemberState {
    let found = Found::on(host, facts);
    let is_intact = found.damage.is_none();
    match entry(host, Some(&found), members) {
        None => MemberState::Unknown,
        Some((None, None)) => MemberState::New,
        Some((Some(id), None)) => MemberState::Removed(id),
        Some((Some(id), Some(member))) if member.id == id && is_intact => {
            if member.learner {
                MemberState::Learner(id)
            } else {
                MemberState::Voter(id)
            }
        }
        // It could never start, since it was added with the protocol from before or after a move to TLS.
        Some((None, Some(member))) if member.name.is_empty() && !member.peer_urls.contains(&peer_url(host)) => {
            MemberState::Lost { id: member.id, learner: member.learner }
        }
        // A member publishes its client URLs when it is ready for the first time. Before that, it may be writing its first data.
        Some((None, Some(member)))
            if member.client_urls.is_empty() || (facts.unit.runs() && !found.is_lost() && is_intact) =>
        {
            MemberState::Added(member.id)
        }
        Some((_, Some(member))) => MemberState::Lost { id: member.id, learner: member.learner },
    }
}

impl Cluster<'_> {
    /// What the observed hosts show about their members.
    #[must_use]
    pub fn found(&self) -> Vec<Found> {
        self.observed().map(|(host, facts)| Found::on(host, facts)).collect()
    }

    /// Whether the member's unit runs a process with other data, which does not answer as the member.
    #[must_use]
    pub fn runs_stranger(&self, host: &Host, facts: &HostFacts) -> bool {
        let is_set_up_by_us = matches!(facts.installation(), Installation::Ours | Installation::Rewritten);
        let Some(member) = self.members.as_ref().and_then(|members| members.member(&host.name)) else { return false };
        let is_no_member = matches!(member.probe.report, Err(CallError::Tcp(_) | CallError::Tls(_)));
        is_set_up_by_us && facts.unit.ready() && facts.runtime.is_stranger && is_no_member
    }

    /// Whether the cluster existed before this run.
    #[must_use]
    pub fn stands(&self) -> bool {
        matches!(self.membership, Some(Ok(Membership::Standing(_))))
    }
}

impl HostNode<'_> {
    /// The host's relation to the member list.
    #[must_use]
    pub fn member_state(&self) -> MemberState {
        let members = self.cluster.members.as_deref();
        members.map_or(MemberState::Unknown, |members| member_state(self.host, self.facts, members))
    }

    /// Whether the cluster has to get a new member for the host before etcd may start there.
    #[must_use]
    pub fn is_to_be_added(&self) -> bool {
        self.cluster.stands()
            && match self.member_state() {
                MemberState::New | MemberState::Lost { .. } | MemberState::Removed(_) => true,
                // The others have to be started first, to tell.
                MemberState::Unknown => self.facts.config.active.is_none() && !self.facts.has_wal(),
                MemberState::Added(_) | MemberState::Learner(_) | MemberState::Voter(_) => false,
            }
    }

    /// Whether the host only has the rest of a former member's data: the disk with its write-ahead log is gone, or the log is
    /// damaged. A new member must not start with that.
    #[must_use]
    pub fn has_rest(&self) -> bool {
        let found = Found::on(self.host, self.facts);
        (found.without_wal || found.damage.is_some())
            && found.is_lost()
            && matches!(self.member_state(), MemberState::New | MemberState::Added(_))
    }

    /// Whether the next start of the member is its first one.
    #[must_use]
    pub fn starts_first(&self) -> bool {
        self.facts.is_new()
            || (!self.facts.has_wal() && self.cluster.stands() && matches!(self.member_state(), MemberState::Added(_)))
    }
}
