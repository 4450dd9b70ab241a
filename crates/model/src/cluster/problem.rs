//! Problems of a cluster as a whole.

use crate::host::OtherHost;
use etcd::identity::{ClusterId, MemberId};

/// A problem of the cluster as a whole.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    #[error("the members do not agree on who is a member")]
    Lists,
    /// Contains two of the clusters.
    #[error("the members belong to different clusters ({0} and {1})")]
    Clusters(ClusterId, ClusterId),
    #[error("the members follow different leaders")]
    Leaders,
    /// The name is empty before the member's first start. `failure` is why the member does not count for the quorum, if it
    /// does not.
    #[error(
        "member {id} ({}) is not in the inventory{}",
        if .name.is_empty() { "without a name" } else { .name },
        .failure.as_ref().map(|why| format!(", and does not serve: {why}")).unwrap_or_default()
    )]
    UnknownMember { id: MemberId, name: String, failure: Option<String> },
    #[error("member `{name}` is registered with the peer URL {}, not {desired}", .known.join(", "))]
    Moved { name: String, known: Vec<String>, desired: String },
    #[error("host `{host}` is not a member of the cluster")]
    NoMember { host: String },
    /// An alarm that is no member's own issue: etcd named member 0, a former member, or one whose data is right.
    #[error("the alarm {0} is raised, so the cluster refuses writes")]
    Alarm(String),
    /// etcd raises its alarm only with the next write.
    #[error("the database of `{0}` has reached its quota, so the member refuses writes")]
    AtQuota(String),
    #[error("the data files of `{0}` are gone, so its member cannot start again")]
    FilesGone(String),
    /// Contains what each member has.
    #[error("the members have different data {0}")]
    Data(String),
    /// A host that a restore left out.
    #[error("there are two clusters: {0} was left out by a restore, and serves cluster {1}")]
    Rival(OtherHost, ClusterId),
}

impl Problem {
    /// Whether clients get different data, depending on the member that they ask.
    #[must_use]
    pub fn splits_data(&self) -> bool {
        matches!(self, Self::Clusters(..) | Self::Data(_) | Self::Rival(..))
    }

    /// Whether the problem usually disappears by itself. An election or a membership change takes some time to reach
    /// all members.
    #[must_use]
    pub fn settles(&self) -> bool {
        matches!(self, Self::Lists | Self::Leaders)
    }
}
