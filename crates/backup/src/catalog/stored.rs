//! What is known of backups without reading them.

use super::name::{BackupKind, BackupName, is_of_rewound_backup};
use crate::workspace::Notifier;
use common::error::NewerFormat;
use common::error::line;
use etcd::snapshot::history::{Break, Condition, Entry, Point, breaks};
use etcd::snapshot::manifest::{ENCRYPTED, Manifest, Proof, plain_name};
use hosts::fleet::TaskError;
use model::cluster::DataCopy;
use model::inventory::Place;
use report::{count, one_line};
use std::collections::BTreeMap;
use std::fmt;
use time::OffsetDateTime;

/// A file at a place.
#[derive(Debug, Clone)]
pub struct Stored {
    pub place: Place,
    pub file: String,
    /// In bytes.
    pub size: u64,
    pub manifest: Option<Manifest>,
    /// Why there is no `manifest`, if a newer program wrote it. Such a backup is never read, changed or deleted.
    pub newer: Option<NewerFormat>,
}

impl fmt::Display for Stored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.place, self.file)
    }
}

impl Stored {
    /// The result of the last verification.
    #[must_use]
    pub fn proof(&self) -> Proof {
        self.manifest.as_ref().map(|manifest| manifest.proof.clone()).unwrap_or_default()
    }

    /// The same in words, unless it does not apply.
    #[must_use]
    pub fn state(&self) -> String {
        match &self.manifest {
            None => self.newer.as_ref().map_or_else(|| "no readable manifest".to_owned(), ToString::to_string),
            Some(manifest) if manifest.wrong_key && self.entry().is_usable() => {
                "NOT DECRYPTED: the key of the last verification did not fit".to_owned()
            }
            Some(manifest) => match (&manifest.proof, self.content()) {
                (proof @ (Proof::Unverified | Proof::Checksum), Some(content)) => format!("{content}, {proof}"),
                (proof, _) if manifest.rewound.is_some() => {
                    let keys_only = manifest.rewound.as_ref().is_some_and(|rewound| rewound.keys_only);
                    format!(
                        "{}{}: {proof}",
                        if keys_only { "only the keys rewound" } else { "rewound" },
                        if proof.is_confirmed() { "" } else { ", unconfirmed" }
                    )
                }
                (proof, _) => proof.to_string(),
            },
        }
    }

    /// Fails if a newer program wrote its manifest.
    pub(crate) fn require_known_format(&self) -> Result<(), TaskError> {
        self.newer.clone().map_or(Ok(()), |newer| Err(newer.into()))
    }

    /// What has made the backup. `None` if the file was renamed.
    pub(crate) fn kind(&self) -> Option<BackupKind> {
        Some(BackupName::parse(&self.file)?.kind)
    }

    /// Whether the members' job took it. The job puts its member's name between the time and the extension.
    pub(crate) fn is_of_job(&self) -> bool {
        let Some(manifest) = &self.manifest else { return false };
        plain_name(&self.file).ends_with(&format!("Z-{}.db", manifest.member))
    }

    /// Whether the members' job took it at a time of its schedule.
    pub(crate) fn is_scheduled(&self) -> bool {
        self.is_of_job() && self.manifest.as_ref().is_some_and(|manifest| !manifest.is_extra)
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        self.file.ends_with(ENCRYPTED)
    }

    /// Whether it is an encrypted backup of that cluster, which a verification has decrypted and found intact.
    #[must_use]
    pub fn is_decrypted_backup_of(&self, cluster: &str) -> bool {
        let Some(manifest) = &self.manifest else { return false };
        let is_verified = matches!(manifest.proof, Proof::Verified { .. });
        self.is_encrypted() && is_verified && manifest.cluster == cluster && !self.is_misdated()
    }

    fn content(&self) -> Option<String> {
        let point = self.entry().point;
        Some(format!("{} at revision {}", count(point.keys? as usize, "key"), point.revision?))
    }

    /// The name, with what tells it from other backups.
    #[must_use]
    pub fn summary(&self) -> String {
        self.describe().to_string()
    }

