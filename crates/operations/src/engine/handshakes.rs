//! Ends a member's turn only if the connections that could be opened before it still can be.

use super::World;
use super::failure::Failure;
use super::step::Steps;
use hosts::fleet::TaskError;
use model::cluster::handshakes::{Handshakes, Refusals};
use model::cluster::{Change, HostNode};
use model::desired::config::{option_changes, peer_url, peer_url_in};
use model::inventory::Host;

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
    facts.installation().is_foreign()
        || facts.unconfirmed().is_some()
        || facts.service.unit_text.as_ref() != Some(&desired.unit)
        || active.release_folder() != Some(&desired.release_folder(node.host, facts))
        || !desired.certificates.iter().all(|file| file.is_in(active))
        || option_changes(environment, &desired.environment).iter().any(|option| is_of_connections(&option.name))
}

impl<W: World> Steps<'_, W> {
    /// Tests the connections before the first change of a turn that can affect them.
    pub async fn remember_handshakes(&self, node: &HostNode<'_>, change: Change) {
        let HostNode { host, facts, .. } = *node;
        let applies_files = change.activates() || (change == Change::Restart && facts.unconfirmed().is_some());
        if !self.rolling.get() || !applies_files || self.handshakes.borrow().contains_key(&host.name) {
            return;
        }
        // Calls to another address are not the same calls.
        let moves = !facts.installation().is_foreign()
            && facts.config.environment.as_deref().and_then(peer_url_in).is_some_and(|url| url != peer_url(host));
        let before = match change {
            Change::Activate if !affects_connections(node) => None,
            _ if moves || self.without_quorum.get() || !facts.unit.ready() => Some(Handshakes::new()),
            _ => Some(self.engine.world.handshakes(host).await),
        };
        if before.is_some() && facts.unit.ready() && !self.without_quorum.get() {
            self.remember_endpoints(node, change).await;
        }
        self.handshakes.borrow_mut().insert(host.name.clone(), before);
    }

    /// Rolls back the first of these members that refuses connections since an interrupted run changed it.
    pub async fn check_interrupted_turns(&self, hosts: &[&Host]) -> Option<Failure> {
        for host in hosts {
            if let Err(failure) = self.require_handshakes(host).await {
                return Some(self.roll_back_if_needed(host, failure).await);
            }
            if let Some(failure) = self.start_dependents(host).await {
                return Some(failure);
            }
        }
        None
    }

    /// Tests them again, now that the member is healthy.
    pub async fn require_handshakes(&self, host: &Host) -> Result<(), Failure> {
        let remembered = self.handshakes.borrow_mut().remove(&host.name);
        let before = match remembered {
            Some(before @ Some(_)) => before,
            // An interrupted run has made the change.
            None if self.engine.world.facts(host).await.is_ok_and(|facts| facts.unconfirmed().is_some()) => None,
            _ => return Ok(()),
        };
        let after = self.engine.world.handshakes(host).await;
        let Refusals { new, others } = match before {
            Some(before) => Refusals::of(&before, &after),
            None => Refusals::by(&host.name, &after),
        };
        self.record.warn(&host.name, others);
        if new.is_empty() {
            self.require_endpoints(host).await
        } else {
            Err(self.record.failed(&host.name, "wait_healthy", TaskError::Handshakes(new)))
        }
    }
}
