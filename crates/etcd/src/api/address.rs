//! Where a member listens, and how a client logs in.

use http::Uri;
use std::fmt;
use std::str::FromStr;
use zeroize::Zeroizing;

/// A loopback address at which no client looks for a member.
pub const FENCE_ADDRESS: &str = "127.0.0.238";

/// The client port of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberAddress {
    /// The member's name, for messages.
    pub name: String,
    /// An IP address or a DNS name.
    pub address: String,
    pub port: u16,
    /// The name or address that the member's certificate has to contain. `None`: the port has no TLS.
    pub server_name: Option<String>,
}

impl MemberAddress {
    /// A port with TLS, whose certificate contains this address.
    #[must_use]
    pub fn new(name: &str, address: &str, port: u16) -> Self {
        Self { name: name.to_owned(), address: address.to_owned(), port, server_name: Some(address.to_owned()) }
    }

    /// The same port without TLS.
    #[must_use]
    pub fn plain(self) -> Self {
        Self { server_name: None, ..self }
    }

    #[must_use]
    pub fn url(&self) -> String {
        let scheme = if self.server_name.is_some() { "https" } else { "http" };
        format!("{scheme}://{}:{}", url_host(&self.address), self.port)
    }
}

/// `address` as the host of a URL: IPv6 addresses in brackets.
#[must_use]
pub fn url_host(address: &str) -> String {
    if address.contains(':') { format!("[{address}]") } else { address.to_owned() }
}

/// A user of etcd's authentication.
#[derive(Clone)]
pub struct Login {
    pub user: String,
    pub password: Zeroizing<String>,
}

/// A URL of a member, without a path: `https://10.19.0.55:2380`.
///
/// etcd stores any text that a client sends in a member update. If it is not a URL, all other members crash, and again at
/// each start (<https://github.com/etcd-io/etcd/issues/9173>). These calls therefore take only this type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberUrl(String);

/// The text is not a URL with a scheme, a host and a port.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is no peer URL, such as `https://10.19.0.55:2380`")]
pub struct NoMemberUrl(String);

impl FromStr for MemberUrl {
    type Err = NoMemberUrl;

    fn from_str(text: &str) -> Result<Self, NoMemberUrl> {
        let error = || NoMemberUrl(text.to_owned());
        let uri: Uri = text.parse().map_err(|_| error())?;
        let (Some(scheme), Some(host), Some(port)) = (uri.scheme_str(), uri.host(), uri.port_u16()) else {
            return Err(error());
        };
        let has_user = uri.authority().is_some_and(|authority| authority.as_str().contains('@'));
        if !matches!(scheme, "http" | "https") || host.is_empty() || has_user || !matches!(uri.path(), "" | "/") {
            return Err(error());
        }
        Ok(Self(format!("{scheme}://{host}:{port}")))
    }
}

impl MemberUrl {
    /// The IP address or DNS name.
    #[must_use]
    pub fn host(&self) -> &str {
        let authority = self.0.split("://").nth(1).unwrap_or_default();
        authority.rsplit_once(':').map_or("", |(host, _)| host.trim_matches(['[', ']']))
    }

    #[must_use]
    pub fn has_tls(&self) -> bool {
        self.0.starts_with("https:")
    }

    /// The port of the member with this name.
    #[must_use]
    pub fn address_of(&self, name: &str) -> MemberAddress {
        let address = MemberAddress::new(name, self.host(), self.port());
        if self.has_tls() { address } else { address.plain() }
    }

    #[must_use]
    pub fn port(&self) -> u16 {
        self.0.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).unwrap_or_default()
    }
}

impl fmt::Display for MemberUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
