//! Ends a member's turn only if the connections that could be opened before it still can be.

use super::World;
use super::endpoints::{ClientCall, find_broken_client_calls, find_working_client_calls};
use super::failure::Failure;
use super::record::Record;
use hosts::fleet::{TaskError, TurnError};
use model::cluster::handshakes::{Handshakes, Refusals};
use model::cluster::{Change, HostNode};
use model::desired::addresses::peer_url;
use model::desired::config::{option_changes, peer_url_in};
use model::inventory::Host;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// Whether the desired files have other certificates, listeners, TLS options, another unit or another release than the running
/// member. For other changes, the controller's own new connection is the test.
fn affects_connections(node: &HostNode<'_>) -> bool {
    let facts = node.facts;
    let (Ok(desired), Some(active), Some(environment)) =
        (node.desired(), facts.generation(), &facts.config.environment)
    else {
        return true;
    };
    let is_of_connections = |name: &str| {
        ["cert", "cipher", "crl", "tls", "peer-", "ca-file", "listen-"].iter().any(|part| name.contains(part))
    };
    !facts.supervisor().uses_our_files()
        || facts.unconfirmed().is_some()
        || facts.service.unit_text.as_ref() != Some(&desired.unit)
        || active.release_folder() != Some(&desired.release_folder(node.host, facts))
        || !desired.certificates.iter().all(|file| file.is_in(active))
        || option_changes(environment, &desired.environment).iter().any(|option| is_of_connections(&option.name))
}

/// Whether the inventory gives the member another peer URL than the one in its current configuration.
fn changes_peer_url(node: &HostNode<'_>) -> bool {
    // A member that another tool has installed has no configuration of ours to compare.
    if !node.facts.supervisor().uses_our_files() {
        return false;
    }
    let Some(environment) = &node.facts.config.environment else { return false };
    let Some(current_url) = peer_url_in(environment) else { return false };
    current_url != peer_url(node.host)
}

/// A member's connections before its change, to which those after the change are compared.
#[derive(Default)]
struct ConnectionBaseline {
    handshakes: Handshakes,
    client_calls: Vec<ClientCall>,
}

/// What has to be tested at the end of a member's turn.
enum PendingCheck {
    /// The change cannot affect connections.
    NotNeeded,
    CompareWith(ConnectionBaseline),
}

/// Tests which new connections to and from the running member on `node` work, before `change` is made.
async fn measure_baseline(
    world: &impl World,
    all_hosts: &[Host],
    node: &HostNode<'_>,
    change: Change,
) -> ConnectionBaseline {
    let mut baseline = ConnectionBaseline::default();
    // Handshakes with an old peer address say nothing about the new one.
    if !changes_peer_url(node) {
        baseline.handshakes = world.handshakes(node.host).await;
    }
    baseline.client_calls = find_working_client_calls(world, all_hosts, node, change).await;
    baseline
}

/// Compares the connections of each member before and after its turn.
#[derive(Default)]
pub(super) struct ConnectionChecks {
    pending_by_host: RefCell<BTreeMap<String, PendingCheck>>,
}

impl ConnectionChecks {
    /// Records which connections of a member work before `change` gives it other files, for [`Self::verify_after_change`].
    ///
    /// It records at most once per turn (one member's part of a rolling change), and never outside a turn.
    pub async fn record_before_change(
        &self,
        world: &impl World,
        all_hosts: &[Host],
        node: &HostNode<'_>,
        change: Change,
    ) {
        let Some(turn) = node.turn else { return };
        let restarts_with_new_files = change == Change::Restart && node.facts.unconfirmed().is_some();
        if !change.activates() && !restarts_with_new_files {
            return;
        }
        let is_already_recorded = self.pending_by_host.borrow().contains_key(&node.host.name);
        if is_already_recorded {
            return;
        }
        let check = if change == Change::Activate && !affects_connections(node) {
            PendingCheck::NotNeeded
        } else if turn.without_quorum || !node.facts.unit.ready() {
            // The member does not serve, so there are no working connections to record.
            PendingCheck::CompareWith(ConnectionBaseline::default())
        } else {
            PendingCheck::CompareWith(measure_baseline(world, all_hosts, node, change).await)
        };
        self.pending_by_host.borrow_mut().insert(node.host.name.clone(), check);
    }

    /// Fails if the change of the member on `host` has broken new connections. A health check does not show that, because
    /// connections that are already open keep working.
    pub async fn verify_after_change(
        &self,
        world: &impl World,
        record: &Record<'_>,
        host: &Host,
    ) -> Result<(), Failure> {
        let pending_check = self.pending_by_host.borrow_mut().remove(&host.name);
        let broken_connections = match pending_check {
            Some(PendingCheck::NotNeeded) => return Ok(()),
            Some(PendingCheck::CompareWith(baseline)) => {
                find_connections_broken_since(world, record, host, &baseline).await
            }
            // This run has not changed the member, but an earlier one may have.
            None => find_connections_broken_by_interrupted_run(world, record, host).await,
        };
        if broken_connections.is_empty() {
            return Ok(());
        }
        Err(record.failed(&host.name, "wait_healthy", TaskError::Turn(TurnError::Handshakes(broken_connections))))
    }
}

/// Returns a message for each connection of the member on `host` that worked in `baseline`, before its change, and fails now.
/// The client endpoints are tried only if no handshake is broken.
///
/// Other failing handshakes only cause a warning, since a rollback of the change would not repair them.
async fn find_connections_broken_since(
    world: &impl World,
    record: &Record<'_>,
    host: &Host,
    baseline: &ConnectionBaseline,
) -> Vec<String> {
    let current_handshakes = world.handshakes(host).await;
    let Refusals { new: broken_by_change, others: unrelated_failures } =
        Refusals::of(&baseline.handshakes, &current_handshakes);
    record.warn(&host.name, unrelated_failures);
    if !broken_by_change.is_empty() {
        return broken_by_change;
    }
    find_broken_client_calls(world, host, &baseline.client_calls).await
}

/// Returns a message for each handshake that the member on `host` refuses, if an interrupted run has left it with an unconfirmed change.
///
/// It is unknown what worked before that change, so each refusal by this member counts. Refusals by other members only cause a warning.
async fn find_connections_broken_by_interrupted_run(
    world: &impl World,
    record: &Record<'_>,
    host: &Host,
) -> Vec<String> {
    // A host that cannot be observed fails the step that confirms its change.
    let has_unconfirmed_change = world.facts(host).await.is_ok_and(|facts| facts.unconfirmed().is_some());
    if !has_unconfirmed_change {
        return Vec::new();
    }
    let handshakes = world.handshakes(host).await;
    let Refusals { new: refused_by_member, others: refused_by_others } = Refusals::by(&host.name, &handshakes);
    record.warn(&host.name, refused_by_others);
    refused_by_member
}
