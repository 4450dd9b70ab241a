//! Checks that a backup fits the inventory and the cluster.

use crate::catalog::Catalog;
use crate::catalog::listing::BackupFilter;
use crate::snapshot::Opened;
use crate::take::download_snapshot;
use crate::take::salvage::read_member_revision;
use crate::verify::renew_proof;
use crate::workspace::{Notifier, Workspace};
use common::boxed;
use diagnosis::refusal::RestoreObstacle;
use etcd::snapshot::Auth;
use etcd::snapshot::manifest::{Manifest, Proof};
use hosts::fleet::{Fleet, TaskError, has_certificates_on_hosts};
use model::cluster::bootstrap::Found;
use model::cluster::health::MemberHealth;
use model::desired::config::{has_place_of, peer_url};
use model::inventory::{Host, Inventory};
use std::collections::{BTreeMap, BTreeSet};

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
pub async fn explain_foreign_backup(fleet: &Fleet, backup: &Opened) -> Result<Option<String>, TaskError> {
    let own_cas = fleet.credentials.all_ca_digests().await?;
    Ok(foreign(backup.manifest.as_ref(), backup.peer_urls(), &fleet.inventory, &own_cas))
}

/// Returns the manifests from which a restore learns of revoked certificates and of a new CA. `first`, that of the restored
/// backup, is enough unless the hosts of a TLS cluster have lost their certificates. Those of later backups are then the only
/// record.
pub async fn collect_manifests_since(fleet: &Fleet, catalog: &Catalog<'_>, first: &Manifest) -> Vec<Manifest> {
    let mut manifests = vec![first.clone()];
    if !fleet.inventory.serves_https() || has_certificates_on_hosts(&fleet.inventory, &fleet.facts_cache).await {
        return manifests;
    }
    let places = catalog.discover_places().await;
    for backup in catalog.list(&places, BackupFilter::Sample).await.backups {
        let Some(manifest) = backup.manifest else { continue };
        // A restore changes the ID, and a rotation the CA, so one of the two is enough.
        let shares_id_or_ca = manifest.cluster_id == first.cluster_id || manifest.ca == first.ca;
        if manifest.cluster == first.cluster && shares_id_or_ca && manifest.taken > first.taken {
            manifests.push(manifest);
        }
    }
    manifests
}

/// Reads the users and roles of the running cluster. `None` if no member serves, or a call fails.
pub async fn read_live_auth(fleet: &Fleet, workspace: &Workspace<'_>) -> Option<Auth> {
    let members = fleet.health_cache.get().await.ok()?;
    let serving_host =
        fleet.inventory.hosts.iter().find(|host| members.member(&host.name).is_some_and(MemberHealth::serves))?;
    let member = fleet.member(serving_host).await.ok()?;
    // Without users, authentication is not in use, which saves the download.
    if member.users().await.ok()?.is_empty() {
        return Some(Auth::default());
    }
    // Only a snapshot shows the hashes of passwords.
    let snapshot = download_snapshot(fleet, workspace, serving_host).await.ok()?;
    Some(snapshot.keys.auth.clone())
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

/// Returns a warning if a backup has a higher revision than the member on `host`: a recovery from that member would lose writes.
/// `None` if no backup has, or that cannot be told.
/// `known_revision` is the member's revision including its write-ahead log. Without it, the revision of its database is read.
pub async fn describe_newer_backup(
    fleet: &Fleet,
    catalog: &Catalog<'_>,
    host: &Host,
    known_revision: Option<i64>,
) -> Option<String> {
    let facts = fleet.facts(host).await.ok()?;
    let cluster_id = Found::on(host, &facts).cluster()?.to_string();
    let places = catalog.discover_places().await;
    let mut backups_by_revision = BTreeMap::new();
    for backup in catalog.list(&places, BackupFilter::Ordinary).await.backups {
        let Some(manifest) = &backup.manifest else { continue };
        if manifest.cluster_id != cluster_id || matches!(manifest.proof, Proof::Damaged { .. }) {
            continue;
        }
        // An unconfirmed backup from this host may be a copy of its files with the log applied. It would look newer than the
        // database alone, although the member has all its writes.
        let is_copy_of_member = manifest.member == host.name && !manifest.proof.is_confirmed();
        if is_copy_of_member && known_revision.is_none() {
            continue;
        }
        if let Some(revision) = manifest.point().revision {
            backups_by_revision.insert(revision, backup);
        }
    }
    let (backup_revision, backup) = backups_by_revision.pop_last()?;
    let member_revision = match known_revision {
        Some(revision) => revision,
        None => read_member_revision(fleet, host).await?,
    };
    if member_revision >= backup_revision {
        return None;
    }
    Some(format!("the backup `{backup}` has revision {backup_revision}, and {} has only {member_revision}", host.name))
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
