//! Whether a certificate in the PKI folder has to be replaced.

use super::authority::{Authority, parse};
use super::kind::Kind;
use super::names::Name;
use super::peer_name::PEER_NAME;
use super::validity::{expires_soon, format_time, period};
use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use time::{Duration, OffsetDateTime};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

/// A certificate as it should be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Desired {
    pub(super) kind: Kind,
    pub(super) common_name: String,
    /// Whether an existing certificate with another common name may stay.
    pub(super) keeps_any_common_name: bool,
    pub(super) names: Vec<Name>,
    /// Whether the user wants a new one in any case.
    pub(super) is_renewed: bool,
}

impl Desired {
    /// Uses the default common name for `kind`.
    pub(super) fn new(kind: Kind, names: Vec<Name>) -> Self {
        let common_name = match &kind {
            Kind::Server { member: name } | Kind::Client { client: name } => name.clone(),
            Kind::Peer { .. } => PEER_NAME.to_owned(),
            Kind::Admin | Kind::Authority => "root".to_owned(),
        };
        let keeps_any_common_name = matches!(kind, Kind::Peer { .. });
        Self { kind, common_name, keeps_any_common_name, names, is_renewed: false }
    }

    /// The files are `<stem>.pem` and `<stem>-key.pem`.
    pub(super) fn stem(&self) -> String {
        match &self.kind {
            Kind::Server { member } => format!("{member}-server"),
            Kind::Peer { member } => format!("{member}-peer"),
            Kind::Admin => "admin".to_owned(),
            Kind::Authority => "ca".to_owned(),
            Kind::Client { client: name } => name.clone(),
        }
    }

    /// Whether a server uses it. All certificates are also used by clients: a member connects to its peers with its
    /// peer certificate, and etcd's HTTP gateway connects to the client port with the server certificate.
    pub(super) fn is_server(&self) -> bool {
        matches!(self.kind, Kind::Server { .. } | Kind::Peer { .. })
    }
}

/// An existing certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Leaf {
    pub(super) common_name: String,
    pub(super) names: Vec<Name>,
    pub(super) server_auth: bool,
    pub(super) client_auth: bool,
    pub(super) not_before: OffsetDateTime,
    pub(super) not_after: OffsetDateTime,
    /// Whether the CA issued it.
    pub(super) issued_by_ca: bool,
    /// Why rustls rejects it.
    pub(super) rejected: Option<String>,
}

impl Leaf {
    /// Parses a certificate, and checks it at `now`.
    pub(super) fn read(
        der: &[u8],
        intermediates: &[Vec<u8>],
        is_server: bool,
        authority: &Authority,
        now: OffsetDateTime,
    ) -> Result<Self, String> {
        let certificate = &parse(der)?;
        let usage = certificate.extended_key_usage().map_err(|error| error.to_string())?.map(|usage| usage.value);
        let rejected = authority.verifier.verify(der, intermediates, is_server, now).err();
        let (not_before, not_after) = period(certificate);
        Ok(Self {
            common_name: common_name(certificate),
            names: names(certificate)?,
            // Without the extension, a certificate is valid for all usages.
            server_auth: usage.is_none_or(|usage| usage.any || usage.server_auth),
            client_auth: usage.is_none_or(|usage| usage.any || usage.client_auth),
            not_before,
            not_after,
            issued_by_ca: authority.issued(certificate),
            rejected: rejected.map(|error| error.to_string()),
        })
    }

    /// Names the missing extended key usages, if any.
    pub(super) fn missing_usages(&self, is_server: bool) -> Option<String> {
        let missing = match (is_server && !self.server_auth, !self.client_auth) {
            (false, false) => return None,
            (true, false) => "serverAuth",
            (false, true) => "clientAuth",
            (true, true) => "serverAuth and clientAuth",
        };
        Some(format!("it lacks the usage {missing}"))
    }
}

/// The first common name in the subject, or an empty string.
pub(super) fn common_name(certificate: &X509Certificate<'_>) -> String {
    certificate.subject().iter_common_name().next().and_then(|name| name.as_str().ok()).unwrap_or_default().to_owned()
}

/// The subject alternative names.
pub(super) fn names(certificate: &X509Certificate<'_>) -> Result<Vec<Name>, String> {
    let Some(extension) = certificate.subject_alternative_name().map_err(|error| error.to_string())? else {
        return Ok(Vec::new());
    };
    let name = |general: &GeneralName<'_>| match general {
        GeneralName::DNSName(name) => Name::Dns(name.to_ascii_lowercase()),
        GeneralName::IPAddress(octets) => <[u8; 4]>::try_from(*octets)
            .map(IpAddr::from)
            .or_else(|_| <[u8; 16]>::try_from(*octets).map(IpAddr::from))
            .map_or_else(|_| Name::Other(general.to_string()), Name::Ip),
        other => Name::Other(other.to_string()),
    };
    Ok(extension.value.general_names.iter().map(name).collect())
}

/// Why a certificate is issued.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reason {
    /// There is no usable certificate. The text says why.
    Unusable(String),
    Expired(OffsetDateTime),
    NotYetValid(OffsetDateTime),
    Revoked,
    /// The existing certificate is valid, but expires soon.
    ExpiresSoon(OffsetDateTime),
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unusable(problem) => f.write_str(problem),
            Self::Expired(end) => write!(f, "it expired on {}", format_time(*end)),
            Self::NotYetValid(start) => write!(f, "it is not valid before {}", format_time(*start)),
            Self::Revoked => f.write_str("it is revoked"),
            Self::ExpiresSoon(end) => write!(f, "it expires on {}", format_time(*end)),
        }
    }
}

/// When to renew certificates.
#[derive(Debug, Clone, Copy)]
pub(super) struct Renewal {
    pub(super) now: OffsetDateTime,
    /// The time before its end at which a certificate is renewed.
    pub(super) before: Duration,
    /// The end of a certificate that is issued now.
    pub(super) not_after: OffsetDateTime,
}

/// Returns why `leaf` has to be replaced by `desired`, or `None` if it does not.
pub(super) fn outdated(leaf: &Leaf, desired: &Desired, renewal: Renewal) -> Option<Reason> {
    let Renewal { now, before, not_after } = renewal;
    let actual: BTreeSet<_> = leaf.names.iter().collect();
    let expected: BTreeSet<_> = desired.names.iter().collect();
    let problem = if !leaf.issued_by_ca {
        "another CA issued it".to_owned()
    } else if leaf.common_name != desired.common_name && !desired.keeps_any_common_name {
        format!("its common name is `{}`", leaf.common_name)
    } else if let Some(problem) = leaf.missing_usages(desired.is_server()) {
        problem
    } else if actual != expected {
        let added = expected.difference(&actual).map(|name| format!("+{name}"));
        let removed = actual.difference(&expected).map(|name| format!("-{name}"));
        format!("names differ ({})", added.chain(removed).collect::<Vec<_>>().join(", "))
    } else if now >= leaf.not_after {
        return Some(Reason::Expired(leaf.not_after));
    } else if now < leaf.not_before {
        return Some(Reason::NotYetValid(leaf.not_before));
    } else if expires_soon(leaf.not_before, leaf.not_after, before, now) && not_after > leaf.not_after {
        // Close to the end of the CA, a new certificate would not be valid for longer, and is not issued.
        return Some(Reason::ExpiresSoon(leaf.not_after));
    } else {
        format!("it would not verify: {}", leaf.rejected.as_ref()?)
    };
    Some(Reason::Unusable(problem))
}

#[cfg(test)]
mod tests;
