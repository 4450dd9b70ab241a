//! The JSON file beside each snapshot or backup.

use super::contents::Contents;
use super::history::{Break, Condition, Entry, Point};
use crate::identity::ClusterId;
use crate::wal::Wal;
use common::error::{NewerFormat, StoredFormat};
use semver::Version;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::fmt;
use time::OffsetDateTime;

/// The end of the names of encrypted snapshots.
pub const ENCRYPTED: &str = ".age";
/// What follows `.db` in the names of compressed snapshots.
pub const COMPRESSED: &str = ".gz";

/// The number of bytes that are read of a manifest. That is more than the revocations and the record that a host can report.
pub const MAX_SIZE: u64 = 16 << 20;

/// Whether a file has the name of a compressed snapshot, encrypted or not.
#[must_use]
pub fn is_compressed(file: &str) -> bool {
    file.trim_end_matches(ENCRYPTED).ends_with(".db.gz")
}

/// Returns the name that a snapshot has once it is decrypted and decompressed.
#[must_use]
pub fn plain_name(file: &str) -> &str {
    let decrypted = file.trim_end_matches(ENCRYPTED);
    if is_compressed(file) { decrypted.trim_end_matches(COMPRESSED) } else { decrypted }
}

/// The format of a snapshot's manifest, which is in the key `format`. A compressed one has format 2, so that a release which cannot
/// read the snapshot says so, instead of choosing an older backup.
fn format_for(file: &str) -> StoredFormat {
    StoredFormat { name: "a manifest", version: if is_compressed(file) { 2 } else { 1 } }
}

/// The description of a backup, or of a snapshot that a run took before a change. The members write it too, in
/// `desired/backup_job/take.sh`. They read the first `revision` and `keys` in it, so `proof` has to stay above those.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub file: String,
    /// The cluster's name in the inventory.
    pub cluster: String,
    /// The cluster's ID in hexadecimal. Each restore gives the cluster a new one.
    pub cluster_id: String,
    /// The SHA-256 of the CA certificates, which distinguishes clusters with the same name.
    pub ca: Option<String>,
    /// The members' revocation list, in base64.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub revoked: String,
    /// Whether an earlier release has left the list out, as it did with more than about 50 revocations.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub revoked_omitted: bool,
    /// The hosts' record of issued certificates, in base64. Empty if the backup is encrypted, or from an earlier release.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub pki_record: String,
    /// The same record as a file of age, in base64, if the backup is encrypted.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub encrypted_pki_record: String,
    /// The history of runs, as a gzip file in base64. Empty if the backup is encrypted, or from an earlier release.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub history: String,
    /// The same gzip file as a file of age, in base64, if the backup is encrypted.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub encrypted_history: String,
    /// When a trial restore of it has last passed.
    #[serde(default, with = "time::serde::rfc3339::option")]
    pub drill_passed: Option<OffsetDateTime>,
    /// The member that it was taken from.
    pub member: String,
    #[serde(with = "time::serde::rfc3339")]
    pub taken: OffsetDateTime,
    /// When the member had sent all of it. Its data is from a moment between `taken` and then.
    #[serde(default, with = "time::serde::rfc3339::option")]
    pub finished: Option<OffsetDateTime>,
    /// Whether `taken` was once found to lie in the future, so that a wrong clock has given it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_misdated: bool,
    /// Whether the members' job took it outside of its schedule, as after a revocation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_extra: bool,
    /// The size in bytes and the SHA-256 of the file as it is stored, so after any compression and encryption.
    pub size: u64,
    pub sha256: String,
    /// The size in bytes of the snapshot in a compressed file.
    pub plain_size: Option<u64>,
    #[serde(default)]
    pub proof: Proof,
    /// A run records [`Contents::revision`] and [`Contents::keys`], and a backup what clients see. Use [`Manifest::point`].
    pub revision: Option<i64>,
    pub keys: Option<u64>,
    /// The break before which it is the last one.
    pub before_break: Option<Break>,
    /// Whether the private key of the last verification did not fit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub wrong_key: bool,
    /// How `backup rewind` has made it.
    pub rewound: Option<Rewound>,
    /// The version of etcd-ha whose run took the snapshot. From here on, a backup has only `cluster_version` and `applied`.
    pub etcd_ha: Option<String>,
    /// The member's ID in hexadecimal.
    pub member_id: Option<String>,
    /// The oldest version that a member ran, and the version that was deployed next.
    pub from: Option<Version>,
    pub to: Option<Version>,
    pub cluster_version: Option<String>,
    /// The snapshot contains all raft entries up to this index. Older versions did not record it.
    pub applied: Option<u64>,
    /// [`Contents::newest`] and the number of keys that clients see. Older versions did not record them.
    pub client_revision: Option<i64>,
    pub client_keys: Option<u64>,
    /// [`Contents::hash`] in hexadecimal.
    pub hash: Option<String>,
    /// The fields that newer programs have added.
    #[serde(flatten)]
    pub more: Map<String, Value>,
}

