//! The single things on which a client can depend.

use crate::desired::served::urls;
use crate::inventory::KeyChange;
use etcd::options::Options;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Listener {
    pub socket: SocketAddr,
    pub has_tls: bool,
    /// Whether it serves only metrics and health.
    pub is_for_metrics: bool,
}

/// The listeners in one of etcd's `listen-*-urls`.
#[must_use]
pub fn listeners(options: &Options, name: &str) -> Vec<Listener> {
    let listener = |url: etcd::api::MemberUrl| {
        let address: IpAddr =
            if url.host() == "localhost" { Ipv4Addr::LOCALHOST.into() } else { url.host().parse().ok()? };
        let socket = SocketAddr::new(address, url.port());
        Some(Listener { socket, has_tls: url.has_tls(), is_for_metrics: name == "listen-metrics-urls" })
    };
    urls(options, name).into_iter().filter_map(listener).collect()
}

impl Listener {
    /// Whether it takes connections to this socket. In Go, both 0.0.0.0 and :: stand for IPv4 and IPv6.
    #[must_use]
    pub fn accepts(&self, socket: SocketAddr) -> bool {
        self.socket.port() == socket.port() && (self.socket.ip().is_unspecified() || self.socket.ip() == socket.ip())
    }

    /// Whether it serves all that the other one does. The port for clients has metrics, too.
    pub(super) fn includes(&self, other: &Self) -> bool {
        self.accepts(other.socket) && self.has_tls == other.has_tls && (!self.is_for_metrics || other.is_for_metrics)
    }

    pub(super) fn at(self, address: IpAddr) -> Self {
        Self { socket: SocketAddr::new(address, self.socket.port()), ..self }
    }
}

impl fmt::Display for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", if self.has_tls { "https" } else { "http" }, self.socket)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Feature {
    Listener(Listener),
    /// A name or an address in the server certificate.
    Name(String),
    /// The CA of the server certificate, which clients have to trust.
    Issuer(String),
    /// The CAs whose client certificates the member accepts.
    ClientCas,
    TlsVersion(&'static str),
    /// `None` stands for all of Go's default suites.
    CipherSuite(Option<String>),
    /// TLS without a client certificate.
    NoCertificate,
    /// The common name of a client's certificate is its user.
    UserByCertificate,
    /// An option that limits requests, with its value.
    Limit(&'static str, u64),
    HttpGateway,
    /// With authentication, the gateway refuses a certificate that would name a user.
    GatewayWithCommonName,
    V2Api,
    /// The firewall admits this network. `None` stands for all.
    Network(Option<String>),
    /// Clients that this key did not keep out. Which ones it does is not known.
    Unfiltered(String),
}

impl Feature {
    /// Whether it matters only with etcd's authentication.
    pub(super) fn needs_auth(&self) -> bool {
        matches!(self, Self::UserByCertificate | Self::GatewayWithCommonName)
    }
}

/// The object of "clients lose".
impl fmt::Display for Feature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Listener(listener) if listener.is_for_metrics => write!(f, "the metrics at {listener}"),
            Self::Listener(listener) => listener.fmt(f),
            Self::Name(name) => write!(f, "the name {name} in the certificate"),
            Self::Issuer(issuer) => write!(f, "the server certificate from the CA `{issuer}`"),
            Self::ClientCas => f.write_str("the trust in a CA that the new CA file lacks"),
            Self::TlsVersion(version) => write!(f, "TLS {version}"),
            Self::CipherSuite(Some(suite)) => write!(f, "the cipher suite {suite}"),
            Self::CipherSuite(None) => f.write_str("the cipher suites that are not listed"),
            Self::NoCertificate => f.write_str("access without a client certificate"),
            Self::UserByCertificate => f.write_str("the login by client certificate"),
            Self::Limit(option, value) => {
                let shown = KeyChange::of_setting(option, Some(&value.to_string()), None).old.unwrap_or_default();
                write!(f, "the limit of {shown} for `{option}`")
            }
            Self::HttpGateway => f.write_str("the HTTP gateway"),
            Self::GatewayWithCommonName => f.write_str("the HTTP gateway for certificates with a common name"),
            Self::V2Api => f.write_str("the v2 API"),
            Self::Network(Some(network)) => write!(f, "access from {network}"),
            Self::Network(None) => f.write_str("access from outside of `client_networks`"),
            Self::Unfiltered(key) => write!(f, "the access that `{key}` now filters"),
        }
    }
}
