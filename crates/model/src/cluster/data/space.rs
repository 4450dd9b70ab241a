//! The quota of a member's database.
//!
//! A member whose database reaches its quota raises the alarm NOSPACE. All members then refuse writes until the alarm
//! is disarmed. Reads, elections, member changes and restarts still work.

use crate::cluster::health::ClusterHealth;
use crate::cluster::state::Cluster;
use crate::host::HostFacts;
use crate::inventory::Host;
use etcd::api::{NOSPACE, Report};
use etcd::options::DEFAULT_QUOTA_BYTES;
use std::collections::{BTreeMap, BTreeSet};

pub const OPTION: &str = "quota-backend-bytes";
const GIB: u64 = 1 << 30;
const VARIABLE: &str = "ETCD_QUOTA_BACKEND_BYTES";
pub const RETENTION: &str = "auto-compaction-retention";

/// The number of revisions that stay for watches that lag. etcd does not know the age of a revision.
pub const KEPT: i64 = 10_000;

// `maintain` and the members' own maintenance share the next four values.

/// With so many percent of the quota in use, history is compacted before its time. That is below [`NEAR_QUOTA`], so that etcd
/// reuses the freed pages, and the file needs no defragmentation.
pub const COMPACT_FROM: u64 = 70;
/// From so many percent of the quota on, a database counts as nearly full.
pub const NEAR_QUOTA: u64 = 80;
/// Near the quota, a step is worth its cost if it frees so many percent.
pub const LEAST_GAIN: u64 = 10;
/// The disk space in bytes that has to stay free beside the copy that a defragmentation writes: two files of the write-ahead log.
pub const DEFRAGMENTATION_RESERVE: u64 = 128 << 20;

/// The free space in bytes below which a defragmentation is not worth its pause, unless the quota is near.
const WORTH: u64 = 100 << 20;

/// The database of a member. Sizes are in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Database {
    /// The size of the file, which counts for the quota.
    pub size: u64,
    /// The pages that hold keys and their history.
    pub in_use: u64,
    /// The quota with which the member runs.
    pub quota: u64,
    /// Whether the alarm NOSPACE is raised for any member, or this one would raise it with the next write.
    pub refuses_writes: bool,
}

impl Database {
    /// The database on a host. `None` if its member does not answer.
    #[must_use]
    pub fn of(cluster: &Cluster<'_>, host: &Host) -> Option<Self> {
        let members = cluster.members.as_deref()?;
        let report = members.member(&host.name)?.probe.report.as_ref().ok()?;
        let quota = known_quota(report, cluster.node(host).facts().required().ok())
            .unwrap_or_else(|| quota_in_settings(&host.settings));
        let (size, in_use) = (report.status.db_size, report.status.db_in_use);
        Some(Self { size, in_use, quota, refuses_writes: members.is_full() || size >= quota })
    }

    #[must_use]
    pub fn free(&self) -> u64 {
        self.size.saturating_sub(self.in_use)
    }

    /// Whether writes cannot be allowed until this database is smaller.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.refuses_writes && !has_room(self.size, self.quota)
    }

    /// Whether it is full, and would be without its free pages.
    #[must_use]
    pub fn needs_compaction(&self) -> bool {
        self.is_full() && !has_room(self.in_use, self.quota)
    }

    /// Whether keys and history take so much of the quota that history has to go before its time.
    #[must_use]
    pub fn is_short_of_room_for_history(&self) -> bool {
        reaches(self.in_use, self.quota, COMPACT_FROM)
    }

    /// Whether a fifth of it is free, and 100 MiB or a tenth of the quota. Near the quota, a tenth of it is enough.
    ///
    /// A full one always needs it, even right after a defragmentation: pages that are half empty count as used, so only a try
    /// tells how small it can get.
    #[must_use]
    pub fn needs_defragmentation(&self) -> bool {
        let least = if has_room(self.size, self.quota) {
            WORTH.min(self.quota / 10).max(self.size / 5)
        } else {
            self.size / 100 * LEAST_GAIN
        };
        self.is_full() || self.free() >= least
    }
}

/// A database that is too large for a quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the database is full: it has {} MiB of a quota of {} MiB", .size >> 20, .quota >> 20)]
pub struct NoRoom {
    /// The size of the largest member's database, in bytes.
    pub size: u64,
    /// The quota, in bytes.
    pub quota: u64,
}

/// The setting with which a database of `size` bytes fills at most half of its quota.
#[must_use]
pub fn setting_for(size: u64) -> String {
    format!("{OPTION}: {}GiB", choose_quota_in_gib(size))
}

/// Returns the quota in bytes to advise for a database of `size` bytes: twice its size, in whole GiB.
#[must_use]
pub fn choose_quota_for(size: u64) -> u64 {
    choose_quota_in_gib(size).saturating_mul(GIB)
}

fn choose_quota_in_gib(database_bytes: u64) -> u64 {
    database_bytes.div_ceil(GIB / 2).max(1)
}

/// Whether a database of `size` bytes fills less than 80 % of `quota`. With less room, the alarm would soon return.
#[must_use]
pub fn has_room(size: u64, quota: u64) -> bool {
    !reaches(size, quota, NEAR_QUOTA)
}

fn reaches(size: u64, quota: u64, percent: u64) -> bool {
    u128::from(size) * 100 >= u128::from(quota) * u128::from(percent)
}

