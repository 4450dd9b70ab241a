//! How much the backups take at each place, and how fast that grows.

use super::surplus::describe_surplus;
use crate::catalog::Stored;
use crate::catalog::name::BackupKind;
use model::inventory::{Inventory, Place};
use report::{count, human_bytes, whole_seconds};
use std::collections::BTreeMap;
use std::fmt;
use time::OffsetDateTime;

const SECONDS_PER_MONTH: u64 = 30 * 24 * 3600;

/// The backups at one place, summed up.
pub struct PlaceUsage {
    pub place: Place,
    pub backups: usize,
    pub bytes: u64,
    pub growth: Option<Growth>,
    /// A sentence if the place has more than `backup.keep` allows, or if nothing limits it.
    pub warning: Option<String>,
}

/// What new backups add to a place, before any is pruned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Growth {
    pub bytes_per_month: u64,
    pub seconds_between_backups: u64,
}

impl fmt::Display for PlaceUsage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` has {} in {}", self.place, human_bytes(self.bytes), count(self.backups, "backup"))?;
        let Some(growth) = self.growth else { return Ok(()) };
        let interval = whole_seconds(growth.seconds_between_backups as f64);
        write!(f, "; at one backup in {interval}, it grows by {} per month", human_bytes(growth.bytes_per_month))
    }
}

/// Sums up the backups by place. `backups` has the newest first.
#[must_use]
pub fn summarize_places(inventory: &Inventory, backups: &[Stored], now: OffsetDateTime) -> Vec<PlaceUsage> {
    let mut by_place: BTreeMap<String, Vec<Stored>> = BTreeMap::new();
    for backup in backups {
        by_place.entry(backup.place.to_string()).or_default().push(backup.clone());
    }
    by_place.values().filter_map(|backups| summarize_place(inventory, backups, now)).collect()
}

/// Sums up backups that are all at one place, the newest first. `None` if there are none.
fn summarize_place(inventory: &Inventory, backups: &[Stored], now: OffsetDateTime) -> Option<PlaceUsage> {
    let place = backups.first()?.place.clone();
    let bytes = backups.iter().map(|backup| backup.size).fold(0, u64::saturating_add);
    let mut usage = PlaceUsage { place, backups: backups.len(), bytes, growth: None, warning: None };
    // The members prune their own folders.
    if matches!(usage.place, Place::Member { .. }) {
        return Some(usage);
    }
    usage.growth = estimate_growth(backups, inventory.backup.keep.unwrap_or_default().last, now);
    if inventory.backup.targets.iter().any(|target| target.place == usage.place) {
        usage.warning = describe_surplus(inventory, &usage.place, backups)
            .or_else(|| describe_missing_limit(inventory, &usage.place));
    }
    Some(usage)
}

/// Returns a warning if the members add backups to a target, and the inventory has no rule that would delete any.
fn describe_missing_limit(inventory: &Inventory, target: &Place) -> Option<String> {
    let gets_scheduled_backups = inventory.backup.has_own_schedule() && !matches!(target, Place::Folder(_));
    if !gets_scheduled_backups || inventory.backup.keep.is_some() {
        return None;
    }
    Some(format!("`{target}` grows without a limit: set `backup.keep`, and run `etcd-ha backup prune` regularly"))
}

/// Estimates the growth from the regular backups among `backups`, which has the newest first: from the size of the newest one, and
/// the median time between the `keep_last` newest ones. Pruning has left gaps among the older ones.
fn estimate_growth(backups: &[Stored], keep_last: u32, now: OffsetDateTime) -> Option<Growth> {
    let series = choose_regular_series(backups);
    let times: Vec<OffsetDateTime> =
        series.iter().filter_map(|backup| backup.taken()).take(keep_last.max(2) as usize).collect();
    if times.len() < 2 {
        return None;
    }
    let mut gaps: Vec<i64> = times.windows(2).map(|pair| (pair[0] - pair[1]).whole_seconds()).collect();
    gaps.sort_unstable();
    let median_gap = gaps[gaps.len() / 2];
    // A place that has had no backup for longer than that grows more slowly by now.
    let seconds_since_newest = (now - times[0]).whole_seconds();
    let seconds_between_backups = median_gap.max(seconds_since_newest).max(1).unsigned_abs();
    let bytes_per_month = series[0].size.saturating_mul(SECONDS_PER_MONTH) / seconds_between_backups;
    Some(Growth { bytes_per_month, seconds_between_backups })
}

/// Returns the backups that the members' timers have taken or, with fewer than two of those, the ones of `etcd-ha backup`.
fn choose_regular_series(backups: &[Stored]) -> Vec<&Stored> {
    let intact = || backups.iter().filter(|backup| backup.entry().is_usable());
    let scheduled: Vec<&Stored> = intact().filter(|backup| backup.is_of_job()).collect();
    if scheduled.len() >= 2 {
        return scheduled;
    }
    intact().filter(|backup| backup.kind() == Some(BackupKind::Manual)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{backup, minute};

    #[test]
    fn growth_follows_the_newest_scheduled_backups() {
        let taken = |label: &str, at| Stored {
            file: format!("prod-20261221T013000Z{label}.db.gz"),
            size: 1000,
            ..backup("a:1:1", at)
        };
        let pruned =
            [taken("", 1), taken("-a", 0), taken("-a", -60), taken("-a", -120), taken("-a", -1440), taken("-a", -2880)];
        let per_month =
            |backups: &[Stored], now| estimate_growth(backups, 3, minute(now)).map(|growth| growth.bytes_per_month);
        assert_eq!(per_month(&pruned, 30), Some(720_000));
        assert_eq!(per_month(&pruned, 30 * 1440), Some(1000));
        assert_eq!(per_month(&[taken("", 0), taken("", -1440)], 30), Some(30_000));
        assert_eq!(per_month(&pruned[..1], 30), None);
    }
}
