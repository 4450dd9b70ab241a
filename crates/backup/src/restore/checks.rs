//! Checks that a backup fits the inventory and the cluster.

use crate::catalog::listing::BackupFilter;
use crate::catalog::member_folders::Unreachable;
use crate::catalog::{Catalog, Stored};
use crate::snapshot::Opened;
use crate::take::download_snapshot;
use crate::take::salvage::read_member_revision;
use crate::verify::renew_proof;
use crate::workspace::{Notifier, Workspace};
use common::boxed;
use common::error::line;
use diagnosis::refusal::RestoreObstacle;
use etcd::snapshot::Auth;
use etcd::snapshot::manifest::{Manifest, Proof};
use hosts::fleet::{Fleet, HostHandle, MemberClients, MemberCredentials, TaskError};
use model::cluster::bootstrap::Found;
use model::cluster::health::MemberHealth;
use model::desired::addresses::{has_place_of, peer_url};
use model::inventory::{Host, Inventory};
use std::collections::BTreeSet;

/// Why a backup with this manifest and these members is not one of the inventory's cluster, whose CA files have had these digests.
fn foreign(
    manifest: Option<&Manifest>,
    peer_urls: &[String],
    inventory: &Inventory,
    cas: &BTreeSet<String>,
) -> Option<String> {
    match manifest {
        Some(manifest) if manifest.cluster != inventory.cluster => Some(format!("its name is `{}`", manifest.cluster)),
        Some(manifest) if manifest.ca.as_ref().is_some_and(|ca| cas.contains(ca)) => None,
        _ if inventory.hosts.iter().any(|host| has_place_of(peer_urls, &peer_url(host))) => None,
        _ => Some(format!("its members are {}", peer_urls.join(", "))),
    }
}

/// Says why a backup is not one of the inventory's cluster. `None` if it is.
pub async fn explain_foreign_backup(
    inventory: &Inventory,
    credentials: &MemberCredentials,
    backup: &Opened,
) -> Result<Option<String>, TaskError> {
    let own_cas = credentials.all_ca_digests().await?;
    Ok(foreign(backup.manifest.as_ref(), backup.peer_urls(), inventory, &own_cas))
}

/// Reads the users and roles of the running cluster. `None` if no member is known to serve or, with a warning, if a call fails.
pub async fn read_live_auth(fleet: &Fleet, workspace: &Workspace<'_>) -> Option<Auth> {
    let members = fleet.health_cache.get().await.ok()?;
    let serving_host =
        fleet.inventory.hosts.iter().find(|host| members.member(&host.name).is_some_and(MemberHealth::serves))?;
    match read_auth_of_member(fleet, workspace, serving_host).await {
        Ok(auth) => Some(auth),
        Err(error) => {
            workspace.notifier.warn(format!("the cluster's users and roles are unknown: {}", line(&error)));
            None
        }
    }
}

/// Reads the users and roles from the member on `host`.
async fn read_auth_of_member(fleet: &Fleet, workspace: &Workspace<'_>, host: &Host) -> Result<Auth, TaskError> {
    let member = fleet.member(host).await?;
    let users = member.users().await.map_err(|source| TaskError::Member { member: host.name.clone(), source })?;
    // Without users, authentication is not in use, which saves the download.
    if users.is_empty() {
        return Ok(Auth::default());
    }
    // Only a snapshot shows the hashes of passwords.
    let snapshot = download_snapshot(fleet, workspace, host).await?;
    Ok(snapshot.keys.auth.clone())
}

/// Compares a backup with the members before its data is used, and tells the user the result. Also warns if it is only partly
/// rewound.
///
/// # Errors
/// Members contradict the backup, or an earlier verification has marked it as damaged.
#[boxed(?Send)]
pub async fn refuse_damaged_backup<'a>(
    fleet: &Fleet,
    notifier: Notifier<'a>,
    backup: &'a Opened,
) -> Result<(), TaskError> {
    // This fails if members contradict the backup now. Damage that was found earlier comes back as `Proof::Damaged`.
    let proof = renew_proof(fleet, notifier, backup).await?;
    if let Proof::Damaged { reason, .. } = proof {
        return Err(TaskError::refused(RestoreObstacle::MarkedDamaged { backup: backup.name.clone(), reason }));
    }
    // A result of `backup rewind` shows a past moment, but perhaps not in all its parts.
    let rewound = backup.manifest.as_ref().and_then(|manifest| manifest.rewound.as_ref());
    if rewound.is_some_and(|rewound| rewound.keys_only) {
        let warning = "only the keys of this backup are rewound; its leases, users and roles are of a later moment";
        notifier.warn(warning.to_owned());
    }
    notifier.step(format!("the backup: {proof}"));
    Ok(())
}

/// How the backups compare with the member from which a cluster is to be recovered.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NewerBackupSearch {
    /// A sentence on the backup that has a higher revision than the member, if one was found.
    pub newer_backup: Option<String>,
    /// A sentence for each place that could not be listed, and may have such a backup.
    pub unreadable_places: Vec<String>,
}

