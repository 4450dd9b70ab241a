//! Tests that clients can still connect after a member's turn, wherever that was to stay possible.

use super::World;
use futures::future::join_all;
use model::cluster::offer::{Endpoint, Offer, staying};
use model::cluster::{Change, HostNode};
use model::host::HostFacts;
use model::inventory::Host;
use pki::Profile;
use std::time::Duration;

/// It is short, since a firewall may drop the call in each turn.
const TIMEOUT_BEFORE_CHANGE: Duration = Duration::from_secs(2);
/// It is long, since a failure rolls the turn back.
const TIMEOUT_AFTER_CHANGE: Duration = Duration::from_secs(10);

/// A connection from a host to a member's client endpoint, which could be opened before the member was changed.
pub(super) struct ClientCall {
    from: Host,
    endpoint: Endpoint,
}

/// The endpoints that the member has both now and with the files of this change.
fn staying_endpoints(node: &HostNode<'_>, change: Change) -> Option<Vec<Endpoint>> {
    let HostNode { host, facts, .. } = *node;
    let (after, certificate) = match change {
        Change::RollBack => (
            Offer::present(host, &facts.before_last_change()?)?,
            facts.tls.previous_certificate.as_deref().and_then(Profile::of),
        ),
        Change::Activate => {
            let file = node.desired().ok()?.certificates.iter().find(|file| file.name == "server.pem");
            let certificate = file.and_then(|file| Profile::of(str::from_utf8(&file.content).ok()?));
            (Offer::desired(node.cluster.inventory, host, facts), certificate)
        }
        // An interrupted run has activated the files.
        _ => (Offer::present(host, &HostFacts { process: None, ..facts.clone() })?, None),
    };
    Some(staying(&Offer::present(host, facts)?, &after, certificate.as_ref()))
}

/// Connects to each client endpoint that the member on `node` is meant to keep through `change`.
///
/// Returns the calls that worked, so that they can be repeated after the change.
pub(super) async fn find_working_client_calls(
    world: &impl World,
    all_hosts: &[Host],
    node: &HostNode<'_>,
    change: Change,
) -> Vec<ClientCall> {
    let Some(endpoints) = staying_endpoints(node, change) else { return Vec::new() };
    let other_serving_host =
        all_hosts.iter().find(|host| host.name != node.host.name && node.cluster.node(host).serves());
    let attempts =
        endpoints.into_iter().map(|endpoint| find_working_call(world, endpoint, node.host, other_serving_host));
    let calls = join_all(attempts).await;
    calls.into_iter().flatten().collect()
}

/// Finds a host from which a connection to a member's `endpoint` can be opened. Returns `None` if no attempt works.
///
/// `other_host` is tried before the member's own host, because its call crosses the network, as that of a real client does.
async fn find_working_call(
    world: &impl World,
    endpoint: Endpoint,
    member_host: &Host,
    other_host: Option<&Host>,
) -> Option<ClientCall> {
    let mut calling_hosts = Vec::new();
    if !endpoint.address.is_loopback() {
        calling_hosts.extend(other_host);
    }
    calling_hosts.push(member_host);
    for calling_host in calling_hosts {
        let result = world.call_endpoint(calling_host, &endpoint, TIMEOUT_BEFORE_CHANGE).await;
        if result == Some(Ok(())) {
            return Some(ClientCall { from: calling_host.clone(), endpoint });
        }
    }
    None
}

/// Repeats the `calls` that worked before the member on `member_host` was changed. Returns a message for each one that fails now.
pub(super) async fn find_broken_client_calls(
    world: &impl World,
    member_host: &Host,
    calls: &[ClientCall],
) -> Vec<String> {
    let attempts = calls.iter().map(|call| repeat_client_call(world, member_host, call));
    let results = join_all(attempts).await;
    results.into_iter().filter_map(Result::err).collect()
}

/// Opens a client connection again that worked before the member on `member_host` was changed.
///
/// # Errors
/// A message for the user, if the connection fails although the host still has the called address.
async fn repeat_client_call(world: &impl World, member_host: &Host, call: &ClientCall) -> Result<(), String> {
    let ClientCall { from, endpoint } = call;
    let Some(Err(reason)) = world.call_endpoint(from, endpoint, TIMEOUT_AFTER_CHANGE).await else {
        // The call has worked, or could not be tried.
        return Ok(());
    };
    // A floating address may have moved to another host with the restart. Drop the cached facts to see the current addresses.
    let host_was_changed = true;
    world.forget(member_host, host_was_changed).await;
    let facts = world.facts(member_host).await;
    if facts.is_ok_and(|facts| facts.lacks_address(endpoint.address)) {
        return Ok(());
    }
    Err(format!("a client on `{}` cannot open a new connection to {endpoint}: {reason}", from.name))
}
