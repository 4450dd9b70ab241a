//! The purpose of a certificate.

use serde::Serialize;
use std::fmt;

/// The purpose of a certificate.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub enum Kind {
    Authority,
    /// The named member presents it to clients.
    Server {
        member: String,
    },
    /// The named member presents it to other members, as their server and as their client.
    Peer {
        member: String,
    },
    /// This tool and the administrator present it to members. Its common name is `root`: etcd takes the common name
    /// for the user once authentication is enabled.
    Admin,
    /// The named application presents it to members.
    Client {
        client: String,
    },
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Authority => f.write_str("CA certificate"),
            Self::Server { member } => write!(f, "server certificate of {member}"),
            Self::Peer { member } => write!(f, "peer certificate of {member}"),
            Self::Admin => f.write_str("admin certificate"),
            Self::Client { client } => write!(f, "client certificate of {client}"),
        }
    }
}

impl Kind {
    /// The member that uses a certificate of this kind, if a member does.
    #[must_use]
    pub fn member_name(&self) -> Option<&str> {
        match self {
            Self::Server { member } | Self::Peer { member } => Some(member),
            Self::Authority | Self::Admin | Self::Client { .. } => None,
        }
    }
}
