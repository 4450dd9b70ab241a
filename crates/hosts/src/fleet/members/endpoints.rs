//! Calls a member as a client does that connects anew.

use super::handshakes::{CallOutcome, NO_PADDING};
use crate::fleet::{Connections, MemberCredentials};
use common::boxed;
use etcd::api::Admission;
use model::cluster::offer::Endpoint;
use model::inventory::Host;
use rpc::handshake::{Handshake, probe};
use std::time::Duration;

/// Tests whether a client on the host `from` can connect to `endpoint`, including the TLS handshake.
/// Returns `Some(Ok(()))` if it can, `Some(Err(reason))` if it cannot, and `None` if the test is not possible from that host.
#[boxed(?Send)]
pub async fn test_endpoint(
    connections: &Connections,
    credentials: &MemberCredentials,
    from: &Host,
    endpoint: &Endpoint,
    limit: Duration,
) -> Option<CallOutcome> {
    let ssh = connections.existing(from)?;
    let address = endpoint.address.to_string();
    let Ok(tunnel) = tokio::time::timeout(limit, ssh.session().reach(&address, endpoint.port)).await else {
        let reason = format!("it or the SSH server of `{}` did not answer within {} s", from.name, limit.as_secs());
        return Some(Err(reason));
    };
    let stream = match tunnel {
        Ok(stream) => stream,
        Err(error) if error.is_tunnel_refused() => return Some(Err("the connection is refused".to_owned())),
        // A failure of SSH itself says nothing about the endpoint.
        Err(_) => return None,
    };
    if !endpoint.has_tls {
        return Some(Ok(()));
    }
    let client_certificate = if endpoint.has_certificate { Some(credentials.get_valid().await.ok()?) } else { None };
    match probe(stream, &address, client_certificate.as_ref(), NO_PADDING, limit).await {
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
