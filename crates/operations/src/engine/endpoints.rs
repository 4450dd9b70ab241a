//! Ends a member's turn only if clients can still connect wherever that was to stay possible.

use super::World;
use super::failure::Failure;
use super::step::{ClientCall, Steps};
use futures::future::join_all;
use hosts::fleet::TaskError;
use model::cluster::offer::{Endpoint, Offer, staying};
use model::cluster::{Change, HostNode};
use model::host::HostFacts;
use model::inventory::Host;
use pki::Profile;
use std::time::Duration;

/// The time limit of a call before the turn. It is short, since a firewall may drop the call in each turn.
const BEFORE: Duration = Duration::from_secs(2);
/// The time limit afterwards. It is long, since a failure rolls the turn back.
const AFTER: Duration = Duration::from_secs(10);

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

impl<W: World> Steps<'_, W> {
    /// Calls each of those endpoints from another member's host or, if that does not reach it, from its own.
    pub async fn remember_endpoints(&self, node: &HostNode<'_>, change: Change) {
        let host = node.host;
        let is_other = |other: &&Host| other.name != host.name && node.cluster.node(other).serves();
        let other = self.engine.inventory.hosts.iter().find(is_other);
        let call = async |endpoint: Endpoint| {
            let elsewhere = if endpoint.address.is_loopback() { None } else { other };
            for from in elsewhere.into_iter().chain([host]) {
                if self.engine.world.call_endpoint(from, &endpoint, BEFORE).await == Some(Ok(())) {
                    return Some(ClientCall { from: from.clone(), endpoint });
                }
            }
            None
        };
        let calls = join_all(staying_endpoints(node, change).into_iter().flatten().map(call)).await;
        self.client_calls.borrow_mut().insert(host.name.clone(), calls.into_iter().flatten().collect());
    }

    /// Repeats the calls that worked, now that the member is healthy.
    pub async fn require_endpoints(&self, host: &Host) -> Result<(), Failure> {
        let calls = self.client_calls.borrow_mut().remove(&host.name).unwrap_or_default();
        let refusal = async |ClientCall { from, endpoint }: &ClientCall| {
            let why = self.engine.world.call_endpoint(from, endpoint, AFTER).await?.err()?;
            // A floating address may have left the host with the restart.
            self.engine.world.forget(host, true).await;
            if self.engine.world.facts(host).await.is_ok_and(|facts| facts.lacks_address(endpoint.address)) {
                return None;
            }
            Some(format!("a client on `{}` cannot open a new connection to {endpoint}: {why}", from.name))
        };
        let refusals: Vec<String> = join_all(calls.iter().map(refusal)).await.into_iter().flatten().collect();
        if refusals.is_empty() {
            return Ok(());
        }
        Err(self.record.failed(&host.name, "wait_healthy", TaskError::Handshakes(refusals)))
    }
}
