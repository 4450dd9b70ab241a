//! Calls that change the member list.

use super::connection::{MemberAddress, MemberClient};
use super::error::CallError;
use crate::identity::MemberId;
use etcd_client::{AlarmType, MemberAddOptions};
use http::Uri;
use std::fmt;
use std::str::FromStr;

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

impl MemberClient {
    /// Adds a member without a vote. If there is one with this URL already, nothing changes.
    ///
    /// # Errors
    /// The call failed. [`CallError::is_temporary`] says whether it can succeed later.
    pub async fn add_learner(&self, url: &MemberUrl) -> Result<(), CallError> {
        let mut cluster = self.client.cluster_client();
        let options = MemberAddOptions::new().with_is_learner();
        match self.call("member add", cluster.member_add([url.to_string()], Some(options))).await {
            Err(error) if error.is_existing_member() => Ok(()),
            result => result.map(drop),
        }
    }

    /// Gives a learner a vote. etcd checks how much it has received, but not whether it still runs.
    ///
    /// # Errors
    /// As [`MemberClient::add_learner`].
    pub async fn promote(&self, member: MemberId) -> Result<(), CallError> {
        let mut cluster = self.client.cluster_client();
        self.call("member promote", cluster.member_promote(member.0)).await.map(drop)
    }

    /// Removes a member for good, and disarms its alarms, which would stay otherwise. Its data cannot be used any more.
    ///
    /// # Errors
    /// As [`MemberClient::add_learner`].
    pub async fn remove_member(&self, member: MemberId) -> Result<(), CallError> {
        let mut cluster = self.client.cluster_client();
        match self.call("member remove", cluster.member_remove(member.0)).await {
            Err(error) if !error.is_unknown_member() => return Err(error),
            _ => {}
        }
        tokio::try_join!(self.disarm(member, AlarmType::Nospace), self.disarm(member, AlarmType::Corrupt)).map(drop)
    }

    /// Tells the other members the new peer URL of a member.
    ///
    /// # Errors
    /// As [`MemberClient::add_learner`].
    pub async fn move_member(&self, member: MemberId, url: &MemberUrl) -> Result<(), CallError> {
        let mut cluster = self.client.cluster_client();
        self.call("member update", cluster.member_update(member.0, [url.to_string()])).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_complete_urls_are_peer_urls() {
        for (text, want) in [
            ("https://10.19.0.55:2380", Some("https://10.19.0.55:2380")),
            ("http://[fd00::5]:2380/", Some("http://[fd00::5]:2380")),
            ("https://etcd1.example.com:2380", Some("https://etcd1.example.com:2380")),
            ("10.19.0.55:2380", None),
            ("https://10.19.0.55", None),
            ("https://10.19.0.55:2380/members", None),
            ("https://me@10.19.0.55:2380", None),
            ("unix://10.19.0.55:2380", None),
            ("https://:2380", None),
            ("https://10.19.0.55:99999", None),
            ("", None),
        ] {
            assert_eq!(text.parse::<MemberUrl>().ok().map(|url| url.to_string()).as_deref(), want, "{text}");
        }
        assert_eq!("http://[fd00::5]:2380".parse::<MemberUrl>().unwrap().host(), "fd00::5");
    }
}
