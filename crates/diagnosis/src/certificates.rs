//! The certificates that the members' ports serve, and the clients that the ports accept.

use etcd::api::{Admission, CallError};
use model::cluster::Cluster;
use model::cluster::adopted::leaves;
use model::desired::have_expired;
use model::host::HostFacts;
use model::inventory::Host;
use pki::{Inspection, Role, ServedFlaw};
use time::OffsetDateTime;

/// The result of testing one port of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortReport {
    pub host: String,
    pub role: Role,
    pub port: u16,
    pub outcome: Result<Served, CallError>,
}

/// The certificate that a port serves, and the clients that it accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Served {
    pub certificate: Inspection,
    /// The TLS version, if the handshake was completed.
    pub version: Option<&'static str>,
    /// Whether the port accepts the admin's certificate.
    pub with_certificate: Admission,
    /// Whether the port accepts clients without a certificate. `Err` if that could not be tested.
    pub without_certificate: Result<Admission, CallError>,
    /// Whether the inventory lets it accept them.
    pub is_open: bool,
}

/// A problem with a port.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PortProblem {
    #[error("{0}")]
    NoAnswer(CallError),
    #[error("{0}")]
    Certificate(ServedFlaw),
    #[error("it rejects the admin certificate: {0}")]
    RejectsAdmin(String),
    #[error("the TLS handshake fails: {0}")]
    NoConnection(String),
    #[error("it accepts clients without a certificate")]
    AcceptsAnyone,
    #[error("cannot test whether it accepts clients without a certificate: {0}")]
    Untested(CallError),
}

impl PortProblem {
    /// Whether the problem is only about the future, such as a certificate that expires soon.
    #[must_use]
    pub fn can_wait(&self) -> bool {
        matches!(self, Self::Certificate(flaw) if flaw.can_wait())
    }

    fn hint(&self) -> &'static str {
        match self {
            Self::NoAnswer(CallError::Ssh(_) | CallError::Forbidden(_)) => {
                "`etcd-ha ssh show` shows how the host is reached; `--direct` asks members without SSH"
            }
            Self::NoAnswer(CallError::Tcp(_)) => {
                "check whether the member runs with `etcd-ha status`; `etcd-ha explain` names the next step"
            }
            Self::NoAnswer(CallError::Tls(_)) => "check which program listens on this port of the host",
            Self::NoAnswer(
                CallError::Timeout { .. }
                | CallError::Broken { .. }
                | CallError::Refused { .. }
                | CallError::Stray(_)
                | CallError::Misplaced(_),
            )
            | Self::Untested(_) => "`etcd-ha health` shows the state of the member; `--timeout` waits longer",
            Self::Certificate(flaw) => flaw.hint(),
            Self::NoConnection(_) => "`etcd-ha deploy` replaces the certificate with the one in the PKI folder",
            Self::RejectsAdmin(_) => {
                "the member may trust another CA: compare its `ca.pem` with the one in the PKI folder"
            }
            Self::AcceptsAnyone => "`etcd-ha deploy` makes the member require client certificates, and restarts it",
        }
    }
}

impl PortReport {
    #[must_use]
    pub fn problems(&self) -> Vec<PortProblem> {
        let served = match &self.outcome {
            Ok(served) => served,
            Err(error) => return vec![PortProblem::NoAnswer(error.clone())],
        };
        let mut problems: Vec<_> = served.certificate.flaws.iter().cloned().map(PortProblem::Certificate).collect();
        problems.extend(match &served.with_certificate {
            Admission::Granted => None,
            Admission::Refused(why) => Some(PortProblem::RejectsAdmin(why.clone())),
            Admission::Unknown(why) => Some(PortProblem::NoConnection(why.clone())),
        });
        problems.extend(match &served.without_certificate {
            // If the handshake fails even with a certificate, that problem is listed already.
            Ok(Admission::Refused(_) | Admission::Unknown(_)) => None,
            Ok(Admission::Granted) => (!served.is_open).then_some(PortProblem::AcceptsAnyone),
            Err(error) => Some(PortProblem::Untested(error.clone())),
        });
        problems
    }
}

/// The steps that solve these problems, without duplicates. One step solves all problems with a certificate.
#[must_use]
pub fn next_steps(problems: &[PortProblem]) -> Vec<&'static str> {
    let flaws = problems.iter().filter_map(|problem| match problem {
        PortProblem::Certificate(flaw) => Some(flaw),
        _ => None,
    });
    let certificate = flaws.min().map(ServedFlaw::hint);
    let others = problems.iter().filter(|problem| match problem {
        PortProblem::Certificate(_) => false,
        PortProblem::NoConnection(_) => certificate.is_none(),
        _ => true,
    });
    let mut steps = Vec::new();
    for step in certificate.into_iter().chain(others.map(PortProblem::hint)) {
        if !steps.contains(&step) {
            steps.push(step);
        }
    }
    steps
}

/// The adopted members whose certificates have expired, each with such a file.
#[must_use]
pub fn expired_adopted<'c>(cluster: &'c Cluster<'_>) -> Vec<(&'c Host, String)> {
    let now = cluster.local.begun;
    let hosts = cluster.observed().filter(|(host, facts)| host.adopted.is_some() && have_expired(facts, now));
    let with_file = hosts.filter_map(|(host, facts)| {
        let ends = leaves(host, facts).into_iter().filter_map(|(path, text)| Some((pki::not_after(text)?, path)));
        let (end, path) = ends.min().filter(|(end, _)| *end < now)?;
        Some((host, format!("`{path}` on {} expired on {}", host.name, pki::format_time(end))))
    });
    with_file.collect()
}

/// Certificates that expire within this number of days are reported. `deploy` renews them in the same period.
pub(super) const EXPIRES_SOON: i64 = 30;

/// The name of the host's certificate that expires first, and when.
pub(super) fn first_expiry(facts: &HostFacts) -> Option<(String, OffsetDateTime)> {
    let all = facts.tls.certificates.iter().filter_map(|(name, text)| Some((name.clone(), pki::not_after(text)?)));
    all.min_by_key(|(_, end)| *end)
}

/// The path of a certificate that is managed elsewhere, if it has expired. A file may have an old CA beside the new one.
#[must_use]
pub fn expired_source<'h>(host: &'h Host, facts: &HostFacts, now: OffsetDateTime) -> Option<&'h str> {
    let has_expired = |name: &str| {
        let text = facts.tls.sources.get(name).map_or("", |source| &source.certificates);
        let mut ends = text.split_inclusive("-----END CERTIFICATE-----").filter_map(pki::not_after);
        let end = if name.ends_with("ca.pem") { ends.max() } else { ends.next() };
        end.is_some_and(|end| end < now)
    };
    host.tls.files.iter().flat_map(|files| files.by_name()).find(|(name, _)| has_expired(name)).map(|(_, path)| path)
}
