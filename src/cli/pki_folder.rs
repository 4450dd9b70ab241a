//! What commands share that change the PKI folder, of which a team has several copies.

use crate::cli::context::Context;
use crate::cli::flags::become_password::BecomePassword;
use crate::cli::flags::login::LoginPassword;
use crate::cli::flags::target::Target;
use crate::cli::query::{Patience, Query};
use common::error::Error;
use model::inventory::Inventory;
use pki::PkiError;
use query::Hosts;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The time limit for connecting to a host, in commands that also work without the hosts.
const CONNECT: Duration = Duration::from_secs(2);

/// Refuses this change under `--frozen-pki`.
pub(super) fn require_unfrozen(context: &Context, inventory: &Inventory, change: &str) -> Result<(), Error> {
    if context.global.frozen_pki {
        return Err(PkiError::Frozen { dir: inventory.pki.dir.clone(), change: change.to_owned() }.into());
    }
    Ok(())
}

/// Refuses to sign if the clocks of the hosts that answer contradict this machine's.
pub(super) fn require_right_clock(context: &Context, inventory: &Inventory) -> Result<(), Error> {
    if context.is_clock_checked.load(Ordering::Relaxed) {
        return Ok(());
    }
    let compare = async |hosts: Hosts, _| {
        hosts.ask_about_new_keys().await;
        hosts.require_right_clock().await
    };
    query(&Target::default()).ask(context, inventory.clone(), Patience::of(CONNECT), compare)??;
    context.is_clock_checked.store(true, Ordering::Relaxed);
    Ok(())
}

/// Writes an admin certificate into a PKI folder that has none, for a command that hands its files to another program.
/// Does nothing without a CA, with an encrypted key, or under `--frozen-pki`; the caller then reports the missing files.
pub(super) fn issue_missing_admin(context: &Context, inventory: &Inventory) -> Result<(), PkiError> {
    let settings = &inventory.pki;
    let admin_file = settings.dir.join("admin.pem");
    if admin_file.exists() || context.global.frozen_pki || !settings.ca_files().certificate.exists() {
        return Ok(());
    }
    if let Err(error) = require_right_clock(context, inventory) {
        context.output.warn(&format!("no admin certificate is issued: {}", error.line()));
        return Ok(());
    }
    match pki::update_folder(settings, &pki::Revocations::default(), None, time::OffsetDateTime::now_utc()) {
        Ok(()) | Err(PkiError::NoPassphrase(_)) => {}
        Err(error) => return Err(error),
    }
    if admin_file.exists() {
        context.output.err(&format!("issued the admin certificate {}\n", admin_file.display()));
    }
    Ok(())
}

/// Has the hosts record the folder's clients, so that its other copies know them, and enter `action` into their history.
/// A host without the record needs a warning only if the client `has_new_certificate`; the next deploy makes up for the rest.
pub(super) fn record_clients(
    context: &Context,
    query: Query,
    inventory: &Inventory,
    action: &str,
    has_new_certificate: bool,
) {
    briefly(context, query, inventory, async |hosts| {
        if let Some(warning) = hosts.record_clients().await.filter(|_| has_new_certificate) {
            context.output.warn(&warning);
        }
        if let Some(warning) = hosts.record_finished_change(action).await {
            context.output.warn(&warning);
        }
    });
}

/// The line that ends a run which has changed the folder.
pub(super) fn changed(inventory: &Inventory) -> String {
    format!("the PKI folder {} has changed: back it up", inventory.pki.dir.display())
}

/// A query without passwords from flags.
pub(super) fn query(target: &Target) -> Query {
    Query {
        target: target.clone(),
        become_password: BecomePassword::default(),
        login: LoginPassword::default(),
        command: None,
    }
}

/// Asks the hosts, without waiting long for them. `None` if that is not possible.
pub(super) fn briefly<T>(
    context: &Context,
    query: Query,
    inventory: &Inventory,
    work: impl AsyncFnOnce(&Hosts) -> T,
) -> Option<T> {
    query
        .ask(context, inventory.clone(), Patience::of(CONNECT), async |hosts, _| {
            hosts.ask_about_new_keys().await;
            work(&hosts).await
        })
        .ok()
}
