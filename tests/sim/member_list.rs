//! The member lists of clusters, and their changes by etcd's rules.

use crate::addresses::{AddressBook, exchange_messages};
use crate::clients::Content;
use crate::host_files::address;
use crate::machine::{Data, Machine, Stage};
use crate::misplaced::find_cluster_of_duplicate;
use crate::network::Url;
use crate::site::Site;
use etcd::api::Listed;
use etcd::identity::{ClusterId, MemberId};
use model::cluster::health::quorum;
use model::desired::Founding;
use model::desired::config::value_of;
use model::inventory::PeerScheme;
use std::cell::OnceCell;

/// The shared state of a cluster.
#[derive(Debug, Clone)]
pub struct Cluster {
    pub id: ClusterId,
    pub members: Vec<Member>,
    /// The place of the leader.
    pub leader: Option<usize>,
    pub term: u64,
    /// The end of the log that a quorum has.
    pub committed: u64,
    /// The end of the entries that the next minor version does not understand.
    pub old: u64,
    /// Whether an election is scheduled.
    pub voting: bool,
    /// The cluster version: the lowest minor version that all members have run.
    pub minor: u64,
    /// The members as etcd lists them.
    pub listed: OnceCell<Vec<Listed>>,
    /// The snapshot that it was restored from, and the revision before its first entry.
    pub origin: Option<Content>,
    pub first_revision: i64,
    /// The ID of the next member that is added.
    pub next: u64,
    /// Whether it has nothing to do with the user's cluster and clients.
    pub is_unrelated: bool,
    /// The log entry at which old revisions filled the database, until they are compacted.
    pub filled_at: Option<u64>,
    /// The member that has raised NOSPACE, until that is disarmed.
    pub no_space_alarm: Option<MemberId>,
}

/// An entry of the member list.
#[derive(Debug, Clone)]
pub struct Member {
    pub id: MemberId,
    /// The host on which it runs, or is expected to. No two members have the same.
    pub place: usize,
    /// The founders of a cluster know each other's names. Others publish theirs with their client URLs.
    name: String,
    pub learner: bool,
    /// The URL at which the others call it.
    pub url: Url,
    client_url: Option<String>,
    /// Whether it has published its client URLs.
    pub published: bool,
    /// The end of the log that it last confirmed to the leader, after the term of that confirmation.
    pub confirmed: (u64, u64),
}

impl Member {
    pub fn new(id: MemberId, url: Url, learner: bool, name: String) -> Self {
        Self { id, place: url.place(), name, learner, url, client_url: None, published: false, confirmed: (0, 0) }
    }

    pub fn peer_url(&self) -> String {
        self.url.to_string()
    }

    /// Takes the name and the client URL from the environment of its process. Returns whether that changes the entry.
    pub fn publish(&mut self, environment: &str) -> bool {
        let (name, url) =
            (value_of(environment, "ETCD_NAME").expect("a name"), value_of(environment, "ETCD_ADVERTISE_CLIENT_URLS"));
        let is_new = !self.published || self.name != name || self.client_url.as_deref() != url;
        (self.name, self.client_url, self.published) = (name.to_owned(), url.map(str::to_owned), true);
        is_new
    }
}

impl Cluster {
    pub fn new(id: ClusterId, members: Vec<Member>) -> Self {
        let (leader, voting, listed, origin, first_revision) = (None, false, OnceCell::new(), None, 1);
        Self {
            id,
            members,
            leader,
            term: 1,
            committed: 0,
            old: 0,
            voting,
            minor: 0,
            listed,
            origin,
            first_revision,
            next: 1000,
            is_unrelated: false,
            filled_at: None,
            no_space_alarm: None,
        }
    }

    /// The member that the cluster has for this host.
    pub fn at(&self, place: usize) -> Option<&Member> {
        self.members.iter().find(|member| member.place == place)
    }

    pub fn with_id(&self, id: MemberId) -> Option<&Member> {
        self.members.iter().find(|member| member.id == id)
    }

    /// The member whose peer URL has the address and the port of this one.
    pub fn registered_at(&self, url: &Url) -> Option<&Member> {
        self.members.iter().find(|member| member.url.socket() == url.socket())
    }

