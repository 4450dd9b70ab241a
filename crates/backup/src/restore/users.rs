//! What a restore has to know about authentication before it stops a member.

use crate::snapshot::Opened;
use crate::workspace::Notifier;
use common::boxed;
use common::error::line;
use etcd::snapshot::accepts_password;
use futures::future::join_all;
use hosts::fleet::{Fleet, TaskError, blocking, read_cluster_from_database};
use model::inventory::Host;

/// Whether the snapshot has authentication on, and takes the login in the inventory's `auth`.
///
/// # Errors
/// The snapshot cannot be read.
#[boxed(?Send)]
pub async fn accepts_own_password(fleet: &Fleet, snapshot: &Opened) -> Result<bool, TaskError> {
    if !snapshot.keys.auth.is_enabled {
        return Ok(false);
    }
    // The planner says why a password cannot be read.
    let Ok(Some(login)) = fleet.controller.login().await else { return Ok(false) };
    let (path, login) = (snapshot.path.clone(), login.clone());
    let answer = blocking(move || accepts_password(&path, &login.user, &login.password)).await?;
    answer.map_err(|source| TaskError::Local { path: snapshot.name.clone(), source })
}

/// Returns the common name of the certificate with which this run calls the members. `None` if this machine has the CA key,
/// or no valid certificate.
#[boxed(?Send)]
pub async fn find_user_of_own_certificate(fleet: &Fleet) -> Option<String> {
    if !fleet.inventory.pki.is_without_ca_key() {
        return None;
    }
    let access = fleet.credentials.get_valid().await.ok()?;
    Some(pki::Profile::of(&access.certificate)?.common_name)
}

/// Whether any member's database has authentication on. `None` if no host has a database that can be read.
#[boxed(?Send)]
pub async fn read_auth_flag_from_databases<'a>(fleet: &'a Fleet, notifier: Notifier<'a>) -> Option<bool> {
    let answers = join_all(fleet.inventory.hosts.iter().map(|host| read_auth_flag(fleet, host))).await;
    let mut is_on = None;
    for answer in answers {
        match answer {
            Ok(flag) => is_on = is_on.max(flag),
            Err(error) => {
                notifier.warn(format!("a database does not tell whether authentication is on: {}", line(&error)))
            }
        }
    }
    is_on
}

async fn read_auth_flag(fleet: &Fleet, host: &Host) -> Result<Option<bool>, TaskError> {
    if !fleet.facts(host).await?.has_data() {
        return Ok(None);
    }
    let stored = read_cluster_from_database(&fleet.connection(host).await?, &host.paths.data).await?;
    Ok(stored.map(|stored| stored.is_auth_enabled))
}
