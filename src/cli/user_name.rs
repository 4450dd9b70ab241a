//! Names that a user of etcd cannot have.

use crate::cli::failure::usage;
use common::error::Error;
use model::inventory::Inventory;

/// Fails if a host has the user's name.
pub(super) fn check_user(inventory: &Inventory, user: &str) -> Result<(), Error> {
    if inventory.hosts.iter().all(|host| host.name != user) {
        return Ok(());
    }
    Err(usage(
        format!(
            "`{user}` is the name of a host, so it cannot be a user of etcd: some clients without a password would be that user"
        ),
        "give the user another name: etcd's HTTP gateway takes a client without a common name for the user that the \
         server's certificate names, which is the host",
    ))
}
