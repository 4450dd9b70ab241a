//! Whether etcd's peers accept a certificate that comes from elsewhere.
//!
//! A peer also checks the names of a member that calls it: the certificate needs the caller's IP address, a name that resolves to that
//! address, or a name that the address resolves to. Only that reverse lookup can match a wildcard.

use super::finding::{CheckResult, Source, Verdict};
use crate::refusal::ConflictKind;
use model::host::HostFacts;
use model::inventory::{ClientCertificates, Host, Inventory, PeerScheme};
use pki::Profile;
use std::collections::BTreeMap;
use std::net::IpAddr;
use time::OffsetDateTime;

/// A host's answers: the addresses of a name, and the names of an address. A lookup that has timed out is missing.
pub type Lookups = BTreeMap<String, Vec<String>>;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    #[error("its peer certificate is not valid at this time")]
    NotValidNow,
    #[error("its peer certificate lacks the usage {0}")]
    Usage(&'static str),
    #[error("its peer certificate is not valid for {0}")]
    OtherName(String),
    #[error("the CA file of `{0}` has no issuer of its peer certificate")]
    UnknownIssuer(String),
    #[error(
        "`{peer}` would refuse its calls from {address}: no name of its peer certificate resolves to that address there, and \
         the reverse lookup gives none of them"
    )]
    Caller { peer: String, address: IpAddr },
}

impl Rejection {
    #[must_use]
    pub fn hint(&self) -> &'static str {
        match self {
            Self::NotValidNow => "renew the certificate, or correct the clock",
            Self::Usage(_) | Self::OtherName(_) => {
                "order one for the host's address, with the usages serverAuth and clientAuth"
            }
            Self::UnknownIssuer(_) => {
                "append the intermediate CAs to the certificate, or add its CA to each host's CA file"
            }
            Self::Caller { .. } => "add PTR records, or order certificates with each host's own name or IP address",
        }
    }

    #[must_use]
    pub fn finding(&self) -> CheckResult {
        CheckResult::new("peer certificate", Verdict::Failed, self.to_string())
            .expected("accepted by all other members", Source::ETCD)
            .hint(self.hint())
    }
}

/// The finding if a file of the host's `certificates` is missing, or clients would reject the member.
#[must_use]
pub fn unusable_files(host: &Host, facts: &HostFacts) -> Option<CheckResult> {
    let failed =
        |problem: String, hint: &str| Some(CheckResult::new("certificate files", Verdict::Failed, problem).hint(hint));
    let files = host.tls.files.as_ref()?.by_name();
    if let Some((_, path)) = files.iter().find(|(name, _)| !facts.tls.sources.contains_key(*name)) {
        return failed(format!("`{path}` is missing"), "put the file on the host");
    }
    let server = Profile::of(&facts.tls.sources.get("server.pem")?.certificates).unwrap_or_default();
    if host.tls.serves_https() && !(server.server_auth && server.covers(&host.address)) {
        return failed(
            format!("its certificate is not valid for a server at {}", host.address),
            ConflictKind::ServerCertificate.hint(),
        );
    }
    None
}

/// The problem if a member that asks for client certificates refuses its own gateway. That presents the `server` certificate, unless
/// the options name another one.
#[must_use]
pub fn describe_broken_gateway(host: &str, server: &Profile, options: &BTreeMap<String, String>) -> Option<String> {
    let is_gateway_off = options.get("enable-grpc-gateway").is_some_and(|value| value == "false");
    if server.client_auth || is_gateway_off || options.contains_key("client-cert-file") {
        return None;
    }
    Some(format!(
        "the server certificate of `{host}` is not valid for clients, and the JSON gateway is a client of its own member"
    ))
}

/// The finding for that problem, with the host's `certificates`. It is a failure if a declared client needs the gateway.
#[must_use]
pub fn check_gateway(inventory: &Inventory, host: &Host, facts: &HostFacts) -> Option<CheckResult> {
    if !host.tls.serves_https() || host.tls.client_certificates == ClientCertificates::Ignore {
        return None;
    }
    let server = Profile::of(&facts.tls.sources.get("server.pem")?.certificates)?;
    let problem = describe_broken_gateway(&host.name, &server, &host.settings)?;
    let verdict = if inventory.users.needs_gateway() { Verdict::Failed } else { Verdict::Warning };
    Some(CheckResult::new("gateway", verdict, problem).hint(ConflictKind::GatewayUsage.hint()))
}

