//! The JSON file beside each backup. It is written last, so a backup without one may be incomplete.

use serde::{Deserialize, Serialize};
use std::fmt;
use time::OffsetDateTime;

/// The end of the names of encrypted backups.
pub(super) const ENCRYPTED: &str = ".age";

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
}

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
