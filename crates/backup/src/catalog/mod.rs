//! The stored backups of a cluster: their places and names, and how they are listed, read and written.

pub(crate) mod listing;
pub mod member_folders;
pub(crate) mod name;
pub(crate) mod open;
pub(crate) mod order;
mod overview;
pub(crate) mod places;
mod readable;
mod relocate;
pub(crate) mod sample;
pub(crate) mod store;
mod stored;
pub(crate) mod write;

pub use places::BackupPlaces;
pub use relocate::move_backups_of_former_member;
pub use stored::{Listing, ListingFailure, Stored};

use crate::workspace::Workspace;
use hosts::fleet::{FactsCache, Fleet};
use model::inventory::{Inventory, Place};
use store::Store;

/// Reaches the places with a cluster's backups. It calls no member, and observes hosts only to learn the time.
#[derive(Clone, Copy)]
pub struct Catalog<'a> {
    pub(crate) inventory: &'a Inventory,
    facts_cache: &'a FactsCache,
    /// Connects to backup servers, which are not among the inventory's hosts.
    connector: &'a ssh::Connector,
    pub(crate) workspace: &'a Workspace<'a>,
    pub places: BackupPlaces<'a>,
}

impl<'a> Catalog<'a> {
    /// The catalog of the fleet's cluster. It shares the fleet's SSH connections.
    #[must_use]
    pub fn new(fleet: &'a Fleet, workspace: &'a Workspace<'a>) -> Self {
        Self {
            inventory: &fleet.inventory,
            facts_cache: &fleet.facts_cache,
            connector: &fleet.options.connector,
            workspace,
            places: BackupPlaces { inventory: &fleet.inventory, folder: &workspace.folder },
        }
    }

    /// The files at one place. A connection is made at their first use.
    pub(crate) fn store_at(&self, place: &Place) -> Store<'a> {
        Store::new(*self, place)
    }

    /// Whether `place` is a folder on a member's host to which this run has no connection.
    pub(crate) fn is_on_unreachable_host(&self, place: &Place) -> bool {
        let Place::Member { host, .. } = place else { return false };
        self.inventory.host(host).is_none_or(|host| self.facts_cache.at(host).find_open_connection().is_none())
    }
}
