//! Checks that a backup fits the inventory, and computes what the restored members must serve.

use super::manifest::{Manifest, Proof};
use super::session::{Backups, Opened};
use crate::cluster::Needs;
use crate::cluster::restore::{Action, Restore};
use crate::cluster::space::{quota_in_settings, setting_for};
use crate::desired::config::peer_url;
use crate::desired::{Founding, sha256};
use crate::fleet::TaskError;
use crate::host::RestoreRecord;
use crate::inventory::{Host, Inventory};
use crate::report::human_bytes;
use common::error::ExitStatus;
use etcd::version::can_bump_revision;
use time::OffsetDateTime;

/// The revision of a restore at this time: above all that clients may have seen, given the highest one that is still `known`.
///
/// A fixed bump is not enough if the hosts are gone, and the backup is older than an earlier restore. So the revision follows the
/// clock, faster than any cluster writes. It stays below 2^53, up to which JSON's numbers are exact.
fn bumped(known: i64, now: OffsetDateTime) -> i64 {
    const PER_SECOND: i64 = 100_000;
    known.saturating_add(100 * PER_SECOND).max(now.unix_timestamp() * PER_SECOND)
}

/// Why a backup with this manifest and these members is not one of the inventory's cluster, whose CA has this digest.
pub(super) fn foreign(
    manifest: Option<&Manifest>,
    peer_urls: &[String],
    inventory: &Inventory,
    ca: &str,
) -> Option<String> {
    match manifest {
        Some(manifest) if manifest.cluster != inventory.cluster => Some(format!("its name is `{}`", manifest.cluster)),
        Some(manifest) if manifest.ca.as_deref() == Some(ca) => None,
        _ if inventory.hosts.iter().any(|host| peer_urls.contains(&peer_url(host))) => None,
        _ => Some(format!("its members are {}", peer_urls.join(", "))),
    }
}

impl Backups<'_> {
    /// Refuses data that a newer minor version than the inventory's has written.
    pub(super) fn check_version(&self, opened: &Opened) -> Result<(), TaskError> {
        let desired = &self.fleet.inventory.version;
        let Some(version) = opened.keys.version.as_ref().filter(|version| *version > desired) else { return Ok(()) };
        let series = format!("{}.{}", version.major, version.minor);
        let problem = format!("`{}` has data of etcd {series}, which {desired} may not understand", opened.name);
        Err(TaskError::problem(ExitStatus::Refused, problem, format!("set `etcd.version` to a release of {series}")))
    }

    /// Refuses a backup of another cluster.
    ///
    /// # Errors
    /// It is such a backup.
    pub async fn check_origin(&self, opened: &Opened) -> Result<(), TaskError> {
        let ca = sha256(self.fleet.pki().await?.ca_pem());
        if let Some(why) = foreign(opened.manifest.as_ref(), &opened.keys.peer_urls, &self.fleet.inventory, &ca) {
            let problem = format!("`{}` is a backup of another cluster: {why}", opened.name);
            let hint = "check the file and the inventory; `--other-cluster` restores it nevertheless";
            return Err(TaskError::problem(ExitStatus::Refused, problem, hint));
        }
        Ok(())
    }

    /// Refuses a backup that members contradict, or have contradicted.
    ///
    /// # Errors
    /// It is such a backup.
    pub async fn check_data(&self, opened: &Opened) -> Result<(), TaskError> {
        let proof = self.prove_again(opened).await?;
        if let Proof::Damaged { reason } = proof {
            let problem = format!("an earlier verification of `{}` found: {reason}", opened.name);
            let hint = "`etcd-ha backup list` shows the other backups; to restore this one nevertheless, copy it without its manifest";
            return Err(TaskError::problem(ExitStatus::Refused, problem, hint));
        }
        self.step(format!("the backup: {proof}"));
        Ok(())
    }

    /// The request to restore a snapshot onto all hosts of the inventory. The user has left out those in `without`.
    ///
    /// # Errors
    /// The inventory's version or quota does not fit the data, or a former member answers on another host.
    pub async fn restore_of(&self, opened: &Opened, recovers: bool, without: &[Host]) -> Result<Restore, TaskError> {
        self.check_version(opened)?;
        let (inventory, contents) = (&self.fleet.inventory, &opened.contents);
        // An undo takes its data from a member that agrees with the others now.
        let cluster = self.fleet.observe(None, Needs { hashes: true, ..Needs::default() }, None).await?;
        if inventory.hosts.iter().any(|host| quota_in_settings(&host.settings) <= contents.size) {
            let problem = format!("the data has {}, so the members would refuse writes", human_bytes(contents.size));
            let hint = format!("write `{}` into the inventory's `etcd.settings`", setting_for(contents.size));
            return Err(TaskError::problem(ExitStatus::Refused, problem, hint));
        }
        if let Some(old) = opened.keys.version.as_ref().filter(|old| old.minor < inventory.version.minor) {
            let (minor, new) = (old.minor, &inventory.version);
            self.warn(format!("the data is of etcd 3.{minor}, and will run with {new}; to return to 3.{minor}, set `etcd.version` first"));
        }
        let last = cluster.last_restore();
        let (revision, bump, hash) = if can_bump_revision(&inventory.version) {
            let restored = last.as_ref().map_or(0, |last| last.record.revision);
            let known = self.fleet.highest_revision().await.max(restored).max(contents.newest);
            let revision = bumped(known, cluster.local.begun);
            (revision, revision - contents.revision, opened.read(move |keys| keys.hash_after_bump(revision)).await?)
        } else {
            (contents.newest, 0, opened.read(|keys| keys.hash(keys.compacted)).await?)
        };
        let id_for = |token: &str| Founding::of(inventory, token.to_owned()).cluster_id().0;
        let token = format!("{}-{:016x}", inventory.cluster, rand::random::<u64>());
        let new = RestoreRecord {
            number: last.as_ref().map_or(1, |last| last.record.number.saturating_add(1)),
            begun: cluster.local.begun,
            source: opened.name.clone(),
            recovers,
            sha256: contents.sha256.clone(),
            size: contents.size,
            version: inventory.version.clone(),
            members: inventory.hosts.len(),
            cluster_id: id_for(&token),
            token,
            bump,
            revision,
            hash,
            keys: opened.keys.count(),
            compacted: if bump > 0 { revision } else { opened.keys.compacted },
            serving: cluster.members.as_ref().map_or(0, |members| members.serving()),
            former: self.former(&cluster, opened, without).await?,
            undoes: false,
        };
        // Hosts keep what an interrupted run has staged.
        let staged = last.filter(|last| last.is_only_staged()).map(|last| last.record).filter(|old| {
            (&old.sha256, &old.version, old.recovers) == (&new.sha256, &new.version, recovers)
                && old.cluster_id == id_for(&old.token)
        });
        let (file, left_out) = (Some(opened.path.clone()), new.former.left_out.clone());
        Ok(Restore { file, left_out, ..Restore::of(Action::Restore, staged.cloned().unwrap_or(new)) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::testing::inventory;

    #[test]
    fn the_revision_rises_even_if_the_last_one_is_unknown_or_the_clock_is_wrong() {
        let (now, hour) = (time::macros::datetime!(2026-12-24 12:00 UTC), time::Duration::HOUR);
        let seen = bumped(9, now) + 3600 * 50_000;
        assert!(bumped(9, now + hour) > seen && bumped(seen, now - hour) > seen);
    }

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
                foreign(described.map(manifest).as_ref(), &urls, &inventory, "ours").is_some(),
                is_foreign,
                "{what}"
            );
        }
    }
}