/// The origin of a backup of a past moment.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rewound {
    /// The file name of the backup that it was made from.
    pub base: Option<String>,
    /// Whether it comes from the history in that backup, so that its leases, users and roles are of a later moment.
    pub keys_only: bool,
    /// The cluster's members. The database names those of the replay.
    pub peer_urls: Vec<String>,
}

impl Manifest {
    /// The release that the member ran. `None` if the manifest has only the minor version, with the patch 0.
    #[must_use]
    pub fn release(&self) -> Option<Version> {
        let release = match &self.from {
            Some(release) => release.clone(),
            None => self.cluster_version.as_ref()?.parse().ok()?,
        };
        if release.patch == 0 { None } else { Some(release) }
    }

    /// The fields that every manifest has, for a snapshot that was just taken.
    #[must_use]
    pub fn new(file: String, cluster: &str, cluster_id: String, member: &str, contents: &Contents) -> Self {
        Self {
            file,
            cluster: cluster.to_owned(),
            cluster_id,
            ca: None,
            revoked: String::new(),
            revoked_omitted: false,
            pki_record: String::new(),
            encrypted_pki_record: String::new(),
            history: String::new(),
            encrypted_history: String::new(),
            drill_passed: None,
            member: member.to_owned(),
            taken: OffsetDateTime::now_utc(),
            finished: None,
            is_misdated: false,
            is_extra: false,
            size: contents.size,
            sha256: contents.sha256.clone(),
            plain_size: None,
            proof: Proof::Unverified,
            revision: None,
            keys: None,
            before_break: None,
            wrong_key: false,
            rewound: None,
            etcd_ha: None,
            member_id: None,
            from: None,
            to: None,
            cluster_version: None,
            applied: None,
            client_revision: None,
            client_keys: None,
            hash: None,
            more: Map::new(),
        }
    }

    /// The manifest of a snapshot that a run has just taken, as far as its `contents` tell.
    #[must_use]
    pub fn of_run(file: String, cluster: &str, cluster_id: String, member: &str, contents: &Contents) -> Self {
        Self {
            revision: Some(contents.revision),
            keys: Some(contents.keys),
            client_revision: Some(contents.newest),
            hash: Some(format!("{:08x}", contents.hash)),
            etcd_ha: Some(env!("CARGO_PKG_VERSION").to_owned()),
            ..Self::new(file, cluster, cluster_id, member, contents)
        }
    }

    /// The signed list in [`Manifest::revoked`]. Empty if there is none.
    #[must_use]
    pub fn revocation_list(&self) -> Vec<u8> {
        data_encoding::BASE64.decode(self.revoked.as_bytes()).unwrap_or_default()
    }

    /// Parses the manifest with this name in a folder. `None` if it is damaged, or belongs to another file.
    ///
    /// # Errors
    /// A newer program wrote it.
    pub fn parse(folder: impl fmt::Display, name: &str, json: &[u8]) -> Result<Option<Self>, NewerFormat> {
        let Ok(mut json) = serde_json::from_slice::<Map<String, Value>>(json) else { return Ok(None) };
        let known_format = format_for(json.get("file").and_then(Value::as_str).unwrap_or_default());
        known_format
            .check(format_args!("{folder}/{name}"), json.shift_remove("format").and_then(|found| found.as_u64()))?;
        Ok(serde_json::from_value(json.into()).ok().filter(|manifest: &Self| manifest_name(&manifest.file) == name))
    }

