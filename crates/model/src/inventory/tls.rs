//! How a member's ports are protected.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The TLS of one member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tls {
    pub clients: ClientSchemes,
    pub peers: PeerScheme,
    pub client_certificates: ClientCertificates,
    /// The member's certificates on its host, if etcd-ha does not issue them.
    pub files: Option<CertificateFiles>,
    /// Whether the member gets a peer certificate although it listens without TLS. It needs one to call peers that have moved on.
    pub prepares_peers: bool,
}

/// What the port for clients serves.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum ClientSchemes {
    #[default]
    Https,
    /// Both on the same port, while clients move from one to the other.
    Both,
    Http,
}

/// What the port for peers serves.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum PeerScheme {
    #[default]
    Https,
    /// TLS with certificates that etcd makes itself, which are not verified.
    Auto,
    Http,
}

/// What a member asks of clients that use TLS.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(inline)]
pub enum ClientCertificates {
    /// A certificate, whose common name is the client's user.
    #[default]
    Identify,
    /// A certificate; users log in with passwords.
    Require,
    /// No certificate.
    Ignore,
}

/// Paths on a host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateFiles {
    pub ca: String,
    pub cert: String,
    pub key: String,
    pub peer_ca: String,
    pub peer_cert: String,
    pub peer_key: String,
}

impl CertificateFiles {
    /// The path of each file by its name in a generation.
    #[must_use]
    pub fn by_name(&self) -> Vec<(&'static str, &str)> {
        let mut files = vec![
            ("ca.pem", self.ca.as_str()),
            ("server.pem", &self.cert),
            ("server-key.pem", &self.key),
            ("peer.pem", &self.peer_cert),
            ("peer-key.pem", &self.peer_key),
        ];
        files.extend((self.peer_ca != self.ca).then_some(("peer-ca.pem", self.peer_ca.as_str())));
        files
    }
}

impl Tls {
    #[must_use]
    pub fn serves_https(&self) -> bool {
        self.clients != ClientSchemes::Http
    }

    #[must_use]
    pub fn serves_http(&self) -> bool {
        self.clients != ClientSchemes::Https
    }

    #[must_use]
    pub fn has_peer_certificate(&self) -> bool {
        self.peers == PeerScheme::Https || self.prepares_peers
    }

    /// Whether the member has any certificates.
    #[must_use]
    pub fn has_certificates(&self) -> bool {
        self.serves_https() || self.has_peer_certificate()
    }

    /// Whether etcd-ha issues them.
    #[must_use]
    pub fn is_issued(&self) -> bool {
        self.has_certificates() && self.files.is_none()
    }

    /// Whether peers have another CA than clients.
    #[must_use]
    pub fn has_peer_ca(&self) -> bool {
        self.files.as_ref().is_some_and(|files| files.peer_ca != files.ca)
    }
}
