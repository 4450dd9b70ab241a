//! Subject alternative names.

use super::error::PkiError;
use super::settings::Member;
use std::fmt;
use std::net::IpAddr;

/// The names of a member on its own host.
const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// The longest common name (RFC 5280, ub-common-name).
pub(super) const MAX_COMMON_NAME: usize = 64;

/// A subject alternative name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Name {
    Ip(IpAddr),
    /// A DNS name in lower case.
    Dns(String),
    /// A name of another type, in a certificate that etcd-ha did not issue.
    Other(String),
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(ip) => ip.fmt(f),
            Self::Dns(name) | Self::Other(name) => name.fmt(f),
        }
    }
}

impl Name {
    /// Parses an address or a DNS name, which can start with the wildcard `*.`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        if let Ok(ip) = text.parse() {
            return Some(Self::Ip(ip));
        }
        // Go rejects certificates with a trailing dot in a name.
        let name = text.strip_suffix('.').unwrap_or(text);
        let labels = name.strip_prefix("*.").unwrap_or(name);
        // `DnsName` of rustls rejects numbers, but a host can be named `1`.
        let is_label = |label: &str| {
            (1..=63).contains(&label.len())
                && !label.starts_with('-')
                && !label.ends_with('-')
                && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
        };
        (name.len() <= 253 && labels.split('.').all(is_label)).then(|| Self::Dns(name.to_ascii_lowercase()))
    }
}

/// The names in the certificates of `member`, without duplicates.
pub(super) fn of_member(member: &Member) -> Result<Vec<Name>, PkiError> {
    let invalid = |problem| PkiError::Invalid { subject: format!("member `{}`", member.name), problem };
    if member.name.is_empty() || member.name.starts_with('.') || member.name.contains(['/', '\0']) {
        return Err(invalid("the name cannot be part of a file name".to_owned()));
    }
    let mut names = Vec::new();
    for text in member.names.iter().map(String::as_str).chain(LOOPBACK) {
        let name =
            Name::parse(text).ok_or_else(|| invalid(format!("`{text}` is neither an IP address nor a DNS name")))?;
        if !names.contains(&name) {
            names.push(name);
        }
    }
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(names: &[&str]) -> Result<Vec<String>, String> {
        let member = Member { name: "node01".to_owned(), names: names.iter().map(ToString::to_string).collect() };
        of_member(&member).map(|names| names.iter().map(ToString::to_string).collect()).map_err(|e| e.to_string())
    }

    #[test]
    fn adds_loopback_and_drops_duplicates() {
        let cases: &[(&[&str], &[&str])] = &[
            (&[], &["localhost", "127.0.0.1", "::1"]),
            (&["10.0.0.1"], &["10.0.0.1", "localhost", "127.0.0.1", "::1"]),
            (
                &["Node01.Example.", "10.0.0.1", "node01.example", "10.0.0.1"],
                &["node01.example", "10.0.0.1", "localhost", "127.0.0.1", "::1"],
            ),
            (&["2001:DB8:0::1", "2001:db8::1", "::1"], &["2001:db8::1", "::1", "localhost", "127.0.0.1"]),
            (&["*.etcd.svc", "a_b", "1"], &["*.etcd.svc", "a_b", "1", "localhost", "127.0.0.1", "::1"]),
        ];
        for (given, desired) in cases {
            assert_eq!(of(given).unwrap(), *desired, "{given:?}");
        }
    }

    #[test]
    fn rejects_invalid_names() {
        for bad in ["", "a b", "[::1]", "fe80::1%eth0", "a..b", "-a", "naïve", "x\n", "a*.b", ".", "https://x"] {
            let error = of(&[bad]).unwrap_err();
            assert!(error.contains("neither an IP address nor a DNS name"), "{bad:?}: {error}");
        }
    }

    #[test]
    fn rejects_member_names_that_cannot_be_file_names() {
        for bad in ["", "../x", "a/b", ".hidden"] {
            let member = Member { name: bad.to_owned(), names: vec![] };
            assert!(of_member(&member).is_err(), "{bad:?}");
        }
    }
}
