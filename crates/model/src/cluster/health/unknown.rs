//! Members that the inventory lacks. They vote, so the quorum may need them.

use super::ClusterHealth;
use crate::cluster::problem::Problem;
use etcd::api::{Listed, MemberUrl};
use etcd::identity::MemberId;
use std::collections::BTreeMap;
use std::fmt;

/// The host of a member that the inventory lacks. Its text is what `etcd-ha remove` takes: `node05=10.19.0.59`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnknownHost {
    /// The member's name; its ID if it never started, or if a host of the inventory has the name.
    pub name: String,
    pub address: String,
    /// Whether the member counts for the quorum.
    pub serves: bool,
}

impl fmt::Display for UnknownHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name, self.address)
    }
}

impl Problem {
    /// Whether this is a member that the inventory lacks, and that counts for the quorum.
    fn serves(&self) -> bool {
        matches!(self, Self::UnknownMember { failure: None, .. })
    }
}

impl ClusterHealth {
    /// The members that the inventory lacks, and their problems.
    fn unknown(&self) -> impl Iterator<Item = (&Listed, &Problem)> {
        let listed: BTreeMap<MemberId, &Listed> = self.list().iter().map(|member| (member.id, member)).collect();
        self.problems.iter().filter_map(move |problem| match problem {
            Problem::UnknownMember { id, .. } => Some((*listed.get(id)?, problem)),
            _ => None,
        })
    }

    /// The members that the inventory lacks.
    pub fn unknown_members(&self) -> impl Iterator<Item = &Listed> {
        self.unknown().map(|(member, _)| member)
    }

    /// The hosts of the members that the inventory lacks, by name.
    #[must_use]
    pub fn unknown_hosts(&self) -> Vec<UnknownHost> {
        self.outside().into_iter().map(|(_, host)| host).collect()
    }

    /// The same with the members' IDs.
    pub fn outside(&self) -> Vec<(MemberId, UnknownHost)> {
        let host = |(member, problem): (&Listed, &Problem)| {
            let url: MemberUrl = member.peer_urls.first()?.parse().ok()?;
            let is_taken = member.name.is_empty() || self.member(&member.name).is_some();
            let name = if is_taken { member.id.to_string() } else { member.name.clone() };
            Some((member.id, UnknownHost { name, address: url.host().to_owned(), serves: problem.serves() }))
        };
        let mut hosts: Vec<_> = self.unknown().filter_map(host).collect();
        hosts.sort_by(|(_, one), (_, other)| one.name.cmp(&other.name));
        hosts
    }

    /// The number of members that the inventory lacks and that count for the quorum.
    pub(super) fn unknown_serving(&self) -> usize {
        self.problems.iter().filter(|problem| problem.serves()).count()
    }

    /// A voter that the inventory lacks and that does not serve.
    #[must_use]
    pub fn lost_unknown_voter(&self) -> Option<&Problem> {
        self.unknown().find(|(member, problem)| !member.learner && !problem.serves()).map(|(_, problem)| problem)
    }

    /// Adds why members that the inventory lacks do not count for the quorum. `None` means that they do.
    #[must_use]
    pub fn with_unknown(mut self, failures: &BTreeMap<MemberId, Option<String>>) -> Self {
        for problem in &mut self.problems {
            if let Problem::UnknownMember { id, failure, .. } = problem
                && let Some(known) = failures.get(id)
            {
                failure.clone_from(known);
            }
        }
        self.judged()
    }
}
