//! Decides which backups of one place are read, and which are deleted.

use crate::catalog::Stored;
use etcd::snapshot::history::{Condition, Entry, Step, next_step};
use etcd::snapshot::manifest::Proof;
use model::inventory::Retention;
use std::collections::BTreeSet;
use time::OffsetDateTime;

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;

/// The positions that the rules keep.
fn kept(usable: impl Iterator<Item = (usize, OffsetDateTime)> + Clone, keep: Retention) -> BTreeSet<usize> {
    let mut kept: BTreeSet<usize> = usable.clone().map(|(place, _)| place).take(keep.last as usize).collect();
    for (length, count) in [(HOUR, keep.hourly), (DAY, keep.daily), (7 * DAY, keep.weekly)] {
        // Weeks begin on Monday, and 1970 began on a Thursday.
        let period = |time: &OffsetDateTime| (time.unix_timestamp() + 3 * DAY).div_euclid(length);
        let mut periods = BTreeSet::new();
        let newest = usable.clone().filter(|(_, time)| periods.insert(period(time)));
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
    let mut wanted = kept(timed.clone(), keep);
    let clusters: BTreeSet<_> = entries.iter().map(|entry| live.or(entry.point.cluster)).collect();
    for cluster in clusters {
        wanted.extend(kept(timed.clone().filter(|(index, _)| entries[*index].point.cluster == cluster), keep));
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

impl Stored {
    fn is_unchecked(&self) -> bool {
        self.manifest.as_ref().is_some_and(|manifest| manifest.proof == Proof::Unverified || manifest.wrong_key)
    }
}

#[cfg(test)]
mod tests;