    pub fn at_mut(&mut self, place: usize) -> Option<&mut Member> {
        self.members.iter_mut().find(|member| member.place == place)
    }

    /// The places of the members with a vote.
    pub fn voters(&self) -> Vec<usize> {
        self.members.iter().filter(|member| !member.learner).map(|member| member.place).collect()
    }

    pub fn quorum(&self) -> usize {
        quorum(self.voters().len())
    }
}

/// A change of the member list.
#[derive(Debug, Clone)]
pub enum ListChange {
    /// A new member for the host at this place.
    Add(usize, PeerScheme),
    /// Another peer URL.
    Move(MemberId, Url),
    Promote(MemberId),
    Remove(MemberId),
}

impl Site {
    /// Whether the member at this position has a vote.
    pub fn votes(&self, place: usize) -> bool {
        let own = self.cluster_of(place).and_then(|cluster| self.clusters[cluster].at(place));
        own.is_some_and(|member| !member.learner)
    }

    /// Whether the process is that of a member that the others have removed, and can tell it so.
    pub fn is_expelled(&self, place: usize) -> bool {
        let Some(data) = self.machines[place].disk.data.as_ref().filter(|data| !data.foreign) else { return false };
        let runs = self.machines[place].stage().is_some_and(|stage| stage >= Stage::Peers);
        let of_same = |other: usize| self.cluster_of(other).is_some_and(|own| self.clusters[own].id == data.cluster);
        let tells = |other: usize| other != place && exchange_messages(self, place, other) && of_same(other);
        runs && !self.machines[place].is_frozen()
            && self.cluster_of(place).is_none()
            && find_cluster_of_duplicate(self, place).is_none()
            && (0..self.machines.len()).any(tells)
    }

    /// Whether the cluster's member on this host has served, and its data is gone, or it cannot start because it has
    /// lost data that it had confirmed.
    pub fn has_lost_data(&self, place: usize) -> bool {
        let machine = &self.machines[place];
        let listed = self.clusters.iter().any(|cluster| cluster.at(place).is_some_and(|member| member.published));
        (listed && machine.served && machine.disk.data.is_none()) || self.has_forgotten(place)
    }

    /// Whether only a backup helps, or foreign data has to be removed by hand.
    pub fn is_beyond_repair(&self) -> bool {
        let foreign = |data: &Data| data.foreign;
        let lost = |cluster: &Cluster| {
            let voters = cluster.voters();
            voters.iter().filter(|place| !self.has_lost_data(**place)).count() < quorum(voters.len())
        };
        self.clusters.iter().any(lost)
            || self.machines.iter().filter_map(|machine| machine.disk.data.as_ref()).any(foreign)
    }

