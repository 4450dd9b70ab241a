//! Where the members serve. The inventory may have changes that are not deployed, or are rolled back.

use crate::fleet::Fleet;
use model::cluster::problem::Problem;
use model::desired::config::{has_place_of, peer_url, ways_to};
use model::desired::served::as_served;
use model::inventory::Host;

impl Fleet {
    /// The entry by which the host's member is reached, as far as the host was observed.
    pub async fn as_served(&self, host: &Host) -> Host {
        self.last_facts(host).await.map_or_else(|| host.clone(), |facts| as_served(host, &facts))
    }

    /// Observes the host, and returns the entry by which its member is reached. A query with `--direct` has only the inventory.
    pub async fn observe_as_served(&self, host: &Host) -> Host {
        if self.options.direct && self.options.run.is_none() {
            return host.clone();
        }
        self.observe_once(host).await;
        self.as_served(host).await
    }

    /// Observes the host, and returns whether its member is reached in another way than the inventory says.
    pub(crate) async fn serves_elsewhere(&self, host: &Host) -> bool {
        ways_to(&self.observe_as_served(host).await, self.options.direct) != ways_to(host, self.options.direct)
    }

    /// Whether the problem is only that the inventory has a `peer_port` that is not deployed.
    pub(crate) async fn is_pending_port(&self, problem: &Problem) -> bool {
        let Problem::Moved { name, known, .. } = problem else { return false };
        let Some(host) = self.inventory.host(name) else { return false };
        let peer_port = self.observe_as_served(host).await.peer_port;
        has_place_of(known, &peer_url(&Host { peer_port, ..host.clone() }))
    }
}