    /// The text of the file, without the fields that have no value.
    #[must_use]
    pub fn to_json(&self) -> String {
        let mut json = json!(self);
        if let Some(fields) = json.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
            fields.insert("format".to_owned(), format_for(&self.file).version.into());
        }
        format!("{json:#}\n")
    }

    /// Whether the snapshot is known to have every write in this log of a member of `cluster`.
    #[must_use]
    pub fn has_all_writes_of(&self, cluster: ClusterId, log: &Wal) -> bool {
        self.cluster_id == cluster.to_string() && self.applied.is_some_and(|applied| log.ends_by(applied))
    }

    /// Whether a run took the snapshot, so that it is no backup.
    #[must_use]
    pub fn is_of_run(&self) -> bool {
        self.etcd_ha.is_some()
    }

    #[must_use]
    pub fn entry(&self, condition: Condition) -> Entry {
        Entry { point: self.point(), condition, mark: self.before_break }
    }

    /// The cluster ID, the revision and the number of keys, as far as they are known.
    #[must_use]
    pub fn point(&self) -> Point {
        let (revision, keys) = match self.proof {
            Proof::Verified { revision, keys, .. } => (Some(revision), Some(keys)),
            _ if self.is_of_run() => (self.client_revision, self.client_keys),
            _ => (self.revision, self.keys),
        };
        Point::new(&self.cluster_id, revision, keys)
    }

    pub fn set_content(&mut self, revision: i64, keys: u64) {
        if !self.is_of_run() {
            (self.revision, self.keys) = (Some(revision), Some(keys));
        }
    }

    /// Replaces the proof, and keeps what the old one says of the content.
    pub fn set_proof(&mut self, proof: Proof) {
        // Otherwise a repair of the file would clear the contradiction.
        if self.proof.is_contradicted() && proof.is_mismatch() {
            return;
        }
        if let Proof::Verified { revision, keys, .. } = std::mem::replace(&mut self.proof, proof) {
            self.set_content(revision, keys);
        }
    }
}

/// What is wrong with a damaged backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DamageKind {
    /// This copy is not the file that its manifest describes.
    Mismatch,
    /// Members have other data at the same revision.
    Contradicted,
    /// The file cannot be read, or a newer program has found another kind of damage.
    #[serde(other)]
    Other,
}

/// In the manifests of earlier releases, these words in the reason stand for [`DamageKind::Contradicted`].
const DIFFERS: &str = "differs from that of";
/// In the manifests of earlier releases, these words in the reason stand for [`DamageKind::Mismatch`].
const ITS_MANIFEST: &str = "its manifest";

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
    Verified { revision: i64, compacted: i64, hash: u32, keys: u64, confirmed_by: Vec<String> },
    Damaged {
        reason: String,
        /// `None` in the manifests of earlier releases.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        kind: Option<DamageKind>,
    },
}

impl Proof {
    fn damage(&self) -> Option<DamageKind> {
        let Self::Damaged { reason, kind } = self else { return None };
        Some(match kind {
            Some(kind) => *kind,
            None if reason.contains(DIFFERS) => DamageKind::Contradicted,
            None if reason.contains(ITS_MANIFEST) => DamageKind::Mismatch,
            None => DamageKind::Other,
        })
    }

    /// Whether only this copy was not the file that the manifest describes. A new copy repairs that.
    #[must_use]
    pub fn is_mismatch(&self) -> bool {
        self.damage() == Some(DamageKind::Mismatch)
    }

    /// Whether the data itself is wrong, and so every copy.
    #[must_use]
    pub fn is_contradicted(&self) -> bool {
        self.damage() == Some(DamageKind::Contradicted)
    }

    #[must_use]
    pub fn is_confirmed(&self) -> bool {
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
                write!(f, "{keys} key{} at revision {revision}, ", if *keys == 1 { "" } else { "s" })?;
                match &confirmed_by[..] {
                    [] => f.write_str("intact, not compared with members"),
                    members => write!(f, "verified against {}", members.join(" and ")),
                }
            }
            Self::Damaged { reason, .. } => write!(f, "DAMAGED: {reason}"),
        }
    }
}

/// The name of a snapshot's manifest.
#[must_use]
pub fn manifest_name(file: &str) -> String {
    format!("{}.json", plain_name(file).trim_end_matches(".db"))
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
        let mut want: Value = serde_json::from_str(json).unwrap();
        (want["format"], want["proof"]) = (json!(1), json!({ "state": "checksum" }));
        assert_eq!(serde_json::from_str::<Value>(&manifest.to_json()).unwrap(), want);
    }

    #[test]
    fn the_words_of_a_reason_count_only_without_a_kind() {
        for (reason, kind, expected) in [
            ("the data of a differs from that of b", None, DamageKind::Contradicted),
            ("its SHA-256 is not the one in its manifest", None, DamageKind::Mismatch),
            ("a page is wrong", None, DamageKind::Other),
            ("its manifest", Some("contradicted"), DamageKind::Contradicted),
            ("differs from that of", Some("mismatch"), DamageKind::Mismatch),
            ("its manifest", Some("of_a_newer_program"), DamageKind::Other),
        ] {
            let mut stored = json!({ "state": "damaged", "reason": reason });
            if let Some(kind) = kind {
                stored["kind"] = json!(kind);
            }
            let proof: Proof = serde_json::from_value(stored).unwrap();
            assert_eq!(proof.damage(), Some(expected), "{reason}");
            assert_eq!(serde_json::from_value::<Proof>(json!(proof)).unwrap(), proof);
        }
    }
}
