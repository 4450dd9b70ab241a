//! The common name of peer certificates. One CA signs members and clients, so the peer port tells them apart by this name.

/// The common name of the peer certificates that etcd-ha issues. No client gets it.
pub const PEER_NAME: &str = "etcd-ha:peer";

/// Which common name the members' peer certificates need.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum PeerName {
    /// A new certificate gets [`PEER_NAME`], and an existing one may keep any name.
    #[default]
    Preferred,
    /// The members accept only this name, or are about to.
    Required(String),
    /// A new certificate gets the member's name, since the user's `peer-cert-allowed-cn` would refuse [`PEER_NAME`].
    OfMember,
}

impl PeerName {
    /// The common name of a new peer certificate for `member`.
    #[must_use]
    pub fn for_new_certificate<'a>(&'a self, member: &'a str) -> &'a str {
        match self {
            Self::Preferred => PEER_NAME,
            Self::Required(name) => name,
            Self::OfMember => member,
        }
    }
}
