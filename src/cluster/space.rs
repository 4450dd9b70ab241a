//! The quota of a member's database.
//!
//! A member whose database reaches its quota raises the alarm NOSPACE. All members then refuse writes until the alarm
//! is disarmed. Reads, elections, member changes and restarts still work.

use super::health::ClusterHealth;
use etcd::client::{NOSPACE, Report};
use etcd::options::DEFAULT_QUOTA_BYTES;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) const OPTION: &str = "quota-backend-bytes";
const VARIABLE: &str = "ETCD_QUOTA_BACKEND_BYTES";

/// A database that is too large for a quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the database is full: it has {} MiB of a quota of {} MiB", .size >> 20, .quota >> 20)]
pub struct NoRoom {
    /// The size of the largest member's database, in bytes.
    pub size: u64,
    /// The quota, in bytes.
    pub quota: u64,
}

impl NoRoom {
    #[must_use]
    pub fn cure(&self) -> String {
        let setting = setting_for(self.size);
        format!(
            "write `{setting}` into the inventory's `etcd.settings` and run `etcd-ha deploy`; \
             `etcd-ha explain` says how to free space instead"
        )
    }
}

/// The setting with which a database of `size` bytes fills at most half of its quota.
#[must_use]
pub fn setting_for(size: u64) -> String {
    format!("{OPTION}: {}GiB", size.div_ceil(1 << 29).max(1))
}

/// Whether a database of `size` bytes fills less than 80 % of `quota`. With less room, the alarm would soon return.
#[must_use]
pub fn has_room(size: u64, quota: u64) -> bool {
    size / 4 < quota / 5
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
    fn the_cure_names_a_quota_that_is_half_full_at_most() {
        for (size, want) in [
            (16 << 20, "1GiB"),
            (1 << 29, "1GiB"),
            ((2 << 30) + 4096, "5GiB"),
            (8 << 30, "16GiB"),
            (u64::MAX, "34359738368GiB"),
        ] {
            let cure = NoRoom { size, quota: 0 }.cure();
            assert!(cure.starts_with(&format!("write `quota-backend-bytes: {want}` into")), "{cure}");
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
