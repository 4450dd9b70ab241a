//! Calls a member as a client does that connects anew.

use super::handshakes::{CallOutcome, NO_PADDING};
use crate::fleet::{HostHandle, MemberCredentials};
use common::boxed;
use etcd::api::Admission;
use model::cluster::offer::Endpoint;
use rpc::handshake::{Handshake, probe};
use ssh::Tunnel;
use std::time::Duration;

/// Tests whether a client on the host `from` can connect to `endpoint`, including the TLS handshake.
/// Returns `Some(Ok(()))` if it can, `Some(Err(reason))` if it cannot, and `None` if the test is not possible from that host.
#[boxed(?Send)]
pub async fn test_endpoint(
    credentials: &MemberCredentials,
    from: &HostHandle<'_>,
    endpoint: &Endpoint,
    limit: Duration,
) -> Option<CallOutcome> {
    let ssh = from.find_open_connection()?;
    let address = endpoint.address.to_string();
    let open_tunnel = ssh.session().reach(&address, endpoint.port);
    let Ok(tunnel_result) = tokio::time::timeout(limit, open_tunnel).await else {
        let reason = format!("it or the SSH server of `{}` did not answer within {} s", from.name, limit.as_secs());
        return Some(Err(reason));
    };
    match tunnel_result {
        Ok(tunnel) if endpoint.has_tls => test_tls_handshake(tunnel, credentials, endpoint, limit).await,
        Ok(_plain_tunnel) => Some(Ok(())),
        Err(error) if error.is_tunnel_refused() => Some(Err("the connection is refused".to_owned())),
        // A failure of SSH itself says nothing about the endpoint.
        Err(_) => None,
    }
}

/// Tests the TLS handshake with `endpoint` over an open tunnel. A failure has the reason as text.
/// `None` if the test needs a client certificate and the run has no valid one, or if the handshake is inconclusive.
async fn test_tls_handshake(
    tunnel: Tunnel,
    credentials: &MemberCredentials,
    endpoint: &Endpoint,
    limit: Duration,
) -> Option<CallOutcome> {
    let needs_client_certificate = endpoint.has_certificate;
    let client_certificate = if needs_client_certificate { Some(credentials.get_valid().await.ok()?) } else { None };
    let address = endpoint.address.to_string();
    match probe(tunnel, &address, client_certificate.as_ref(), NO_PADDING, limit).await {
        Ok(handshake) => judge_client_handshake(handshake, endpoint),
        Err(error) => Some(Err(error.to_string())),
    }
}

/// Succeeds if the member has admitted the client, and its certificate covers all names of the endpoint.
/// `None` if the handshake does not tell.
fn judge_client_handshake(handshake: Handshake, endpoint: &Endpoint) -> Option<CallOutcome> {
    let server_certificate = pki::Profile::of_der(handshake.chain.first()?)?;
    match handshake.admission {
        Admission::Unknown(_) => None,
        Admission::Refused(reason) => Some(Err(reason)),
        Admission::Granted => match endpoint.names.iter().find(|name| !server_certificate.covers(name)) {
            Some(missing_name) => Some(Err(format!("its certificate is not valid for {missing_name}"))),
            None => Some(Ok(())),
        },
    }
}
