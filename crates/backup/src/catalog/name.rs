//! The file names of backups: `[_rewound-][CLUSTER-]TIME[-LABEL].db[.gz][.age]`.

use etcd::snapshot::manifest::plain_name;
use etcd::snapshot::timestamp;
use time::macros::format_description;
use time::{OffsetDateTime, PrimitiveDateTime};

/// The beginning of the names of rewound backups. No cluster has such a name, so neither `latest` nor retention sees them, also in
/// earlier releases and in the members' job.
pub(crate) const REWOUND: &str = "_rewound-";

const EXTENSION: &str = ".db";
const BASE_LABEL: &str = "-base";

/// What has made a backup, as far as its name tells.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BackupKind {
    /// `etcd-ha backup`, or a command that rescues data. The name ends with the time.
    Manual,
    /// A restore or an upgrade, as the start for later replays of the log.
    Base,
    /// `etcd-ha backup rewind`.
    Rewound,
    /// The label is the member whose timer took it, the versions of an upgrade, or a number within one second.
    Labelled,
}

/// What the file name of a backup says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BackupName<'a> {
    /// `None` for the snapshot from before an upgrade or a restore, whose name begins with the time.
    pub cluster: Option<&'a str>,
    pub taken: OffsetDateTime,
    pub kind: BackupKind,
}

impl<'a> BackupName<'a> {
    /// Parses `[_rewound-][CLUSTER-]TIME[-LABEL].db[.gz][.age]`. `None` for any other name, such as that of a renamed file.
    pub fn parse(file: &'a str) -> Option<Self> {
        let stem = plain_name(file.trim_start_matches(REWOUND)).strip_suffix(EXTENSION)?;
        let time_format = format_description!("[year][month][day]T[hour][minute][second]Z");
        // The cluster and the label may contain hyphens, so each word is tried as the time.
        for word in stem.split('-') {
            let Ok(time) = PrimitiveDateTime::parse(word, time_format) else { continue };
            let (before_time, label) = stem.split_once(word)?;
            let cluster = before_time.strip_suffix('-').filter(|cluster| !cluster.is_empty());
            let kind = if is_of_rewound_backup(file) {
                BackupKind::Rewound
            } else if label.is_empty() {
                BackupKind::Manual
            } else if label.ends_with(BASE_LABEL) {
                BackupKind::Base
            } else {
                BackupKind::Labelled
            };
            return Some(Self { cluster, taken: time.assume_utc(), kind });
        }
        None
    }
}

/// Whether a file is a rewound backup, or the manifest of one.
pub(crate) fn is_of_rewound_backup(file: &str) -> bool {
    file.starts_with(REWOUND)
}

/// Whether a file has the extension of a backup: plain, compressed or encrypted.
pub(super) fn has_backup_extension(file: &str) -> bool {
    plain_name(file).ends_with(EXTENSION)
}

/// Names a backup of the controller. A timer's backup of the same second has its member's name, too.
pub(crate) fn name_manual_backup(cluster: &str, taken: OffsetDateTime) -> String {
    format!("{cluster}-{}{EXTENSION}", timestamp(taken))
}

pub(crate) fn name_rewound_backup(cluster: &str, made: OffsetDateTime, revision: i64) -> String {
    format!("{REWOUND}{cluster}-{}-revision-{revision}{EXTENSION}", timestamp(made))
}

/// Turns the name of a [`BackupKind::Manual`] into that of a [`BackupKind::Base`].
pub(crate) fn name_as_base(file: &str) -> String {
    format!("{}{BASE_LABEL}{EXTENSION}", file.trim_end_matches(EXTENSION))
}

#[cfg(test)]
mod tests {
    use super::BackupKind::*;
    use super::*;

    #[test]
    fn a_name_tells_the_cluster_the_time_and_the_kind() {
        let taken = time::macros::datetime!(2026-12-21 01:30 UTC);
        let manual = name_manual_backup("my-prod", taken);
        for (file, cluster, kind) in [
            (manual.as_str(), Some("my-prod"), Manual),
            (&name_as_base(&manual), Some("my-prod"), Base),
            (&name_rewound_backup("prod", taken, 7), Some("prod"), Rewound),
            ("prod-20261221T013000Z.db.age", Some("prod"), Manual),
            ("prod-20261221T013000Z-base.db.age", Some("prod"), Base),
            ("prod-20261221T013000Z.db.gz", Some("prod"), Manual),
            ("prod-20261221T013000Z-2.db", Some("prod"), Labelled),
            ("prod-20261221T013000Z-nodeZ.db", Some("prod"), Labelled),
            ("20261221T013000Z-3.4.23-to-3.5.16.db", None, Labelled),
        ] {
            assert_eq!(BackupName::parse(file), Some(BackupName { cluster, taken, kind }), "{file}");
        }
        for file in ["prod-XYZ.db", "prod-20261221T013000Z.json", "prod-20261221T013000Z.db.zst"] {
            assert_eq!(BackupName::parse(file), None, "{file}");
        }
    }
}
