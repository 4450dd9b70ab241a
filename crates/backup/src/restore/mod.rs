//! Checks that a backup fits the inventory.

pub mod own_writes;
pub mod stakes;

use crate::catalog::member_folders::{Unreachable, with_member_folders};
use crate::manifest::{Manifest, Proof};
use crate::session::{Backups, Opened};
use diagnosis::refusal::RestoreObstacle;
use etcd::snapshot::Auth;
use hosts::fleet::TaskError;
use model::desired::config::{has_place_of, peer_url};
use model::inventory::Inventory;
use semver::Version;
use std::collections::BTreeSet;

/// Refuses data that a newer minor version than the desired one has written.
pub fn check_version(name: &str, written: Option<&Version>, desired: &Version) -> Result<(), TaskError> {
    let Some(version) = written.filter(|version| *version > desired) else { return Ok(()) };
    let series = format!("{}.{}", version.major, version.minor);
    Err(TaskError::refused(RestoreObstacle::NewerData {
        name: name.to_string(),
        series: series.to_string(),
        desired: desired.clone(),
    }))
}

/// Why a backup with this manifest and these members is not one of the inventory's cluster, whose CA files have had these digests.
pub(super) fn foreign(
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

impl Backups<'_> {
    /// Why a backup is not one of this cluster.
    pub async fn why_foreign(&self, opened: &Opened) -> Result<Option<String>, TaskError> {
        let cas = self.fleet.ca_digests().await?;
        Ok(foreign(opened.manifest.as_ref(), opened.peer_urls(), &self.fleet.inventory, &cas))
    }

    /// The manifest of a backup and, if no host knows more of the PKI, the later ones of the same cluster.
    pub async fn manifests_since(&self, manifest: &Manifest) -> Vec<Manifest> {
        let mut all = vec![manifest.clone()];
        if self.fleet.inventory.serves_https() && !self.fleet.has_certificates_on_hosts().await {
            let places = with_member_folders(self, self.places(&[]), Unreachable::Skip).await;
            let listed = self.sample(&places).await.backups.into_iter().filter_map(|backup| backup.manifest);
            let is_same = |other: &Manifest| other.cluster_id == manifest.cluster_id || other.ca == manifest.ca;
            all.extend(
                listed.filter(|other| {
                    other.cluster == manifest.cluster && other.taken > manifest.taken && is_same(other)
                }),
            );
        }
        all
    }

    /// The cluster's authentication, if a member serves. Only a snapshot shows the hashes of passwords.
    pub async fn live_auth(&self) -> Option<Auth> {
        let members = self.fleet.standing_cluster(None).await.ok()?;
        let mut hosts = self.fleet.inventory.hosts.iter();
        let host = hosts.find(|host| members.member(&host.name).is_some_and(|member| member.serves()))?;
        if self.fleet.member(host).await.ok()?.users().await.ok()?.is_empty() {
            return Some(Auth::default());
        }
        Some(self.snapshot_of(host).await.ok()?.keys.auth.clone())
    }

    /// Refuses a backup that members contradict, or have contradicted.
    ///
    /// # Errors
    /// It is such a backup.
    pub async fn check_data(&self, opened: &Opened) -> Result<(), TaskError> {
        let proof = self.prove_again(opened).await?;
        if let Proof::Damaged { reason, .. } = proof {
            return Err(TaskError::refused(RestoreObstacle::MarkedDamaged {
                backup: opened.name.clone(),
                reason: reason.to_string(),
            }));
        }
        if opened.manifest.iter().flat_map(|manifest| &manifest.rewound).any(|rewound| rewound.keys_only) {
            self.warn(
                "only the keys of this backup are rewound; its leases, users and roles are of a later moment"
                    .to_owned(),
            );
        }
        self.step(format!("the backup: {proof}"));
        Ok(())
    }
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
