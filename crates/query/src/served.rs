//! Fetches the certificates that the members serve.

use diagnosis::certificates::{PortReport, Served};
use etcd::api::{Admission, CallError};
use futures::future::join_all;
use hosts::fleet::{Fleet, TaskError, certificate_names};
use model::desired::served::restricts_peer_names;
use model::inventory::{ClientCertificates, Host, PeerScheme};
use pki::{Inspector, Role};
use rpc::Access;
use rpc::handshake::{Handshake, probe};
use std::time::Duration;
use time::OffsetDateTime;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

/// Tests the client port and the peer port of every member at once. The result is in the inventory's order.
///
/// # Errors
/// There are no certificates to connect with, or the PKI folder cannot be read.
pub async fn served(fleet: &Fleet, now: OffsetDateTime) -> Result<Vec<PortReport>, TaskError> {
    let access = fleet.credentials.get_valid().await?;
    let inspector = Inspector::new(&fleet.inventory.pki, now)?;
    let is_of_member = pki::details(&access.certificate, now).is_some_and(|details| !details.names.is_empty());
    let (access, inspector) = (&access, &inspector);
    let ports = fleet.inventory.hosts.iter().flat_map(|host| {
        [(Role::Client, host.client_port), (Role::Peer, host.peer_port)].map(|(role, port)| (host, role, port))
    });
    let reports = ports.filter(|(host, role, _)| has_our_ca(host, *role)).map(|(host, role, port)| async move {
        // A peer port accepts a member's certificate only from that member's host, and logs any other attempt as a peer's fault.
        let may_present_certificate = role == Role::Client || (!is_of_member && admits_any_name(fleet, host).await);
        let access = if may_present_certificate { Some(access) } else { None };
        let (mut port, mut tried) = (port, handshakes(fleet, host, port, access).await);
        if matches!(tried, Err(CallError::Tcp(_))) {
            let running = fleet.clients.observe_endpoints(host).await;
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

/// Whether the member's peer port is known to accept a certificate with any name. With `--direct`, no host is observed.
async fn admits_any_name(fleet: &Fleet, host: &Host) -> bool {
    // If the host cannot be reached, the handshake that follows reports why.
    !fleet.options.direct && fleet.facts(host).await.is_ok_and(|facts| !restricts_peer_names(&facts))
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
