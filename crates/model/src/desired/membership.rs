//! The cluster that members form or belong to.

use super::addresses::peer_url;
use super::config::{TOKEN, value_of};
use crate::host::MARK;
use crate::inventory::{Host, Inventory};
use etcd::api::Listed;
use etcd::identity::{ClusterId, MemberId, cluster_id, member_id};

/// The cluster that the members form or belong to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Membership {
    /// The members form a new cluster.
    Founding(Founding),
    /// The cluster exists.
    Standing(ClusterId),
}

impl Membership {
    #[must_use]
    pub fn cluster_id(&self) -> ClusterId {
        match self {
            Self::Founding(founding) => founding.cluster_id(),
            Self::Standing(id) => *id,
        }
    }

    /// The file that allows the first start of a member without data. etcd ignores it once there is data.
    ///
    /// A member that joins an existing cluster gets its ID from the others, so it must be in their member list already.
    #[must_use]
    pub fn join_file(&self, inventory: &Inventory) -> String {
        let (founding, state) = match self {
            Self::Founding(founding) => (founding.clone(), "new"),
            Self::Standing(_) => (Founding::of(inventory, String::new()), "existing"),
        };
        let peers = founding.initial_cluster();
        let token = Some(founding.token).filter(|token| !token.is_empty());
        let token = token.map(|token| format!("{TOKEN}={token}\n")).unwrap_or_default();
        format!("{MARK}\n{PEERS}={peers}\nETCD_INITIAL_CLUSTER_STATE={state}\n{token}")
    }
}

/// The file that allows `host` its first start as a new member of a cluster with these members. etcd compares their number and
/// their peer URLs with the cluster's, and only its own name matters.
pub(crate) fn join_file(host: &Host, members: &[Listed]) -> String {
    let own = peer_url(host);
    let peers = members.iter().flat_map(|member| {
        let name = if member.peer_urls.contains(&own) { host.name.clone() } else { member.id.to_string() };
        member.peer_urls.iter().map(move |url| format!("{name}={url}"))
    });
    format!("{MARK}\n{PEERS}={}\nETCD_INITIAL_CLUSTER_STATE=existing\n", peers.collect::<Vec<_>>().join(","))
}

const PEERS: &str = "ETCD_INITIAL_CLUSTER";

/// The settings that all members of a new cluster must share. etcd derives all IDs from them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Founding {
    /// The cluster token, random for each new cluster.
    pub token: String,
    /// Each member's name and peer URL, sorted.
    pub peers: Vec<(String, String)>,
}

impl Founding {
    /// A new cluster of the inventory's hosts.
    #[must_use]
    pub fn of(inventory: &Inventory, token: String) -> Self {
        let mut peers: Vec<_> = inventory.hosts.iter().map(|host| (host.name.clone(), peer_url(host))).collect();
        // The order in the inventory must not matter.
        peers.sort();
        Self { token, peers }
    }

    /// The ID that the member `name` will have.
    #[must_use]
    pub fn member_id(&self, name: &str) -> Option<MemberId> {
        let (_, url) = self.peers.iter().find(|(peer, _)| peer == name)?;
        Some(member_id(std::slice::from_ref(url), &self.token))
    }

    /// The ID that the cluster will have.
    #[must_use]
    pub fn cluster_id(&self) -> ClusterId {
        let ids: Vec<_> = self.peers.iter().map(|(_, url)| member_id(std::slice::from_ref(url), &self.token)).collect();
        cluster_id(&ids)
    }

    /// The value of etcd's option `initial-cluster`.
    #[must_use]
    pub fn initial_cluster(&self) -> String {
        self.peers.iter().map(|(name, url)| format!("{name}={url}")).collect::<Vec<_>>().join(",")
    }

    /// The new cluster in a [`Membership::join_file`], if it is one.
    #[must_use]
    pub fn read(join_file: &str) -> Option<Self> {
        let token = value_of(join_file, TOKEN)?.to_owned();
        let peers = value_of(join_file, PEERS)?.split(',');
        let peers = peers.map(|peer| peer.split_once('=').map(|(name, url)| (name.to_owned(), url.to_owned())));
        Some(Self { token, peers: peers.collect::<Option<_>>()? })
    }
}
