//! The nodes of a cluster: its hosts and its members, joined.

use super::member_state::entry;
use crate::cluster::bootstrap::Found;
use crate::cluster::fact::{Fact, Reason};
use crate::cluster::health::{MemberHealth, UnknownHost};
use crate::cluster::state::Cluster;
use crate::desired::addresses::{has_place_of, peer_url};
use crate::host::HostFacts;
use crate::inventory::Host;
use etcd::identity::MemberId;
use std::fmt;

/// A host of the inventory, a listed member, or both.
pub struct Node<'a> {
    cluster: &'a Cluster<'a>,
    place: Place<'a>,
}

enum Place<'a> {
    Inventory(&'a Host),
    /// Only the member list has it.
    Outside(MemberId, UnknownHost),
}

impl<'a> Cluster<'a> {
    /// The hosts of the inventory, whether they answer or not, and then the members that it lacks.
    pub fn nodes(&self) -> impl Iterator<Item = Node<'_>> {
        let outside = self.members.iter().flat_map(|members| members.outside());
        let outside = outside.map(|(id, host)| Node { cluster: self, place: Place::Outside(id, host) });
        self.inventory.hosts.iter().map(|host| self.node(host)).chain(outside)
    }

    /// The node of a host of the inventory.
    #[must_use]
    pub fn node<'n>(&'n self, host: &'n Host) -> Node<'n> {
        Node { cluster: self, place: Place::Inventory(host) }
    }

    /// Whether the host is only waiting for a `deploy`: the cluster has no member for it, and it was never set up, or has left on request.
    #[must_use]
    pub fn is_pending(&self, host: &Host) -> bool {
        let node = self.node(host);
        let is_unused = |facts: &HostFacts| {
            let is_blank =
                facts.config.active.is_none() && facts.releases.is_empty() && facts.supervisor().uses_our_files();
            !facts.has_wal() && (is_blank || !facts.retirement.successors.is_empty())
        };
        node.facts().is_unknown_or(is_unused) && node.listed() == Fact::Known(None)
    }

    /// Whether the host is new in an inventory that has all members. It then says nothing about the cluster's health.
    #[must_use]
    pub fn is_not_deployed_yet(&self, host: &Host) -> bool {
        self.is_pending(host)
            && self.node(host).facts().is_known_and(|facts| facts.retirement.successors.is_empty())
            && self.members.as_ref().is_some_and(|members| members.unknown_members().next().is_none())
    }

    /// Only the hosts that were observed. They can prove that something exists, but not that it does not.
    pub fn observed(&self) -> impl Iterator<Item = (&'a Host, &HostFacts)> + Clone {
        self.inventory.hosts.iter().filter_map(|host| Some((host, &**self.facts.of(&host.name).required().ok()?)))
    }
}

impl<'a> Node<'a> {
    /// Its host in the inventory.
    #[must_use]
    pub fn host(&self) -> Option<&'a Host> {
        match self.place {
            Place::Inventory(host) => Some(host),
            Place::Outside(..) => None,
        }
    }

    #[must_use]
    pub fn facts(&self) -> Fact<&'a HostFacts> {
        match &self.place {
            Place::Inventory(host) => match self.cluster.facts.of(&host.name) {
                Fact::Known(facts) => Fact::Known(facts),
                Fact::Unknown(reason) => Fact::Unknown(reason),
            },
            Place::Outside(_, host) => Fact::Unknown(Reason::NoHost(host.name.clone())),
        }
    }

    #[must_use]
    pub fn is_observed(&self) -> bool {
        matches!(self.facts(), Fact::Known(_))
    }

    /// The ID under which the member list has it, if it does.
    #[must_use]
    pub fn listed(&self) -> Fact<Option<MemberId>> {
        let host = match self.place {
            Place::Inventory(host) => host,
            Place::Outside(id, _) => return Fact::Known(Some(id)),
        };
        // Without the ID in its data, its answer, its address or its name identifies it.
        let found = self.facts().required().ok().map(|facts| Found::on(host, facts));
        let Some(members) = self.cluster.members.as_deref() else { return Fact::Unknown(Reason::NoMemberList) };
        // The host of a member that never started may still have the data of a former one. Commands name such a member by its ID.
        let awaited = members.list().iter().find(|member| {
            member.name.is_empty()
                && (has_place_of(&member.peer_urls, &peer_url(host)) || member.id.to_string() == host.name)
        });
        match entry(host, found.as_ref(), members) {
            Some((_, listed)) => Fact::Known(listed.or(awaited).map(|member| member.id)),
            None => Fact::Unknown(Reason::NoMemberList),
        }
    }

    /// Whether its member is known to count for the quorum.
    #[must_use]
    pub fn serves(&self) -> bool {
        match &self.place {
            Place::Inventory(host) => self
                .cluster
                .members
                .as_ref()
                .and_then(|members| members.member(&host.name))
                .is_some_and(MemberHealth::serves),
            Place::Outside(_, host) => host.serves,
        }
    }
}

/// The text that `etcd-ha remove` takes.
impl fmt::Display for Node<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.place {
            Place::Inventory(host) => f.write_str(&host.name),
            Place::Outside(_, host) => host.fmt(f),
        }
    }
}