/// The quota for this value of the option or variable. Zero and an empty value mean etcd's default.
fn quota(value: Option<&str>) -> u64 {
    value.and_then(|value| value.parse().ok()).filter(|quota| *quota > 0).unwrap_or(DEFAULT_QUOTA_BYTES)
}

/// The quota of a member with these settings.
#[must_use]
pub fn quota_in_settings(settings: &BTreeMap<String, String>) -> u64 {
    quota(settings.get(OPTION).map(String::as_str))
}

/// The quota of a member with this environment file.
#[must_use]
pub fn quota_in_file(environment: &str) -> u64 {
    quota(crate::desired::config::value_of(environment, VARIABLE))
}

/// The quota with which a member runs, by its own answer or by the `variables` of its process.
#[must_use]
pub fn quota_in_use(report: Option<&Report>, variables: Option<&BTreeSet<String>>) -> u64 {
    let said = report.and_then(|report| report.status.db_quota);
    let mut variables = variables.into_iter().flatten();
    said.unwrap_or_else(|| quota(variables.find_map(|line| line.strip_prefix(VARIABLE)?.strip_prefix('='))))
}

/// The same, but `None` unless the member reports it or the options of its process are known.
#[must_use]
pub fn known_quota(report: &Report, facts: Option<&HostFacts>) -> Option<u64> {
    let variables = facts.and_then(HostFacts::process_variables);
    (report.status.db_quota.is_some() || variables.is_some()).then(|| quota_in_use(Some(report), variables))
}

/// The option that says whether [`RETENTION`] is a time or a number of revisions.
pub const COMPACTION_MODE: &str = "auto-compaction-mode";
/// The value of [`RETENTION`] for members whose settings have none. It is long enough for `undelete` on the next day.
pub const DEFAULT_RETENTION: &str = "24h";

/// Whether this value of [`RETENTION`] turns auto-compaction on. `0` and `0h` do not.
#[must_use]
pub fn enables_auto_compaction(retention: &str) -> bool {
    retention.contains(|c| matches!(c, '1'..='9'))
}

impl ClusterHealth {
    /// The size of the largest database among the members that answer, in bytes.
    #[must_use]
    pub fn largest_database(&self) -> u64 {
        self.reports().map(|(_, report)| report.status.db_size).max().unwrap_or_default()
    }

    /// Whether there is an alarm NOSPACE, even from a former member.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.alarms().any(|alarm| alarm.kind == NOSPACE)
    }

    /// The size and the quota, if the cluster refuses writes and would still refuse them with this quota.
    #[must_use]
    pub fn no_room_in(&self, quota: u64) -> Option<NoRoom> {
        let size = self.largest_database();
        (self.is_full() && !has_room(size, quota)).then_some(NoRoom { size, quota })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn room_is_a_fifth_of_the_quota() {
        for (size, quota, want) in [
            (0, 100, true),
            (79 << 20, 100 << 20, true),
            (80 << 20, 100 << 20, false),
            (16 << 20, 16 << 20, false),
            (16 << 20, 32 << 20, true),
            (u64::MAX, u64::MAX, false),
            (0, 0, false),
        ] {
            assert_eq!(has_room(size, quota), want, "{size} of {quota}");
        }
    }

    #[test]
    fn what_a_database_needs() {
        // Size, use and quota in MiB, and whether writes are refused; then compaction and defragmentation.
        for (size, in_use, quota, refuses_writes, want) in [
            (90, 1, 2048, false, (false, false)),
            (200, 100, 2048, false, (false, true)),
            (1000, 801, 2048, false, (false, false)),
            (1000, 800, 2048, false, (false, true)),
            (90, 82, 100, false, (false, false)),
            (90, 81, 100, false, (false, true)),
            (100, 79, 100, true, (false, true)),
            (100, 100, 100, true, (true, true)),
            (79, 79, 100, true, (false, false)),
            (10, 20, 100, false, (false, false)),
        ] {
            let database = Database { size: size << 20, in_use: in_use << 20, quota: quota << 20, refuses_writes };
            assert_eq!((database.needs_compaction(), database.needs_defragmentation()), want, "{database:?}");
        }
    }

    #[test]
    fn the_cure_names_a_quota_that_is_half_full_at_most() {
        for (size, want) in [
            (16 << 20, "1GiB"),
            (1 << 29, "1GiB"),
            ((2 << 30) + 4096, "5GiB"),
            (8 << 30, "16GiB"),
            (u64::MAX, "34359738368GiB"),
        ] {
            assert_eq!(setting_for(size), format!("quota-backend-bytes: {want}"));
        }
    }

    #[test]
    fn where_a_quota_is_read_from() {
        let settings = |value: &str| BTreeMap::from([(OPTION.to_owned(), value.to_owned())]);
        assert_eq!(quota_in_settings(&settings("4096")), 4096);
        assert_eq!(quota_in_settings(&settings("0")), DEFAULT_QUOTA_BYTES);
        assert_eq!(quota_in_settings(&BTreeMap::new()), DEFAULT_QUOTA_BYTES);
        assert_eq!(quota_in_file("ETCD_NAME=node01\nETCD_QUOTA_BACKEND_BYTES=4096\n"), 4096);
        assert_eq!(quota_in_file("ETCD_NAME=node01\n"), DEFAULT_QUOTA_BYTES);
        let variables = BTreeSet::from(["ETCD_QUOTA_BACKEND_BYTES=4096".to_owned()]);
        assert_eq!(quota_in_use(None, Some(&variables)), 4096);
        assert_eq!(quota_in_use(None, None), DEFAULT_QUOTA_BYTES);
    }
}
