//! What to do about the contents of a database.

use etcd::snapshot::{Amount, Usage};
use model::cluster::space::{Database, RETENTION, enables_auto_compaction, has_room, setting_for};
use model::kubernetes::Group;
use std::collections::BTreeMap;

/// A database, and the circumstances of its cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Space {
    /// The member's snapshot or the backup that was read.
    pub source: String,
    pub revision: i64,
    pub usage: Usage,
    /// The objects of Kubernetes among its keys.
    pub objects: BTreeMap<Group, Amount>,
    /// In bytes.
    pub quota: u64,
    /// The size of the largest database among the members in bytes. They differ in their free pages. Zero for a backup.
    pub largest: u64,
    /// Whether the alarm NOSPACE is raised.
    pub alarm: bool,
    /// Whether the inventory has the members compact their history.
    pub auto_compaction: bool,
    /// Whether the members shorten their history by themselves near the quota. A retention in the inventory would end that.
    pub compacts_early: bool,
    /// Whether `maintain` leaves the history alone until the database is full: it is short, or something else compacts it.
    pub keeps_history: bool,
    /// Whether the history has too few revisions for an ordinary compaction, but twice as many as keys.
    pub is_short_and_old: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Advice {
    /// A compaction and a defragmentation free about this many bytes.
    Maintain {
        frees: u64,
    },
    /// Only a compaction by hand frees the history now.
    Compact {
        revision: i64,
    },
    /// There is room again, but the alarm is still raised.
    Disarm,
    EnableAutoCompaction,
    ShortenRetention,
    /// The prefix is missing if none stands out.
    DeleteOrRaiseQuota {
        prefix: Option<Vec<u8>>,
        setting: String,
    },
}

/// Whether a member with these settings compacts its history. A retention of zero turns that off.
#[must_use]
pub fn has_auto_compaction(settings: &BTreeMap<String, String>) -> bool {
    settings.get(RETENTION).is_some_and(|value| enables_auto_compaction(value))
}

impl Space {
    /// The most effective step first. Empty if there is nothing to do.
    #[must_use]
    pub fn advice(&self) -> Vec<Advice> {
        let Usage { live, history, free, .. } = self.usage;
        let (size, stays) = (self.usage.size.max(self.largest), live + self.usage.overhead());
        let frees = size.saturating_sub(stays);
        let is_filling = !has_room(size, self.quota);
        let mut advice = Vec::new();
        if is_filling && (stays >= frees || !has_room(stays, self.quota)) {
            advice.push(Advice::DeleteOrRaiseQuota { prefix: self.main_prefix(), setting: setting_for(size) });
        }
        let is_due =
            |in_use| Database { size, in_use, quota: self.quota, refuses_writes: self.alarm }.needs_defragmentation();
        if (is_filling || frees > stays) && is_due(stays) && has_room(stays, self.quota) {
            let is_urgent = self.alarm && is_filling;
            if self.keeps_history && !is_urgent && history > frees / 2 {
                advice.push(Advice::Compact { revision: self.revision });
            }
            advice.push(Advice::Maintain { frees });
            if history > free.max(live) && !self.compacts_early {
                advice.push(if self.auto_compaction { Advice::ShortenRetention } else { Advice::EnableAutoCompaction });
            }
        } else if self.alarm && !is_filling {
            advice.push(Advice::Disarm);
        }
        advice
    }

    /// The prefix with the most live data if that is at least a tenth of all, or the part that has most of it.
    fn main_prefix(&self) -> Option<Vec<u8>> {
        let prefix = self.usage.prefixes.iter().max_by_key(|prefix| prefix.amount.live)?;
        let part = prefix.mostly.as_deref().filter(|part| part.amount.live > prefix.amount.live / 2);
        (prefix.amount.live > self.usage.live / 10).then(|| part.unwrap_or(prefix).name.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::Advice::*;
    use super::*;
    use etcd::snapshot::Prefix;

    /// The sizes are in MiB, and the quota is 2,000 MiB.
    fn space(live: u64, history: u64, free: u64) -> Space {
        let (live, history, free) = (live << 20, history << 20, free << 20);
        let usage = Usage { size: live + history + free, live, history, free, ..Usage::default() };
        Space { usage, quota: 2000 << 20, ..Space::default() }
    }

    #[test]
    fn the_advice_follows_from_the_numbers() {
        let maintain = |mib: u64| Maintain { frees: mib << 20 };
        let delete = || DeleteOrRaiseQuota { prefix: None, setting: "quota-backend-bytes: 4GiB".into() };
        for (what, space, want) in [
            ("empty", space(0, 0, 0), vec![]),
            ("live data with room", space(1400, 100, 99), vec![]),
            ("too little to free", space(1, 49, 50), vec![]),
            ("free pages", space(10, 20, 80), vec![maintain(100)]),
            ("a small quota", Space { quota: 100 << 20, ..space(1, 0, 10) }, vec![maintain(10)]),
            ("history", space(100, 1800, 100), vec![maintain(1900), EnableAutoCompaction]),
            (
                "long retention",
                Space { auto_compaction: true, ..space(9, 900, 0) },
                vec![maintain(900), ShortenRetention],
            ),
            (
                "history that maintain keeps",
                Space { keeps_history: true, revision: 7, ..space(100, 1700, 0) },
                vec![Compact { revision: 7 }, maintain(1700), EnableAutoCompaction],
            ),
            (
                "the same if it is full",
                Space { keeps_history: true, alarm: true, ..space(100, 1900, 0) },
                vec![maintain(1900), EnableAutoCompaction],
            ),
            ("live data at 80 %", space(1600, 0, 0), vec![delete()]),
            ("freeing makes no room", Space { alarm: true, ..space(1750, 150, 100) }, vec![delete()]),
            ("freeing makes some room", space(1500, 400, 100), vec![delete(), maintain(500)]),
            ("a larger member", Space { largest: 1900 << 20, ..space(100, 0, 0) }, vec![maintain(1800)]),
            ("an old alarm", Space { alarm: true, ..space(100, 0, 0) }, vec![Disarm]),
        ] {
            assert_eq!(space.advice(), want, "{what}");
        }
    }

    #[test]
    fn the_prefix_to_delete_has_much_live_data() {
        let prefix = |name: &str, live: u64, mostly: Option<Prefix>| Prefix {
            name: name.into(),
            amount: Amount { keys: 1, live: live << 20, history: 0 },
            mostly: mostly.map(Box::new),
        };
        for (prefixes, want) in [
            (vec![prefix("a/", 100, None), prefix("b/", 900, None)], Some("b/")),
            (vec![prefix("a/", 900, Some(prefix("a/b/", 800, None)))], Some("a/b/")),
            (vec![prefix("a/", 900, Some(prefix("a/b/", 10, None)))], Some("a/")),
            (vec![prefix("a/", 100, None)], None),
        ] {
            let mut space = space(1800, 0, 0);
            space.usage.prefixes = prefixes;
            assert_eq!(space.main_prefix().as_deref(), want.map(str::as_bytes));
        }
    }

    #[test]
    fn a_retention_of_zero_is_no_auto_compaction() {
        assert!(!has_auto_compaction(&BTreeMap::new()));
        for (value, want) in [("1h", true), ("1000", true), ("0", false), ("0s", false)] {
            assert_eq!(has_auto_compaction(&[("auto-compaction-retention".into(), value.into())].into()), want);
        }
    }
}
