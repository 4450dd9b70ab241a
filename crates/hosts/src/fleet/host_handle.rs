//! One host of a run, with the ways to reach it.

use crate::fleet::{FactsCache, TaskError};
use crate::host::Connection;
use model::host::HostFacts;
use model::inventory::Host;
use std::ops::Deref;
use std::sync::Arc;

/// A host with its SSH connection and its facts, from [`FactsCache::at`]. It dereferences to the host's entry in the inventory.
#[derive(Clone, Copy)]
pub struct HostHandle<'a> {
    pub entry: &'a Host,
    pub(super) facts_cache: &'a FactsCache,
}

impl HostHandle<'_> {
    /// Returns the run's connection to the host. The first call connects.
    pub async fn connection(self) -> Result<Connection, TaskError> {
        self.facts_cache.connections.get(self.entry).await
    }

    /// Returns the connection if it is open already, without any wait.
    #[must_use]
    pub fn find_open_connection(self) -> Option<Connection> {
        self.facts_cache.connections.find_open_connection(self.entry)
    }

    /// Returns the current facts. Observes the host if that was not done since its last change.
    pub async fn facts(self) -> Result<Arc<HostFacts>, TaskError> {
        self.facts_cache.get_or_observe(self.entry).await
    }

    /// Makes the next call of [`Self::facts`] observe the host again.
    pub(crate) async fn mark_facts_outdated(self) {
        self.facts_cache.mark_outdated(self.entry).await;
    }
}

impl Deref for HostHandle<'_> {
    type Target = Host;

    fn deref(&self) -> &Host {
        self.entry
    }
}
