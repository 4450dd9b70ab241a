//! Decides which backups of one place are read, and which are deleted.

use crate::catalog::Stored;
use etcd::snapshot::history::{Condition, Entry, Step, next_step};
use etcd::snapshot::manifest::Proof;
use model::inventory::Retention;
use std::collections::BTreeSet;
use time::OffsetDateTime;

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;

#[derive(Clone, Copy)]
enum Period {
    Hour,
    Day,
    Week,
    Month,
}

impl Period {
    /// Returns a number that all times within one such period share, in UTC.
    fn number_at(self, time: OffsetDateTime) -> i64 {
        let utc = time.to_offset(time::UtcOffset::UTC);
        match self {
            Self::Hour => utc.unix_timestamp().div_euclid(HOUR),
            Self::Day => utc.unix_timestamp().div_euclid(DAY),
            // Weeks begin on Monday, and 1970 began on a Thursday.
            Self::Week => (utc.unix_timestamp() + 3 * DAY).div_euclid(7 * DAY),
            Self::Month => 12 * i64::from(utc.year()) + i64::from(u8::from(utc.month())),
        }
    }
}

/// The positions that the rules keep.
pub(super) fn kept(usable: impl Iterator<Item = (usize, OffsetDateTime)> + Clone, keep: Retention) -> BTreeSet<usize> {
    let mut kept: BTreeSet<usize> = usable.clone().map(|(place, _)| place).take(keep.last as usize).collect();
    let rules = [
        (Period::Hour, keep.hourly),
        (Period::Day, keep.daily),
        (Period::Week, keep.weekly),
        (Period::Month, keep.monthly),
    ];
    for (period, count) in rules {
        let mut periods = BTreeSet::new();
        let newest = usable.clone().filter(|(_, time)| periods.insert(period.number_at(*time)));
        kept.extend(newest.take(count as usize).map(|(place, _)| place));
    }
    kept
}

/// The next step of a run. `backups` has the newest first, and `entries` what the run knows of each. Neither damaged backups nor those
/// of other clusters take the place of one of the `live` cluster. If that is unknown, it can be any.
pub(crate) fn next(backups: &[Stored], entries: &[Entry], rules: Option<Retention>, live: Option<u64>) -> Step {
    let keep = rules.unwrap_or(Retention { last: 1, ..Retention::default() });
    let usable = (0..backups.len()).filter(|index| entries[*index].is_usable());
    let timed = usable.clone().filter_map(|index| Some((index, backups[index].taken()?)));
    // The rules apply again to the scheduled backups alone, so that a burst of others displaces none.
    let keep_of = |series: Vec<(usize, OffsetDateTime)>| {
        let scheduled = series.iter().copied().filter(|(index, _)| backups[*index].is_scheduled());
        &kept(series.iter().copied(), keep) | &kept(scheduled, keep)
    };
    let mut wanted = keep_of(timed.clone().collect());
    let clusters: BTreeSet<_> = entries.iter().map(|entry| live.or(entry.point.cluster)).collect();
    for cluster in clusters {
        wanted.extend(keep_of(timed.clone().filter(|(index, _)| entries[*index].point.cluster == cluster).collect()));
    }
    // Later ones may all come from a member with wrong data.
    wanted.extend(usable.clone().find(|index| backups[*index].proof().is_confirmed()));
    let is_due = |index: &&usize| entries[**index].condition == Condition::Unread && backups[**index].is_unchecked();
    match wanted.iter().find(is_due) {
        Some(index) => Step::Read(*index),
        None if rules.is_some() => next_step(entries, &wanted),
        None => Step::Delete(Vec::new()),
    }
}

/// Returns the positions of the backups that a prune would delete if it found no new damage. `backups` has the newest first.
pub(crate) fn predict_expired(backups: &[Stored], keep: Retention) -> Vec<usize> {
    let mut entries: Vec<Entry> = backups.iter().map(Stored::entry).collect();
    let unknown_live_cluster = None;
    // `next` plans a prune. It asks once for each backup that has to be verified, and then names those to delete.
    loop {
        match next(backups, &entries, Some(keep), unknown_live_cluster) {
            Step::Read(position) => entries[position].condition = Condition::Intact,
            Step::Delete(expired) => return expired,
        }
    }
}

impl Stored {
    fn is_unchecked(&self) -> bool {
        self.manifest.as_ref().is_some_and(|manifest| manifest.proof == Proof::Unverified || manifest.wrong_key)
    }
}

#[cfg(test)]
mod tests;
