//! The JSON file beside each backup. It is written last, so a backup without one may be incomplete.

use etcd::snapshot::history::{Break, Point};
pub(super) use etcd::snapshot::{ENCRYPTED, MANIFEST_FORMAT};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::fmt;
use time::OffsetDateTime;

/// The description of a backup. The members write it too, in `desired/backup_job.sh`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub file: String,
    /// The cluster's name in the inventory.
    pub cluster: String,
    /// The cluster's ID in hexadecimal. Each restore gives the cluster a new one.
    pub cluster_id: String,
    /// The SHA-256 of the CA certificates, which distinguishes clusters with the same name.
    pub ca: Option<String>,
    /// The member that it was taken from.
    pub member: String,
    #[serde(with = "time::serde::rfc3339")]
    pub taken: OffsetDateTime,
    /// The size in bytes and the SHA-256 of the file as it is stored, so after any encryption.
    pub size: u64,
    pub sha256: String,
    #[serde(default)]
    pub proof: Proof,
    /// The revision and the number of keys. Older versions did not record them. See [`Manifest::point`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) revision: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) keys: Option<u64>,
    /// The break before which it is the last backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before_break: Option<Break>,
    /// Whether the private key of the last verification did not fit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub wrong_key: bool,
    /// The snapshots that other commands take have more fields.
    #[serde(flatten)]
    pub(super) more: Map<String, Value>,
}

impl Manifest {
    /// Whether it is an [`etcd::snapshot::Manifest`], in which `revision` and `keys` are those of `etcdutl snapshot status`.
    fn is_of_snapshot(&self) -> bool {
        self.more.contains_key("etcd_ha")
    }

    /// The cluster ID, the revision and the number of keys, as far as they are known.
    #[must_use]
    pub fn point(&self) -> Point {
        let (revision, keys) = match self.proof {
            Proof::Verified { revision, keys, .. } => (Some(revision), Some(keys)),
            _ if self.is_of_snapshot() => (
                self.more.get("client_revision").and_then(Value::as_i64),
                self.more.get("client_keys").and_then(Value::as_u64),
            ),
            _ => (self.revision, self.keys),
        };
        Point::new(&self.cluster_id, revision, keys)
    }

    pub(super) fn set_content(&mut self, revision: i64, keys: u64) {
        if !self.is_of_snapshot() {
            (self.revision, self.keys) = (Some(revision), Some(keys));
        }
    }

    /// Replaces the proof, and keeps what the old one says of the content.
    pub(super) fn set_proof(&mut self, proof: Proof) {
        // Otherwise a repair of the file would clear the contradiction.
        if self.proof.is_contradicted() && proof.is_mismatch() {
            return;
        }
        if let Proof::Verified { revision, keys, .. } = std::mem::replace(&mut self.proof, proof) {
            self.set_content(revision, keys);
        }
    }
}

/// These words in the reason of [`Proof::Damaged`] mean that members contradicted the data.
pub(super) const DIFFERS: &str = "differs from that of";

/// The result of the last verification.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum Proof {
    /// Only the member that took the backup has checked its checksum.
    #[default]
    Unverified,
    /// The stored file has the right checksum, but the controller has no key to read it.
    Checksum,
    /// All pages are intact. The members in `confirmed_by` reported the same hash of all keys.
    Verified {
        revision: i64,
        compacted: i64,
        hash: u32,
        keys: u64,
        confirmed_by: Vec<String>,
    },
    Damaged {
        reason: String,
    },
}

impl Proof {
    /// Whether only this copy was not the file that the manifest describes. A new copy repairs that.
    pub(super) fn is_mismatch(&self) -> bool {
        matches!(self, Self::Damaged { reason } if reason.contains("its manifest"))
    }

    /// Whether the data itself is wrong, and so every copy.
    pub(super) fn is_contradicted(&self) -> bool {
        matches!(self, Self::Damaged { reason } if reason.contains(DIFFERS))
    }

    pub(super) fn is_confirmed(&self) -> bool {
        matches!(self, Self::Verified { confirmed_by, .. } if !confirmed_by.is_empty())
    }

    #[must_use]
    pub fn is_good(&self) -> bool {
        matches!(self, Self::Checksum | Self::Verified { .. })
    }
}

impl fmt::Display for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unverified => f.write_str("not verified yet"),
            Self::Checksum => f.write_str("checksum verified, not decrypted"),
            Self::Verified { revision, keys, confirmed_by, .. } => {
                write!(f, "{} at revision {revision}, ", crate::report::count(*keys as usize, "key"))?;
                match &confirmed_by[..] {
                    [] => f.write_str("intact, not compared with members"),
                    members => write!(f, "the same as on {}", members.join(" and ")),
                }
            }
            Self::Damaged { reason } => write!(f, "DAMAGED: {reason}"),
        }
    }
}

/// The name of a backup's manifest.
pub(super) fn manifest_name(file: &str) -> String {
    format!("{}.json", file.trim_end_matches(ENCRYPTED).trim_end_matches(".db"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manifest_of_an_earlier_versions_snapshot_survives_a_verification() {
        let json = r#"{"file":"20261124T010000Z-3.4.23-to-3.5.16.db","cluster":"prod","cluster_id":"c1","member":"a",
            "member_id":"1","from":"3.4.23","to":"3.5.16","applied":9,"revision":4,"keys":17,"hash":"0","size":1,"sha256":"0",
            "taken":"2026-11-24T01:00:00Z","etcd_ha":"0.1.0"}"#;
        let mut manifest: Manifest = serde_json::from_str(json).unwrap();
        assert_eq!(manifest.point(), Point::new("c1", None, None));
        manifest.set_content(5, 2);
        manifest.set_proof(Proof::Checksum);
        let noted: etcd::snapshot::Manifest = serde_json::from_value(serde_json::json!(manifest)).unwrap();
        assert_eq!(noted, serde_json::from_str(json).unwrap());
    }
}