    /// Changes the member list through the leader, by etcd's rules. The error is its reason to refuse.
    pub fn change_list(&mut self, cluster: Option<usize>, change: ListChange) -> Result<(), &'static str> {
        let serves = |index: &usize| self.clusters[*index].leader.is_some_and(|leader| self.machines[leader].up);
        let index = cluster.filter(serves).ok_or("etcdserver: no leader")?;
        let cluster = &self.clusters[index];
        let leader = cluster.leader;
        let active = |place: &usize| self.cluster_of(*place) == Some(index) && self.leader_of(*place) == leader;
        let (voters, learners) = (cluster.voters(), cluster.members.iter().filter(|member| member.learner).count());
        let connected = voters.iter().filter(|place| active(place)).count();
        match change {
            ListChange::Move(id, ref url) => {
                if cluster.registered_at(url).is_some_and(|holder| holder.id != id) {
                    return Err("etcdserver: Peer URLs already exists");
                }
            }
            ListChange::Add(place, peers) => {
                if cluster.registered_at(&make_peer_url(&self.machines[place], place, peers)).is_some() {
                    return Err("etcdserver: Peer URLs already exists");
                }
                if learners > 0 {
                    return Err("etcdserver: too many learner members in cluster");
                }
                let report = leader.and_then(|leader| self.report(leader, false).ok());
                let version = report.and_then(|report| report.status.version.parse().ok());
                let is_lenient =
                    version.is_some_and(|it| model::cluster::gate::adds_members_despite_absent_voters(&it));
                if connected < voters.len() && !(is_lenient && connected >= quorum(voters.len() + 1)) {
                    return Err("etcdserver: unhealthy cluster");
                }
            }
            // etcd promotes a learner that has died.
            ListChange::Promote(id) => {
                let member = cluster.members.iter().find(|member| member.id == id && member.learner);
                let member = member.ok_or("etcdserver: can only promote a learner member")?;
                if member.confirmed.1 * 10 < cluster.committed * 9 {
                    return Err("etcdserver: can only promote a learner member which is in sync with leader");
                }
            }
            ListChange::Remove(id) => {
                let member = cluster.members.iter().find(|member| member.id == id);
                let member = member.ok_or("etcdserver: member not found")?;
                let counts = !member.learner && active(&member.place);
                if counts && connected - 1 < quorum(voters.len() - 1) {
                    return Err("etcdserver: unhealthy cluster");
                }
            }
        }
        if !self.replicate(index, 1) {
            return Err("etcdserver: request timed out");
        }
        let serving = |member: &Member| self.is_healthy(member.place) && !member.learner;
        if matches!(change, ListChange::Remove(id) if self.clusters[index].members.iter().any(|member| member.id == id && serving(member)))
        {
            self.controller.harm.get_or_insert_with(|| "removed a member that served".to_owned());
        }
        self.record(|| format!("the member list changes: {change:?}"));
        let cluster = &mut self.clusters[index];
        cluster.listed = OnceCell::new();
        match change {
            ListChange::Move(id, url) => {
                cluster.members.iter_mut().filter(|member| member.id == id).for_each(|member| member.url = url.clone());
            }
            ListChange::Add(place, peers) => {
                self.machines[place].served = false;
                self.clients.abandoned.remove(&place);
                cluster.next += 1;
                let url = make_peer_url(&self.machines[place], place, peers);
                let member = Member::new(MemberId(cluster.next), url, !self.votes_at_once, String::new());
                // A member whose data was moved here may have this place. The new one gets it when it starts.
                let mut places = [place].into_iter().chain(0..self.machines.len());
                let place = places.find(|place| cluster.at(*place).is_none()).expect("a host has no member");
                cluster.members.push(Member { place, ..member });
            }
            ListChange::Promote(id) => {
                cluster.members.iter_mut().filter(|member| member.id == id).for_each(|member| member.learner = false);
            }
            ListChange::Remove(id) => {
                if let Some(at) = cluster.members.iter().position(|member| member.id == id) {
                    // No member relies on its data any more.
                    self.machines[cluster.members.remove(at).place].served = false;
                }
            }
        }
        self.check_votes(index, &voters);
        self.settle();
        Ok(())
    }
}

/// The peer URL of a new member on this host.
fn make_peer_url(machine: &Machine, place: usize, peers: PeerScheme) -> Url {
    let scheme = if peers == PeerScheme::Http { "http" } else { "https" };
    let address = machine.interface.as_ref().map_or_else(|| address(place), |interface| interface.address.to_string());
    Url::parse(&format!("{scheme}://{address}:2380"))
}

/// The members of a new cluster.
pub fn founders(founding: &Founding, addresses: &AddressBook) -> Vec<Member> {
    let member = |(name, url): &(String, String)| {
        let url = Url::parse(url);
        let place = addresses.place_of(&url.name);
        Some(Member { place, ..Member::new(founding.member_id(name)?, url, false, name.clone()) })
    };
    founding.peers.iter().filter_map(member).collect()
}

pub fn listed(cluster: &Cluster) -> Vec<Listed> {
    let mut listed: Vec<Listed> = cluster
        .members
        .iter()
        .map(|member| Listed {
            id: member.id,
            name: member.name.clone(),
            peer_urls: vec![member.peer_url()],
            client_urls: member.client_url.iter().cloned().collect(),
            learner: member.learner,
        })
        .collect();
    listed.sort_by_key(|member| member.id);
    listed
}