/// The member's peer certificate with its chain, if that comes from elsewhere.
#[must_use]
pub fn peer_chain<'a>(host: &Host, facts: &'a HostFacts) -> Option<&'a str> {
    if host.tls.peers != PeerScheme::Https {
        return None;
    }
    Some(&facts.tls.sources.get("peer.pem")?.certificates)
}

/// One direction between two members.
pub struct Call<'a> {
    pub from: &'a Host,
    pub chain: &'a str,
    pub to: &'a Host,
    pub to_facts: &'a HostFacts,
    /// The addresses from which the call may arrive. Empty if they are unknown.
    pub addresses: &'a [IpAddr],
    /// Those of `to`.
    pub lookups: &'a Lookups,
}

impl Call<'_> {
    #[must_use]
    pub fn rejection(&self, now: OffsetDateTime) -> Option<Rejection> {
        let (profile, details) = (Profile::of(self.chain)?, pki::details(self.chain, now)?);
        if !(details.not_before..details.not_after).contains(&now) {
            return Some(Rejection::NotValidNow);
        }
        if !profile.server_auth {
            return Some(Rejection::Usage("serverAuth"));
        }
        if !profile.covers(self.from.peer_address()) {
            return Some(Rejection::OtherName(self.from.peer_address().to_owned()));
        }
        let files = &self.to_facts.tls.sources;
        if files
            .get("peer-ca.pem")
            .or(files.get("ca.pem"))
            .is_some_and(|ca| !pki::chains_to(self.chain, &ca.certificates))
        {
            return Some(Rejection::UnknownIssuer(self.to.name.clone()));
        }
        // The member calls with another certificate, or a unit of others may ask for none.
        if self.from.settings.contains_key("peer-client-cert-file") || !self.to_facts.supervisor().uses_our_files() {
            return None;
        }
        if !profile.client_auth {
            return Some(Rejection::Usage("clientAuth"));
        }
        let skips_names = self
            .to
            .settings
            .iter()
            .any(|(name, value)| name.ends_with("peer-skip-client-san-verification") && value == "true");
        if skips_names || self.addresses.iter().any(|address| may_admit(&profile.names, *address, self.lookups)) {
            return None;
        }
        Some(Rejection::Caller { peer: self.to.name.clone(), address: *self.addresses.first()? })
    }
}

/// False only if all lookups have an answer, and none connects the address with one of the certificate's names.
fn may_admit(names: &[String], address: IpAddr, lookups: &Lookups) -> bool {
    let address = address.to_string();
    let may_give = |question: &str, fits: &dyn Fn(&str) -> bool| {
        lookups.get(question).is_none_or(|answers| answers.iter().any(|answer| fits(answer)))
    };
    names.iter().any(|name| {
        if name.parse::<IpAddr>().is_ok() {
            *name == address
        } else if let Some(domain) = name.strip_prefix('*') {
            may_give(&address, &|reverse| reverse.ends_with(domain))
        } else {
            may_give(name, &|forward| forward == address) || may_give(&address, &|reverse| reverse == name)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_needs_its_address_or_a_name_that_leads_to_it() {
        for (name, forward, reverse, admitted) in [
            ("10.0.0.1", Some(""), Some(""), true),
            ("10.0.0.2", None, None, false),
            ("a.corp.test", Some("10.0.0.1"), Some(""), true),
            ("a.corp.test", Some("10.0.1.1"), Some(""), false),
            ("a.corp.test", Some(""), Some("a a.corp.test"), true),
            ("a.corp.test", None, Some(""), true),
            ("*.corp.test", Some("10.0.0.1"), Some(""), false),
            ("*.corp.test", None, Some("a.cloud.test"), false),
            ("*.corp.test", None, Some("a.dc1.corp.test"), true),
            ("*.corp.test", None, None, true),
        ] {
            let answers = [(name, forward), ("10.0.0.1", reverse)].into_iter().filter_map(|(question, answer)| {
                Some((question.to_owned(), answer?.split_whitespace().map(str::to_owned).collect()))
            });
            assert_eq!(
                may_admit(&[name.to_owned()], [10, 0, 0, 1].into(), &answers.collect()),
                admitted,
                "{name} {forward:?} {reverse:?}"
            );
        }
    }
}