/// Looks for a backup with a higher revision than the member on `host`: a recovery from that member would lose writes.
/// `revision_with_log` is the revision that the member reaches with its write-ahead log applied, if that is known.
///
/// # Errors
/// The host cannot be observed.
pub async fn search_for_newer_backup(
    fleet: &Fleet,
    catalog: &Catalog<'_>,
    host: &Host,
    revision_with_log: Option<i64>,
) -> Result<NewerBackupSearch, TaskError> {
    let facts = fleet.facts(host).await?;
    // The revisions of different clusters cannot be compared.
    let Some(cluster_id) = Found::on(host, &facts).cluster() else { return Ok(NewerBackupSearch::default()) };
    let places = catalog.add_member_folders(catalog.places.searched_with_snapshots(), Unreachable::Report).await;
    let (mut backups, failures) = catalog.list(&places, BackupFilter::Ordinary).await.split();
    backups.retain(|backup| is_undamaged_backup_of(backup, &cluster_id.to_string()));
    let newer_backup = match revision_with_log {
        Some(member_revision) => {
            find_highest_revision(backups).and_then(|newest| newest.describe_if_ahead_of(host, member_revision))
        }
        None => describe_backup_newer_than_database(&fleet.clients, fleet.at(host), backups).await,
    };
    let unreadable_places = failures.iter().map(|(_place, error)| line(error)).collect();
    Ok(NewerBackupSearch { newer_backup, unreadable_places })
}

/// Returns a warning if one of `backups` has a higher revision than the database file on `host`, without its write-ahead log.
/// `None` if no backup has, or the database cannot be read.
async fn describe_backup_newer_than_database(
    clients: &MemberClients,
    host: HostHandle<'_>,
    mut backups: Vec<Stored>,
) -> Option<String> {
    // A backup that includes this member's own log would look newer, although the member has all of its writes.
    backups.retain(|backup| backup.manifest.as_ref().is_some_and(|manifest| !may_include_log_of(manifest, &host)));
    let newest = find_highest_revision(backups)?;
    let database_revision = read_member_revision(clients, host).await?;
    newest.describe_if_ahead_of(&host, database_revision)
}

/// Whether the backup has a manifest with this cluster ID, and is not marked as damaged.
fn is_undamaged_backup_of(backup: &Stored, cluster_id: &str) -> bool {
    let Some(manifest) = &backup.manifest else { return false };
    manifest.cluster_id == cluster_id && !matches!(manifest.proof, Proof::Damaged { .. })
}

struct BackupAtRevision {
    backup: Stored,
    revision: i64,
}

impl BackupAtRevision {
    /// Returns a warning if this backup has a higher revision than the member on `host`.
    fn describe_if_ahead_of(&self, host: &Host, member_revision: i64) -> Option<String> {
        let Self { backup, revision } = self;
        if member_revision >= *revision {
            return None;
        }
        Some(format!("the backup `{backup}` has revision {revision}, and {} has only {member_revision}", host.name))
    }
}

/// Finds the backup with the highest revision. `None` if no manifest gives a revision.
fn find_highest_revision(backups: Vec<Stored>) -> Option<BackupAtRevision> {
    let candidates = backups.into_iter().filter_map(|backup| {
        let revision = backup.manifest.as_ref()?.point().revision?;
        Some(BackupAtRevision { backup, revision })
    });
    candidates.max_by_key(|candidate| candidate.revision)
}

/// Whether a backup may have been made from the files on `host`, with the write-ahead log applied. The sign of this is that it
/// comes from that host, and no running member has confirmed its data.
fn may_include_log_of(manifest: &Manifest, host: &Host) -> bool {
    manifest.member == host.name && !manifest.proof.is_confirmed()
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::cluster::testing::inventory;

    #[test]
    fn a_backup_belongs_to_the_cluster_with_its_name_and_its_ca_or_a_member() {
        let inventory = inventory("cluster: prod\nhosts: [{ name: a, address: 10.0.0.1 }]");
        let manifest = |(cluster, ca): (&str, &str)| -> Manifest {
            let json = serde_json::json!({ "file": "", "cluster": cluster, "cluster_id": "1", "ca": ca, "member": "a",
                "taken": "2026-12-24T00:00:00Z", "size": 1, "sha256": "" });
            serde_json::from_value(json).unwrap()
        };
        for (what, described, host, is_foreign) in [
            ("new hosts", Some(("prod", "ours")), 2, false),
            ("a new CA", Some(("prod", "other")), 1, false),
            ("only the name is the same", Some(("prod", "other")), 2, true),
            ("another name", Some(("test", "ours")), 1, true),
            ("a plain snapshot", None, 1, false),
            ("a plain snapshot of other hosts", None, 2, true),
        ] {
            let urls = [format!("https://10.0.0.{host}:2380")];
            assert_eq!(
                foreign(described.map(manifest).as_ref(), &urls, &inventory, &["ours".to_owned()].into()).is_some(),
                is_foreign,
                "{what}"
            );
        }
        let before_tls = ["http://10.0.0.1:2380".to_owned()];
        assert_eq!(foreign(None, &before_tls, &inventory, &BTreeSet::new()), None);
    }
}
