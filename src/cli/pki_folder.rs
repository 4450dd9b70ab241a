//! What commands share that change the PKI folder, of which a team has several copies.

use crate::cli::context::Context;
use crate::cli::flags::become_password::BecomePassword;
use crate::cli::flags::login::LoginPassword;
use crate::cli::flags::target::Target;
use crate::cli::query::{Patience, Query};
use common::error::{Error, ExitStatus};
use hosts::fleet::TaskError;
use model::inventory::Inventory;
use pki::{Mark, PkiError};
use query::{ClientRecord, Hosts, RecordOutcome};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The time limit for connecting to a host, in commands that also work without the hosts.
const CONNECT: Duration = Duration::from_secs(2);

const UNRECORDED: &str = "no host has recorded the certificate, so only this copy of the PKI folder can revoke it";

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
    match pki::update_folder(settings, &pki::Revocations::default(), &[], None, time::OffsetDateTime::now_utc()) {
        Ok(()) | Err(PkiError::NoPassphrase(_)) => {}
        Err(error) => return Err(error),
    }
    if admin_file.exists() {
        context.output.err(&format!("issued the admin certificate {}\n", admin_file.display()));
    }
    Ok(())
}

/// Has the hosts record the folder's clients, so that its other copies know them, and enter `action` into their history.
///
/// Fails if the cluster exists, and no host has the record of a new certificate: a revocation from another copy would miss it.
/// Other records are only tried briefly, since the next deploy makes up for them.
pub(super) fn record_clients(
    context: &Context,
    query: Query,
    inventory: &Inventory,
    action: Option<&str>,
    has_new_certificate: bool,
) -> Result<(), Error> {
    let patience = if has_new_certificate { Patience::default() } else { Patience::of(CONNECT) };
    let attempt = query.ask(context, inventory.clone(), patience, async |hosts, _| {
        hosts.ask_about_new_keys().await;
        let record = hosts.record_clients(has_new_certificate).await;
        if let Some(action) = action
            && let Some(warning) = hosts.record_finished_change(action).await
        {
            context.output.warn(&warning);
        }
        record
    });
    if !has_new_certificate {
        return Ok(());
    }
    let record = attempt.unwrap_or_else(|error| {
        context.output.warn(&error.line());
        ClientRecord { outcome: RecordOutcome::NoMemberReached, old_copy_since: None }
    });
    if let Some(since) = &record.old_copy_since {
        context.output.warn(&format!(
            "the certificate may not work, or not for long, since the PKI folder is an old copy{since}"
        ));
    }
    require_record(context, inventory, record.outcome)
}

/// Fails if a new certificate is unrecorded although the cluster exists. The folder keeps a mark then, so that a rerun tries again.
fn require_record(context: &Context, inventory: &Inventory, outcome: RecordOutcome) -> Result<(), Error> {
    let past = operations::past_service::read_local_records(inventory)?;
    let is_deployed = past.has_served && past.destroyed_at.is_none();
    let reason = match outcome {
        RecordOutcome::Recorded => None,
        RecordOutcome::Failed(reason) => Some(reason),
        RecordOutcome::NoMemberReached if is_deployed => {
            Some("this machine could not log in to any member's host".to_owned())
        }
        RecordOutcome::NoMemberReached | RecordOutcome::NoHostKeepsRecord => {
            context.output.warn(&format!("{UNRECORDED} until its next deploy"));
            None
        }
    };
    let may_change_folder = !context.global.frozen_pki;
    let Some(reason) = reason else {
        if may_change_folder {
            Mark::Unrecorded.clear(&inventory.pki)?;
        }
        return Ok(());
    };
    if may_change_folder {
        Mark::Unrecorded.set(&inventory.pki)?;
    }
    let file = inventory.shell_path();
    let hint = format!("the certificate works; once the hosts answer, `etcd-ha deploy -i {file}` records it");
    Err(TaskError::problem(ExitStatus::Unhealthy, format!("{reason}; {UNRECORDED}"), hint).into())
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