    /// What advice says about it.
    pub(crate) fn describe(&self) -> DataCopy {
        let content = self.content().filter(|_| self.entry().is_usable()).unwrap_or_else(|| self.state());
        DataCopy {
            name: one_line(&self.to_string()),
            content: one_line(&content),
            taken: self.taken(),
            cluster: self.entry().point.cluster,
            applied: self.manifest.as_ref().and_then(|manifest| manifest.applied),
            revision: self.entry().point.revision,
            is_left_out: false,
            doubt_about_newer: None,
        }
    }

    #[must_use]
    pub fn taken(&self) -> Option<OffsetDateTime> {
        self.manifest.as_ref().map(|manifest| manifest.taken).or_else(|| Some(BackupName::parse(&self.file)?.taken))
    }

    /// What is known without reading the file.
    pub(crate) fn entry(&self) -> Entry {
        match &self.manifest {
            None => Entry { point: Point::default(), condition: Condition::Unreadable, mark: None },
            Some(manifest @ Manifest { proof: Proof::Damaged { .. }, .. }) => manifest.entry(Condition::Damaged),
            Some(manifest) => manifest.entry(Condition::Unread),
        }
    }

    /// Why the file cannot be the one that its manifest describes.
    pub(crate) fn describe_size_mismatch(&self) -> Option<String> {
        let expected = self.manifest.as_ref().map(|manifest| manifest.size).filter(|size| *size != self.size)?;
        let what = if self.size == 0 {
            "missing or truncated"
        } else if self.size < expected {
            "truncated"
        } else {
            "too long"
        };
        Some(format!("it is {what}: it has {} bytes, and its manifest says {expected}", self.size))
    }
}

/// A place that could not be listed, and why.
pub type ListingFailure = (Place, TaskError);

/// The backups of several places. An unreadable place may have further ones, so only methods that deal with the failures hand the
/// backups out.
#[must_use]
pub struct Listing {
    /// The newest first.
    backups: Vec<Stored>,
    failures: Vec<ListingFailure>,
}

impl Listing {
    pub(crate) fn new(newest_first: Vec<Stored>, failures: Vec<ListingFailure>) -> Self {
        Self { backups: newest_first, failures }
    }

    /// Returns the backups, the newest first, and the places that could not be listed.
    #[must_use]
    pub fn split(self) -> (Vec<Stored>, Vec<ListingFailure>) {
        (self.backups, self.failures)
    }

    /// Returns the backups, the newest first. Each place that could not be listed is a warning that ends with `consequence`.
    pub(crate) fn warn_of_failures(self, notifier: Notifier<'_>, consequence: &str) -> Vec<Stored> {
        for (_place, error) in &self.failures {
            notifier.warn(format!("{}; {consequence}", line(error)));
        }
        self.backups
    }

    /// Whether any of the readable places has a backup.
    pub(crate) fn has_found_backup(&self) -> bool {
        !self.backups.is_empty()
    }

    pub(crate) fn retain(&mut self, is_wanted: impl FnMut(&Stored) -> bool) {
        self.backups.retain(is_wanted);
    }

    /// For each backup, the break before which it is the last one at its place.
    #[must_use]
    pub fn breaks(&self) -> Vec<Option<Break>> {
        let mut places: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for (index, backup) in self.backups.iter().enumerate().filter(|(_, backup)| !is_of_rewound_backup(&backup.file))
        {
            places.entry(backup.place.to_string()).or_default().push(index);
            // Members take turns, so their folders also form one series.
            if matches!(backup.place, Place::Member { .. }) {
                places.entry(String::new()).or_default().push(index);
            }
        }
        let mut found = vec![None; self.backups.len()];
        for indices in places.into_values() {
            let entries: Vec<Entry> = indices.iter().map(|index| self.backups[*index].entry()).collect();
            indices.into_iter().zip(breaks(&entries)).for_each(|(index, kind)| found[index] = found[index].or(kind));
        }
        found
    }
}
