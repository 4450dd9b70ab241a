//! What a pass works towards. The planner decides it, and no observation changes it.

use super::restore::Restore;
use crate::inventory::{Host, Inventory};
use etcd::identity::ClusterId;
use std::sync::Arc;

/// The cluster that a pass works towards.
#[derive(Debug, Clone, PartialEq)]
pub struct Scope {
    /// The user's inventory, or one with other hosts or another version.
    pub inventory: Arc<Inventory>,
    /// The host whose member is to leave the cluster.
    pub leaving: Option<String>,
    /// Whether a new member is to join after that one has left.
    pub has_successor: bool,
    /// The restore that the pass carries out, undoes or cancels.
    pub restore: Option<Restore>,
    /// Whether members may go down a minor version by etcd's downgrade procedure.
    pub downgrade: bool,
    /// The cluster of the kept disks around which the pass installs etcd.
    pub kept_cluster: Option<ClusterId>,
}

/// What a [`Scope`] asks for beside its inventory, as checks read it in [`Cluster::pass`](super::Cluster::pass).
#[derive(Debug, Clone, Copy)]
pub struct Goal<'a> {
    pub leaving: Option<&'a str>,
    pub has_successor: bool,
    pub restore: Option<&'a Restore>,
    pub downgrade: bool,
    pub kept_cluster: Option<ClusterId>,
}

impl Scope {
    /// Only the inventory: no member leaves, no data is restored, and no version goes down.
    #[must_use]
    pub fn of(inventory: &Arc<Inventory>) -> Self {
        Self {
            inventory: inventory.clone(),
            leaving: None,
            has_successor: false,
            restore: None,
            downgrade: false,
            kept_cluster: None,
        }
    }

    /// The cluster to which the hosts belong in this pass, whatever their files say.
    #[must_use]
    pub fn given_cluster(&self) -> Option<ClusterId> {
        match &self.restore {
            Some(restore) => Some(ClusterId(restore.record.cluster_id)),
            None => self.kept_cluster,
        }
    }

    #[must_use]
    pub fn goal(&self) -> Goal<'_> {
        Goal {
            leaving: self.leaving.as_deref(),
            has_successor: self.has_successor,
            restore: self.restore.as_ref(),
            downgrade: self.downgrade,
            kept_cluster: self.kept_cluster,
        }
    }

    /// Its hosts without the one that leaves.
    #[must_use]
    pub fn staying(&self) -> Vec<Host> {
        self.inventory.hosts.iter().filter(|host| Some(&host.name) != self.leaving.as_ref()).cloned().collect()
    }
}
