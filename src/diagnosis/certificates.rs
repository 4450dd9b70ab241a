//! The certificates that the members' ports serve, and the clients that the ports accept.

use crate::cluster::Cluster;
use crate::desired::have_expired;
use crate::fleet::{Fleet, TaskError, certificate_names, leaves};
use crate::host::HostFacts;
use crate::inventory::{ClientCertificates, Host, PeerScheme};
use etcd::api::{Admission, CallError};
use futures::future::join_all;
use pki::{Inspection, Inspector, Role, ServedFlaw};
use rpc::Access;
use rpc::handshake::{Handshake, probe};
use std::time::Duration;
use time::OffsetDateTime;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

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
                "check whether the member runs with `etcd-ha status`; `etcd-ha start` starts it"
            }
            Self::NoAnswer(CallError::Tls(_)) => "check which program listens on this port of the host",
            Self::NoAnswer(
                CallError::Timeout { .. } | CallError::Broken { .. } | CallError::Refused { .. } | CallError::Stray(_),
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

/// Tests the client port and the peer port of every member at once. The result is in the inventory's order.
///
/// # Errors
/// There are no certificates to connect with, or the PKI folder cannot be read.
pub async fn served(fleet: &Fleet, now: OffsetDateTime) -> Result<Vec<PortReport>, TaskError> {
    let access = fleet.standing_access().await?;
    let inspector = Inspector::new(&fleet.inventory.pki, now)?;
    let is_of_member = pki::details(&access.certificate, now).is_some_and(|details| !details.names.is_empty());
    let (access, inspector) = (&access, &inspector);
    let ports = fleet.inventory.hosts.iter().flat_map(|host| {
        [(Role::Client, host.client_port), (Role::Peer, host.peer_port)].map(|(role, port)| (host, role, port))
    });
    let reports = ports.filter(|(host, role, _)| has_our_ca(host, *role)).map(|(host, role, port)| async move {
        // A peer port accepts a member's certificate only from that member's host, and logs any other attempt as a peer's fault.
        let access = Some(access).filter(|_| role == Role::Client || !is_of_member);
        let (mut port, mut tried) = (port, handshakes(fleet, host, port, access).await);
        if matches!(tried, Err(CallError::Tcp(_))) {
            let running = fleet.observe_as_served(host).await;
            if running != *host {
                port = if role == Role::Client { running.client_port } else { running.peer_port };
                tried = handshakes(fleet, &running, port, access).await;
            }
        }
        let outcome = match tried {
            Ok((with, without)) => Ok(Served {
                certificate: match host.tls.files {
                    Some(_) => inspector.inspect_foreign(role, &with.chain),
                    None => inspector.inspect(&certificate_names(host), role, &with.chain)?,
                },
                version: with.version,
                with_certificate: if access.is_some() { with.admission } else { Admission::Granted },
                without_certificate: without.map(|handshake| handshake.admission),
                is_open: role == Role::Client && host.tls.client_certificates == ClientCertificates::Ignore,
            }),
            Err(error) => Err(error),
        };
        Ok::<_, TaskError>(PortReport { host: host.name.clone(), role, port, outcome })
    });
    join_all(reports).await.into_iter().collect()
}

/// Whether a port has TLS with the CA of the PKI folder.
fn has_our_ca(host: &Host, role: Role) -> bool {
    match role {
        Role::Client => host.tls.serves_https(),
        Role::Peer => host.tls.peers == PeerScheme::Https && !host.tls.has_peer_ca(),
    }
}

/// Does one handshake with the admin's certificate, if there is one, and one without.
async fn handshakes(
    fleet: &Fleet,
    host: &Host,
    port: u16,
    access: Option<&Access>,
) -> Result<(Handshake, Result<Handshake, CallError>), CallError> {
    let handshake = async |access| -> Result<Handshake, CallError> {
        let limit = fleet.options.call_limit;
        probe(connect(fleet, host, port, limit).await?, &host.address, access, 0, limit).await
    };
    let (with, without) = tokio::join!(handshake(access), handshake(None));
    Ok((with?, without))
}

/// A connection to a port, direct or through SSH.
trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

async fn connect(fleet: &Fleet, host: &Host, port: u16, limit: Duration) -> Result<Box<dyn Stream>, CallError> {
    let address = if port == host.peer_port { host.peer_address() } else { &host.address };
    let direct = async || -> Result<Box<dyn Stream>, CallError> {
        let connecting = TcpStream::connect((address, port));
        match tokio::time::timeout(limit, connecting).await {
            Ok(Ok(stream)) => Ok(Box::new(stream) as Box<dyn Stream>),
            Ok(Err(error)) => Err(CallError::Tcp(error.to_string())),
            Err(_) => Err(CallError::Timeout { call: "connect", limit }),
        }
    };
    if fleet.options.direct {
        return direct().await;
    }
    let connection = fleet.connection(host).await.map_err(|error| CallError::Ssh(common::error::line(&error)))?;
    match tokio::time::timeout(limit, connection.session().reach(address, port)).await {
        Ok(Ok(tunnel)) => Ok(Box::new(tunnel)),
        Ok(Err(error)) if error.is_tunnel_prohibited() => direct().await,
        Ok(Err(error)) => Err(rpc::tunnel_error(&error)),
        Err(_) => Err(CallError::Timeout { call: "connect", limit }),
    }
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
