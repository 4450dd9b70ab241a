//! Asks a member for the hash of its keys without a login: at its peer port, with its own peer certificate.

use crate::fleet::Fleet;
use crate::fleet::certificates::member_certificate::{download_active_peer_access, load_peer_access};
use crate::host::Connection;
use common::boxed;
use etcd::api::{CallError, KeyHash, MemberUrl};
use model::desired::addresses::peer_url;
use model::desired::served::{present_options, urls};
use model::host::HostFacts;
use model::inventory::Host;
use rpc::Access;
use rpc::peer::{HashRequest, ask_for_hash};
use std::net::IpAddr;
use std::time::Duration;

/// Returns the hash, and the member's newest revision. `None` if the member's version of etcd does not serve the hash.
///
/// # Errors
/// The call failed at each of the member's peer addresses. The error is that of the first.
#[boxed(?Send)]
pub async fn ask_peer_port_for_hash(
    fleet: &Fleet,
    host: &Host,
    request: HashRequest,
) -> Result<Option<(KeyHash, i64)>, CallError> {
    let ssh = fleet.clients.open_ssh(host).await?;
    let facts = fleet.facts(host).await.map_err(|error| CallError::Ssh(common::error::line(&error)))?;
    let access = match load_peer_access(&fleet.controller, fleet.at(host), None).await {
        Some(access) => Some(access),
        None => download_active_peer_access(&ssh, &facts).await,
    };
    let mut first_error = None;
    for url in list_peer_urls(host, &facts) {
        match call(&ssh, &url, access.as_ref(), request, fleet.options.call_limit).await {
            Err(error @ (CallError::Tcp(_) | CallError::Tls(_) | CallError::Broken { .. })) => {
                first_error.get_or_insert(error);
            }
            answer => return answer,
        }
    }
    Err(first_error.unwrap_or_else(|| CallError::Tcp("the member has no port for peers".to_owned())))
}

async fn call(
    ssh: &Connection,
    url: &MemberUrl,
    access: Option<&Access>,
    request: HashRequest,
    connect_limit: Duration,
) -> Result<Option<(KeyHash, i64)>, CallError> {
    let is_any_address = url.host().parse::<IpAddr>().is_ok_and(|address| address.is_unspecified());
    let address = if is_any_address { "127.0.0.1" } else { url.host() };
    let Ok(tunnel) = tokio::time::timeout(connect_limit, ssh.session().reach(address, url.port())).await else {
        return Err(CallError::Tcp(format!("{url} does not answer")));
    };
    ask_for_hash(tunnel.map_err(|error| rpc::tunnel_error(&error))?, url, access, request).await
}

/// The advertised URL comes first, since etcd wants the caller's address in the peer certificate. Behind NAT, the host may reach
/// only the addresses at which its member listens.
fn list_peer_urls(host: &Host, facts: &HostFacts) -> Vec<MemberUrl> {
    let mut all = Vec::from_iter(peer_url(host).parse().ok());
    if let Some(options) = present_options(facts) {
        all.extend(urls(&options, "listen-peer-urls"));
    }
    all.dedup();
    all
}
